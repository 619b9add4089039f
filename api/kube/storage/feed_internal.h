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

/* A LIVE reader gets its changes from the feed's shared watch. One that starts before the feed's
 * `floor` has to catch up first: from the journal (REPLAYING), on its own watch of the store's
 * history (BEHIND), or on a convoy's watch (RIDING), for which it waits as QUEUED. A PARKED reader
 * gets nothing for now. */
enum reader_state { PARKED, REPLAYING, BEHIND, QUEUED, RIDING, LIVE, FAILED };

/* The readers of one loop that are catching up from the journal. One task serves them in turn, and
 * each takes a numbered ticket when it joins the line. */
struct replay_line {
    TAILQ_HEAD(, feed_reader) readers;
    size_t n_readers;
    bool has_task;
    uint64_t n_tickets;
    /* The last check for a compaction was made after the ticket `asked_ticket` was taken, and found
     * that the store still had its history from the revision `intact_from` on. */
    uint64_t asked_ticket;
    int64_t intact_from;
    int64_t lost; /* the highest revision that the store has reported as compacted */
};

/* The feeds of one event loop, one for each resource that is watched. */
struct feeds {
    LIST_HEAD(, feed) all;
    struct journals *journals; /* owned by the primary loop's storage */
    struct replay_line line;
};

/* One watch of the store's history that many readers share to catch up together. */
struct convoy {
    /* The owned watch. If it is NULL, no convoy is running, and no reader is QUEUED or RIDING. */
    struct feed_source *watch;
    int64_t floor, position; /* as in struct feed, but for the convoy's watch */
    struct audience riders;
};

struct feed {
    /* This must be the first member, because the timer's callback casts it to the feed. */
    struct loop_timer tick;
    LIST_ENTRY(feed) link;
    struct kube_storage *storage;
    const struct kube_resource *resource; /* ref */
    struct arena *arena;                  /* owned; holds the feed itself */
    struct slice prefix, end;
    struct journal *journal;
    /* The owned watch of the store that all LIVE readers share. After a failure it is NULL until a
     * reader needs it. */
    struct feed_source *watch;
    /* `watch` has delivered no event after this revision, so a reader at or past it can become LIVE
     * without missing one. */
    int64_t floor;
    int64_t position;                    /* `watch` has delivered every event up to this revision */
    int64_t changes[CHANGES_REMEMBERED]; /* a ring buffer of the revisions of recent changes */
    uint64_t n_changes;                  /* how many revisions were ever put into `changes` */
    int64_t known_since;                 /* `changes` has every change after this revision */
    /* How often the timer `tick` has fired in all, and how often since the feed last had a
     * reader. */
    unsigned n_ticks, idle_ticks;
    /* For so many more ticks the feed stays open without a reader, however much the resource
     * changes, because a reader may come back. */
    unsigned return_ticks;
    uint64_t n_changes_when_read; /* `n_changes` at the last tick at which the feed had a reader */
    /* The columns (interest.h) that are extracted from each change: those that present and recent
     * readers select by. */
    uint32_t columns;
    /* The columns that readers have needed lately. They replace `columns` from time to time, which
     * drops the unused ones. */
    uint32_t recent_columns;
    LIST_HEAD(, feed_reader) readers;
    LIST_HEAD(, feed_reader) followers; /* the readers with a `progress` callback */
    struct audience live;
    /* An owned array that keeps the rows of the shared watch's events from feed_choose_previous
     * until they are delivered. */
    struct bytes chosen;
    struct convoy convoy;
    struct outage outage;
    size_t n_private_watches;
    bool had_gap; /* a reader has needed history that the journal did not cover */
};

struct feed_reader {
    struct feed_spec spec;
    struct feed *feed;
    LIST_ENTRY(feed_reader) in_feed, in_followers;
    struct audience_member member; /* its place in an audience, while it is LIVE or RIDING */
    enum reader_state state;
    /* The reader has every change up to this revision. While it is LIVE or RIDING, this field keeps
     * its value from when it joined, and feed_position gives the present one. */
    int64_t position;
    int64_t last_delivered;
    bool full;
    /* The next two are used while the reader is REPLAYING. */
    TAILQ_ENTRY(feed_reader) in_line;
    uint64_t ticket;
    /* The next three are used while the reader is BEHIND, and has a watch of its own. */
    struct feed_source *watch; /* owned */
    bool is_narrow;            /* `watch` covers only the reader's namespace or object */
    int64_t quiet_since;       /* `watch` has shown no change after this revision */
};

/* --- feed.c --- */

void feed_attach(struct feed_reader *reader);
void feed_park(struct feed_reader *reader);
/* Ends the reader with `failure`. `revision` is that of the change which the reader cannot get, or
 * OUTAGE_OF_STORE if the store itself fails. */
void feed_fail(struct feed_reader *reader, const struct kube_status *failure, int64_t revision);
void feed_fail_watch(struct feed_reader *reader, const struct source_failure *failure);
struct kube_status *feed_expired(struct arena *a, const struct feed *feed, int64_t wanted,
                                 int64_t oldest);
/* Opens a watch of the store for the changes after `revision`. If `spec` has no key, it covers the
 * feed's whole resource. */
struct feed_source *feed_watch_behind(const struct feed *feed, int64_t revision,
                                      struct store_watch_spec spec, source_failed_fn *failed);

/* --- feed_deliver.c --- */

/* Records in the journal that `events` are the resource's only changes after the revision `since`,
 * up to the revision of the last event. */
void feed_record(struct feed *feed, int64_t since, const struct store_event *events,
                 size_t n_events);
/* The store_chooser of the shared watch: it sets wanted[i] if a reader needs the previous value of
 * events[i]. The rows that it finds on the way stay in feed->chosen until feed_forget_choice. */
void feed_choose_previous(void *arg, const struct store_event *events, size_t n_events,
                          bool *wanted);
void feed_forget_choice(struct feed *feed);
void feed_deliver_to_all(struct feed *feed, struct audience *audience,
                         const struct store_event *events, size_t index);
void feed_deliver_to_one(struct feed_reader *reader, const struct store_event *event);
/* Delivers the reader's next few changes from the journal. Returns false if the journal lacks
 * something, which must then be read from the store's history. */
bool feed_replay(struct feed_reader *reader);

/* --- feed_catch_up.c --- */

/* Starts to deliver the missed changes to a PARKED reader whose position is before the feed's
 * `floor`. */
void feed_catch_up(struct feed_reader *reader);

#endif
