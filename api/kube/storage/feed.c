/* feed.c - one shared watch for each resource, and private watches for readers that are behind.
 *
 *     BEHIND --reaches the feed's floor--> LIVE
 *     BEHIND, LIVE --is full and misses an event--> PARKED --feed_resume--> BEHIND
 *
 * After a restart, every kubelet is behind. Readers of one name or node therefore read the history
 * together, as a *convoy*, once a few private watches are open. They are QUEUED until a convoy
 * starts at or before their position, and then RIDING, which stands in for BEHIND.
 *
 * A LIVE reader is in one group: that of its name, its node, its namespace, or of all objects.
 * An event visits only the groups that it belongs to.
 *
 * A feed remembers the revisions of its last changes. A reader that is behind skips the revisions
 * without a change, so it needs no history for the time in which its resource was quiet.
 */
#include "api/kube/storage/feed.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "api/kube/object/scan.h"
#include "api/kube/storage/source.h"
#include "api/kube/storage/value.h"
#include "base/assert.h"
#include "base/dict.h"
#include "base/mem.h"

#define FEED_TICK_MS 5000u  /* at each tick a feed asks for progress, or closes */
#define IDLE_TICKS_MAX 720u /* an hour: a quiet feed waits so long for a reader to come back */
#define CHANGES_REMEMBERED 128u

enum reader_state { PARKED, BEHIND, QUEUED, RIDING, LIVE, FAILED };
enum group_index { BY_NAME, BY_NODE, BY_NAMESPACE, N_INDEXES };

struct group {
    LIST_HEAD(, feed_reader) readers;
    struct dict *index;
    char key[];
};

#define PRIVATE_WATCHES_BEFORE_CONVOY 4u

struct convoy {
    struct feed_source *watch; /* owned; NULL: there is none, and no reader is QUEUED or RIDING */
    int64_t floor, position;   /* as those of a feed */
    struct dict indexes[N_INDEXES];
};

struct feed {
    struct loop_timer tick; /* first, so that the timer leads to the feed */
    LIST_ENTRY(feed) link;
    struct kube_storage *storage;
    const struct kube_resource *resource; /* ref */
    struct arena *arena;                  /* owned; holds the feed itself */
    struct slice prefix, end;
    struct feed_source *watch;           /* owned; NULL after a failure, until a reader needs it */
    int64_t floor;                       /* `watch` has delivered no event behind this revision */
    int64_t position;                    /* `watch` has delivered every event up to this revision */
    int64_t changes[CHANGES_REMEMBERED]; /* a ring of revisions */
    uint64_t n_changes;                  /* ever put into the ring */
    int64_t known_since;                 /* the ring has every change behind this revision */
    unsigned idle_ticks;                 /* without a reader */
    uint64_t n_changes_when_read;        /* at the last tick with a reader */
    LIST_HEAD(, feed_reader) readers;
    struct dict indexes[N_INDEXES]; /* of struct group; the namespace "" stands for all */
    struct convoy convoy;
    size_t n_private_watches;
};

struct feed_reader {
    struct feed_spec spec;
    struct feed *feed;
    LIST_ENTRY(feed_reader) in_feed, in_group;
    enum reader_state state;
    struct group *group;       /* LIVE, RIDING */
    struct feed_source *watch; /* BEHIND; owned */
    int64_t position;          /* LIVE: as of joining; see feed_position */
    int64_t quiet_since;       /* BEHIND: `watch` has shown no change behind this revision */
    int64_t last_delivered;
    bool full;
};

static void attach(struct feed_reader *reader);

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

/* A private watch has shown no change up to `revision`, which may extend what the feed knows. */
static void learn_quiet(const struct feed_reader *reader, int64_t revision)
{
    struct feed *feed = reader->feed;
    if (reader->quiet_since < feed->known_since && revision >= feed->known_since) {
        feed->known_since = reader->quiet_since;
    }
}

static void join_group_in(struct feed_reader *reader, struct dict indexes[N_INDEXES])
{
    const struct feed_spec *spec = &reader->spec;
    const char *keys[N_INDEXES] = {spec->name, spec->node, spec->namespace};
    size_t by = spec->name != NULL ? BY_NAME : spec->node != NULL ? BY_NODE : BY_NAMESPACE;
    struct dict *index = &indexes[by];
    struct slice key = slice_str(keys[by]);
    struct group *group = dict_ensure(index, key, offsetof(struct group, key));
    group->index = index;
    LIST_INSERT_HEAD(&group->readers, reader, in_group);
    reader->group = group;
}

