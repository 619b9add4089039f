/* outbox.c - each turn empties the oldest outboxes, and the full ones.
 *
 * Emptying full outboxes makes a turn long, which slows the writers to the pace of the fan-out.
 * That ends at TURN_BYTES or TURN_MS, so that other requests and small events are still served.
 */
#include "api/kube/read/outbox.h"

#include <stdlib.h>
#include <sys/param.h>

#include "api/http/limits.h"
#include "api/http/push.h"
#include "api/kube/read/frame.h"
#include "base/assert.h"
#include "base/mem.h"

#define OUTBOXES_PER_TURN 32u
#define CROWD_PAUSE_MS 5u /* between two writes to one watch, while more than those wait */
#define FULL_BYTES ((size_t)96 << 10)
#define PUSH_BYTES ((size_t)8 << 10)  /* smaller pieces may share a write on HTTP/2 */
#define TURN_BYTES ((size_t)16 << 20) /* pushed to sockets: some 20 ms with TLS */
#define TURN_MS 20u                   /* comes first where the kernel is slow to provide buffers */
#define CAPACITY_FIRST 16u

static void end_turn(struct loop *loop, void *arg)
{
    struct outbox_line *line = arg;
    size_t pushed_bytes = 0;
    uint64_t until_ms = line->n_waiting > 0 ? loop_turn_ms(loop) + TURN_MS : 0;
    for (unsigned n_young = 0; line->n_waiting > 0;) {
        bool has_full = !TAILQ_EMPTY(&line->full);
        bool takes_full = has_full && pushed_bytes < TURN_BYTES &&
                          (pushed_bytes == 0 || loop_turn_ms(loop) < until_ms);
        struct outbox *outbox = TAILQ_FIRST(takes_full ? &line->full : &line->waiting);
        if (!takes_full && (outbox == NULL || n_young++ == OUTBOXES_PER_TURN)) {
            loop_again(loop);
            return;
        }
        uint64_t due_ms = outbox->flushed_ms + CROWD_PAUSE_MS;
        if (!takes_full && line->n_waiting > OUTBOXES_PER_TURN && loop_now_ms(loop) < due_ms) {
            loop_timer_set(loop, &line->pause, due_ms);
            if (has_full) {
                loop_again(loop);
            }
            return;
        }
        size_t bytes = outbox->bytes;
        outbox_flush(outbox);
        if (bytes >= PUSH_BYTES) {
            http_stream_push(outbox->exchange);
            pushed_bytes += MIN(bytes, (size_t)CONN_WRITE_BYTES);
        }
    }
}

static void end_pause(struct loop *loop, struct loop_timer *timer)
{
    (void)timer;
    loop_again(loop);
}

void outbox_line_init(struct outbox_line *line, struct loop *loop)
{
    *line = (struct outbox_line){
        .loop = loop, .hook = {.run = end_turn, .arg = line}, .pause.fire = end_pause};
    TAILQ_INIT(&line->full);
    TAILQ_INIT(&line->waiting);
    loop_hook_add(loop, &line->hook);
}

void outbox_line_deinit(struct outbox_line *line)
{
    loop_hook_remove(line->loop, &line->hook);
    loop_timer_clear(line->loop, &line->pause);
    bytes_deinit(&line->pieces);
}

void outbox_add(struct outbox *outbox, struct buf *frame)
{
    struct outbox_line *line = outbox->line;
    if (outbox->n_frames == 0) {
        TAILQ_INSERT_TAIL(&line->waiting, outbox, link);
        line->n_waiting++;
        loop_again(line->loop); /* this turn's hook may have run already */
    }
    if (outbox->n_frames == outbox->capacity) {
        outbox->capacity = outbox->capacity == 0 ? CAPACITY_FIRST : 2 * outbox->capacity;
        outbox->frames = xrealloc(outbox->frames, outbox->capacity * sizeof(struct buf *));
    }
    outbox->frames[outbox->n_frames++] = buf_ref(frame);
    outbox->bytes += frame->len;
    if (outbox->bytes >= FULL_BYTES && outbox->bytes - frame->len < FULL_BYTES) {
        TAILQ_REMOVE(&line->waiting, outbox, link);
        TAILQ_INSERT_TAIL(&line->full, outbox, link);
    }
}

void outbox_add_deflated(struct outbox *outbox, struct buf *blocks)
{
    ASSERT(outbox->n_deflated == outbox->n_frames);
    outbox->n_deflated++;
    outbox_add(outbox, blocks);
}

void outbox_flush(struct outbox *outbox)
{
    if (outbox->n_frames == 0) {
        return;
    }
    struct outbox_line *line = outbox->line;
    struct http_piece *pieces =
        (void *)bytes_reserve(&line->pieces, outbox->n_frames * sizeof(*pieces));
    size_t skipped = outbox->socket != NULL && outbox->protobuf ? FRAME_LENGTH_BYTES : 0;
    for (size_t i = 0; i < outbox->n_frames; i++) {
        struct buf *frame = outbox->frames[i];
        pieces[i] =
            (struct http_piece){slice_of(frame->data + skipped, frame->len - skipped), frame};
        if (outbox->socket != NULL) {
            kube_socket_share(outbox->socket, pieces[i], outbox->protobuf);
        }
    }
    if (outbox->gzip != NULL) {
        size_t n = outbox->n_deflated;
        http_stream_share(outbox->exchange, pieces, n);
        watch_gzip_send_stored(outbox->gzip, outbox->exchange, outbox->frames + n,
                               outbox->n_frames - n, &line->pieces);
    } else if (outbox->socket == NULL) {
        http_stream_share(outbox->exchange, pieces, outbox->n_frames);
    }
    for (size_t i = 0; i < outbox->n_frames; i++) {
        buf_unref(&outbox->frames[i]);
    }
    TAILQ_REMOVE(outbox->bytes >= FULL_BYTES ? &line->full : &line->waiting, outbox, link);
    outbox->line->n_waiting--;
    outbox->flushed_ms = loop_now_ms(outbox->line->loop);
    free(outbox->frames);
    outbox->frames = NULL;
    outbox->n_frames = 0;
    outbox->n_deflated = 0;
    outbox->capacity = 0;
    outbox->bytes = 0;
}
