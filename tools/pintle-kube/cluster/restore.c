/* restore.c - the command `restore`: this host becomes the only server, from a backup or its store.
 *
 * The record gets a later epoch. Other servers that see it set their data aside and join again
 * (history.h), and nodes restart. The revision jumps, so that all watches list again.
 */
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "api/kube/object/json.h"
#include "base/files.h"
#include "base/timestamp.h"
#include "tools/lib/backup/attachment.h"
#include "tools/lib/host/call.h"
#include "tools/lib/host/keys.h"
#include "tools/lib/host/pki.h"
#include "tools/lib/migrate/layout.h"
#include "tools/pintle-kube/cluster/bucket.h"
#include "tools/pintle-kube/cluster/commands.h"
#include "tools/pintle-kube/cluster/record.h"
#include "tools/pintle-kube/server.h"
#include "tools/pintleutl/survivor.h"
#include "tools/pintleutl/utl.h"

#define BUMP_PER_S 1000000 /* more than a cluster writes */
#define BUMP_MIN 1000000000
#define LONE_PEER "https://127.0.0.1:2380" /* the server publishes its own address */

static const struct flag flags[] = {
    {"force", 0, FLAG_BOOL, NULL, "go on although other servers work; they go back in time too"},
    {"name", 0, FLAG_STRING, NULL, "the name of a new host, if not its host name"},
    {"foreground", 0, FLAG_BOOL, NULL, "then run here, although the systemd service is installed"},
    {0},
};

/* Flags that describe one host, or name a file that went into authority/. A copy of the cluster
 * must not write into the original's bucket either. */
static const char *const local_flags[] = {
    "name", "advertise-address", "bind-address", "encryption-provider-config", BUCKET_FLAGS, NULL};

struct source {
    const char *file;                      /* or URL; NULL: this host's store */
    const struct offsite_result *download; /* of a URL, else NULL */
    struct val *record;
    const struct val *keys, *flags; /* NULL: this host's */
    struct slice authority;
};

static struct source read_source(struct program *p)
{
    struct arena *a = p->arena;
    struct source source = {.file = options_argument(p->flags), .record = home_record(a, p)};
    source.download = bucket_download(p);
    const char *path = source.download != NULL ? source.download->snapshot.text : source.file;
    source.authority = file_read_bytes(a, datadir_path(a, &p->host, "authority/ca.crt"));
    struct bytes text = {0};
    struct err_ctx ec = {{0}};
    enum err e = path != NULL ? attachment_read(path, &text, &ec) : ERR_NOT_FOUND;
    options_require(e == ERR_NOT_FOUND ? OK : e, &ec);
    const struct val *attached = kube_json_parse(a, slice_str(str_take_bytes(a, &text)), NULL);
    struct val *record =
        tree_record_parse(a, kube_json_encode(a, val_at(attached, "record"), NULL));
    if (record == NULL && (source.record == NULL || source.authority.len == 0)) {
        options_fail(source.file != NULL
                         ? "%s holds no keys, and this host is no server: it is cut short, or is a "
                           "plain snapshot, which needs a server's data directory"
                         : "%s is no server's data directory: give the file of a backup",
                     source.file != NULL ? source.file : flag_text(p->flags, "data-dir"));
    }
    if (record == NULL) {
        return source;
    }
    if (source.record != NULL
            ? !str_eq(val_str(record, "id"), val_str(source.record, "id"))
            : datadir_has_store(a, &p->host) && !datadir_has(a, &p->host, DATADIR_RESTORING) &&
                  !slice_eq(source.authority, keys_authority(a, val_at(attached, "keys")))) {
        options_fail(
            "this host belongs to another cluster than %s; `pintle-kube reset` takes it out",
            source.file);
    }
    return (struct source){source.file,
                           source.download,
                           record,
                           val_at(attached, "keys"),
                           val_at(attached, "flags"),
                           keys_authority(a, val_at(attached, "keys"))};
}

