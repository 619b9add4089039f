/* fetch.c - see fetch.h.
 *
 * An object is used only if its content has the checksum in its name. A piece must also continue
 * the entry that was applied last. After each of its frames, the store must be at the revision that
 * the uploading member recorded in the frame's summary.
 */
#include "recovery/offsite/fetch.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "base/timestamp.h"
#include "recovery/backup/archive.h"
#include "recovery/backup/frame_summary.h"
#include "recovery/migrate/layout.h"
#include "recovery/migrate/replay.h"
#include "recovery/offsite/chain.h"
#include "recovery/offsite/download.h"
#include "recovery/offsite/fetch_history.h"
#include "recovery/offsite/fetch_time.h"
#include "recovery/offsite/inventory.h"

struct fetch {
    const struct offsite_request *request;
    struct offsite_result result;
    struct chain_target target;
    uint64_t time_ms; /* of --to-time, and after find_time that of the target */
    struct downloader bucket;
    struct inventory inventory;
    struct offsite_set set;
    size_t n_snapshots;      /* they come first in the set */
    bool is_listing_partial; /* the listing of pieces stopped at the target */
    struct file_path store_dir;
    struct engine *engine; /* owned */
    uint64_t mark;         /* the backup_mark of the entry that was applied last; 0: unknown */
    bool is_there;
    struct err_ctx damage; /* the error of the last object that was skipped */
};

static bool is_given(const char *text)
{
    return text != NULL && text[0] != '\0';
}

/* --- what is wanted --- */

static enum err read_target(struct fetch *f, struct err_ctx *ec)
{
    const struct offsite_request *r = f->request;
    f->target = (struct chain_target){INT64_MAX, UINT64_MAX};
    if (is_given(r->revision) && is_given(r->time)) {
        return err_set(ec, ERR_INVALID, "give either --to-revision or --to-time");
    }
    if (is_given(r->revision) && strcmp(r->revision, "latest") != 0) {
        char *end = NULL;
        f->target.revision = strtoll(r->revision, &end, 10);
        if (*end != '\0' || f->target.revision <= 0 || f->target.revision == INT64_MAX) {
            return err_set(ec, ERR_INVALID, "--to-revision takes a revision or \"latest\"");
        }
    }
    if (is_given(r->time)) {
        int64_t us = 0;
        if (!timestamp_parse(slice_str(r->time), TIMESTAMP_SECONDS, &us) || us < 0) {
            return err_set(ec, ERR_INVALID,
                           "--to-time takes a time with its zone, such as 2026-12-25T06:30:00Z");
        }
        f->time_ms = (uint64_t)us / 1000;
    }
    return OK;
}

static enum err find_time(struct fetch *f, struct err_ctx *ec)
{
    struct restorable_point found;
    enum err e =
        fetch_time_find(&f->bucket, f->result.history, f->time_ms, f->request->log, &found, ec);
    if (e == ERR_END) {
        const struct err_ctx why = *ec;
        return err_set(ec, ERR_INVALID,
                       "%s. Give another time, or --to-revision, which needs no proof of time",
                       why.text);
    }
    if (e == OK && found.is_inferred) {
        log_warn(f->request->log, TIME_PROOF_INFERRED);
    }
    f->target.index = found.point.index;
    f->time_ms = found.point.applied_ms;
    return e;
}

static bool is_at_target(const struct fetch *f)
{
    return engine_revision(f->engine) == f->target.revision ||
           engine_applied_index(f->engine) == f->target.index;
}

/* --- listings --- */

static enum err take_piece(void *arg, const struct s3_object *listed, struct err_ctx *ec)
{
    struct fetch *f = arg;
    struct offsite_object piece;
    if (!inventory_read(listed, &piece)) {
        return OK;
    }
    inventory_append(&f->inventory, &piece);
    bool is_last = piece.revision >= f->target.revision || piece.index >= f->target.index;
    return is_last && f->is_listing_partial ? ERR_END : inventory_check_limit(&f->inventory, ec);
}

