/* command.c - the command line, the order of the checks, and the report; see command.h. */
#include "tools/pintle/preflight/command.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/json.h"
#include "recovery/offsite/janitor.h"
#include "tools/pintle/flag_table.h"
#include "tools/pintle/help.h"
#include "tools/pintle/preflight/progress.h"

#define FIX_FLAG "correct or remove this setting; `pintle --help` lists the flags"
#define FIX_DATA "if the files are damaged, replace the member or restore a snapshot"

static const struct {
    const char *name;
    preflight_check *run;
    enum preflight_stage needs;
    const char *usual_fix;
} checks[] = {
    {"flags", preflight_flags, STAGE_BEGUN, FIX_FLAG},
    {"tls", preflight_tls, STAGE_CONFIGURED, "correct the TLS flag, or replace its file"},
    {"permissions", preflight_permissions, STAGE_CONFIGURED,
     "run Pintle as etcd's user, or give its user the directory with `chown -R` once etcd stops"},
    {"source", preflight_source, STAGE_CONFIGURED, FIX_DATA},
    {"limits", preflight_limits, STAGE_CONFIGURED, "raise the limit"},
    {"conversion", preflight_convert, STAGE_READ, FIX_DATA},
    {"store", preflight_load, STAGE_CONVERTED, FIX_DATA},
    {"hash", preflight_hash, STAGE_LOADED, "keep running etcd, and report this as a bug of Pintle"},
    {"listeners", preflight_listeners, STAGE_CONFIGURED, "correct the URL"},
    {"quota", preflight_quota, STAGE_CONVERTED, NULL},
    {"disk", preflight_disk, STAGE_CONVERTED,
     "make room, or move the member to a larger local disk"},
    {"memory", preflight_memory, STAGE_LOADED, "give the server more memory, or compact etcd"},
};

/* The worst finding decides the verdict. */
static const struct {
    const char *label, *verdict, *summary;
    int status;
} severities[] = {
    [SEVERITY_OK] = {"ok", "ready", "Pintle can take over this member.", 0},
    [SEVERITY_WARNING] = {"warning", "ready", "Pintle can take over this member.", 0},
    [SEVERITY_UNCHECKED] = {"unchecked", "incomplete", "The check is incomplete.", 2},
    [SEVERITY_OBSTACLE] = {"obstacle", "blocked", "Fix the obstacles, and check again.", 1},
};

static void print_text(const struct preflight_findings *all)
{
    for (const struct preflight_finding *f = all->first; f != NULL; f = f->next) {
        printf("%-10s%-13s%s\n", severities[f->severity].label, f->check, f->message);
        if (f->severity != SEVERITY_OK) {
            printf("%23sfix: %s\n", "", f->fix);
        }
    }
    printf("\n%s\n", severities[all->worst].summary);
}

static void print_json(const struct preflight *p)
{
    struct bytes out = {0};
    bytes_printf(&out, "{\"verdict\":\"%s\",", severities[p->findings.worst].verdict);
    if (p->stage == STAGE_LOADED) {
        bytes_printf(&out,
                     "\"sourceBytes\":%" PRId64 ",\"convertedBytes\":%" PRId64
                     ",\"plainBytes\":%" PRId64 ",\"neededQuotaBytes\":%" PRId64
                     ",\"memoryBytes\":%" PRIu64 ",\"hash\":%" PRIu32 ",\"revision\":%" PRId64 ",",
                     p->growth.source_bytes, p->growth.converted_bytes,
                     p->growth.converted.plain_bytes, store_growth_needed_quota(&p->growth),
                     p->memory_bytes, p->hash.hash, p->hash.hash_revision);
    }
    bytes_add_str(&out, "\"findings\":[");
    for (const struct preflight_finding *f = p->findings.first; f != NULL; f = f->next) {
        bytes_printf(&out, "{\"severity\":\"%s\",\"check\":\"%s\",\"message\":",
                     severities[f->severity].label, f->check);
        json_add_string(&out, f->message);
        bytes_add_str(&out, ",\"fix\":");
        json_add_string(&out, f->fix);
        bytes_add_str(&out, f->next != NULL ? "}," : "}");
    }
    printf("%s]}\n", str_take_bytes(p->findings.arena, &out));
}

struct preflight *preflight_create(struct arena *a, char **environment)
{
    struct preflight *p = xarena_calloc(a, 1, sizeof(*p));
    struct config *c = &p->server.config;
    p->environment = environment;
    p->etcd.lock_fd = -1;
    flag_set_init(&c->flags, flag_table);
    c->findings = &p->findings;
    c->log = preflight_findings_init(&p->findings);
    if (c->log == NULL) {
        perror("pintle preflight: memfd_create");
        exit(severities[SEVERITY_UNCHECKED].status);
    }
    return p;
}

