/* watch_internal.h - the proxy's watch streams, their watchers, and the groups that serve them.
 *
 * What        See watch.c.
 * Callers     watch.c, watch_progress.c.
 * Thread      the loop's.
 */
#ifndef API_PROXY_WATCH_INTERNAL_H
#define API_PROXY_WATCH_INTERNAL_H

#include "api/proxy/internal.h"
#include "api/proxy/lane.h"
#include "api/proxy/watch_view.h"
#include "base/dict.h"

#define HEADER_KEPT_BYTES 64u
#define INVALID_WATCH_ID (-1)

/* A stream's unanswered progress requests. */
struct progress {
    struct stream *next, **prev; /* of the streams that wait; prev NULL: this one does not */
    struct loop_timer timer;
    uint64_t ticket;  /* lanes_ticket when this round began */
    unsigned n_now;   /* requests that this round answers */
    unsigned n_later; /* requests that came during it */
    unsigned tries;
};

struct watcher {
    struct stream *stream;
    struct group *group;
    struct watcher *next, **prev;           /* the stream's */
    struct watcher *next_peer, **prev_peer; /* the group's */
    struct watch_want want;
    bool told;                         /* that it is created */
    uint8_t header[HEADER_KEPT_BYTES]; /* the last that it was sent */
    size_t n_header;
};

struct stream {
    struct proxy *proxy;
    struct grpc_call *call; /* borrowed: `ended` frees this */
    struct led led;
    struct watcher *watchers;
    struct dict by_id; /* the same watchers */
    int64_t next_id;
    struct up_call check;  /* the read before a creation */
    bool looks_back;       /* that read is about its revision, not its right */
    struct bytes creating; /* owned; the WatchCreateRequest that waits for it */
    struct bytes waiting;  /* owned; requests behind it, each behind its length */
    size_t waiting_at, n_waiting;
    size_t held;            /* of what is queued for the client */
    int64_t known_revision; /* of the cluster, at the last of those reads */
    struct progress progress;
};

struct group {
    struct watch_groups *all;
    uint64_t hash;      /* of its range and token */
    struct group *next; /* with the same hash */
    struct bytes range; /* owned; key and end */
    size_t n_key;
    struct bytes token; /* owned; of all its receivers */
    struct lane_watch up;
    struct loop_timer timer;
    struct watcher *receivers;
    size_t n;
    int64_t next_revision; /* every event below it was delivered; 0: not known, from now on */
    uint64_t confirmed;    /* ticket of the last progress request that was answered for it */
    bool overlaps;         /* the upstream watch starts one revision early */
    bool answered;         /* its creation was confirmed once */
    bool alone; /* it is for one that is too late: nobody joins it, and it joins no other */
};

struct watch_groups {
    struct proxy *proxy;
    struct lanes *lanes;
    struct stream *asking; /* streams that wait for progress */
    struct dict by_hash;   /* the newest group of each */
};

/* watch.c */
void watch_post(struct stream *s, const struct bytes *message);

/* watch_progress.c */
void progress_request(struct stream *s);
void progress_forget(struct stream *s);
void progress_of_group(struct lane_watch *up, int64_t revision, uint64_t ticket);
void progress_of_lane(void *watch_groups, struct slice header);

#endif