static void join_group(struct feed_reader *reader)
{
    join_group_in(reader, reader->feed->indexes);
    reader->state = LIVE;
}

static void park(struct feed_reader *reader)
{
    reader->position = feed_position(reader);
    reader->state = PARKED;
    reader->feed->n_private_watches -= reader->watch != NULL;
    feed_source_close(&reader->watch);
    struct group *group = reader->group;
    if (group == NULL) {
        return;
    }
    reader->group = NULL;
    LIST_REMOVE(reader, in_group);
    if (LIST_EMPTY(&group->readers)) {
        dict_remove(group->index, slice_str(group->key));
        free(group);
    }
}

static void fail(struct feed_reader *reader, const struct kube_status *failure)
{
    park(reader);
    reader->state = FAILED;
    reader->spec.failed(reader->spec.arg, failure);
}

static struct kube_status *expired(struct arena *a, const struct feed *feed, int64_t wanted,
                                   int64_t oldest)
{
    if (feed->resource->stored == KUBE_RESOURCE(events)) {
        return kube_fail(a, 410, "Expired",
                         "The resourceVersion for the provided watch is too old.");
    }
    return kube_fail(a, 410, "Expired", "too old resource version: %" PRId64 " (%" PRId64 ")",
                     wanted, oldest);
}

static struct kube_status *open_value(const struct feed *feed, struct arena *scratch,
                                      const struct store_kv *kv, struct stored *out)
{
    if (stored_needs_task(feed->resource)) {
        out->json = kv->value; /* the source has converted it */
        return NULL;
    }
    return stored_from_values(&feed->storage->config, NULL, scratch, feed->resource, kv, 1, out);
}

/* The key and the revision of *out are set even after a failure. It resets `scratch`. */
static struct kube_status *decode(const struct feed *feed, struct arena *scratch,
                                  const struct store_event *change, struct feed_event *out)
{
    arena_reset(scratch);
    int64_t revision = change->kv.mod_revision;
    struct slice key =
        slice_of(change->kv.key.data + feed->prefix.len, change->kv.key.len - feed->prefix.len);
    *out = (struct feed_event){.key = key, .name = key, .scratch = scratch};
    const uint8_t *slash = memchr(key.data, '/', key.len);
    if (slash != NULL) {
        out->namespace = slice_of(key.data, (size_t)(slash - key.data));
        out->name = slice_of(slash + 1, key.len - out->namespace.len - 1);
    }
    struct kube_status *failure = NULL;
    if (change->previous.mod_revision != 0) {
        failure = open_value(feed, scratch, &change->previous, &out->before);
    } else if (change->deleted || change->kv.version > 1) {
        failure = expired(scratch, feed, revision - 1, revision);
    }
    if (failure == NULL && !change->deleted) {
        failure = open_value(feed, scratch, &change->kv, &out->after);
    }
    out->before.revision = revision;
    out->after.revision = revision;
    return failure;
}

static bool concerns(const struct feed_reader *reader, const struct feed_event *event)
{
    const char *namespace = reader->spec.namespace;
    return event->after.revision > reader->position &&
           (namespace[0] == '\0' || slice_eq(event->namespace, slice_str(namespace)));
}

static void deliver(struct feed_reader *reader, struct feed_event *event)
{
    int64_t revision = event->after.revision;
    if (!concerns(reader, event)) {
        return;
    }
    if (reader->full && revision != reader->last_delivered) {
        reader->position = revision - 1;
        park(reader);
        return;
    }
    reader->last_delivered = revision;
    reader->full = !reader->spec.event(reader->spec.arg, event);
}

static void report_progress(const struct feed_reader *reader)
{
    if (reader->spec.progress != NULL) {
        reader->spec.progress(reader->spec.arg);
    }
}

static struct feed_source *watch_behind(const struct feed *feed, int64_t revision,
                                        struct store_watch_spec spec)
{
    spec.key = feed->prefix;
    spec.end = feed->end;
    spec.start_revision = revision + 1;
    spec.previous = true;
    return feed_source_open(feed->storage, feed->resource, &spec);
}

