/* upload.c - uploads pieces and snapshots, and checks with a listing that they have arrived.
 *
 * A piece is a sequence of the spool's frames with their summaries. It begins with the frame that
 * has the first entry beyond the bucket's tail. Members cut their frames at different entries, so
 * it may overlap the previous piece if another member uploaded that.
 */
#include "base/assert.h"
#include "base/hash.h"
#include "recovery/offsite/chain.h"
#include "recovery/offsite/uploader_internal.h"

#define PIECE_BYTES ((size_t)4 << 20) /* a piece ends once it has reached this size */

/* Fills in the fields of the name that depend on the uploader. An object is never overwritten. So
 * if a truncated earlier upload has this name, the time is advanced by a millisecond to get
 * another. */
static void complete_name(struct uploader *u, struct offsite_object *object, bool is_routine)
{
    object->keys = u->settings.keys;
    if (object->keys != 0) {
        object->bytes = age_encrypted_bytes(&u->recipients, object->bytes);
    }
    uint64_t origin = object->kind == OFFSITE_PIECE ? uploader_position(u).member
                                                    : spool_mark(u->spool, object->index);
    object->member = offsite_tag(origin, object->bytes, is_routine);
    pthread_mutex_lock(&u->lock);
    for (const struct offsite_object *taken = NULL;
         (taken = inventory_find(&u->bucket.objects, object)) != NULL && taken->is_spoiled;) {
        object->time_ms++;
    }
    pthread_mutex_unlock(&u->lock);
}

static enum err put(struct job *job, const struct offsite_object *object, FILE *content,
                    struct err_ctx *ec)
{
    const char *path = object->kind == OFFSITE_SNAPSHOT ? job->snapshot.path.text : NULL;
    struct s3_upload *upload =
        s3_upload_begin(job->s3, offsite_name_of(object).text, object->bytes, path);
    struct byte_sink sink = s3_upload_sink(upload);
    struct age_stream *age =
        object->keys != 0 ? age_encrypt_begin(&job->u->recipients, sink) : NULL;
    enum err e = byte_sink_copy(age != NULL ? age_sink(age) : sink, content, ec);
    if (e == OK && age != NULL) {
        e = age_commit(&age, ec);
    }
    if (e == OK) {
        e = s3_upload_commit(&upload, ec);
    }
    age_abort(&age);
    s3_upload_abort(&upload);
    counter_add(job->u->sent_bytes, e == OK ? object->bytes : 0);
    return e;
}

/* Uploads an object, and succeeds only if a listing then shows it with the right size. ERR_EXISTS
 * is no failure, because an earlier attempt may have arrived although its reply was lost. */
static enum err store(struct job *job, const struct offsite_object *object, FILE *content,
                      struct err_ctx *ec)
{
    enum err sent = put(job, object, content, ec);
    if (sent != OK && sent != ERR_EXISTS) {
        return sent;
    }
    struct listing listing = {.history = object->history,
                              .scope =
                                  object->kind == OFFSITE_PIECE ? LIST_NEW_PIECES : LIST_SNAPSHOTS,
                              .expected = object};
    enum err e = listing_refresh(job, &listing, ec);
    if (e != OK || listing.has_expected) {
        return e;
    }
    return err_set(ec, ERR_CORRUPT, "the bucket %s, but does not list it with its size: %s",
                   sent == OK ? "took an object" : "says that an object exists",
                   offsite_name_of(object).text);
}

/* --- pieces --- */

/* Assembles the next piece from the spool's frames, up to a gap or PIECE_BYTES. On entry,
 * `piece->index` is the bucket's tail. ERR_END: the spool has nothing beyond that. */
static enum err cut(struct spool *spool, struct offsite_object *piece, struct bytes *content,
                    struct err_ctx *ec)
{
    while (content->len < PIECE_BYTES) {
        size_t before = content->len;
        struct frame_summary summary;
        enum err e = spool_read(spool, piece->index, &summary, content, ec);
        if (e != OK && (e != ERR_END || before == 0)) {
            return e;
        }
        if (e == ERR_END || (before > 0 && summary.first > piece->index + 1)) {
            content->len = before;
            break;
        }
        if (before == 0) {
            piece->first = summary.first;
        }
        piece->index = summary.last;
        piece->revision = summary.revision;
        piece->time_ms = summary.time_ms;
        piece->mark = summary.mark;
    }
    piece->bytes = content->len;
    piece->sum = crc32c(0, content->data, content->len);
    return OK;
}

