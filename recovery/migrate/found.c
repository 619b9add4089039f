/* found.c - makes the founding member of a new cluster from a store file; see migrate.h. */
#include <pthread.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/thread.h"
#include "recovery/migrate/guard.h"
#include "recovery/migrate/layout.h"
#include "recovery/migrate/migrate.h"
#include "wal/wal.h"

struct sum_check {
    const struct store_file *file;
    enum err result;
    struct err_ctx why;
};

static void *check_sum(void *arg)
{
    struct sum_check *check = arg;
    check->result = store_file_check_sum(check->file, &check->why);
    return NULL;
}

static enum err write_within_limit(struct store_file *file, const struct founding *founding,
                                   const char *dir, struct err_ctx *ec)
{
    file->compresses = founding->compresses;
    file->copy_bytes_max = founding->limit.plain.bytes;
    enum err e = store_file_write_lmdb(file, dir, founding->bump, ec);
    const char *obstacle = form_obstacle(founding->limit, e);
    if (obstacle == NULL) {
        return e;
    }
    if (founding->limit.fallback_log == NULL) {
        return err_set(ec, e, "%s, or give --compress-values", obstacle);
    }
    log_warn(founding->limit.fallback_log, "the store stays compressed", F_STR("reason", obstacle));
    files_remove(files_join(dir, LAYOUT_STORE).text);
    file->compresses = true;
    file->copy_bytes_max = 0;
    return store_file_write_lmdb(file, dir, founding->bump, ec);
}

static enum err write_store(struct store_file *file, const struct founding *founding,
                            const char *dir, struct err_ctx *ec)
{
    enum err e = store_file_read_head(file, ec);
    if (e != OK) {
        return e;
    }
    store_head_drop(&file->head, BUCKETS_OF_MEMBERS, NULL);
    for (size_t i = 0; i < founding->n_peers; i++) {
        const struct member_peer *peer = &founding->peers[i];
        char *none[] = {NULL};
        struct member_info member = {.id = peer->id,
                                     .name = (char *)(uintptr_t)peer->name,
                                     .peer_urls = (char **)(uintptr_t)peer->peer_urls,
                                     .client_urls = none};
        store_head_put_member(&file->head, &member);
    }
    e = store_head_set_position(&file->head, founding->n_peers, FOUNDING_TERM, ec);
    return e == OK ? write_within_limit(file, founding, dir, ec) : e;
}

/* Verifying the SHA-256 takes as long as the copy, so it runs on a second thread meanwhile. */
static enum err write_checked_store(struct store_file *file, const struct founding *founding,
                                    const char *dir, struct err_ctx *ec)
{
    if (!file->has_sum) {
        return err_set(ec, ERR_INVALID, "snapshot missing hash but --skip-hash-check=false");
    }
    file->sum_checked = true;
    struct sum_check check = {.file = file};
    pthread_t thread;
    thread_start(&thread, "checksum", check_sum, &check);
    enum err e = write_store(file, founding, dir, ec);
    ASSERT(pthread_join(thread, NULL) == 0);
    return check.result == OK ? e : err_set(ec, check.result, "%s", check.why.text);
}

static enum err write_log(const struct founding *founding, const char *dir, struct err_ctx *ec)
{
    uint64_t n = founding->n_peers;
    struct wal_config config = {
        .vfs = vfs_real(), .dir = dir, .segment_bytes = WAL_SEGMENT_BYTES_DEFAULT};
    struct wal_identity id = {founding->cluster_id, founding->member_id};
    struct wal_batch batch = {.has_hard_state = true,
                              .hard_state = {.term = FOUNDING_TERM, .commit = n}};
    struct wal *log = NULL;
    enum err e = wal_create(&config, id, n + 1, &log, ec);
    e = e == OK ? wal_append(log, &batch, NULL, ec) : e;
    wal_close(&log);
    return e == OK ? guard_log(dir, ec) : e;
}

enum err migrate_found(struct store_file *file, const struct founding *founding,
                       const struct member_dirs *to, struct err_ctx *ec)
{
    const char *dir = to->snap.text;
    enum err e = founding->check_sum ? write_checked_store(file, founding, dir, ec)
                                     : write_store(file, founding, dir, ec);
    e = e == OK ? write_log(founding, to->wal.text, ec) : e;
    if (e != OK) {
        return e;
    }
    /* `db` is a hard link here, and not the usual symbolic one (guard.h). A restore script that was
     * written for etcd may move only that file, and must then move the data. */
    struct file_path db = files_join(dir, LAYOUT_ETCD_STORE);
    return link(files_join(dir, LAYOUT_STORE).text, db.text) == 0 ? files_sync_parent(db.text, ec)
                                                                  : guard_store(dir, NULL, ec);
}
