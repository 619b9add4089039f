/* upload_pieces.c - the thread that uploads the archived log.
 *
 * A piece is a run of the spool's frames with their stamps. It begins with the frame that has the
 * first entry beyond the bucket's tail, so it overlaps the last piece if another member cut that.
 */
#include "base/assert.h"
#include "base/background.h"
#include "base/hash.h"
#include "tools/lib/offsite/uploader_internal.h"

#define PIECE_BYTES ((size_t)4 << 20) /* no frame is added to a piece of this size */

struct pieces {
    struct uploader *u;
    struct uploader_known known;
    uint64_t n_surveys_listed; /* a survey may be older than the last piece */
    uint64_t listed_ms, sent_ms;
};

static bool is_due(const struct pieces *p, uint64_t now_ms)
{
    struct backup_stamp stamp;
    uint64_t added_ms = 0;
    if (!spool_next(p->u->spool, p->known.progress.tail, &stamp, &added_ms)) {
        return false;
    }
    struct duty_role role = uploader_role(p->u);
    bool leaves_gap = duty_leaves_gap(p->known.progress, stamp.first);
    return p->u->stopping ? !leaves_gap || role.is_alone
                          : now_ms >= added_ms + duty_piece_patience_ms(role, leaves_gap);
}

/* Without a frame to send, only a look at the bucket can end the lag. */
static bool should_look(const struct pieces *p, uint64_t now_ms)
{
    return p->known.progress.safe < engine_applied_index(member_engine(p->u->member)) &&
           now_ms >= p->listed_ms + DUTY_FOLLOWER_MS && now_ms >= p->sent_ms + DUTY_FOLLOWER_MS;
}

static enum err look(struct pieces *p, struct err_ctx *ec)
{
    const struct uploader_known before = p->known;
    struct inventory news = {0};
    struct s3 *s3 = p->u->pieces.s3;
    const struct chain_progress *progress = &before.progress;
    enum err e = inventory_list_after(&news, s3, before.history, OFFSITE_PIECE, progress->tail, ec);
    if (e == OK && (news.n == 0 || progress->safe < progress->tail || progress->safe == 0)) {
        e = inventory_list_after(&news, s3, before.history, OFFSITE_SNAPSHOT, progress->safe, ec);
    }
    if (e == OK) {
        uploader_note(p->u, &p->known, inventory_set(&news));
        p->n_surveys_listed = before.n_surveys;
        p->listed_ms = clock_now_ms(clock_real());
    }
    inventory_deinit(&news);
    return e;
}

/* ERR_END: the spool has nothing beyond the tail. */
static enum err cut(struct pieces *p, struct offsite_object *piece, struct bytes *content,
                    struct err_ctx *ec)
{
    *piece = (struct offsite_object){
        .history = p->known.history, .kind = OFFSITE_PIECE, .index = p->known.progress.tail};
    while (content->len < PIECE_BYTES) {
        size_t before = content->len;
        struct backup_stamp stamp;
        enum err e = spool_read(p->u->spool, piece->index, &stamp, content, ec);
        if (e != OK && (e != ERR_END || before == 0)) {
            return e;
        }
        if (e == ERR_END || (before > 0 && stamp.first > piece->index + 1)) {
            content->len = before;
            break;
        }
        piece->first = before == 0 ? stamp.first : piece->first;
        piece->index = stamp.last;
        piece->revision = stamp.revision;
        piece->time_ms = stamp.time_ms;
        piece->mark = stamp.mark;
    }
    piece->bytes = content->len;
    piece->sum = crc32c(0, content->data, content->len);
    return OK;
}

static enum err send_piece(struct pieces *p, struct err_ctx *ec)
{
    struct offsite_object piece;
    struct bytes content = {0};
    enum err e = cut(p, &piece, &content, ec);
    if (e == OK) {
        FILE *file = fmemopen(content.data, content.len, "r");
        ASSERT(file != NULL);
        e = uploader_send(p->u, &p->u->pieces, &piece, file, ec);
        (void)fclose(file); /* only read */
    }
    if (e == OK) {
        uploader_note(p->u, &p->known, (struct offsite_set){&piece, 1});
        p->sent_ms = clock_now_ms(clock_real());
    }
    bytes_deinit(&content);
    return e == ERR_END ? OK : e;
}

/* Returns how long to wait before the next step. */
static uint64_t step(struct pieces *p)
{
    uint64_t now_ms = clock_now_ms(clock_real());
    p->known = uploader_known(p->u);
    if (p->known.n_surveys == 0 || (!is_due(p, now_ms) && !should_look(p, now_ms))) {
        return UPLOADER_POLL_MS;
    }
    /* So soon after its own piece, nobody else has run out of patience but a new leader. */
    bool is_current =
        p->n_surveys_listed == p->known.n_surveys && now_ms < p->sent_ms + DUTY_FOLLOWER_MS;
    struct err_ctx ec = {{0}};
    enum err e = is_current ? OK : look(p, &ec);
    if (e == OK && p->n_surveys_listed == p->known.n_surveys && is_due(p, now_ms)) {
        e = send_piece(p, &ec);
    }
    uploader_report(p->u, &p->u->pieces, e, &ec);
    return e == OK ? 0 : UPLOADER_RETRY_MS;
}

void *upload_pieces(void *uploader)
{
    struct pieces p = {.u = uploader};
    background_thread();
    for (bool is_last = false; !is_last;) {
        bool was_stopping = p.u->stopping;
        uint64_t wait_ms = step(&p);
        is_last = was_stopping && wait_ms > 0;
        uploader_wait(p.u, wait_ms, NULL);
    }
    return NULL;
}
