/* playback.c - see playback.h.
 *
 * The logs are read twice: first to learn which records they need, and then to apply them.
 */
#include "recovery/changes/playback.h"

#include <inttypes.h>
#include <sys/stat.h>

#include "engine/engine_internal.h"
#include "recovery/backup/archive.h"
#include "recovery/changes/needs.h"
#include "recovery/migrate/replay.h"

#define ENTRY_NORMAL 0u
/* The replayed puts add records to the copy that nothing needs. So the copy is filtered again when
 * it has doubled in size and grown by this much more. The doubling keeps the total work linear. */
#define GROWTH_BYTES_MIN (INT64_C(64) << 20)

struct playback {
    struct reading *reading;
    struct err_ctx *ec;
    struct needs *needs; /* owned */
    bool keeps_wanted;
    const char *directories[2]; /* of the present copy, and of the one after the next filtering */
    struct engine *engine;
    int64_t filter_at_bytes;
    /* The last entry of the first pass. The second pass stops there, even if the log has grown. */
    uint64_t last;
    int64_t last_revision;
    struct frame_summary summary; /* of the frame that is being read */
    /* An error of the replay or of the visitor, as opposed to a damaged log. */
    enum err failure;
};

static void note_summary(void *arg, const struct frame_summary *summary)
{
    struct playback *p = arg;
    p->summary = *summary;
    fetch_progress_set(p->reading->progress, p->engine == NULL ? FETCH_SCANNING : FETCH_APPLYING,
                       (uint64_t)summary->revision, (uint64_t)p->last_revision);
}

/* Whether the first pass has reached the last revision that the visitor needs. */
static bool is_far_enough(const struct playback *p)
{
    return p->reading->visit->until != 0 && p->last_revision >= p->reading->visit->until;
}

/* Calls `entry` for the entries of all logs. A damaged log is read up to the damage. The next log
 * may overlap it and so continue it; otherwise the callback finds a gap. Only the first pass warns
 * of damage. */
static enum err read_logs(struct playback *p, const char *const *logs,
                          enum err (*entry)(void *, const struct wal_entry *, uint64_t))
{
    for (; *logs != NULL && p->failure == OK; logs++) {
        struct err_ctx why = {{0}};
        size_t torn_bytes = 0;
        const struct wal_visitor visit = {.entry = entry, .arg = p};
        enum err e = archive_read_with_summaries(*logs, &visit, note_summary, &torn_bytes, &why);
        if (e != OK && e != ERR_END && p->engine == NULL && p->failure == OK) {
            log_warn(p->reading->config->log, "an archived log cannot be read to its end",
                     F_STR("error", why.text));
        }
        if (is_far_enough(p) && (p->engine == NULL || engine_applied_index(p->engine) >= p->last)) {
            break;
        }
    }
    return p->failure;
}

static enum err survey_entry(void *arg, const struct wal_entry *entry, uint64_t chain)
{
    (void)chain;
    struct playback *p = arg;
    if (entry->index != p->last + 1) {
        return entry->index > p->last ? ERR_END : OK;
    }
    if (is_far_enough(p) && p->summary.revision > p->last_revision) {
        return ERR_END;
    }
    if (entry->type == ENTRY_NORMAL) {
        needs_add_entry(p->needs, buf_slice(entry->data));
    }
    p->last = entry->index;
    p->last_revision = p->summary.revision;
    return OK;
}

/* --- the copy --- */

static bool keeps(void *arg, const struct kv_view *record)
{
    struct playback *p = arg;
    return needs_record(p->needs, record) ||
           (p->keeps_wanted && reading_wants(p->reading, record->key));
}

/* The copy's uncompressed size. That is the measure for filtering, because the key index in memory
 * grows with the records, however well they compress. */
static int64_t plain_bytes(const struct playback *p)
{
    return backend_plain_bytes(engine_backend_stats(p->engine));
}

static enum err load(struct playback *p, struct store_file *file)
{
    const char *former = p->directories[0], *next = p->directories[1];
    p->directories[0] = next;
    p->directories[1] = former;
    file->keeps = keeps;
    file->keeps_arg = p;
    files_remove(next);
    enum err e = mkdir(next, 0700) == 0 ? replay_open(file, next, &p->engine, p->ec)
                                        : files_fail("create", next, p->ec);
    files_remove(former);
    if (e == OK) {
        p->filter_at_bytes = 2 * plain_bytes(p) + GROWTH_BYTES_MIN;
    }
    return e;
}