static void fail_watch(struct feed_reader *reader, enum err err, int64_t compact_revision)
{
    struct arena *a = xarena_create(0);
    const char *why =
        err == ERR_INVALID ? "the conversion of an object failed" : "the store refused the watch";
    fail(reader, err == ERR_COMPACTED
                     ? expired(a, reader->feed, feed_position(reader), compact_revision)
                     : kube_internal_error(a, "%s", why));
    arena_destroy(&a);
}

/* --- the shared watch --- */

static void deliver_to_group(const struct dict *index, struct slice key, struct feed_event *event)
{
    const struct group *group = dict_get(index, key);
    struct feed_reader *reader = group != NULL ? LIST_FIRST(&group->readers) : NULL;
    while (reader != NULL) {
        struct feed_reader *next = LIST_NEXT(reader, in_group);
        deliver(reader, event);
        reader = next;
    }
}

static struct slice node_of(struct arena *scratch, const struct stored *object)
{
    return kube_scan_text(scratch, kube_scan_path(object->json, "spec.nodeName"));
}

static void dispatch(const struct dict indexes[N_INDEXES], struct feed_event *event)
{
    deliver_to_group(&indexes[BY_NAMESPACE], slice_str(""), event);
    if (event->namespace.len > 0) {
        deliver_to_group(&indexes[BY_NAMESPACE], event->namespace, event);
    }
    deliver_to_group(&indexes[BY_NAME], event->name, event);
    if (indexes[BY_NODE].n > 0) {
        struct slice before = node_of(event->scratch, &event->before);
        struct slice after = node_of(event->scratch, &event->after);
        deliver_to_group(&indexes[BY_NODE], after, event);
        if (!slice_eq(before, after)) {
            deliver_to_group(&indexes[BY_NODE], before, event);
        }
    }
}

static void on_shared_events(void *arg, const struct store_event *changes, size_t n_changes)
{
    struct feed *feed = arg;
    for (size_t i = 0; i < n_changes; i++) {
        remember_change(feed, changes[i].kv.mod_revision);
        if (LIST_EMPTY(&feed->readers)) {
            continue;
        }
        struct feed_event event;
        struct kube_status *failure = decode(feed, feed->storage->scratch, &changes[i], &event);
        if (failure == NULL) {
            dispatch(feed->indexes, &event);
            continue;
        }
        struct feed_reader *reader;
        LIST_FOREACH (reader, &feed->readers, in_feed) {
            if (reader->state == LIVE && concerns(reader, &event)) {
                fail(reader, failure);
            }
        }
    }
    feed->position = MAX(feed->position, feed->floor);
}

static void on_shared_progress(void *arg, int64_t revision)
{
    struct feed *feed = arg;
    feed->position = MAX(feed->position, revision);
    const struct feed_reader *reader;
    LIST_FOREACH (reader, &feed->readers, in_feed) {
        report_progress(reader);
    }
}

/* A compaction spares the readers that were ahead of the shared watch. */
static void on_shared_failure(void *arg, enum err err, int64_t compact_revision)
{
    struct feed *feed = arg;
    feed_source_close(&feed->watch);
    feed->storage->revision_seen = MAX(feed->storage->revision_seen, compact_revision);
    struct feed_reader *reader;
    LIST_FOREACH (reader, &feed->readers, in_feed) {
        if (reader->state == LIVE && err == ERR_COMPACTED) {
            park(reader);
        } else if (reader->state == LIVE) {
            fail_watch(reader, err, compact_revision);
        }
    }
    LIST_FOREACH (reader, &feed->readers, in_feed) {
        if (reader->state == PARKED && !reader->full) {
            attach(reader);
        }
    }
}

/* --- the convoy --- */

static void start_convoy(struct feed *feed);

static void board(struct feed_reader *reader)
{
    join_group_in(reader, reader->feed->convoy.indexes);
    reader->state = RIDING;
}

/* Riders that have not reached the feed's floor go into the next convoy, with those that wait. */
static void end_convoy(struct feed *feed)
{
    feed_source_close(&feed->convoy.watch);
    struct feed_reader *reader;
    LIST_FOREACH (reader, &feed->readers, in_feed) {
        if (reader->state == RIDING) {
            park(reader);
            reader->state = QUEUED;
        }
    }
    LIST_FOREACH (reader, &feed->readers, in_feed) {
        if (reader->state == QUEUED && reader->position >= feed->floor) {
            reader->state = PARKED;
            attach(reader); /* it may raise the floor, and so start the next convoy */
        }
    }
    if (feed->convoy.watch == NULL) {
        start_convoy(feed);
    }
}