void preflight_destroy(struct preflight **p)
{
    etcd_member_close(&(*p)->etcd);
    server_tls_close(&(*p)->server.tls);
    config_deinit(&(*p)->server.config);
    preflight_findings_deinit(&(*p)->findings);
    *p = NULL;
}

/* The default is not /tmp, because that is often kept in memory. */
const char *preflight_scratch_parent(const char *named)
{
    const char *usual = str_or(getenv("TMPDIR"), "");
    return named[0] != '\0' ? named : usual[0] != '\0' ? usual : "/var/tmp";
}

enum err preflight_begin_scratch(const char *parent, struct file_path *out, struct err_ctx *ec)
{
    return janitor_begin_folder(parent, "pintle-preflight-work-", out, ec);
}

void preflight_run_checks(struct preflight *p, const char *scratch_dir)
{
    struct preflight_findings *f = &p->findings;
    /* If memory runs out, the kernel should end this process and not a running etcd. */
    (void)!file_write(f->arena, "/proc/self/oom_score_adj", slice_str("1000"), 0644);
    p->server.config.scratch_dir = str_copy(f->arena, scratch_dir);
    p->copy = (struct member_dirs){files_join(scratch_dir, "snap"), files_join(scratch_dir, "wal")};
    for (size_t i = 0; i < ARRAY_LEN(checks); i++) {
        if (p->stage >= checks[i].needs) {
            f->check = checks[i].name;
            f->usual_fix = checks[i].usual_fix;
            const char *activity =
                str_printf(f->arena, "check %zu of %zu: %s", i + 1, ARRAY_LEN(checks), f->check);
            preflight_run_with_progress(p, checks[i].run, activity);
            preflight_collect_log(f);
        }
    }
}

/* Parses the flags one by one, and goes on after a bad one, so that all of them are reported.
 * Returns false if the user asks for help. */
static bool parse(struct preflight_findings *f, struct flag_set *flags, const char *const *words,
                  size_t n)
{
    f->check = "flags";
    for (size_t i = 0; i < n; i++) {
        struct err_ctx ec = {{0}};
        size_t known;
        bool takes_next = words[i][0] == '-' && i + 1 < n && strchr(words[i], '=') == NULL &&
                          (flags_find(flags, words[i] + strspn(words[i], "-"), &known)
                               ? flags->flags[known]->kind != FLAG_BOOL
                               : words[i + 1][0] != '-' || str_eq(words[i], "--"));
        flags->n_args = 0;
        enum err e = flags_parse(flags, words + i, takes_next ? 2 : 1, &ec);
        if (e == ERR_END) {
            return false;
        }
        if (e != OK) {
            preflight_add(f, SEVERITY_OBSTACLE, FIX_FLAG, "%s", ec.text);
        } else if (flags->n_args > 0) {
            preflight_add(f, SEVERITY_OBSTACLE, FIX_FLAG, "\"%s\" is not a valid flag",
                          flags->args[0]);
        }
        i += takes_next;
    }
    return true;
}

static int run(struct preflight *p, int argc, char **argv)
{
    struct flag_set *flags = &p->server.config.flags;
    struct arena *a = p->findings.arena;
    size_t n_server_flags = flags->n;
    flags_add(flags, preflight_own_flags);
    if (!parse(&p->findings, flags, (const char *const *)argv + 2, (size_t)argc - 2)) {
        help_preflight();
        return 0;
    }
    bool as_json = str_eq(flag_text(flags, OPT_WRITE_OUT), "json");
    const char *parent = str_copy(a, preflight_scratch_parent(flag_text(flags, OPT_SCRATCH_DIR)));
    if (flag_is_set(flags, OPT_FROM_SNAPSHOT)) {
        p->snapshot = str_copy(a, flag_text(flags, OPT_FROM_SNAPSHOT));
    }
    /* Hide the command's own flags again, so that no ETCD_ variable can set them. */
    flags->n = n_server_flags;
    struct err_ctx ec = {{0}};
    struct file_path scratch;
    if (preflight_begin_scratch(parent, &scratch, &ec) == OK) {
        preflight_run_checks(p, scratch.text);
        janitor_end();
    } else {
        preflight_add(&p->findings, SEVERITY_UNCHECKED, "name a writable --scratch-dir", "%s",
                      ec.text);
    }
    if (as_json) {
        print_json(p);
    } else {
        print_text(&p->findings);
    }
    return severities[p->findings.worst].status;
}

int preflight_main(int argc, char **argv, char **environment)
{
    struct arena *a = xarena_create(0);
    struct preflight *p = preflight_create(a, environment);
    int status = run(p, argc, argv);
    preflight_destroy(&p);
    arena_destroy(&a);
    return status;
}