static enum err filter_again(struct playback *p)
{
    struct store_file file = {0};
    enum err e = replay_close(&p->engine, OK, p->directories[0], &file, p->ec);
    e = e == OK ? store_file_read_head(&file, p->ec) : e;
    e = e == OK ? load(p, &file) : e;
    store_file_close(&file);
    return e;
}

/* --- changes --- */

static void visit_change(void *arg, const struct change *change)
{
    struct playback *p = arg;
    if (p->failure != OK || !reading_wants(p->reading, change->key)) {
        return;
    }
    int64_t revision = change->rev.main;
    uint64_t time_ms = p->summary.time_ms;
    if (engine_applied_index(p->engine) > p->summary.last) {
        time_ms = timeline_time_of(p->reading->timeline, revision);
    }
    struct buf *previous = NULL;
    struct kv_view before = {.key = change->key}, after = {0};
    enum err e = engine_kv_at(p->engine, change->key, revision - 1, &previous, p->ec);
    e = e == OK && previous != NULL ? kv_decode(buf_slice(previous), &before) : e;
    e = e == OK ? kv_decode(buf_slice(change->kv), &after) : e;
    p->failure = e == OK ? reading_visit(p->reading, &before, &after, revision, time_ms, p->ec) : e;
    buf_unref(&previous);
}

static enum err visit_events(struct playback *p)
{
    struct reading *r = p->reading;
    enum err e = OK;
    if (r->done < engine_revision(p->engine)) {
        int64_t next = 0;
        e = engine_history(p->engine, r->done + 1, INT64_MAX, SIZE_MAX, SIZE_MAX, visit_change, p,
                           &next, p->ec);
        r->done = engine_revision(p->engine);
        e = e == OK ? p->failure : e;
        r->has_failed = e != OK;
    }
    return e;
}

static enum err apply_entry(void *arg, const struct wal_entry *entry, uint64_t chain)
{
    (void)chain;
    struct playback *p = arg;
    uint64_t applied = engine_applied_index(p->engine);
    if (entry->index != applied + 1 || entry->index > p->last) {
        return entry->index > applied ? ERR_END : OK;
    }
    enum err e = replay_entries(p->engine, entry, 1, p->ec);
    if (e == OK && entry->index == p->summary.last && p->summary.revision != 0 &&
        engine_revision(p->engine) != p->summary.revision) {
        e = err_set(p->ec, ERR_FOREIGN,
                    "entry %" PRIu64 " leads to revision %" PRId64 ", but its member had %" PRId64,
                    entry->index, engine_revision(p->engine), p->summary.revision);
    }
    e = e == OK ? visit_events(p) : e;
    if (e == OK && plain_bytes(p) > p->filter_at_bytes) {
        e = filter_again(p);
    }
    p->failure = e;
    return e;
}

enum err playback_run(struct backups *backups, struct playback_request request,
                      struct reading *reading, struct engine **copy, struct err_ctx *ec)
{
    struct playback p = {
        .reading = reading,
        .ec = ec,
        .needs = needs_create(reading),
        /* Changes from before the snapshot are in no log. They come from the snapshot's old
         * revisions, so the copy must then keep all records of the wanted keys. */
        .keeps_wanted =
            request.keeps_state || reading->done < backups->list[request.backup].revision,
        .directories = {path_join(backups->arena, backups->scratch, "0"),
                        path_join(backups->arena, backups->scratch, "1")},
    };
    struct store_file file = {0};
    const char **logs = NULL;
    enum err e = backups_snapshot(backups, request.backup, &file, ec);
    p.last = store_head_number(&file.head, BUCKET_META, ROW_CONSISTENT_INDEX);
    if (e == OK && store_head_number(&file.head, BUCKET_META, ROW_SCHEDULED_COMPACT) >
                       (uint64_t)reading->done) {
        e = ERR_END;
    }
    e = e == OK ? backups_logs(backups, request.backup, request.awaited, &logs, ec) : e;
    e = e == OK ? read_logs(&p, logs, survey_entry) : e;
    fetch_progress_set(reading->progress, FETCH_UNPACKING, 0, file.bolt.size);
    e = e == OK ? load(&p, &file) : e;
    store_file_close(&file);
    p.summary = (struct frame_summary){0};
    e = e == OK ? visit_events(&p) : e;
    e = e == OK ? read_logs(&p, logs, apply_entry) : e;
    needs_destroy(&p.needs);
    *copy = p.engine;
    return e;
}
