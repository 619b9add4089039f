/* feed.c - one shared watch for each resource and loop, and the readers that are level with it.
 *
 * A feed remembers the revisions of its last changes. A reader that is behind skips the revisions
 * without a change, so it needs no history for the time in which its resource was quiet.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "api/kube/storage/feed_internal.h"
#include "api/kube/storage/value.h"
#include "base/assert.h"
#include "base/budget.h"
#include "base/container.h"
#include "base/mem.h"

#define FEED_TICK_MS 5000u  /* at each tick a feed asks for progress, or closes */
#define IDLE_TICKS_MAX 720u /* an hour: a quiet feed waits so long for a reader to come back */
#define RETURN_TICKS 12u    /* a minute: any feed waits so long, and keeps the reader's columns */

static struct journals *create_journals(void)
{
    uint64_t memory = memory_usable();
    const struct journal_limit limits[JOURNAL_PARTS] = {
        [JOURNAL_ENTRIES] = {.bytes = budget_of(memory, BUDGET_CACHE, (size_t)8 << 20),
                             .age_ms = 300000},
        [JOURNAL_LIVE_FRAMES] = {.bytes = (size_t)4 << 20, .age_ms = 30000},
        [JOURNAL_LATE_FRAMES] = {.bytes = budget_of(memory, BUDGET_CACHE, (size_t)32 << 20),
                                 .age_ms = 30000},
    };
    return journals_create(limits);
}

static void remember_change(struct feed *feed, int64_t revision)
{
    int64_t *slot = &feed->changes[feed->n_changes++ % CHANGES_REMEMBERED];
    feed->known_since = MAX(feed->known_since, *slot);
    *slot = revision;
    feed->floor = revision;
}

/* The last revision before the first change behind `position`, as far as the feed knows. */
static int64_t end_of_quiet(const struct feed *feed, int64_t position)
{
    if (position < feed->known_since) {
        return position;
    }
    int64_t end = feed->floor;
    for (size_t i = 0; i < CHANGES_REMEMBERED; i++) {
        end = feed->changes[i] > position && feed->changes[i] <= end ? feed->changes[i] - 1 : end;
    }
    return MAX(position, end);
}

void feed_park(struct feed_reader *reader)
{
    if (reader->state == REPLAYING) {
        struct replay_line *line = &reader->feed->storage->feeds->line;
        TAILQ_REMOVE(&line->readers, reader, in_line);
        line->n_readers--;
    }
    reader->position = feed_position(reader);
    reader->state = PARKED;
    reader->feed->n_private_watches -= reader->watch != NULL;
    feed_source_close(&reader->watch);
    audience_leave(&reader->member);
}

static uint64_t now_ms(const struct feed *feed)
{
    return loop_now_ms(feed->storage->config.loop);
}

void feed_fail(struct feed_reader *reader, const struct kube_status *failure, int64_t revision)
{
    struct arena *a = xarena_create(0);
    feed_park(reader);
    reader->state = FAILED;
    if (outage_may_pass(failure)) {
        failure = outage_note(&reader->feed->outage, a, now_ms(reader->feed), reader->position,
                              revision, failure->message);
    }
    reader->spec.failed(reader->spec.arg, failure);
    arena_destroy(&a);
}

struct kube_status *feed_expired(struct arena *a, const struct feed *feed, int64_t wanted,
                                 int64_t oldest)
{
    if (feed->resource->stored == KUBE_RESOURCE(events)) {
        return kube_fail(a, 410, "Expired",
                         "The resourceVersion for the provided watch is too old.");
    }
    return kube_fail(a, 410, "Expired", "too old resource version: %" PRId64 " (%" PRId64 ")",
                     wanted, oldest);
}

struct feed_source *feed_watch_behind(const struct feed *feed, int64_t revision,
                                      struct store_watch_spec spec, source_failed_fn *failed)
{
    if (spec.key.len == 0) {
        spec.key = feed->prefix;
        spec.end = feed->end;
    }
    spec.start_revision = revision + 1;
    spec.previous = true;
    return feed_source_open(feed->storage, feed->resource, &spec, failed);
}

void feed_fail_watch(struct feed_reader *reader, const struct source_failure *failure)
{
    struct arena *a = xarena_create(0);
    const struct kube_status *status = failure->status;
    if (status == NULL) {
        status = feed_expired(a, reader->feed, feed_position(reader), failure->compact_revision);
    }
    feed_fail(reader, status, failure->revision);
    arena_destroy(&a);
}

/* --- the shared watch --- */

static void on_shared_events(void *arg, const struct store_event *events, size_t n_events)
{
    struct feed *feed = arg;
    feed_record(feed, feed->position, events, n_events);
    for (size_t i = 0; i < n_events; i++) {
        remember_change(feed, events[i].kv.mod_revision);
        feed_deliver_to_all(feed, &feed->live, events, i);
    }
    feed_forget_choice(feed);
    feed->position = MAX(feed->position, feed->floor);
}