static void on_convoy_progress(void *arg, int64_t revision)
{
    struct feed *feed = arg;
    struct convoy *convoy = &feed->convoy;
    convoy->floor = convoy->position = MAX(convoy->floor, revision);
    if (convoy->position >= feed->floor) {
        end_convoy(feed);
    }
}

static void on_convoy_events(void *arg, const struct store_event *changes, size_t n_changes)
{
    struct feed *feed = arg;
    for (size_t i = 0; i < n_changes; i++) {
        struct feed_event event;
        struct kube_status *failure = decode(feed, feed->storage->scratch, &changes[i], &event);
        feed->convoy.floor = event.after.revision;
        if (failure == NULL) {
            dispatch(feed->convoy.indexes, &event);
            continue;
        }
        struct feed_reader *reader;
        LIST_FOREACH (reader, &feed->readers, in_feed) {
            if (reader->state == RIDING && concerns(reader, &event)) {
                fail(reader, failure);
            }
        }
    }
    on_convoy_progress(feed, feed->convoy.floor);
}

/* A compaction spares the riders that were ahead of both it and the convoy. */
static void on_convoy_failure(void *arg, enum err err, int64_t compact_revision)
{
    struct feed *feed = arg;
    int64_t doomed =
        err == ERR_COMPACTED ? MAX(feed->convoy.position, compact_revision - 2) : INT64_MAX;
    struct feed_reader *reader;
    LIST_FOREACH (reader, &feed->readers, in_feed) {
        if (reader->state == RIDING && feed_position(reader) <= doomed) {
            fail_watch(reader, err, compact_revision);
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
            start = reader->position < start ? reader->position : start;
            board(reader);
        }
    }
    if (start == INT64_MAX) {
        return;
    }
    convoy->floor = convoy->position = start;
    convoy->watch = watch_behind(feed, start,
                                 (struct store_watch_spec){.events = on_convoy_events,
                                                           .progress = on_convoy_progress,
                                                           .failed = on_convoy_failure,
                                                           .arg = feed});
    feed_source_request_progress(convoy->watch, feed->floor);
}

/* Returns false when the reader is to catch up alone. */
static bool join_convoy(struct feed_reader *reader)
{
    struct feed *feed = reader->feed;
    bool is_crowded =
        feed->convoy.watch != NULL || feed->n_private_watches >= PRIVATE_WATCHES_BEFORE_CONVOY;
    if (!is_crowded || (reader->spec.name == NULL && reader->spec.node == NULL)) {
        return false;
    }
    reader->state = QUEUED;
    if (feed->convoy.watch == NULL) {
        start_convoy(feed);
    } else if (reader->position >= feed->convoy.floor) {
        board(reader);
    }
    return true;
}

/* --- private watches --- */

static void on_private_progress(void *arg, int64_t revision)
{
    struct feed_reader *reader = arg;
    learn_quiet(reader, revision);
    reader->position = MAX(reader->position, revision);
    if (reader->position >= reader->feed->floor) {
        park(reader);
        attach(reader);
    }
    report_progress(reader);
}

static void on_private_events(void *arg, const struct store_event *changes, size_t n_changes)
{
    struct feed_reader *reader = arg;
    const struct feed *feed = reader->feed;
    int64_t reached = 0;
    for (size_t i = 0; i < n_changes && reader->state == BEHIND; i++) {
        struct feed_event event;
        struct kube_status *failure = decode(feed, feed->storage->scratch, &changes[i], &event);
        reached = event.after.revision;
        learn_quiet(reader, reached - 1);
        reader->quiet_since = reached;
        if (failure == NULL) {
            deliver(reader, &event);
        } else if (concerns(reader, &event)) {
            fail(reader, failure);
        }
    }
    if (reader->state == BEHIND) {
        on_private_progress(reader, reached);
    }
}

static void on_private_failure(void *arg, enum err err, int64_t compact_revision)
{
    fail_watch(arg, err, compact_revision);
}