static enum err send_piece(struct job *job, const struct plan *plan, struct err_ctx *ec)
{
    struct uploader *u = job->u;
    struct offsite_object piece = {plan->report.history, OFFSITE_PIECE, .index = plan->tail};
    struct bytes content = {0};
    enum err e = cut(u->spool, &piece, &content, ec);
    if (e == OK) {
        FILE *file = fmemopen(content.data, content.len, "r");
        ASSERT(file != NULL);
        pthread_mutex_lock(&u->lock);
        bool is_gapless = chain_is_gapless(chain_last_piece(inventory_set(&u->bucket.objects)),
                                           &piece, bytes_slice(&content));
        pthread_mutex_unlock(&u->lock);
        complete_name(u, &piece, is_gapless);
        e = store(job, &piece, file, ec);
        (void)fclose(file); /* only read */
    }
    bytes_deinit(&content);
    pthread_mutex_lock(&u->lock);
    u->memory.piece_sent_ms = e == OK ? uploader_now_ms(u) : 0;
    pthread_mutex_unlock(&u->lock);
    return e == ERR_END ? e : job_note(job, ATTEMPT_PIECE, e, ec);
}

enum err job_upload_piece(struct job *job, struct err_ctx *ec)
{
    struct plan plan = job_plan(job);
    if (plan.look != LIST_NOTHING) {
        enum err e =
            listing_refresh(job, &(struct listing){plan.report.history, .scope = plan.look}, ec);
        if (e != OK) {
            return e;
        }
        plan = job_plan(job);
    }
    job->due_ms = plan.piece_due_ms;
    return plan.uploads_piece ? send_piece(job, &plan, ec) : ERR_END;
}

/* --- snapshots --- */

struct summing {
    const struct uploader *u;
    struct offsite_object *object;
};

static enum err add_to_sum(void *arg, struct slice data, struct err_ctx *ec)
{
    (void)ec;
    struct summing *summing = arg;
    summing->object->sum = crc32c(summing->object->sum, data.data, data.len);
    summing->object->bytes += data.len;
    return summing->u->is_draining ? ERR_STOPPED : OK;
}

static bool is_running(void *uploader)
{
    return !((const struct uploader *)uploader)->is_draining;
}

/* Computes the snapshot's size and checksum for its name, and verifies the file's frames. Otherwise
 * the checksum would vouch for a file that was damaged on disk after it was saved. */
static enum err check_and_sum(struct uploader *u, const struct spool_snapshot *own, FILE *file,
                              struct offsite_object *object, struct err_ctx *ec)
{
    struct packed *packed = NULL;
    struct bolt_source source;
    enum err e =
        byte_sink_copy((struct byte_sink){add_to_sum, &(struct summing){u, object}}, file, ec);
    if (e == OK && (object->bytes != own->bytes || fseeko(file, 0, SEEK_SET) != 0)) {
        e = err_set(ec, ERR_CORRUPT, "its size has changed");
    }
    if (e == OK) {
        e = packed_open(own->path.text, (struct packed_pace){is_running, u}, &packed, &source, ec);
    }
    packed_close(&packed);
    return err_wrap(ec, e, "%s", own->path.text);
}

static enum err send_snapshot(struct job *job, struct offsite_history history, struct err_ctx *ec)
{
    struct uploader *u = job->u;
    const struct spool_snapshot *own = &job->snapshot;
    /* Only this job writes memory.n_requests, so it is read without the lock. */
    bool is_requested = own->n_requests > u->memory.n_requests;
    struct offsite_object object = {.history = history,
                                    .kind = OFFSITE_SNAPSHOT,
                                    .index = own->index,
                                    .revision = own->revision,
                                    .time_ms = own->time_ms,
                                    .due_s = own->due_s};
    FILE *file = fopen(own->path.text, "re");
    enum err e = file != NULL ? check_and_sum(u, own, file, &object, ec)
                              : files_fail("open", own->path.text, ec);
    if (e == OK) {
        complete_name(u, &object, !is_requested);
        e = store(job, &object, file, ec);
    } else {
        spool_ask(u->spool);
    }
    if (file != NULL) {
        (void)fclose(file); /* only read */
    }
    if (e == OK && is_requested) {
        pthread_mutex_lock(&u->lock);
        u->memory.n_requests = own->n_requests;
        u->memory.requested_index = own->index;
        pthread_mutex_unlock(&u->lock);
    }
    if (e == OK) {
        log_info(u->config.log, "uploaded a backup", F_STR("name", offsite_name_of(&object).text));
    }
    return job_note(job, ATTEMPT_SNAPSHOT, e, ec);
}

enum err job_upload_snapshot(struct job *job, struct err_ctx *ec)
{
    struct plan plan = job_plan(job);
    bool is_saving = plan.snapshot == SNAPSHOT_SAVE && spool_is_asked(job->u->spool);
    if (plan.snapshot <= SNAPSHOT_WAIT || is_saving) {
        return ERR_END;
    }
    enum err e =
        listing_refresh(job, &(struct listing){plan.report.history, .scope = LIST_SNAPSHOTS}, ec);
    if (e != OK) {
        return e;
    }
    plan = job_plan(job);
    if (plan.snapshot == SNAPSHOT_SAVE) {
        spool_ask(job->u->spool);
    }
    return plan.snapshot == SNAPSHOT_UPLOAD ? send_snapshot(job, plan.report.history, ec) : ERR_END;
}