static void on_shared_progress(void *arg, int64_t revision)
{
    struct feed *feed = arg;
    journal_record(feed->journal, feed->position, revision, NULL, 0);
    feed->position = MAX(feed->position, revision);
    const struct feed_reader *reader;
    LIST_FOREACH (reader, &feed->followers, in_followers) {
        reader->spec.progress(reader->spec.arg);
    }
}

/* A compaction spares the readers that were ahead of the shared watch. */
static void on_shared_failure(void *arg, const struct source_failure *failure)
{
    struct feed *feed = arg;
    feed_source_close(&feed->watch);
    feed_forget_choice(feed);
    feed->storage->revision_seen = MAX(feed->storage->revision_seen, failure->compact_revision);
    struct feed_reader *reader;
    LIST_FOREACH (reader, &feed->readers, in_feed) {
        if (reader->state == LIVE && failure->status == NULL) {
            feed_park(reader);
        } else if (reader->state == LIVE) {
            feed_fail_watch(reader, failure);
        }
    }
    LIST_FOREACH (reader, &feed->readers, in_feed) {
        if (reader->state == PARKED && !reader->full) {
            feed_attach(reader);
        }
    }
}

static void open_shared_watch(struct feed *feed)
{
    if (feed->watch == NULL) {
        feed->floor = storage_revision_seen(feed->storage);
        feed->position = feed->floor;
        feed->known_since = feed->floor;
        feed->watch = feed_watch_behind(feed, feed->floor,
                                        (struct store_watch_spec){.events = on_shared_events,
                                                                  .progress = on_shared_progress,
                                                                  .arg = feed},
                                        on_shared_failure);
        feed_source_choose_previous(feed->watch, feed_choose_previous);
    }
}

void feed_attach(struct feed_reader *reader)
{
    struct feed *feed = reader->feed;
    ASSERT(reader->state == PARKED);
    open_shared_watch(feed);
    reader->position = end_of_quiet(feed, reader->position);
    if (reader->position < feed->floor) {
        feed_catch_up(reader);
        return;
    }
    (void)audience_join(&feed->live, &reader->member);
    reader->state = LIVE;
}

/* --- feeds --- */

static void destroy_feed(struct feed *feed)
{
    ASSERT(LIST_EMPTY(&feed->readers));
    LIST_REMOVE(feed, link);
    loop_timer_clear(feed->storage->config.loop, &feed->tick);
    feed_source_close(&feed->watch);
    feed_source_close(&feed->convoy.watch);
    audience_deinit(&feed->convoy.riders);
    audience_deinit(&feed->live);
    feed_forget_choice(feed);
    outage_deinit(&feed->outage);
    journal_close(&feed->journal);
    kube_resource_unref(&feed->resource);
    struct arena *arena = feed->arena;
    arena_destroy(&arena);
}

/* All feeds tick together, so that their requests for progress share a message. */
static void set_tick(struct loop *loop, struct feed *feed)
{
    loop_timer_set(loop, &feed->tick, (loop_now_ms(loop) / FEED_TICK_MS + 1) * FEED_TICK_MS);
}

/* A feed without readers stays while it costs little and can still help one that comes back. */
static bool is_worth_keeping(const struct feed *feed)
{
    if (outage_is_recent(&feed->outage, now_ms(feed))) {
        return true;
    }
    const struct kube_custom *custom = feed->resource->custom;
    bool is_quiet = feed->n_changes - feed->n_changes_when_read < CHANGES_REMEMBERED;
    return feed->watch != NULL &&
           (custom == NULL || (!custom->retired && !custom->calls_webhook)) &&
           (feed->return_ticks > 0 || (is_quiet && feed->idle_ticks < IDLE_TICKS_MAX));
}

static void review_columns(struct feed *feed)
{
    feed->columns = feed->recent_columns;
    feed->recent_columns = 0;
    const struct feed_reader *reader;
    LIST_FOREACH (reader, &feed->readers, in_feed) {
        feed->recent_columns |= reader->member.interest.columns;
    }
}

static void on_tick(struct loop *loop, struct loop_timer *tick)
{
    struct feed *feed = (struct feed *)tick;
    feed->return_ticks -= feed->return_ticks > 0;
    journals_age(feed->storage->feeds->journals, loop_now_ms(loop));
    if (++feed->n_ticks % RETURN_TICKS == 0) {
        review_columns(feed);
    }
    if (!LIST_EMPTY(&feed->readers)) {
        feed->n_changes_when_read = feed->n_changes;
        feed->return_ticks = RETURN_TICKS;
    } else if (feed->idle_ticks++ > 0 && !is_worth_keeping(feed)) {
        destroy_feed(feed);
        return;
    }
    if (feed->watch != NULL) {
        feed_source_request_progress(feed->watch, storage_revision_seen(feed->storage));
    }
    if (feed->convoy.watch != NULL) {
        feed_source_request_progress(feed->convoy.watch, feed->floor);
    }
    set_tick(loop, feed);
}

