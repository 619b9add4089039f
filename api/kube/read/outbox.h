/* outbox.h - the events that wait for one watch's connection.
 *
 * What        Outboxes hold references to shared frames, and take turns to send them. With few
 *             watches, an event is sent in the same iteration ("turn") of the event loop that
 *             brought it. With many, other requests are served in between, and each system call
 *             carries several events.
 * Callers     watch.c.
 * Thread      the server's loop.
 * Invariants  Frames are sent and released only at the end of a turn, or by outbox_flush.
 */
#ifndef API_KUBE_READ_OUTBOX_H
#define API_KUBE_READ_OUTBOX_H

#include <sys/queue.h>

#include "api/kube/read/watch_gzip.h"
#include "api/kube/request/socket.h"
#include "base/buf.h"

/* The outboxes of one event loop that have frames to send. */
struct outbox_line {
    struct loop *loop;
    struct loop_hook hook;
    struct loop_timer pause;
    size_t n_waiting;
    /* The outboxes with many bytes queued, and the others. Each queue has its oldest outbox
     * first. */
    TAILQ_HEAD(, outbox) full, waiting;
    /* An owned scratch array, with a struct http_piece for each frame of the outbox that is being
     * sent. */
    struct bytes pieces;
};

/* The unsent events of one watch. Set the members from `line` to `gzip`, and zero the rest. */
struct outbox {
    struct outbox_line *line;
    struct http_exchange *exchange;
    struct kube_socket *socket; /* NULL for plain HTTP */
    bool protobuf;
    struct watch_gzip *gzip; /* NULL unless the body is compressed */

    TAILQ_ENTRY(outbox) link;
    struct buf **frames; /* an owned array, which holds a reference to each frame */
    size_t n_frames, capacity;
    size_t n_deflated; /* so many frames at the start of `frames` are compressed already */
    size_t bytes;
    uint64_t flushed_ms;
};

void outbox_line_init(struct outbox_line *line, struct loop *loop);
void outbox_line_deinit(struct outbox_line *line);

/* Keeps a reference to `frame`. */
void outbox_add(struct outbox *outbox, struct buf *frame);
/* As outbox_add, for frames that are already compressed into deflate blocks. All of these must be
 * added before any uncompressed frame. */
void outbox_add_deflated(struct outbox *outbox, struct buf *blocks);
/* Hand every frame to the exchange now. Afterwards the outbox holds no memory. */
void outbox_flush(struct outbox *outbox);

#endif
