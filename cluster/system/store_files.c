/* store_files.c - see store_files.h. */
#include "cluster/system/store_files.h"

#include <inttypes.h>
#include <sys/param.h>
#include <unistd.h>

#include "api/tls/pki.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/hash.h"
#include "cluster/host/act/datadir.h"
#include "cluster/record/requested.h"
#include "engine/engine_internal.h"
#include "engine/record.h"
#include "recovery/backup/archive.h"
#include "recovery/backup/roll_forward.h"
#include "recovery/migrate/layout.h"
#include "recovery/migrate/migrate.h"
#include "recovery/migrate/survivor.h"

#define STORE "store"
#define MEMBER STORE "/" LAYOUT_MEMBER
#define STAGE STORE "/staged"
#define FIRST_OBJECT "/namespaces/kube-system" /* each cluster has it, under any prefix */
/* The peer URL in a staged store, until the server publishes its real address. */
#define LONE_PEER "https://127.0.0.1:2380"

static const char *error_of(struct arena *a, enum err e, const struct err_ctx *ec)
{
    return e == OK ? NULL : str_copy(a, ec->text[0] != '\0' ? ec->text : err_text(e));
}

struct reading {
    struct arena *arena;
    struct restore_content *content;
    uint64_t hashes[2];  /* the hash of all rows so far, and that of the last row */
    uint64_t write_hash; /* of the last row that counts as a write */
    struct bytes record;
    struct dict rows; /* for revocations_of */
};

static enum err read_row(void *arg, enum bucket bucket, struct slice key, struct slice value,
                         struct err_ctx *ec)
{
    (void)bucket, (void)ec;
    struct reading *r = arg;
    struct store_position *position = &r->content->position;
    r->hashes[1] = hash64(value.data, value.len);
    r->hashes[0] = hash64(r->hashes, sizeof(r->hashes));
    struct kv_view kv;
    struct rev rev;
    bool is_deletion = false;
    if (record_key_decode(key, &rev, &is_deletion) != OK || kv_decode(value, &kv) != OK ||
        kv.key.len == 0) {
        return OK; /* a row without a key only raises the revision */
    }
    position->revision = rev.main;
    if (history_counts_write(kv.key)) {
        position->written = rev.main;
        r->write_hash = r->hashes[1] + (uint64_t)rev.main;
    }
    if (slice_eq(kv.key, slice_str(RECORD_KEY))) {
        r->record.len = 0;
        bytes_add(&r->record, kv.value.data, kv.value.len);
    } else if (revocations_reads(kv.key) && is_deletion) {
        dict_remove(&r->rows, kv.key);
    } else if (revocations_reads(kv.key)) {
        dict_put(&r->rows, slice_str(str_of_slice(r->arena, kv.key)),
                 str_of_slice(r->arena, kv.value));
    }
    r->content->has_objects |=
        memmem(kv.key.data, kv.key.len, FIRST_OBJECT, strlen(FIRST_OBJECT)) != NULL;
    return OK;
}

/* The revision is that of the last key, without a restore's bump. Until its server has started, a
 * restored store has the record of its former history, and must not pass for its newest state. */
static enum err read_content(struct arena *a, struct store_file *file, struct restore_content *out,
                             struct err_ctx *ec)
{
    struct reading r = {.arena = a, .content = out, .rows.arena = a};
    *out = (struct restore_content){0};
    enum err e = store_file_walk(file, BUCKET_BIT(BUCKET_KEY), read_row, &r, ec);
    const struct cluster_record *record = record_parse(a, slice_str(str_take_bytes(a, &r.record)));
    out->digest = str_printf(a, "%016" PRIx64, r.hashes[0]);
    out->position.digest = str_printf(a, "%016" PRIx64, r.write_hash);
    if (e == OK && record != NULL) {
        out->cluster = record->id;
        out->compresses = record_has(record, RECORD_COMPRESSION);
        out->revocations = revocations_of(a, &r.rows, record, out->position.revision);
        out->position.history = history_name(a, record);
    }
    return e;
}

