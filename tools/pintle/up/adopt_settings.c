/* adopt_settings.c - the old member's effective settings; see adopt.h.
 *
 * The server's own code reads the process's flags, variables and configuration file. So the rules of
 * precedence, and the names of older releases of etcd, are not repeated here.
 */
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/linked.h"
#include "base/string_list.h"
#include "recovery/migrate/contents.h"
#include "recovery/migrate/layout.h"
#include "tools/pintle/flag_table.h"
#include "tools/pintle/preflight/checks.h"
#include "tools/pintle/up/adopt.h"

/* Whether the flag still means something to a member with a record. The others have no effect, serve
 * only a first start, or are old names whose values the newer flags have got. */
static bool is_kept(const struct flag *f, bool is_etcd)
{
    /* etcd ignores the settings of Pintle's backups, and its user may have written them. */
    if (is_etcd && str_starts(f->name, "snapshot-") &&
        !str_eq(f->name, OPT_SNAPSHOT_CATCHUP_ENTRIES->name)) {
        return false;
    }
    bool is_dropped = f->support == FLAG_ACCEPTED || f->form == FORM_IGNORED ||
                      f->form == FORM_GATES || str_starts(f->name, "initial-cluster") ||
                      str_starts(f->name, "discovery") ||
                      (str_starts(f->name, "experimental-") && f->support != FLAG_REFUSED);
    FLAG_KEYS_EACH (key, FLAG_KEYS(OPT_CONFIG_FILE, OPT_FORCE_NEW_CLUSTER, OPT_V2_DEPRECATION,
                                   OPT_LOG_OUTPUT, OPT_CA_FILE, OPT_PEER_CA_FILE, OPT_DEBUG)) {
        is_dropped |= str_eq(f->name, (*key)->name);
    }
    return !is_dropped;
}

static void copy_settings(struct host *h, struct config *c)
{
    struct arena *a = h->arena;
    struct member_dirs dirs;
    member_dirs_init(&dirs, c->data_dir, c->wal_dir);
    bool is_etcd = contents_are_etcds(contents_read(&dirs));
    for (const struct flag *f = flag_table; f->name != NULL; f++) {
        const struct flag_value *v = flag_by_name(&c->flags, f->name);
        bool is_plain = f->kind == FLAG_BOOL || f->kind == FLAG_INT; /* Go has several spellings */
        const char *text = is_plain ? shared_flag_text(a, f, v) : str_or(v->text, "");
        /* `up` would give the first two other defaults, and would choose the others itself. */
        bool is_needed =
            str_in(f->name, STRINGS(OPT_COMPRESS_VALUES->name, OPT_AUTO_COMPACTION_RETENTION->name,
                                    OPT_NAME->name, OPT_LISTEN_CLIENT_URLS->name,
                                    OPT_ADVERTISE_CLIENT_URLS->name, OPT_LISTEN_PEER_URLS->name,
                                    OPT_INITIAL_ADVERTISE_PEER_URLS->name));
        if (is_kept(f, is_etcd) && text[0] != '\0' && (v->changed || is_needed)) {
            bool is_path = str_ends(f->name, "-file") || str_ends(f->name, "-dir");
            host_set(h, f->name, is_path ? host_full_path(h, text) : shared_saved_form(f, text));
        }
    }
    const char *const *gates = NULL;
    for (enum flag_gate_id id = 0; id < FLAG_N_GATES; id++) {
        if (flag_gate(&c->flags, id) != flag_gates[id].fallback) {
            gates = string_list_with(a, gates,
                                     str_printf(a, "%s=%s", flag_gates[id].name,
                                                flag_gates[id].fallback ? "false" : "true"));
        }
    }
    if (gates != NULL) {
        host_set(h, OPT_FEATURE_GATES->name, str_join(a, gates, ","));
    }
    const char *data_dir = host_full_path(h, c->data_dir);
    host_set(h, OPT_DATA_DIR->name, data_dir);
    if (!is_etcd && flag_text(&c->flags, OPT_SNAPSHOT_SCHEDULE)[0] != '\0' &&
        flag_text(&c->flags, OPT_SNAPSHOT_DIR)[0] == '\0') {
        host_set(h, OPT_SNAPSHOT_DIR->name, path_join(a, data_dir, LAYOUT_BACKUPS));
    }
}

/* Unlike the flags and variables, a file can have changed since the process has read it. */
static void check_sources(struct host *h, const struct old_process *old, const struct config *c)
{
    struct stat file;
    if (c->file != NULL && stat(c->file, &file) == 0 &&
        file.st_ctim.tv_sec * 1000 + file.st_ctim.tv_nsec / 1000000 > old->started_ms) {
        host_fail(h,
                  "%s has changed since the member started, so its running settings are unknown. "
                  "Restart %s, and repeat this command.",
                  c->file, old->unit);
    }
    if (!files_same(contents_store_path(c->data_dir).text, old->store)) {
        host_fail(
            h,
            "the settings of %s name the data directory %s, but its process has another store "
            "open",
            old->unit, c->data_dir);
    }
    if (flag_text(&c->flags, OPT_STATE_DIR)[0] != '\0') {
        host_fail(h, "%s runs a member of `pintle up` already", old->unit);
    }
}

static void check_paths(struct host *h, const struct old_process *old)
{
    /* Root would give that directory to the member's user, who may have named it. */
    const char *backups = setting_in(h->settings, OPT_SNAPSHOT_DIR->name);
    if (backups != NULL && !str_eq(backups, SYSTEM_BACKUPS) &&
        !flag(&h->flags, OPT_SNAPSHOT_DIR)->changed && host_may_take_backups(h, backups)) {
        host_fail(h, "the member has no backups in %s yet. Choose their place with --snapshot-dir.",
                  backups);
    }
    if (!str_eq(old->unit, HOST_UNIT) &&
        strstr(str_join(h->arena, h->settings, " "), "/run/credentials/") != NULL) {
        host_fail(h,
                  "%s gets files by LoadCredential=, which vanish when it stops. Name the files "
                  "themselves, restart it, and repeat this command.",
                  old->unit);
    }
}

const char *const *adopt_read_settings(struct host *h, const struct old_process *old)
{
    struct preflight *p = preflight_create(h->arena, (char **)(uintptr_t)old->variables);
    struct config *c = &p->server.config;
    size_t n_words = string_list_count(old->words);
    int here = open(".", O_PATH | O_CLOEXEC);
    if (n_words == 0 || old->variables == NULL || here < 0 || chdir(old->directory) != 0) {
        host_fail(h, "cannot read the process of %s, which may have ended", old->unit);
    }
    enum err e = flags_parse(&c->flags, old->words + 1, n_words - 1, &h->ec);
    e = e == OK ? config_try(c, p->environment, &h->ec) : e;
    host_check(h, err_wrap(&h->ec, e, "cannot read the settings of %s", old->unit));
    check_sources(h, old, c);
    h->settings = NULL;
    copy_settings(h, c);
    check_paths(h, old);
    preflight_collect_log(&p->findings);
    LINKED_EACH (f, p->findings.first) {
        if (strstr(f->message, "unknown") != NULL) { /* the preflight sees only the result */
            printf("Warning: %s.\n", f->message);
        }
    }
    preflight_destroy(&p);
    ASSERT(fchdir(here) == 0);
    file_close(here);
    return h->settings;
}
