/* watch.c - the life of a watch.
 *
 * The request's task sends the initial events. Then the watch becomes a reader of the feed, and
 * lives on in callbacks. A callback only marks it as ending; its timer frees it.
 */
#include <stdlib.h>
#include <sys/queue.h>

#include "api/kube/read/frame.h"
#include "api/kube/read/outbox.h"
#include "api/kube/read/read_internal.h"
#include "api/kube/request/gzip.h"
#include "api/kube/storage/feed.h"
#include "api/kube/storage/outage.h"
#include "api/kube/storage/overrides.h"
#include "api/kube/storage/recent_texts.h"
#include "base/container.h"
#include "base/mem.h"

#define BOOKMARK_EVERY_MS 30000u       /* informers take a longer silence for a dead connection */
#define LAST_BOOKMARK_MS 2000u         /* before the timeout */
#define BURST_BYTES ((size_t)1 << 20)  /* of changes in one turn; then the watch falls behind */
#define BATCH_BYTES ((size_t)64 << 10) /* of initial events that are compressed together */
#define TIMEOUT_S_MAX ((int64_t)1 << 32)

struct kube_read {
    struct loop *loop;
    LIST_HEAD(, api_watch) watches;
    struct bytes frame; /* owned; the one that is being sent */
    struct outbox_line outboxes;
    struct encoding_cache encoding_cache;
    bool has_memory_limit;
    bool stopping;
};

/* In the arena of its request. */
struct api_watch {
    struct loop_timer timer; /* first, so that the timer leads to the watch */
    LIST_ENTRY(api_watch) link;
    struct kube_read *read;
    struct kube_request *r; /* held */
    struct list_options options;
    struct render render;
    struct feed_form form;
    struct outbox outbox; /* its socket is owned */
    struct watch_gzip gzip;
    struct bytes batch;         /* owned; initial events that are not compressed yet */
    struct feed_reader *reader; /* owned */
    struct task *starter;       /* the request's task, until the initial events are sent */
    int64_t start_revision;
    uint64_t end_ms;
    bool has_news; /* wakes `starter` */
    bool has_head;
    bool ending;
};

static bool is_retired(const struct kube_resource *resource)
{
    return resource->custom != NULL && resource->custom->retired;
}

static bool has_room(const struct api_watch *watch)
{
    size_t burst_bytes = watch->starter != NULL ? READ_QUEUE_BYTES : BURST_BYTES;
    return watch->outbox.bytes < burst_bytes &&
           http_stream_queued(watch->r->exchange) < READ_QUEUE_BYTES;
}

static void wake_starter(struct api_watch *watch)
{
    watch->has_news = true;
    task_wake(watch->starter);
}

static void end_soon(void *arg)
{
    struct api_watch *watch = arg;
    watch->ending = true;
    if (watch->starter != NULL) {
        wake_starter(watch);
    } else {
        loop_timer_set(watch->read->loop, &watch->timer, loop_now_ms(watch->read->loop));
    }
}

/* It waits for the first initial event, so that an overloaded server can still answer 429. */
static void send_head(struct api_watch *watch)
{
    if (!watch->has_head) {
        watch->has_head = true;
        if (watch->outbox.gzip != NULL) {
            kube_gzip_add_headers(watch->r);
        }
        http_stream_begin(watch->r->exchange, 200,
                          watch->outbox.protobuf ? KUBE_MEDIA_PROTOBUF ";stream=watch"
                                                 : KUBE_MEDIA_JSON,
                          kube_reply_head(watch->r, 200, NULL));
        if (watch->outbox.gzip != NULL) {
            watch_gzip_send_header(watch->r->exchange);
        }
    }
}

static void end_now(struct api_watch *watch)
{
    struct kube_request *r = watch->r;
    r->revoke = NULL;
    LIST_REMOVE(watch, link);
    loop_timer_clear(watch->read->loop, &watch->timer);
    feed_close(&watch->reader);
    outbox_flush(&watch->outbox);
    if (watch->outbox.gzip != NULL) {
        watch_gzip_send_trailer(&watch->gzip, r->exchange);
    }
    if (watch->outbox.socket != NULL) {
        kube_socket_close(&watch->outbox.socket);
    } else {
        http_stream_end(r->exchange);
    }
    kube_request_release(&r);
}

/* For a frame in read->frame. Initial events of one large object share a buffer too. */
static struct buf *keep_frame(const struct api_watch *watch, struct slice bytes)
{
    struct buf *frame = recent_text(watch->r->server->storage, bytes);
    if (bytes.len > READ_QUEUE_BYTES) {
        bytes_deinit(&watch->read->frame);
    }
    return frame;
}

