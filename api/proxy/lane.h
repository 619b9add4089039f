/* lane.h - upstream watches that share streams.
 *
 * What        A Watch stream to the cluster carries many watches: an endpoint may allow a connection no more than some hundred streams, and calls
 *             need some of them. Watches in the name of the same login share one, up to PROXY_LANE_WATCHES_MAX. On each stream one creation is
 *             asked for at a time, since another proxy upstream may answer several in any order, and refusals have no id.
 *             A lane that is shared is read at once. A lane with a reader belongs to one client, and is read only as fast as that client reads.
 * Callers     api/proxy/watch.c.   Thread  the loop's.
 * Lifetime    The maker of a watch embeds a struct lane_watch and keeps it until it is closed or has ended.
 */
#ifndef API_PROXY_LANE_H
#define API_PROXY_LANE_H

#include "api/proxy/outlet.h"
#include "api/proxy/upstream.h"

struct lanes; /* opaque */
struct lane;

/* The client's end of a lane of its own. */
struct lane_reader {
    /* Whether the client can take more, in which case `out` is not busy. After false, the maker calls lane_reader_resume. Set by the maker. */
    bool (*is_ready)(struct lane_reader *r);
    void (*changed)(struct lane_reader *r); /* lane_reader_bytes may have. Set by the maker. */
    struct outlet *out; /* where large answers are relayed; NULL: they are needed whole. Set by the maker. */
    struct lane *lane;  /* private */
};

struct lane_watch {
    /* An answer for it came, borrowed for the call; it may be closed there. Once one says `canceled` it is closed already. Set by the maker. */
    void (*answer)(struct lane_watch *w, struct slice message);
    /* Its stream has ended, and it is closed. Neither is called from within a function of this header. */
    void (*ended)(struct lane_watch *w, const struct client_status *status);
    /* It has been given all events up to `revision`, says the answer to a request that was sent after lanes_ticket gave `ticket`. */
    void (*progressed)(struct lane_watch *w, int64_t revision, uint64_t ticket);
    /* An answer was too large to hold. It was relayed to the reader's outlet if there is one, and dropped otherwise. The watch may be closed there. */
    void (*passed)(struct lane_watch *w, const struct watch_scan *scan);
    struct lane_reader *reader; /* NULL: it goes on a shared lane. Set by the maker. */
    int64_t relayed_id;         /* the watch id in relayed answers. Set by the maker. */
    /* Private. */
    struct lane *lane; /* NULL: it is not open */
    struct lane_watch *next, **prev;
    struct bytes request; /* owned; its creation, until it is asked for */
    int64_t id;           /* the server's */
    uint64_t opened;      /* the newest ticket when it was created */
    enum { LANE_WAITS, LANE_ASKED, LANE_OPEN } state;
};

/* `progressed` is called with the header of an answer to a progress request, after that of each watch on its stream. */
struct lanes *lanes_create(struct upstream *up, struct loop *loop, void (*progressed)(void *arg, struct slice header), void *arg);
/* A number above all earlier ones, to tell which progress requests were sent after now. */
uint64_t lanes_ticket(struct lanes *all);
/* `request`: a whole WatchRequest that creates it; copied. */
void lane_watch_open(struct lanes *all, struct lane_watch *w, struct slice token, struct slice request);
void lane_watch_close(struct lane_watch *w); /* also when it is not open */
/* Have its stream ask for progress, if the watch has been created. The request may stay unanswered: ask again after PROXY_PROGRESS_RETRY_MS. */
void lane_watch_ask_progress(struct lane_watch *w, uint64_t ticket);

void lane_reader_resume(struct lane_reader *r);
size_t lane_reader_bytes(const struct lane_reader *r); /* that have come for it and wait */
/* When the client's call has ended, and all its watches are closed. */
void lane_reader_close(struct lane_reader *r);

#endif