/* 401 is the answer of a server without anonymous access, which may work or not. */
static void check_others_are_down(struct program *p, const struct source *source, const char *own)
{
    struct arena *a = p->arena;
    struct kube_client client = {.loop = p->loop, .log = p->log, .agent = "pintle-kube"};
    struct err_ctx ec = {{0}};
    options_require(
        kube_client_connect(
            &client, &(struct kubeconfig){.server = "", .tls.ca_pem = source->authority}, &ec),
        &ec);
    const struct val *copy = home_record(a, p);
    VAL_EACH (server, val_at(copy != NULL ? copy : source->record, "servers")) {
        if (own != NULL && val_str_is(server, "name", own)) {
            continue;
        }
        const struct fetch_request request = {
            .url = str_printf(a, "%s/readyz", val_str(server, "url")), .timeout_ms = CALL_GET_MS};
        int status = fetch_wait(p->task, client.own, &request, a).status;
        if (status != 0 && status < 500) {
            options_fail(
                "the server %s still works. To repair this host, run `pintle-kube reset` and "
                "join again. To take the whole cluster back, add --force.",
                val_str(server, "name"));
        }
    }
    kube_client_deinit(&client);
}

static const char *describe(struct arena *a, const struct source *source)
{
    if (source->download == NULL) {
        return source->file;
    }
    char when[TIMESTAMP_BYTES];
    (void)timestamp_format((int64_t)source->download->time_ms * 1000, TIMESTAMP_SECONDS, when);
    return str_printf(a, "revision %" PRId64 " of %s from the bucket", source->download->revision,
                      when);
}

static bool restore_file(struct program *p, const struct source *source, uint64_t bump)
{
    struct arena *a = p->arena;
    const char *file = source->download != NULL ? source->download->store.text : source->file;
    const char *const words[] = {
        file[0] == '-' ? str_printf(a, "./%s", file) : file,
        str_printf(a, "--data-dir=%s", datadir_path(a, &p->host, "store")),
        "--initial-cluster=default=" LONE_PEER,
        "--initial-advertise-peer-urls=" LONE_PEER,
        str_printf(a, "--initial-cluster-token=restored-%" PRIu64 "-%d",
                   clock_wall_ns(clock_real()), getpid()),
        str_printf(a, "--bump-revision=%" PRIu64, bump),
        "--mark-compacted",
        source->download != NULL ? "--skip-hash-check=true" : "--skip-hash-check=false",
    };
    struct utl *utl = xarena_calloc(a, 1, sizeof(*utl));
    struct err_ctx ec = {{0}};
    utl->program = "pintle-kube";
    utl->log = log_create(STDERR_FILENO, LOG_WARN, LOG_CONSOLE, clock_real());
    flags_init(&utl->flags, a);
    flags_add(&utl->flags, restore_flags);
    options_require(flags_parse(&utl->flags, words, ARRAY_LEN(words), &ec), &ec);
    const char *aside = home_set_store_aside(a, p);
    bool restored = restore_run(utl) == 0;
    log_destroy(&utl->log);
    if (restored) {
        printf("Restored %s.%s\n", describe(a, source),
               aside != NULL ? str_printf(a, " The former store is in %s.", aside) : "");
    } else if (aside != NULL) {
        options_require(files_move(aside, datadir_path(a, &p->host, "store/" LAYOUT_MEMBER), &ec),
                        &ec);
    }
    return restored;
}

static bool restore_survivor(struct program *p, uint64_t bump)
{
    struct survivor *survivor = xarena_calloc(p->arena, 1, sizeof(*survivor));
    struct err_ctx ec = {{0}};
    uint64_t cluster_id = 0;
    enum err e = survivor_open(survivor, datadir_path(p->arena, &p->host, "store"), "", &ec);
    e = e == OK ? survivor_found_cluster(survivor, bump, &cluster_id, &ec) : e;
    if (e == OK) {
        printf("The cluster goes on from this host's store, at revision %" PRId64
               ". A copy is in %s.\n",
               survivor->revision, survivor->swap.kept.snap.text);
    }
    survivor_close(survivor);
    if (e != OK) {
        (void)fprintf(stderr, "Error: this host's store cannot be used, so restore a backup: %s\n",
                      ec.text);
    }
    return e == OK;
}

static void end_restore(struct program *p)
{
    const char *marker = datadir_path(p->arena, &p->host, DATADIR_RESTORING);
    struct err_ctx ec = {{0}};
    options_require(unlink(marker) == 0 ? files_sync_parent(marker, &ec)
                                        : files_fail("remove", marker, &ec),
                    &ec);
}

static void restore_store(struct program *p, const struct source *source, uint64_t bump)
{
    bool repeats = datadir_has(p->arena, &p->host, DATADIR_RESTORING);
    options_check(datadir_write(p->arena, &p->host, DATADIR_RESTORING, slice_str("")));
    if (source->file != NULL ? restore_file(p, source, bump) : restore_survivor(p, bump)) {
        return;
    }
    if (!repeats) {
        end_restore(p);
    }
    options_fail(
        "nothing was restored. This host is stopped; `pintle-kube up` starts it as it was.");
}

