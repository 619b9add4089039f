/* feed_catch_up.c - readers that are behind: the journal first, then the store's history.
 *
 * A few readers read the history on watches of their own. When more have to, as all kubelets do
 * after a restart, they read it together as a *convoy*. They are QUEUED until one starts at or
 * before their position. Both ways fill the journal for the readers that come later.
 */
#include <sys/param.h>

#include "api/kube/storage/feed_internal.h"
#include "api/kube/storage/slots.h"
#include "api/task/long_work.h"

#define PRIVATE_WATCHES_BEFORE_CONVOY 4u
/* A batch of history can bring each rider a thousand frames. So that this stays a short step,
 * further readers with the same selectors wait for the next convoy. */
#define ALIKE_RIDERS_MAX 256u
#define FILLED_REVISIONS_MAX 20000            /* a longer gap might not fit into the journal */
#define REPLAY_BYTES_GUESS ((size_t)32 << 10) /* of one reader, for the work slots */

/* --- the convoy --- */

static void start_convoy(struct feed *feed);

static void board(struct feed_reader *reader)
{
    if (audience_join(&reader->feed->convoy.riders, &reader->member) <= ALIKE_RIDERS_MAX) {
        reader->state = RIDING;
    } else {
        audience_leave(&reader->member);
    }
}

/* Riders that have not reached the feed's floor go into the next convoy, with those that wait. */
static void end_convoy(struct feed *feed)
{
    feed_source_close(&feed->convoy.watch);
    struct feed_reader *reader;
    LIST_FOREACH (reader, &feed->readers, in_feed) {
        if (reader->state == RIDING) {
            feed_park(reader);
            reader->state = QUEUED;
        }
    }
    LIST_FOREACH (reader, &feed->readers, in_feed) {
        if (reader->state == QUEUED && reader->position >= feed->floor) {
            reader->state = PARKED;
            feed_attach(reader);
        }
    }
    start_convoy(feed);
}

static void on_convoy_progress(void *arg, int64_t revision)
{
    struct feed *feed = arg;
    struct convoy *convoy = &feed->convoy;
    journal_record(feed->journal, convoy->floor, revision, NULL, 0);
    convoy->floor = convoy->position = MAX(convoy->floor, revision);
    if (convoy->position >= feed->floor || convoy->riders.circles.n == 0) {
        end_convoy(feed);
    }
}

static void on_convoy_events(void *arg, const struct store_event *events, size_t n_events)
{
    struct feed *feed = arg;
    feed_record(feed, feed->convoy.floor, events, n_events);
    for (size_t i = 0; i < n_events; i++) {
        feed->convoy.floor = events[i].kv.mod_revision;
        feed_deliver_to_all(feed, &feed->convoy.riders, events, i);
    }
    on_convoy_progress(feed, feed->convoy.floor);
}

/* A compaction spares the riders that were ahead of both it and the convoy. */
static void on_convoy_failure(void *arg, const struct source_failure *failure)
{
    struct feed *feed = arg;
    int64_t doomed = failure->status == NULL
                         ? MAX(feed->convoy.position, failure->compact_revision - 2)
                         : INT64_MAX;
    struct feed_reader *reader;
    LIST_FOREACH (reader, &feed->readers, in_feed) {
        if (reader->state == RIDING && feed_position(reader) <= doomed) {
            feed_fail_watch(reader, failure);
        }
    }
    end_convoy(feed);
}

static void start_convoy(struct feed *feed)
{
    struct convoy *convoy = &feed->convoy;
    int64_t start = INT64_MAX;
    struct feed_reader *reader;
    LIST_FOREACH (reader, &feed->readers, in_feed) {
        if (reader->state == QUEUED) {
            board(reader);
            start = reader->state == RIDING ? MIN(start, reader->position) : start;
        }
    }
    if (start == INT64_MAX) {
        return;
    }
    convoy->floor = convoy->position = start;
    convoy->watch = feed_watch_behind(feed, start,
                                      (struct store_watch_spec){.events = on_convoy_events,
                                                                .progress = on_convoy_progress,
                                                                .arg = feed},
                                      on_convoy_failure);
    feed_source_request_progress(convoy->watch, feed->floor);
}

static void join_convoy(struct feed_reader *reader)
{
    struct feed *feed = reader->feed;
    reader->state = QUEUED;
    if (feed->convoy.watch == NULL) {
        start_convoy(feed);
    } else if (reader->position >= feed->convoy.floor) {
        board(reader);
    }
}

/* --- private watches --- */

/* The reader's watch has shown no change up to `revision`, which may extend what the feed knows. */
static void learn_quiet(const struct feed_reader *reader, int64_t revision)
{
    struct feed *feed = reader->feed;
    if (!reader->is_narrow && reader->quiet_since < feed->known_since &&
        revision >= feed->known_since) {
        feed->known_since = reader->quiet_since;
    }
}

/* It leaves the history as soon as the journal can take it further. */
static void move_on(struct feed_reader *reader, int64_t revision)
{
    reader->position = MAX(reader->position, revision);
    bool is_over = reader->position >= reader->feed->floor ||
                   (reader->spec.form != NULL && feed_replay(reader));
    if (is_over && reader->state == BEHIND) {
        feed_park(reader);
        feed_attach(reader);
    }
    if (reader->spec.progress != NULL) {
        reader->spec.progress(reader->spec.arg);
    }
}

static void on_private_progress(void *arg, int64_t revision)
{
    struct feed_reader *reader = arg;
    learn_quiet(reader, revision);
    if (!reader->is_narrow) {
        journal_record(reader->feed->journal, reader->quiet_since, revision, NULL, 0);
    }
    move_on(reader, revision);
    if (reader->state == BEHIND) {
        feed_source_request_progress(reader->watch, reader->feed->floor);
    }
}

