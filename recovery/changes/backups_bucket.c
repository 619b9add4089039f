/* backups_bucket.c - the backups in a bucket; see backups.h.
 *
 * A bucket holds the log as many small objects, the pieces (offsite/object.h). They are
 * concatenated into one local file, which has the format of an archived log.
 */
#include <poll.h>

#include "recovery/changes/backups.h"
#include "recovery/offsite/chain.h"
#include "recovery/offsite/fetch_history.h"

#define POLL_MS 500
#define LAG_MS_MAX 10000u

enum err backups_list_bucket(struct backups *b, struct err_ctx *ec)
{
    struct offsite_history history = {0};
    struct inventory snapshots = {0};
    enum err e = downloader_open(&b->bucket, b->config->backups, b->config->identity_files, ec);
    e = e == OK ? fetch_history_latest_branch(b->bucket.s3, b->history, &history, ec) : e;
    e = e == OK ? inventory_list_after(&snapshots, b->bucket.s3, history, OFFSITE_SNAPSHOT, 0, ec)
                : e;
    b->list = xarena_calloc(b->arena, snapshots.n + 1, sizeof(*b->list));
    for (; b->n < snapshots.n; b->n++) {
        const struct offsite_object *object = &snapshots.objects[b->n];
        b->list[b->n] = (struct change_history_backup){
            .revision = object->revision, .time_ms = object->time_ms, .object = *object};
    }
    inventory_deinit(&snapshots);
    return e == ERR_END ? OK : e;
}

static bool is_far_enough(const struct backups *b, const struct offsite_object *last)
{
    return b->until != 0 && last->revision >= b->until;
}

/* Downloads the pieces that continue the object *last and appends them to `log`. *last is updated
 * to the last piece that was appended. */
static enum err append_pieces(struct backups *b, struct offsite_set set,
                              struct offsite_object *last, FILE *log, struct err_ctx *ec)
{
    struct bytes content = {0};
    b->bucket.prefetch = prefetch_start(b->config->backups, set, last->index);
    enum err e = OK;
    for (struct offsite_object *piece;
         e == OK && !is_far_enough(b, last) && (piece = chain_next(set, last->index)) != NULL;) {
        fetch_progress_set(b->bucket.progress, FETCH_SCANNING, (uint64_t)last->revision, 0);
        e = download_piece(&b->bucket, piece, b->config->log, &content, ec);
        if (e == OK && !piece->is_spoiled) {
            e = byte_sink_write(byte_sink_to_file(log), bytes_slice(&content), ec);
            *last = *piece;
        }
    }
    prefetch_stop(&b->bucket.prefetch);
    bytes_deinit(&content);
    return e;
}

enum err backups_download_log(struct backups *b, size_t i, int64_t revision, const char *path,
                              struct err_ctx *ec)
{
    bool resumes = b->log_owner == &b->list[i];
    FILE *log = fopen(path, resumes ? "ae" : "we");
    if (log == NULL) {
        return files_fail("create", path, ec);
    }
    struct offsite_object last = resumes ? b->log_end : b->list[i].object;
    uint64_t until_ms = clock_now_ms(clock_real()) + LAG_MS_MAX;
    enum err e = OK;
    for (bool is_due = true; is_due;) {
        bool is_early = clock_now_ms(clock_real()) < until_ms;
        struct inventory pieces = {0};
        e = inventory_list_after(&pieces, b->bucket.s3, last.history, OFFSITE_PIECE, last.index,
                                 ec);
        struct offsite_set set = inventory_set(&pieces);
        e = e == OK && set.n > 0 ? append_pieces(b, set, &last, log, ec) : e;
        is_due = e == OK && is_early && last.revision < revision &&
                 (set.n == 0 || chain_beyond(set, last.index) == NULL);
        inventory_deinit(&pieces);
        (void)poll(NULL, 0, is_due ? POLL_MS : 0);
    }
    b->log_owner = e == OK ? &b->list[i] : NULL;
    b->log_end = last;
    return fclose(log) != 0 && e == OK ? files_fail("write", path, ec) : e;
}