const char *store_files_read(struct arena *a, const char *file, struct restore_content *out)
{
    struct store_file *source = xarena_calloc(a, 1, sizeof(*source));
    struct err_ctx ec = {{0}};
    enum err e = store_file_open(file, source, &ec);
    e = e == OK ? read_content(a, source, out, &ec) : e;
    store_file_close(source);
    return error_of(a, e, &ec);
}

const char *store_files_read_latest(struct arena *a, const char *snapshot, const char *scratch,
                                    struct restore_content *out)
{
    const char *stem =
        str_printf(a, "%.*s", (int)(strlen(snapshot) - strlen(ARCHIVE_SNAPSHOT)), snapshot);
    if (!str_ends(snapshot, ARCHIVE_SNAPSHOT) ||
        !files_exist(str_printf(a, "%s" ARCHIVE_LOG, stem))) {
        return store_files_read(a, snapshot, out);
    }
    struct store_file *source = xarena_calloc(a, 1, sizeof(*source));
    struct logger *log = log_create(STDERR_FILENO, LOG_ERROR, LOG_CONSOLE, clock_real());
    struct err_ctx ec = {{0}};
    enum err e = store_file_open(snapshot, source, &ec);
    e = e == OK ? roll_forward(source, snapshot, "latest", 0, scratch, log, &(int64_t){0}, &ec) : e;
    e = e == OK ? read_content(a, source, out, &ec) : e;
    store_file_close(source);
    log_destroy(&log);
    files_remove(scratch);
    return e == OK ? NULL : str_or(store_files_read(a, snapshot, out), error_of(a, e, &ec));
}

/* A compaction may have removed the record of a deletion, so it counts as a write. */
const char *store_files_read_own(struct arena *a, const struct host *host,
                                 struct restore_content *out)
{
    struct survivor *survivor = xarena_calloc(a, 1, sizeof(*survivor));
    struct store_file *file = &survivor->own.store;
    struct err_ctx ec = {{0}};
    enum err e = survivor_read(survivor, datadir_path(a, host, STORE), "", &ec);
    if (e == OK && survivor->own.n_entries > 0) {
        e = survivor_apply(survivor, survivor->own.n_entries, &ec);
        e = e == OK ? store_file_read_head(file, &ec) : e;
    }
    e = e == OK ? read_content(a, file, out, &ec) : e;
    uint64_t compacted = store_head_number(&file->head, BUCKET_META, ROW_SCHEDULED_COMPACT);
    out->position.written = MAX(out->position.written, (int64_t)compacted);
    out->position.term = (int64_t)survivor->end.term;
    survivor_close(survivor);
    if (e != OK) {
        const char *path = datadir_path(a, host, STORE "/" LAYOUT_SNAP "/" LAYOUT_STORE);
        (void)!store_files_read(a, path, out); /* the first error is the one to report */
    }
    return error_of(a, e, &ec);
}

static const char *remove_leftover(struct arena *a, const char *path)
{
    files_remove(path);
    const char *error = NULL;
    return file_find(a, path, &error) ? str_printf(a, "cannot remove %s", path) : error;
}

