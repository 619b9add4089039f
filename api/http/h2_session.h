/* h2_session.h - the private state of an HTTP/2 session.
 *
 * What        The state that the frames (h2.c), the pings (h2_ping.c) and the timer
 *             (h2_lifetime.c) share.
 * Callers     those three files.
 * Thread      the connection's loop.
 */
#ifndef API_HTTP_H2_SESSION_H
#define API_HTTP_H2_SESSION_H

#include "api/h2/library.h"
#include "api/http/conn.h"
#include "api/http/h2_trailer.h"

/* A token bucket. */
struct allowance {
    uint32_t left;
    uint64_t at_ms; /* of the last refill */
};

enum goaway { GOAWAY_NONE, GOAWAY_NOTICE, GOAWAY_FINAL };

struct h2 {
    nghttp2_session *session; /* owned */
    struct bytes *out;        /* borrowed during h2_gather */
    size_t out_bytes_max;
    struct h2_stream *streams;
    size_t n_streams;
    struct h2_stream *recent; /* the stream of the last lookup; may be NULL */
    int32_t head_id;          /* stream whose header block is coming in; 0: none */
    bool grpc;                /* new streams belong to cfg->h2; otherwise they are exchanges */
    bool settings_seen;
    bool is_silent;     /* nothing is sent yet, not even SETTINGS: see http_config.is_ready */
    bool reset_strikes; /* we sent HEADERS or DATA since the last ping, which clears `strikes` */
    bool ping_out;      /* a keepalive ping waits for its answer */
    bool ping_seen;     /* last_ping_ms is set */
    /* A ping for grpc-go's bandwidth estimate is unanswered. Such a ping waits until so many more
     * bytes are sent, or until that time. */
    bool holds_ping;
    size_t ping_hold_bytes;
    uint64_t ping_hold_until_ms;
    enum goaway goaway;
    bool calmed; /* the client flooded us, and was sent GOAWAY with ENHANCE_YOUR_CALM */
    /* Pings that came too soon after the one before. Too many end the connection, as in grpc-go. */
    unsigned strikes;
    uint32_t head_bytes; /* size so far of the header list that is being received */
    uint32_t head_bytes_max;
    /* Limits on streams that end unanswered soon after they were opened, as in a rapid-reset attack
     * (stream_unanswered in h2.c). `given_up` counts all of them, and `resets` those that were the
     * newest stream. Emptying either ends the connection. A low `trust` only makes the server read
     * the connection in smaller steps. */
    struct allowance given_up, resets, trust;
    /* The limit on frames that carry no part of a request, such as PING and SETTINGS. */
    struct allowance chatter;
    /* How many RST_STREAM frames do not count as `chatter`. Each request adds one. */
    uint32_t n_resets_free;
    uint8_t frame_head[H2_FRAME_HEAD_BYTES]; /* header of the frame that is being received */
    uint8_t n_frame_head;
    uint32_t newest_id;  /* the highest stream ID in a HEADERS frame; nghttp2 may lag behind */
    uint32_t frame_left; /* payload bytes left in the current frame, or at first in the preface */
    uint64_t since_ms;   /* start of the connection, or of the current header block */
    uint64_t last_read_ms;
    uint64_t last_ping_ms;
    uint64_t ping_out_ms;
    uint64_t opened_ms, goaway_ms;
    size_t partial_bytes;
    size_t queued_bytes;       /* response bytes queued by the streams that cannot pause */
    struct progress output;    /* when the output of any stream last made progress */
    struct h2_trailer trailer; /* to follow the DATA frame that is being pulled */
};

/* Sets the connection's timer again. Call it after one of the deadlines has changed. */
void h2_rearm(struct conn *c);
void h2_ping_answered(struct conn *c, const uint8_t data[8]);
/* Answers the client's ping, now or later. Returns false if the client has sent too many. */
bool h2_ping_received(struct conn *c, const uint8_t data[8]);
/* Counts the bytes of a frame that was sent, and answers the held ping if that is due. */
void h2_ping_review(struct conn *c, size_t sent_bytes);

#endif