/* Replace the listed pieces by those after `index`: all, or as far as the target. */
static enum err list_log(struct fetch *f, uint64_t index, bool wants_all, struct err_ctx *ec)
{
    struct offsite_name folder = offsite_folder(f->result.history, OFFSITE_PIECE);
    struct offsite_name after = offsite_name_after(f->result.history, OFFSITE_PIECE, index);
    const struct s3_listing listing = {
        .prefix = folder.text, .after = after.text, .each = take_piece, .arg = f};
    fetch_progress_set(f->bucket.progress, FETCH_LISTING, 0, 0);
    f->inventory.n = f->n_snapshots;
    f->is_listing_partial = !wants_all;
    enum err e = s3_list(f->bucket.s3, &listing, ec);
    f->is_listing_partial = e == ERR_END;
    inventory_sort(&f->inventory);
    f->set = inventory_set(&f->inventory);
    return e == ERR_END ? OK : e;
}

/* --- objects --- */

static enum err pass_over(struct fetch *f, struct offsite_object *object, enum err e,
                          struct err_ctx *ec)
{
    (void)err_wrap(ec, e, "%s", offsite_name_of(object).text);
    if (e != ERR_CORRUPT) {
        return e;
    }
    object->is_spoiled = true;
    f->result.n_damaged++;
    f->damage = *ec;
    log_warn(f->request->log, "an object in the bucket cannot be used", F_STR("error", ec->text));
    return OK;
}

/* --- the snapshot --- */

static enum err open_snapshot(struct fetch *f, const struct offsite_object *snapshot,
                              struct err_ctx *ec)
{
    struct store_file file;
    fetch_progress_set(f->bucket.progress, FETCH_UNPACKING, 0, snapshot->bytes);
    files_remove(f->store_dir.text);
    enum err e = store_file_open(f->result.snapshot.text, &file, ec);
    if (e == OK && !file.has_sum) {
        e = err_set(ec, ERR_CORRUPT, "it has no final checksum");
    }
    e = e == OK ? store_file_check_sum(&file, ec) : e;
    file.sum_checked = true;
    e = e == OK ? store_file_read_head(&file, ec) : e;
    e = e == OK ? vfs_real()->ops->mkdir(vfs_real(), f->store_dir.text, ec) : e;
    e = e == OK ? replay_open(&file, f->store_dir.text, &f->engine, ec) : e;
    store_file_close(&file);
    if (e == OK && (engine_applied_index(f->engine) != snapshot->index ||
                    engine_revision(f->engine) > snapshot->revision)) {
        engine_close(&f->engine);
        return err_set(ec, ERR_CORRUPT, "it is not the snapshot that its name describes");
    }
    return e;
}

static enum err load_snapshot(struct fetch *f, const struct offsite_object *snapshot,
                              struct err_ctx *ec)
{
    enum err e = download_to_file(&f->bucket, snapshot, f->result.snapshot.text, ec);
    f->result.time_ms = snapshot->time_ms;
    f->result.backup_ms = offsite_time_of(snapshot);
    return e == OK ? open_snapshot(f, snapshot, ec) : e;
}

static enum err explain_no_base(const struct fetch *f, struct err_ctx *ec)
{
    const struct offsite_object *oldest = f->set.objects;
    if (f->result.n_damaged > 0) {
        return err_set(ec, ERR_CORRUPT, "no snapshot can be used: %s", f->damage.text);
    }
    if (f->n_snapshots == 0) {
        return err_set(ec, ERR_NOT_FOUND, "it holds no snapshot");
    }
    return err_set(ec, ERR_INVALID, "its oldest snapshot is later: revision %" PRId64 " at %s",
                   oldest->revision, time_text(oldest->time_ms + 999).text);
}

static enum err load_base(struct fetch *f, struct err_ctx *ec)
{
    enum err e = inventory_list_after(&f->inventory, f->bucket.s3, f->result.history,
                                      OFFSITE_SNAPSHOT, 0, ec);
    f->set = inventory_set(&f->inventory);
    f->n_snapshots = f->set.n;
    /* A member that replaces a truncated snapshot after a restart may date it a little earlier. */
    for (size_t i = 1; i < f->set.n; i++) {
        struct offsite_object *o = &f->set.objects[i];
        o->is_spoiled = offsite_is_cut(o) && o[-1].index == o->index &&
                        (o[-1].is_spoiled || !offsite_is_cut(&o[-1]));
    }
    while (e == OK && f->engine == NULL) {
        struct offsite_object *snapshot = chain_base(f->set, f->target);
        if (snapshot == NULL) {
            return explain_no_base(f, ec);
        }
        e = load_snapshot(f, snapshot, ec);
        e = e == OK ? OK : pass_over(f, snapshot, e, ec);
    }
    f->is_there = e == OK && is_at_target(f);
    return e;
}