static void take_flags(struct program *p, const struct val *attached)
{
    struct arena *a = p->arena;
    if (!val_is(attached, VAL_MAP) || datadir_has(a, &p->host, DATADIR_FLAGS)) {
        return;
    }
    struct val *saved = val_clone(a, attached);
    struct val *node_flags = home_node_flags(a, saved);
    VAL_EACH (word, node_flags) {
        if (str_starts(word->string, "--node-ip") ||
            str_starts(word->string, "--hostname-override")) {
            val_detach(node_flags, word);
        }
    }
    val_put(a, saved, "node-flag", node_flags->len > 0 ? node_flags : NULL);
    if (val_str(saved, "backup-url")[0] != '\0') {
        printf("This host uploads no backups until `pintle-kube up` is given --backup-url and "
               "--backup-recipients.\n");
    }
    STRINGS_EACH (name, local_flags) {
        val_remove(saved, *name);
    }
    home_save_flags(a, p, saved);
}

static bool was_enrolled(const struct val *record)
{
    bool any = false;
    VAL_EACH (server, val_at(record, "servers")) {
        any = any || val_bool(server, "enrolled");
    }
    return any;
}

static int64_t known_epoch(struct program *p, const struct val *record)
{
    int64_t known = val_int(home_record(p->arena, p), "epoch");
    return known > val_int(record, "epoch") ? known : val_int(record, "epoch");
}

static void mark_restored(struct program *p, struct val *record, int64_t parent, int64_t epoch)
{
    struct arena *a = p->arena;
    val_set_int(a, record, "epoch", epoch);
    val_set_bool(a, record, "restored", true);
    val_remove(record, "unforced");
    if (!option_on(p->flags, "force")) {
        val_set_int(a, record, "unforced.epoch", epoch);
        val_set_int(a, record, "unforced.parent", parent);
        val_set_int(a, record, "unforced.time", pki_now_s());
    }
}

/* A second restore of one backup has to land above all that was written since the first. */
static uint64_t bump_for(const struct source *source, int64_t epoch)
{
    int64_t age_s = epoch - val_int_or(source->record, "epoch", val_int(source->record, "founded"));
    return BUMP_MIN + (source->file != NULL && age_s > 0 ? (uint64_t)age_s * BUMP_PER_S : 0);
}

static void run_restore(struct program *p)
{
    struct arena *a = p->arena;
    const struct source source = read_source(p);
    struct enrolment host = home_enrolment(a, p);
    if (!option_on(p->flags, "force")) {
        check_others_are_down(p, &source, host.name);
    }
    bool runs_up = host.name != NULL || was_enrolled(source.record);
    host.name = host.name != NULL || !runs_up ? host.name : up_choose_name(p, NULL, true);
    options_check(service_stop(a, &p->host, false));
    (void)plane_lock(p);
    int64_t parent = known_epoch(p, source.record);
    int64_t epoch = parent < pki_now_s() ? pki_now_s() : parent + 1; /* whatever the clock says */
    restore_store(p, &source, bump_for(&source, epoch));
    options_check(source.keys != NULL ? keys_unpack(a, &p->host, source.keys) : NULL);
    take_flags(p, source.flags);
    (void)unlink(datadir_path(
        a, &p->host, DATADIR_KEY ".crt")); /* the node claims its name in the restored store */
    mark_restored(p, source.record, parent, epoch);
    options_check(tree_record_save(a, datadir_path(a, &p->host, DATADIR_RECORD), source.record));
    if (runs_up) {
        home_enrol(p, (struct enrolment){host.name, true});
    }
    end_restore(p);
    if (!runs_up) {
        printf("Start `pintle-kube server` with its usual flags, but without --initial-cluster.\n");
        return;
    }
    (void)fflush(stdout);
    program_become(STRINGS("pintle-kube", "up", "--data-dir", flag_text(p->flags, "data-dir"),
                           option_on(p->flags, "foreground") ? "--foreground" : NULL));
}

static const struct option_group own_options = {.flags = flags};
static const struct option_group *const groups[] = {&own_options, &bucket_download_options,
                                                    &home_options, NULL};

const struct kube_command restore_command = {
    .name = "restore",
    .summary = "Bring the cluster back from a backup or, without one, from this surviving server.",
    .argument = "[FILE|URL]",
    .options = groups,
    .run = run_restore,
    .brief = true,
};