/* Only the first event of a Table has the column definitions. */
static void note_frame(struct api_watch *watch)
{
    if (!watch->render.without_columns) {
        watch->render.without_columns = true;
        watch->form.id = frame_form_id(&watch->render);
    }
}

static void compress_batch(struct api_watch *watch)
{
    if (watch->batch.len > 0) {
        struct buf *blocks = watch_gzip_compress(&watch->gzip, bytes_slice(&watch->batch));
        outbox_add_deflated(&watch->outbox, blocks);
        buf_unref(&blocks);
        bytes_deinit(&watch->batch);
    }
}

static void send_frame(struct api_watch *watch, struct slice bytes)
{
    if (watch->ending) {
        return;
    }
    send_head(watch);
    note_frame(watch);
    if (watch->outbox.gzip != NULL && watch->starter != NULL) {
        bytes_add(&watch->batch, bytes.data, bytes.len);
        if (watch->batch.len >= BATCH_BYTES) {
            compress_batch(watch);
        }
        return;
    }
    struct buf *frame = keep_frame(watch, bytes);
    outbox_add(&watch->outbox, frame);
    buf_unref(&frame);
}

/* For an initial event that many watches may be sending. It may suspend. */
static void send_large_compressed(struct api_watch *watch, struct slice bytes)
{
    struct buf *frame = keep_frame(watch, bytes);
    struct compressed_text compressed = watch_gzip_compress_shared(STORAGE_CALL(watch->r), frame);
    if (!watch->ending) {
        send_head(watch);
        note_frame(watch);
        compress_batch(watch);
        watch_gzip_count(&watch->gzip, compressed.crc, frame->len);
        outbox_add_deflated(&watch->outbox, compressed.blocks);
    }
    buf_unref(&compressed.blocks);
    buf_unref(&frame);
}

/* After an error that may pass it ends as at its timeout, and the client resumes. */
static void on_failure(void *arg, const struct kube_status *failure)
{
    struct api_watch *watch = arg;
    struct kube_status shown = *failure;
    if (failure->failure == KUBE_VALUE_UNREADABLE) {
        shown.reason = "StorageReadError"; /* the client lists again, and does not resume */
    }
    if (failure->code != 429) {
        send_frame(watch, frame_of_failure(&watch->read->frame, &watch->render, &shown));
    }
    end_soon(watch);
}

/* After an expiry it ends as at its timeout, so the client resumes without a new list. */
static void on_revoked(void *arg, const struct kube_status *refusal)
{
    if (refusal != NULL) {
        on_failure(arg, refusal);
    } else {
        end_soon(arg);
    }
}

static void send_bookmark(struct api_watch *watch, int64_t revision, bool ends_initial_events)
{
    if (watch->options.bookmarks) {
        send_frame(watch, frame_of_bookmark(&watch->read->frame, &watch->render, revision,
                                            ends_initial_events));
    }
}

static struct buf *encode_change(void *arg, struct arena *scratch, enum change_verdict verdict,
                                 const struct stored *object)
{
    static const enum frame_type types[] = {[CHANGE_ADDS] = FRAME_ADDED,
                                            [CHANGE_MODIFIES] = FRAME_MODIFIED,
                                            [CHANGE_DELETES] = FRAME_DELETED};
    struct api_watch *watch = arg;
    struct slice frame =
        frame_of_object(&watch->read->frame, scratch, &watch->render, types[verdict], object);
    return frame.len > 0 ? keep_frame(watch, frame) : NULL;
}

/* Another loop may have replaced the definition. The old schema would prune new fields. */
static bool on_frame(void *arg, struct buf *frame)
{
    struct api_watch *watch = arg;
    if (is_retired(watch->r->resource) && !watch->r->resource->custom->terminating) {
        end_soon(watch);
    }
    if (!watch->ending) {
        note_frame(watch);
        outbox_add(&watch->outbox, frame);
    }
    return has_room(watch);
}

static void on_written(void *arg)
{
    struct api_watch *watch = arg;
    if (watch->ending || !has_room(watch)) {
        return;
    }
    if (watch->starter != NULL) {
        wake_starter(watch);
    } else {
        feed_resume(watch->reader);
    }
}

static void set_timer(struct api_watch *watch)
{
    uint64_t now_ms = loop_now_ms(watch->read->loop);
    uint64_t at_ms = watch->end_ms;
    if (watch->options.bookmarks && now_ms + LAST_BOOKMARK_MS < at_ms) {
        at_ms -= LAST_BOOKMARK_MS;
        at_ms = at_ms < now_ms + BOOKMARK_EVERY_MS ? at_ms : now_ms + BOOKMARK_EVERY_MS;
    }
    loop_timer_set(watch->read->loop, &watch->timer, at_ms);
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    struct api_watch *watch = (struct api_watch *)timer;
    if (watch->ending || loop_now_ms(loop) >= watch->end_ms) {
        end_now(watch);
        return;
    }
    if (has_room(watch)) {
        send_bookmark(watch, feed_position(watch->reader), false);
    }
    set_timer(watch);
}

