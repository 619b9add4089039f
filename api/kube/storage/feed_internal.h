/* feed_internal.h - what the files of the feed share.
 *
 *     PARKED --> LIVE                 it is not behind the feed's floor
 *     PARKED --> REPLAYING --> LIVE   a reader of frames, from the journal
 *     PARKED, REPLAYING --> BEHIND    from the history, on a watch of its own
 *     REPLAYING --> QUEUED --> RIDING the same in a convoy, when many do
 *     any --> PARKED                  it is full and misses an event, or is about to move on
 *
 * What        feed.c has the feeds and their shared watches, feed_deliver.c examines changes, and
 *             feed_catch_up.c serves the readers that are behind.
 * Callers     those files.
 * Thread      the server's loop.
 */
#ifndef API_KUBE_STORAGE_FEED_INTERNAL_H
#define API_KUBE_STORAGE_FEED_INTERNAL_H

#include "api/kube/storage/audience.h"
#include "api/kube/storage/feed.h"
#include "api/kube/storage/journal.h"
#include "api/kube/storage/outage.h"
#include "api/kube/storage/source.h"

#define CHANGES_REMEMBERED 128u

enum reader_state { PARKED, REPLAYING, BEHIND, QUEUED, RIDING, LIVE, FAILED };

/* The REPLAYING readers of one loop. A task serves them in turn. */
struct replay_line {
    TAILQ_HEAD(, feed_reader) readers;
    size_t n_readers;
    bool has_task;
    uint64_t n_tickets;
    /* The store was asked after this ticket was drawn, and had the history from that revision. */
    uint64_t asked_ticket;
    int64_t intact_from;
    int64_t lost; /* the history from this revision is compacted */
};

/* Those of one loop. */
struct feeds {
    LIST_HEAD(, feed) all;
    struct journals *journals; /* owned by the primary */
    struct replay_line line;
};

struct convoy {
    struct feed_source *watch; /* owned; NULL: there is none, and no reader is QUEUED or RIDING */
    int64_t floor, position;   /* as those of a feed */
    struct audience riders;
};

struct feed {
    struct loop_timer tick; /* first, so that the timer leads to the feed */
    LIST_ENTRY(feed) link;
    struct kube_storage *storage;
    const struct kube_resource *resource; /* ref */
    struct arena *arena;                  /* owned; holds the feed itself */
    struct slice prefix, end;
    struct journal *journal;
    struct feed_source *watch;           /* owned; NULL after a failure, until a reader needs it */
    int64_t floor;                       /* `watch` has delivered no event behind this revision */
    int64_t position;                    /* `watch` has delivered every event up to this revision */
    int64_t changes[CHANGES_REMEMBERED]; /* a ring of revisions */
    uint64_t n_changes;                  /* ever put into the ring */
    int64_t known_since;                 /* the ring has every change behind this revision */
    unsigned n_ticks, idle_ticks;        /* all, and those without a reader */
    unsigned return_ticks;               /* left; until then it stays, however much changes */
    uint64_t n_changes_when_read;        /* at the last tick with a reader */
    uint32_t columns;                    /* of rows: what present and recent readers need */
    uint32_t recent_columns;             /* what they have needed since the last review */
    LIST_HEAD(, feed_reader) readers;
    LIST_HEAD(, feed_reader) followers; /* those with a `progress` callback */
    struct audience live;
    struct bytes chosen; /* owned; see feed_deliver.c */
    struct convoy convoy;
    struct outage outage;
    size_t n_private_watches;
    bool had_gap; /* a reader has needed history that the journal did not cover */
};

struct feed_reader {
    struct feed_spec spec;
    struct feed *feed;
    LIST_ENTRY(feed_reader) in_feed, in_followers;
    struct audience_member member; /* LIVE, RIDING */
    enum reader_state state;
    int64_t position; /* LIVE, RIDING: as of joining; see feed_position */
    int64_t last_delivered;
    bool full;
    /* REPLAYING */
    TAILQ_ENTRY(feed_reader) in_line;
    uint64_t ticket;
    /* BEHIND */
    struct feed_source *watch; /* owned */
    bool is_narrow;            /* `watch` shows only its namespace or name */
    int64_t quiet_since;       /* `watch` has shown no change behind this revision */
};

/* --- feed.c --- */

void feed_attach(struct feed_reader *reader);
void feed_park(struct feed_reader *reader);
/* `revision` is that of the change which the reader cannot get, or OUTAGE_OF_STORE. */
void feed_fail(struct feed_reader *reader, const struct kube_status *failure, int64_t revision);
void feed_fail_watch(struct feed_reader *reader, const struct source_failure *failure);
struct kube_status *feed_expired(struct arena *a, const struct feed *feed, int64_t wanted,
                                 int64_t oldest);
/* Without a key in `spec`, it shows the whole resource. */
struct feed_source *feed_watch_behind(const struct feed *feed, int64_t revision,
                                      struct store_watch_spec spec, source_failed_fn *failed);

/* --- feed_deliver.c --- */

/* Note in the journal that these are the resource's only changes behind `since`, up to the last. */
void feed_record(struct feed *feed, int64_t since, const struct store_event *events,
                 size_t n_events);
/* The store_chooser of the shared watch. What it learns is kept until feed_forget_choice. */
void feed_choose_previous(void *arg, const struct store_event *events, size_t n_events,
                          bool *wanted);
void feed_forget_choice(struct feed *feed);
void feed_deliver_to_all(struct feed *feed, struct audience *audience,
                         const struct store_event *events, size_t index);
void feed_deliver_to_one(struct feed_reader *reader, const struct store_event *event);
/* Deliver a piece of the journal. Returns false if the history has to help. */
bool feed_replay(struct feed_reader *reader);

/* --- feed_catch_up.c --- */

/* For a PARKED reader behind the floor. */
void feed_catch_up(struct feed_reader *reader);

#endif
