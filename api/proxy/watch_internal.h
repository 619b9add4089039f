/* watch_internal.h - the proxy's watch streams, their watchers, and the groups that serve them.
 *
 * What        A stream is one client's Watch call, and a watcher is one watch on it. A group is one
 *             upstream watch of a key range, and its receivers are the watchers that it serves. A
 *             lane is an upstream Watch stream (lane.h). watch.c describes how groups form and
 *             merge.
 * Callers     watch.c, watch_deliver.c, watch_progress.c.
 * Thread      the loop's.
 */
#ifndef API_PROXY_WATCH_INTERNAL_H
#define API_PROXY_WATCH_INTERNAL_H

#include "api/grpc/watch_pace.h"
#include "api/proxy/internal.h"
#include "api/proxy/lane.h"
#include "api/proxy/watch_view.h"
#include "base/dict.h"

#define HEADER_KEPT_BYTES 64u
#define INVALID_WATCH_ID (-1)

/* A stream's unanswered progress requests. */
struct progress {
    /* In the list of streams that wait for progress. `prev` is NULL if this one is not in it. */
    struct stream *next, **prev;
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
    struct paced_watch paced;
    bool told;                         /* the client has been told that this watch is created */
    uint8_t header[HEADER_KEPT_BYTES]; /* the last response header that it was sent */
    size_t n_header;
};

struct stream {
    struct proxy *proxy;
    struct grpc_call *call; /* borrowed: `ended` frees this */
    struct led led;
    struct watcher *watchers;
    struct dict by_id; /* the same watchers */
    int64_t next_id;
    /* The upstream read that checks a create request before the watch is created. */
    struct up_call check;
    /* `check` is testing whether the start revision is compacted, and not the client's
     * permission. */
    bool looks_back;
    struct bytes creating; /* owned; the WatchCreateRequest that waits for `check` */
    struct bytes waiting;  /* owned; the requests that came after it, each preceded by its length */
    size_t waiting_at, n_waiting;
    struct outlet out;
    struct watch_pace pace;
    /* For the stream's own lane, which carries those of its watchers that are behind. */
    struct lane_reader reader;
    int64_t known_revision; /* the cluster's revision in the last answer to `check` */
    struct progress progress;
};

struct group {
    struct watch_groups *all;
    uint64_t hash;      /* of its range and token */
    struct group *next; /* with the same hash */
    struct bytes range; /* owned; key and end */
    size_t n_key;
    struct bytes token; /* owned; the auth token, which all its receivers share */
    struct lane_watch up;
    struct loop_timer timer;
    struct watcher *receivers;
    size_t n;
    /* Every event below this revision has been delivered. 0 means that the watch starts at the
     * present, whose revision is not known yet. */
    int64_t next_revision;
    uint64_t confirmed; /* ticket of the last progress request that was answered for it */
    bool overlaps;      /* the upstream watch starts one revision early */
    bool answered;      /* the cluster has confirmed its creation at least once */
    /* It serves one watcher that is behind, or whose revision is compacted, so it is never
     * merged. */
    bool alone;
    /* If its one receiver is behind, that receiver's stream, which sets the pace. Otherwise
     * NULL. */
    struct stream *owner;
};

struct watch_groups {
    struct proxy *proxy;
    struct lanes *lanes;
    struct stream *asking; /* streams that wait for progress */
    struct dict by_hash;   /* by hash, the newest group; `next` leads to the others */
};

/* watch.c */
void watch_keep_header(struct watcher *w, struct slice header);
/* Move the watcher to a group of its own, on its stream's lane. Its old group may be empty then. */
void watch_separate(struct watcher *w);

/* watch_deliver.c */
void watch_deliver_init(struct stream *s);
void watch_account(struct stream *s); /* charge the stream's buffers to its connection */
void watch_post(struct stream *s, const struct bytes *message); /* a response without events */
/* watch_broadcast gives an answer to the group's receivers. watch_passed accounts for an answer
 * that was too large to hold, and was relayed or skipped. Both may move receivers that fall behind
 * to groups of their own, which can leave this group empty. */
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