/* --- the pieces --- */

struct applying {
    struct fetch *f;
    struct err_ctx *ec;
};

static enum err not_joined(struct err_ctx *ec, uint64_t index)
{
    return err_set(ec, ERR_CORRUPT, "it does not continue entry %" PRIu64, index);
}

static enum err apply_entry(void *arg, const struct wal_entry *entry, uint64_t chain)
{
    (void)chain;
    const struct applying *a = arg;
    struct fetch *f = a->f;
    uint64_t applied = engine_applied_index(f->engine);
    uint64_t term = engine_applied_term(f->engine);
    if (entry->index < applied) {
        return OK;
    }
    uint64_t mark = backup_mark(entry->index, entry->term, buf_slice(entry->data));
    bool joins = entry->index == applied ? entry->term == term && (f->mark == 0 || f->mark == mark)
                                         : entry->index == applied + 1 && entry->term >= term;
    if (!joins) {
        return not_joined(a->ec, applied);
    }
    f->mark = mark;
    enum err e = entry->index > applied ? replay_entries(f->engine, entry, 1, a->ec) : OK;
    f->is_there = is_at_target(f);
    return e == OK && f->is_there ? ERR_END : e;
}

static enum err apply_frame(struct fetch *f, const struct offsite_object *piece,
                            const struct frame_summary *summary, struct slice frame,
                            struct err_ctx *ec)
{
    uint64_t applied = engine_applied_index(f->engine);
    if (summary->last < applied) {
        return OK;
    }
    if (summary->first == applied + 1 && f->mark != 0 && summary->mark_before != 0 &&
        summary->mark_before != f->mark) {
        return not_joined(ec, applied);
    }
    size_t torn_bytes = 0;
    const struct wal_visitor visit = {.entry = apply_entry, .arg = &(struct applying){f, ec}};
    enum err e = archive_decode(frame, &visit, &torn_bytes, ec);
    if (summary->time_ms > f->result.time_ms) {
        f->result.time_ms = summary->time_ms;
    }
    if (offsite_time_of(piece) > f->result.backup_ms) {
        f->result.backup_ms = offsite_time_of(piece);
    }
    if (e == OK && (f->mark != summary->mark || engine_revision(f->engine) != summary->revision)) {
        /* This is not ERR_CORRUPT, which would make the caller try another piece. The entries are
         * already applied, so no other piece can undo the divergence. */
        return err_set(ec, ERR_FOREIGN,
                       "entry %" PRIu64 " leads to revision %" PRId64
                       ", but its member had %" PRId64,
                       summary->last, engine_revision(f->engine), summary->revision);
    }
    return e == ERR_END ? OK : e;
}

static enum err apply_piece(struct fetch *f, const struct offsite_object *piece, struct err_ctx *ec)
{
    struct bytes content = {0};
    enum err e = download(&f->bucket, piece, byte_sink_to_bytes(&content), ec);
    for (struct slice rest = bytes_slice(&content); e == OK && rest.len > 0 && !f->is_there;) {
        struct frame_summary summary;
        struct slice frame;
        e = frame_summary_take(&rest, &summary, &frame)
                ? apply_frame(f, piece, &summary, frame, ec)
                : err_set(ec, ERR_CORRUPT, "the frame at byte %zu is damaged",
                          content.len - rest.len);
    }
    bytes_deinit(&content);
    if (e == OK && !f->is_there && engine_applied_index(f->engine) != piece->index) {
        return err_set(ec, ERR_CORRUPT, "it is not the piece that its name describes");
    }
    f->result.n_pieces += e == OK ? 1 : 0;
    return e;
}

/* Called when no piece continues the store, although the target is not reached. Returns OK if the
 * bucket has nothing more that was asked for, and otherwise an error that says what is missing. */
