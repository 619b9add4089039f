/* outbox.c - each turn empties the oldest outboxes, and all full ones.
 *
 * Emptying full outboxes makes a turn long, which slows the writers to the pace of the fan-out.
 */
#include "api/kube/read/outbox.h"

#include <stdlib.h>

#include "api/http/push.h"
#include "api/kube/read/frame.h"
#include "base/mem.h"

#define OUTBOXES_PER_TURN 32u
#define CROWD_PAUSE_MS 5u /* between two writes to one watch, while more than those wait */
#define FULL_BYTES ((size_t)96 << 10)
#define PUSH_BYTES ((size_t)8 << 10) /* smaller pieces may share a write on HTTP/2 */
#define CAPACITY_FIRST 16u

static void end_turn(struct loop *loop, void *arg)
{
    struct outbox_line *line = arg;
    for (unsigned n_young = 0; !TAILQ_EMPTY(&line->waiting);) {
        struct outbox *outbox = TAILQ_FIRST(&line->waiting);
        size_t bytes = outbox->bytes;
        uint64_t due_ms = outbox->flushed_ms + CROWD_PAUSE_MS;
        if (bytes < FULL_BYTES && line->n_waiting > OUTBOXES_PER_TURN &&
            loop_now_ms(loop) < due_ms) {
            loop_timer_set(loop, &line->pause, due_ms);
            return;
        }
        if (bytes < FULL_BYTES && n_young++ == OUTBOXES_PER_TURN) {
            loop_again(loop);
            return;
        }
        outbox_flush(outbox);
        if (bytes >= PUSH_BYTES) {
            http_stream_push(outbox->exchange);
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
    TAILQ_INIT(&line->waiting);
    loop_hook_add(loop, &line->hook);
}

void outbox_line_deinit(struct outbox_line *line)
{
    loop_hook_remove(line->loop, &line->hook);
    loop_timer_clear(line->loop, &line->pause);
    bytes_deinit(&line->piece);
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
    if (outbox->bytes >= FULL_BYTES) {
        TAILQ_REMOVE(&line->waiting, outbox, link);
        TAILQ_INSERT_HEAD(&line->waiting, outbox, link);
    }
}

void outbox_flush(struct outbox *outbox)
{
    if (outbox->n_frames == 0) {
        return;
    }
    struct bytes *piece = &outbox->line->piece;
    size_t skipped = outbox->protobuf ? FRAME_LENGTH_BYTES : 0;
    bytes_reset(piece);
    for (size_t i = 0; i < outbox->n_frames; i++) {
        struct buf *frame = outbox->frames[i];
        if (outbox->socket != NULL) {
            kube_socket_send(outbox->socket, slice_of(frame->data + skipped, frame->len - skipped),
                             outbox->protobuf);
        } else {
            bytes_add(piece, frame->data, frame->len);
        }
        buf_unref(&frame);
    }
    http_stream_send(outbox->exchange, bytes_slice(piece));
    TAILQ_REMOVE(&outbox->line->waiting, outbox, link);
    outbox->line->n_waiting--;
    outbox->flushed_ms = loop_now_ms(outbox->line->loop);
    free(outbox->frames);
    outbox->frames = NULL;
    outbox->n_frames = 0;
    outbox->capacity = 0;
    outbox->bytes = 0;
}