/* --- the start --- */

static bool send_initial(void *arg, struct arena *scratch, const struct storage_item *item)
{
    struct api_watch *watch = arg;
    while (!watch->ending && !has_room(watch)) {
        uint64_t now_ms = loop_now_ms(watch->read->loop);
        watch->has_news = false;
        if (now_ms >= watch->end_ms ||
            !task_sleep_unless(watch->starter, &watch->has_news, watch->end_ms - now_ms)) {
            watch->ending = true;
        }
    }
    struct slice frame =
        frame_of_object(&watch->read->frame, scratch, &watch->render, FRAME_ADDED, &item->object);
    if (frame.len >= RECENT_TEXT_BYTES_MIN && watch->outbox.gzip != NULL) {
        send_large_compressed(watch, frame);
    } else if (frame.len > 0) {
        send_frame(watch, frame);
    } else {
        on_failure(watch, render_failure(scratch, &item->object));
    }
    return !watch->ending;
}

static struct kube_status *as_refusal(const struct api_watch *watch, struct kube_status *failure)
{
    return failure->code == 429 ? failure : outage_retry(watch->r->arena, failure->message);
}

/* Returns a refusal to send in place of the watch. Any other failure becomes its last event. */
static struct kube_status *send_initial_events(struct api_watch *watch)
{
    struct selection selection;
    struct list_metadata metadata;
    struct kube_status *failure = selection_init(&selection, watch->r, &watch->options);
    if (failure == NULL) {
        selection_allow_outlines(&selection, &watch->render);
        selection.scan.visit = send_initial;
        selection.scan.arg = watch;
        selection.scan.revision = watch->start_revision;
        failure = selection_run(&selection, watch->r, &metadata);
    }
    if (failure != NULL && outage_may_pass(failure)) {
        if (!watch->has_head) {
            return as_refusal(watch, failure);
        }
        /* After a plain end, the client could take the events so far for all objects. */
        failure = outage_start_over(watch->r->arena, failure->message);
    }
    if (failure != NULL) {
        on_failure(watch, failure);
    } else {
        send_bookmark(watch, metadata.revision, true);
    }
    return NULL;
}

static void withdraw(struct api_watch *watch)
{
    struct kube_request *r = watch->r;
    r->revoke = NULL;
    LIST_REMOVE(watch, link);
    http_stream_on_written(r->exchange, NULL, NULL);
    http_exchange_on_drain(r->exchange, NULL, NULL);
    http_exchange_on_gone(r->exchange, NULL, NULL);
    kube_request_release(&r);
}

static void follow(struct api_watch *watch)
{
    const struct kube_request *r = watch->r;
    struct feed_spec spec = {.resource = r->resource,
                             .revision = watch->start_revision,
                             .namespace = r->namespace,
                             .labels = &watch->options.filter.labels,
                             .fields = &watch->options.filter.fields,
                             .form = &watch->form,
                             .frame = on_frame,
                             .failed = on_failure,
                             .arg = watch};
    watch->reader = feed_open(r->server->storage, &spec);
    set_timer(watch);
}

/* Without timeoutSeconds the time is random, so that clients do not all come back together. */
static uint64_t duration_ms(struct kube_server *server, int64_t timeout_s)
{
    uint64_t least_ms = server->settings.watch_timeout_min_ms;
    if (timeout_s < 0) {
        return 0;
    }
    if (timeout_s == 0 && least_ms > 0) {
        return least_ms + kube_random(server) % least_ms;
    }
    return (uint64_t)(timeout_s > 0 && timeout_s < TIMEOUT_S_MAX ? timeout_s : TIMEOUT_S_MAX) *
           1000;
}

static struct kube_status *take_exchange(struct api_watch *watch)
{
    static const struct kube_socket_callbacks callbacks = {.ended = end_soon};
    struct kube_request *r = watch->r;
    if (kube_socket_asked(r)) {
        watch->has_head = true;
        return kube_socket_accept(r, NULL, &callbacks, watch, &watch->outbox.socket);
    }
    if (watch->options.initial_events && watch->options.bookmarks &&
        accept_gzip(kube_header(r, "accept-encoding"))) {
        watch->outbox.gzip = &watch->gzip;
    }
    http_exchange_on_gone(r->exchange, end_soon, watch);
    return NULL;
}

/* The start is fixed before the head is sent. Whatever the client writes after it has seen the
 * head then arrives as a change, and never merges into the initial events. */
