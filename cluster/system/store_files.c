/* store_files.c - see store_files.h. */
#include "cluster/system/store_files.h"

#include <inttypes.h>
#include <unistd.h>

#include "api/tls/pki.h"
#include "base/files.h"
#include "base/hash.h"
#include "cluster/host/act/datadir.h"
#include "cluster/record/requested.h"
#include "engine/record.h"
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
    uint64_t hashes[2]; /* the hash of all rows so far, and that of the last row */
};

static enum err read_row(void *arg, enum bucket bucket, struct slice key, struct slice value,
                         struct err_ctx *ec)
{
    (void)bucket, (void)key, (void)ec;
    struct reading *r = arg;
    r->hashes[1] = hash64(value.data, value.len);
    r->hashes[0] = hash64(r->hashes, sizeof(r->hashes));
    struct kv_view kv;
    if (kv_decode(value, &kv) != OK || kv.key.len == 0) {
        return OK; /* a row without a key only raises the revision */
    }
    if (slice_eq(kv.key, slice_str(RECORD_KEY))) {
        const struct cluster_record *record = record_parse(r->arena, kv.value);
        r->content->cluster = record != NULL ? str_copy(r->arena, record->id) : NULL;
        r->content->compresses = record_has(record, RECORD_COMPRESSION);
    }
    r->content->has_objects |=
        memmem(kv.key.data, kv.key.len, FIRST_OBJECT, strlen(FIRST_OBJECT)) != NULL;
    return OK;
}

const char *store_files_read(struct arena *a, const char *file, struct restore_content *out)
{
    struct reading reading = {.arena = a, .content = out};
    struct store_file *source = xarena_calloc(a, 1, sizeof(*source));
    struct err_ctx ec = {{0}};
    enum err e = store_file_open(file, source, &ec);
    if (e == OK) {
        e = store_file_walk(source, BUCKET_BIT(BUCKET_KEY), read_row, &reading, &ec);
    }
    store_file_close(source);
    out->digest = str_printf(a, "%016" PRIx64, reading.hashes[0]);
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