static struct feed *find_feed(struct kube_storage *storage, const struct kube_resource *resource)
{
    storage = storage_of(storage, resource);
    struct feed *feed;
    LIST_FOREACH (feed, &storage->feeds->all, link) {
        if (feed->resource == resource) {
            return feed;
        }
    }
    struct arena *a = xarena_create(sizeof(*feed));
    const char *prefix = storage_key(storage, a, resource, "", "");
    feed = xarena_alloc(a, sizeof(*feed));
    *feed = (struct feed){.tick.fire = on_tick,
                          .storage = storage,
                          .resource = kube_resource_ref(resource),
                          .arena = a,
                          .idle_ticks = IDLE_TICKS_MAX,
                          .journal = journal_open(storage->feeds->journals, resource),
                          .prefix = slice_str(prefix),
                          .end = storage_prefix_end(a, prefix)};
    LIST_INSERT_HEAD(&storage->feeds->all, feed, link);
    journals_age(storage->feeds->journals, loop_now_ms(storage->config.loop));
    set_tick(storage->config.loop, feed);
    return feed;
}

void feeds_init(struct kube_storage *storage)
{
    const struct kube_storage *primary = storage->config.primary;
    storage->feeds = xcalloc(1, sizeof(*storage->feeds));
    storage->feeds->journals = primary != NULL ? primary->feeds->journals : create_journals();
    TAILQ_INIT(&storage->feeds->line.readers);
}

void feed_close_all(struct kube_storage *storage)
{
    while (!LIST_EMPTY(&storage->feeds->all)) {
        destroy_feed(LIST_FIRST(&storage->feeds->all));
    }
    if (storage->config.primary == NULL) {
        journals_destroy(&storage->feeds->journals);
    }
    free(storage->feeds);
    storage->feeds = NULL;
}

void feed_expect(struct kube_storage *storage, const struct kube_resource *resource)
{
    if (!stored_needs_task(resource)) {
        struct feed *feed = find_feed(storage, resource);
        feed->return_ticks = RETURN_TICKS;
        open_shared_watch(feed);
    }
}

struct kube_status *feed_refusal(struct kube_storage *storage, struct arena *a,
                                 const struct kube_resource *resource, int64_t revision)
{
    const struct feed *feed = find_feed(storage, resource);
    return outage_refusal(&feed->outage, a, now_ms(feed), revision);
}

struct feed_reader *feed_open(struct kube_storage *storage, const struct feed_spec *spec)
{
    struct feed *feed = find_feed(storage, spec->resource);
    struct feed_reader *reader = xalloc(sizeof(*reader));
    *reader = (struct feed_reader){.spec = *spec, .feed = feed, .position = spec->revision};
    reader->member.interest =
        interest_of(spec->resource, spec->namespace, spec->labels, spec->fields);
    feed->columns |= reader->member.interest.columns;
    feed->recent_columns |= reader->member.interest.columns;
    if (spec->progress != NULL) {
        LIST_INSERT_HEAD(&feed->followers, reader, in_followers);
    }
    feed->idle_ticks = 0;
    feed->return_ticks = RETURN_TICKS;
    LIST_INSERT_HEAD(&feed->readers, reader, in_feed);
    feed_attach(reader);
    return reader;
}

void feed_close(struct feed_reader **reader)
{
    if (*reader != NULL) {
        feed_park(*reader);
        LIST_REMOVE(*reader, in_feed);
        if ((*reader)->spec.progress != NULL) {
            LIST_REMOVE(*reader, in_followers);
        }
        free(*reader);
        *reader = NULL;
    }
}

void feed_resume(struct feed_reader *reader)
{
    reader->full = false;
    if (reader->state == PARKED) {
        feed_attach(reader);
    }
}

int64_t feed_position(const struct feed_reader *reader)
{
    if (reader->state == RIDING) {
        return MAX(reader->position, reader->feed->convoy.position);
    }
    return MAX(reader->position, reader->state == LIVE ? reader->feed->position : 0);
}

void feed_request_progress(struct feed_reader *reader)
{
    struct feed_source *watch = reader->state == LIVE ? reader->feed->watch : reader->watch;
    int64_t revision = storage_revision_seen(reader->feed->storage);
    if (watch != NULL && feed_position(reader) < revision) {
        feed_source_request_progress(watch, revision);
    }
}