static struct kube_status *find_start(struct api_watch *watch)
{
    int64_t current = 0;
    struct kube_status *failure = NULL;
    if (watch->options.revision == 0 || watch->options.initial_events) {
        failure = storage_revision(STORAGE_CALL_FOR(STORAGE_CALL(watch->r), watch->r->resource),
                                   &current);
    } else {
        failure = feed_refusal(watch->r->server->storage, watch->r->arena, watch->r->resource,
                               watch->options.revision);
    }
    watch->start_revision = current > watch->options.revision ? current : watch->options.revision;
    return failure != NULL ? as_refusal(watch, failure) : NULL;
}

static bool excludes_node(const struct selector *fields, const char *node)
{
    for (size_t i = 0; node != NULL && i < fields->n_terms; i++) {
        const struct selector_term *term = &fields->terms[i];
        if (str_eq(term->key, "spec.nodeName") && term->op == SELECTOR_NOT_EQUALS &&
            str_in(node, term->values)) {
            return true;
        }
    }
    return false;
}

struct kube_status *read_watch(struct kube_request *r, const struct list_options *options,
                               const struct render *render)
{
    if (render->form.encoding == KUBE_AS_YAML) {
        return accept_refuse(r->arena, KUBE_MEDIA_STREAMS);
    }
    struct kube_read *read = r->server->read;
    struct api_watch *watch = xarena_alloc(r->arena, sizeof(*watch));
    *watch = (struct api_watch){.timer.fire = on_timer,
                                .read = read,
                                .r = r,
                                .options = *options,
                                .render = *render,
                                .outbox = {.line = &read->outboxes,
                                           .exchange = r->exchange,
                                           .protobuf = render->form.encoding == KUBE_AS_PROTOBUF},
                                .starter = r->task,
                                .end_ms = loop_now_ms(read->loop) +
                                          duration_ms(r->server, options->timeout_s)};
    watch->render.form.pretty = false;
    if (excludes_node(&options->filter.fields, render->own_node)) {
        watch->render.own_node = NULL; /* All pods are reduced, so all nodes share the frames. */
    }
    watch->form = (struct feed_form){.id = frame_form_id(&watch->render),
                                     .ages = render->form.shape == KUBE_AS_TABLE,
                                     .encode = encode_change};
    struct kube_status *failure = find_start(watch);
    if (failure == NULL) {
        failure = take_exchange(watch);
    }
    if (failure != NULL) {
        return failure;
    }
    kube_request_hold(r);
    r->revoke = on_revoked;
    r->revoke_arg = watch;
    LIST_INSERT_HEAD(&read->watches, watch, link);
    http_stream_on_written(r->exchange, on_written, watch);
    http_exchange_on_drain(r->exchange, end_soon, watch);
    watch->ending = read->stopping || http_exchange_gone(r->exchange) || options->timeout_s < 0 ||
                    render->form.shape == KUBE_AS_METADATA_LIST || is_retired(r->resource);
    failure = options->initial_events && !watch->ending ? send_initial_events(watch) : NULL;
    if (failure != NULL) {
        withdraw(watch);
        return failure;
    }
    send_head(watch);
    compress_batch(watch);
    watch->starter = NULL;
    if (watch->ending) {
        end_now(watch);
    } else {
        follow(watch);
    }
    return NULL;
}

/* --- all watches --- */

bool read_has_memory_limit(const struct kube_read *read)
{
    return read->has_memory_limit;
}

struct kube_read *kube_read_create(struct kube_server *server)
{
    struct kube_read *read = xcalloc(1, sizeof(*read));
    read->loop = server->loop;
    read->has_memory_limit = memory_usable() != 0;
    outbox_line_init(&read->outboxes, server->loop);
    encoding_cache_init(&read->encoding_cache, server->loop, server->n_loops);
    return read;
}

struct encoding_cache *read_encoding_cache(struct kube_read *read)
{
    return &read->encoding_cache;
}

void kube_read_stop(struct kube_read *read)
{
    read->stopping = true;
    struct api_watch *watch;
    LIST_FOREACH (watch, &read->watches, link) {
        end_soon(watch);
    }
}

void kube_read_destroy(struct kube_read **read)
{
    if (*read == NULL) {
        return;
    }
    while (!LIST_EMPTY(&(*read)->watches)) {
        end_now(LIST_FIRST(&(*read)->watches));
    }
    outbox_line_deinit(&(*read)->outboxes);
    encoding_cache_deinit(&(*read)->encoding_cache);
    bytes_deinit(&(*read)->frame);
    free(*read);
    *read = NULL;
}

void kube_read_end_retired(struct kube_read *read)
{
    struct api_watch *watch;
    LIST_FOREACH (watch, &read->watches, link) {
        if (is_retired(watch->r->resource)) {
            end_soon(watch);
        }
    }
}