static void attach(struct feed_reader *reader)
{
    struct feed *feed = reader->feed;
    ASSERT(reader->state == PARKED);
    if (feed->watch == NULL) {
        feed->floor = feed->storage->revision_seen;
        feed->position = feed->floor;
        feed->known_since = feed->floor;
        feed->watch = watch_behind(feed, feed->floor,
                                   (struct store_watch_spec){.events = on_shared_events,
                                                             .progress = on_shared_progress,
                                                             .failed = on_shared_failure,
                                                             .arg = feed});
    }
    reader->position = end_of_quiet(feed, reader->position);
    if (reader->position >= feed->floor) {
        join_group(reader);
        return;
    }
    if (join_convoy(reader)) {
        return;
    }
    feed->n_private_watches++;
    reader->state = BEHIND;
    reader->quiet_since = reader->position;
    reader->watch = watch_behind(feed, reader->position,
                                 (struct store_watch_spec){.events = on_private_events,
                                                           .progress = on_private_progress,
                                                           .failed = on_private_failure,
                                                           .arg = reader});
    feed_source_request_progress(reader->watch, feed->floor);
}

/* --- feeds --- */

static void destroy_feed(struct feed *feed)
{
    ASSERT(LIST_EMPTY(&feed->readers));
    LIST_REMOVE(feed, link);
    loop_timer_clear(feed->storage->config.loop, &feed->tick);
    feed_source_close(&feed->watch);
    feed_source_close(&feed->convoy.watch);
    for (size_t i = 0; i < N_INDEXES; i++) {
        dict_deinit(&feed->convoy.indexes[i]);
        dict_deinit(&feed->indexes[i]);
    }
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
    const struct kube_custom *custom = feed->resource->custom;
    return feed->watch != NULL && feed->idle_ticks < IDLE_TICKS_MAX &&
           feed->n_changes - feed->n_changes_when_read < CHANGES_REMEMBERED &&
           (custom == NULL || (!custom->retired && !custom->calls_webhook));
}

static void on_tick(struct loop *loop, struct loop_timer *tick)
{
    struct feed *feed = (struct feed *)tick;
    if (!LIST_EMPTY(&feed->readers)) {
        feed->n_changes_when_read = feed->n_changes;
    } else if (feed->idle_ticks++ > 0 && !is_worth_keeping(feed)) {
        destroy_feed(feed);
        return;
    }
    if (feed->watch != NULL) {
        feed_source_request_progress(feed->watch, feed->storage->revision_seen);
    }
    if (feed->convoy.watch != NULL) {
        feed_source_request_progress(feed->convoy.watch, feed->floor);
    }
    set_tick(loop, feed);
}

static struct feed *find_feed(struct kube_storage *storage, const struct kube_resource *resource)
{
    struct feed *feed;
    LIST_FOREACH (feed, &storage->feeds, link) {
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
                          .prefix = slice_str(prefix),
                          .end = storage_prefix_end(a, prefix)};
    LIST_INSERT_HEAD(&storage->feeds, feed, link);
    set_tick(storage->config.loop, feed);
    return feed;
}

void feed_close_all(struct kube_storage *storage)
{
    while (!LIST_EMPTY(&storage->feeds)) {
        destroy_feed(LIST_FIRST(&storage->feeds));
    }
}

struct feed_reader *feed_open(struct kube_storage *storage, const struct feed_spec *spec)
{
    struct feed *feed = find_feed(storage, spec->resource);
    struct feed_reader *reader = xalloc(sizeof(*reader));
    *reader = (struct feed_reader){.spec = *spec, .feed = feed, .position = spec->revision};
    if (spec->namespace == NULL) {
        reader->spec.namespace = "";
    }
    feed->idle_ticks = 0;
    LIST_INSERT_HEAD(&feed->readers, reader, in_feed);
    attach(reader);
    return reader;
}

void feed_close(struct feed_reader **reader)
{
    if (*reader != NULL) {
        park(*reader);
        LIST_REMOVE(*reader, in_feed);
        free(*reader);
        *reader = NULL;
    }
}

void feed_resume(struct feed_reader *reader)
{
    reader->full = false;
    if (reader->state == PARKED) {
        attach(reader);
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
    int64_t revision = reader->feed->storage->revision_seen;
    if (watch != NULL && feed_position(reader) < revision) {
        feed_source_request_progress(watch, revision);
    }
}