static enum err explain_end(const struct fetch *f, struct err_ctx *ec)
{
    uint64_t applied = engine_applied_index(f->engine);
    const struct offsite_object *beyond = chain_beyond(f->set, applied);
    if (beyond == NULL && f->target.revision == INT64_MAX && f->target.index == UINT64_MAX) {
        return OK;
    }
    if (beyond == NULL) {
        (void)err_set(ec, ERR_INVALID, "the log ends before that %s",
                      is_given(f->request->time) ? "time" : "revision");
    } else if (beyond->is_spoiled) {
        *ec = f->damage;
    } else {
        (void)err_set(ec, ERR_NOT_FOUND,
                      "the piece with entries %" PRIu64 " to %" PRIu64 " is missing, before %s",
                      applied + 1,
                      beyond->kind == OFFSITE_PIECE ? beyond->first - 1 : beyond->index,
                      offsite_name_of(beyond).text);
    }
    return err_wrap(ec, beyond == NULL ? ERR_INVALID : ERR_CORRUPT,
                    "the last revision that --to-revision can reach is %" PRId64 ", at %s",
                    engine_revision(f->engine), time_text(f->result.time_ms).text);
}

/* Apply the listed pieces until the target is reached, or none continues the store. */
static enum err apply_listed(struct fetch *f, struct err_ctx *ec)
{
    if (!f->request->is_sequential) {
        f->bucket.prefetch =
            prefetch_start(f->request->url, f->set, engine_applied_index(f->engine));
    }
    enum err e = OK;
    while (e == OK && !f->is_there) {
        fetch_progress_set(f->bucket.progress, FETCH_APPLYING, (uint64_t)engine_revision(f->engine),
                           (uint64_t)f->set.objects[f->set.n - 1].revision);
        struct offsite_object *piece = chain_next(f->set, engine_applied_index(f->engine));
        if (piece == NULL) {
            break;
        }
        e = apply_piece(f, piece, ec);
        e = e == OK ? OK : pass_over(f, piece, e, ec);
    }
    prefetch_stop(&f->bucket.prefetch);
    return e;
}

static enum err roll(struct fetch *f, struct err_ctx *ec)
{
    enum err e = list_log(f, engine_applied_index(f->engine), false, ec);
    e = e == OK ? apply_listed(f, ec) : e;
    /* The listing stopped at the target, and its pieces have not led there. So all pieces are
     * listed: one that ends later may bridge the gap, and some servers list out of order. */
    if (e == OK && !f->is_there && f->is_listing_partial) {
        e = list_log(f, engine_applied_index(f->engine), true, ec);
        e = e == OK ? apply_listed(f, ec) : e;
    }
    return e == OK && !f->is_there ? explain_end(f, ec) : e;
}

static enum err fetch(struct fetch *f, struct err_ctx *ec)
{
    const struct offsite_request *r = f->request;
    f->bucket.progress = r->is_sequential ? NULL : fetch_progress_start(r->log);
    enum err e =
        fetch_history_choose(f->bucket.s3, str_or(r->history, ""), r->log, &f->result.history, ec);
    e = e == OK && is_given(r->time) ? find_time(f, ec) : e;
    e = e == OK ? load_base(f, ec) : e;
    e = e == OK && !f->is_there ? roll(f, ec) : e;
    fetch_progress_stop(&f->bucket.progress);
    if (e == OK) {
        f->result.revision = engine_revision(f->engine);
        f->result.time_ms = is_given(r->time) ? f->time_ms : f->result.time_ms;
    }
    struct store_file file = {0};
    e = replay_close(&f->engine, e, f->store_dir.text, &file, ec);
    store_file_close(&file);
    return err_wrap(ec, e, "%s", s3_location(f->bucket.s3));
}

enum err offsite_fetch(const struct offsite_request *request, const char *scratch,
                       struct offsite_result *out, struct err_ctx *ec)
{
    struct fetch *f = xcalloc(1, sizeof(*f));
    f->request = request;
    f->store_dir = files_join(scratch, "store");
    f->result.snapshot = files_join(scratch, "snapshot" ARCHIVE_SNAPSHOT);
    f->result.store = files_join(f->store_dir.text, LAYOUT_STORE);
    enum err e = read_target(f, ec);
    e = e == OK ? downloader_open(&f->bucket, request->url, request->identity_files, ec) : e;
    if (e == OK && mkdir(scratch, 0700) != 0) {
        e = files_fail("create", scratch, ec);
    }
    e = e == OK ? fetch(f, ec) : e;
    if (e == OK) {
        *out = f->result;
    }
    inventory_deinit(&f->inventory);
    downloader_close(&f->bucket);
    free(f);
    return e;
}