const char *store_files_stage(struct arena *a, const struct host *host, const char *file,
                              bool has_checksum, bool compresses, uint64_t bump)
{
    const char *stage = datadir_path(a, host, STAGE);
    const struct member_dirs to = {files_join(stage, "snap"), files_join(stage, "wal")};
    const char *error = remove_leftover(a, stage);
    if (error != NULL) {
        return error;
    }
    error = file_make_dirs(a, to.snap.text, 0700);
    if (error != NULL) {
        return error;
    }
    error = file_make_dirs(a, to.wal.text, 0700);
    if (error != NULL) {
        return error;
    }
    const struct member_peer self = {
        .id = survivor_random_id(), .name = "default", .peer_urls = STRINGS(LONE_PEER)};
    const struct founding founding = {.cluster_id = survivor_random_id(),
                                      .peers = &self,
                                      .n_peers = 1,
                                      .member_id = self.id,
                                      .bump = bump,
                                      .check_sum = has_checksum,
                                      .compresses = compresses};
    struct store_file *source = xarena_calloc(a, 1, sizeof(*source));
    struct err_ctx ec = {{0}};
    enum err e = store_file_open(file, source, &ec);
    e = e == OK ? migrate_found(source, &founding, &to, &ec) : e;
    store_file_close(source);
    e = e == OK ? files_give(stage, files_owner(datadir_path(a, host, STORE)), &ec) : e;
    e = e == OK ? files_sync_parent(to.wal.text, &ec) : e;
    e = e == OK ? files_sync_parent(datadir_path(a, host, STORE), &ec) : e;
    return error_of(a, e, &ec);
}

void store_files_unstage(struct arena *a, const struct host *host)
{
    files_remove(datadir_path(a, host, STAGE));
}

/* It first removes any folder LAYOUT_RESTORING that an interrupted restore has left in the data
 * directory, because a store refuses to start beside one. */
const char *store_files_install(struct arena *a, const struct host *host)
{
    struct err_ctx ec = {{0}};
    const char *error = remove_leftover(a, datadir_path(a, host, STORE "/" LAYOUT_RESTORING));
    if (error != NULL) {
        return error;
    }
    return error_of(a, files_move(datadir_path(a, host, STAGE), datadir_path(a, host, MEMBER), &ec),
                    &ec);
}

const char *store_files_set_aside(struct arena *a, const struct host *host, const char **aside)
{
    const char *member = datadir_path(a, host, MEMBER);
    *aside = NULL;
    const char *error = NULL;
    if (!file_find(a, member, &error)) {
        return error;
    }
    const char *name = NULL;
    for (int64_t stamp = pki_now_s(); name == NULL || file_find(a, name, &error); stamp++) {
        name = str_printf(a, "%s.%" PRId64, member, stamp);
    }
    if (error != NULL) {
        return error;
    }
    *aside = name;
    struct err_ctx ec = {{0}};
    return error_of(a, files_move(member, *aside, &ec), &ec);
}

const char *store_files_refound(struct arena *a, const struct host *host, uint64_t bump,
                                const char **aside, int64_t *revision)
{
    struct survivor *survivor = xarena_calloc(a, 1, sizeof(*survivor));
    struct err_ctx ec = {{0}};
    uint64_t cluster_id = 0;
    enum err e = survivor_open(survivor, datadir_path(a, host, STORE), "", &ec);
    e = e == OK ? survivor_found_cluster(survivor, NULL, bump, &cluster_id, &ec) : e;
    *aside = str_copy(a, survivor->swap.kept.snap.text);
    *revision = survivor->revision;
    survivor_close(survivor);
    return e == OK ? NULL
                   : str_printf(a, "this host's store cannot be used, so restore a backup: %s",
                                error_of(a, e, &ec));
}

/* The member's folder is renamed before it is deleted, so that no crash leaves half a member under
 * its real name. */
const char *store_files_drop(struct arena *a, const struct host *host)
{
    const char *store = datadir_path(a, host, STORE);
    const char *aside = NULL;
    /* The rename can fail on a full disk. Delete the member in place then. */
    if (store_files_set_aside(a, host, &aside) != NULL) {
        files_remove(datadir_path(a, host, MEMBER));
    }
    const char *error = NULL;
    STRINGS_EACH (name, file_list(a, store, &error)) {
        if (!str_starts(*name, LAYOUT_BACKUPS) && !str_eq(*name, LAYOUT_LOST_FOUND)) {
            const char *failure = datadir_remove(a, host, path_join(a, STORE, *name));
            error = str_or(error, failure);
        }
    }
    (void)rmdir(store); /* this fails, as intended, if it has backups or is a mount point */
    return error;
}