static void on_private_events(void *arg, const struct store_event *events, size_t n_events)
{
    struct feed_reader *reader = arg;
    if (!reader->is_narrow) {
        feed_record(reader->feed, reader->quiet_since, events, n_events);
    }
    for (size_t i = 0; i < n_events && reader->state == BEHIND; i++) {
        learn_quiet(reader, events[i].kv.mod_revision - 1);
        reader->quiet_since = events[i].kv.mod_revision;
        feed_deliver_to_one(reader, &events[i]);
    }
    if (reader->state == BEHIND) {
        learn_quiet(reader, reader->quiet_since);
        move_on(reader, reader->quiet_since);
    }
}

static void on_private_failure(void *arg, const struct source_failure *failure)
{
    feed_fail_watch(arg, failure);
}

/* A watch of only the reader's keys is cheaper, but teaches the journal nothing. So the second
 * reader that meets a gap reads all keys, on behalf of those that will follow. */
static bool prefers_narrow(const struct feed_reader *reader)
{
    struct feed *feed = reader->feed;
    const struct interest *interest = &reader->member.interest;
    if (feed->resource->namespaced ? interest->namespace[0] == '\0' : interest->name == NULL) {
        return false;
    }
    if (journal_covers(feed->journal, reader->position)) {
        return true;
    }
    bool is_first = !feed->had_gap;
    feed->had_gap = true;
    return is_first || feed->floor - reader->position > FILLED_REVISIONS_MAX;
}

static void read_alone(struct feed_reader *reader)
{
    struct feed *feed = reader->feed;
    const struct interest *interest = &reader->member.interest;
    struct store_watch_spec spec = {
        .events = on_private_events, .progress = on_private_progress, .arg = reader};
    struct arena *a = xarena_create(0);
    reader->is_narrow = prefers_narrow(reader);
    if (reader->is_narrow) {
        const char *key = storage_key(feed->storage, a, feed->resource, interest->namespace,
                                      str_or(interest->name, ""));
        spec.key = slice_str(key);
        spec.end = interest->name == NULL ? storage_prefix_end(a, key) : spec.end;
    }
    feed->n_private_watches++;
    reader->state = BEHIND;
    reader->quiet_since = reader->position;
    reader->watch = feed_watch_behind(feed, reader->position, spec, on_private_failure);
    feed_source_request_progress(reader->watch, feed->floor);
    arena_destroy(&a);
}

/* --- the journal --- */

static void join_line(struct replay_line *line, struct feed_reader *reader)
{
    reader->state = REPLAYING;
    TAILQ_INSERT_TAIL(&line->readers, reader, in_line);
    line->n_readers++;
}

/* Whether a watch gets 410 must not depend on what this server happens to remember. A store that
 * does not answer leaves the journal in use. */
static void ask_for_history(const struct storage_call *call, struct replay_line *line,
                            int64_t revision)
{
    struct storage_wait wait;
    uint64_t ticket = line->n_tickets;
    const struct store_range range = {.key = slice_str(storage_prefix(call->storage)),
                                      .revision = revision,
                                      .count_only = true,
                                      .serializable = true};
    store_range(storage_store(call->storage), &range, storage_wait_begin(call, &wait));
    if (kube_status_is(storage_wait_end(&wait), "Expired")) {
        line->lost = MAX(line->lost, revision);
    } else {
        line->asked_ticket = ticket;
        line->intact_from = revision;
    }
    store_call_deinit(&wait.result);
}

static void serve(struct replay_line *line, struct feed_reader *reader)
{
    bool goes_on = reader->position >= line->lost && feed_replay(reader);
    if (reader->state == PARKED) {
        return;
    }
    feed_park(reader);
    if (reader->position >= reader->feed->floor) {
        feed_attach(reader);
    } else if (reader->full) {
        /* feed_resume will bring it back. */
    } else if (goes_on) {
        join_line(line, reader);
    } else if (reader->feed->n_private_watches < PRIVATE_WATCHES_BEFORE_CONVOY) {
        read_alone(reader);
    } else {
        join_convoy(reader);
    }
}

static void run_line(struct task *task, void *arg)
{
    struct storage_call call = {arg, task, xarena_create(0)};
    struct replay_line *line = &call.storage->feeds->line;
    task_describe(task, "replay", "watches");
    while (line->n_readers > 0) {
        arena_reset(call.arena);
        task_share(task);
        (void)slots_pace(&call, line->n_readers * REPLAY_BYTES_GUESS); /* only requests fail */
        struct feed_reader *reader = TAILQ_FIRST(&line->readers);
        if (reader == NULL) {
            break;
        }
        int64_t first = reader->position + 1;
        if (first > line->lost &&
            (reader->ticket > line->asked_ticket || first < line->intact_from)) {
            ask_for_history(&call, line, first);
        } else {
            serve(line, reader);
        }
    }
    line->has_task = false;
    arena_destroy(&call.arena);
}

void feed_catch_up(struct feed_reader *reader)
{
    struct kube_storage *storage = reader->feed->storage;
    struct replay_line *line = &storage->feeds->line;
    if (reader->spec.form == NULL) {
        read_alone(reader); /* it needs values, and writes may be waiting for it */
        return;
    }
    reader->ticket = ++line->n_tickets;
    join_line(line, reader);
    if (!line->has_task) {
        line->has_task = true;
        task_start(storage->config.tasks, run_line, storage);
    }
}
