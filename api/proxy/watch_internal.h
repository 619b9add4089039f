/* watch_internal.h - the proxy's watch streams, their watchers, and the groups that serve them.
 *
 * What        See watch.c.
 * Callers     watch.c, watch_deliver.c, watch_progress.c.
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
    struct outlet out;
    struct lane_reader reader; /* of the lane for its watchers that are behind */
    int64_t known_revision;    /* of the cluster, at the last of those reads */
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
    bool
        alone; /* it is for one that is too late or behind: nobody joins it, and it joins no other */
    struct stream *owner; /* of its one receiver, if that is behind; else NULL */
};

struct watch_groups {
    struct proxy *proxy;
    struct lanes *lanes;
    struct stream *asking; /* streams that wait for progress */
    struct dict by_hash;   /* the newest group of each */
};

/* watch.c */
void watch_keep_header(struct watcher *w, struct slice header);
/* Move the watcher to a group of its own, on its stream's lane. Its old group may be empty then. */
void watch_separate(struct watcher *w);

/* watch_deliver.c */
void watch_deliver_init(struct stream *s);
void watch_account(struct stream *s); /* charge the stream's buffers to its connection */
void watch_post(struct stream *s, const struct bytes *message); /* a response without events */
/* Receivers may fall behind in these two, which can leave the group empty. */
void watch_broadcast(struct group *g, const struct watch_view *v);
void watch_passed(struct group *g, const struct watch_scan *scan);
/* Whether the receiver of a group with an owner can share again, after an answer of `bytes`. */
bool watch_has_caught_up(const struct group *g, int64_t header_revision, size_t bytes);

/* watch_progress.c */
void progress_request(struct stream *s);
void progress_forget(struct stream *s);
void progress_of_group(struct lane_watch *up, int64_t revision, uint64_t ticket);
void progress_of_lane(void *watch_groups, struct slice header);

#endif
