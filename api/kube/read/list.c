/* list.c - a list of any size in bounded memory.
 *
 * A list's head holds its continue token and, in protobuf, its size. A first pass therefore gathers
 * the leading items and only surveys the rest, or stops if the head needs nothing more. If items
 * are left, a second pass at the same revision sends them as fast as the client reads.
 * A protobuf list without a limit gathers its items in the server's encoding cache, as far as that
 * has room.
 */
#include "api/kube/read/read_internal.h"
#include "api/kube/request/audited_list.h"
#include "api/kube/request/gzip.h"
#include "api/kube/storage/slots.h"
#include "api/kube/table/table.h"
#include "base/hash.h"

#define GATHER_BYTES ((size_t)4 << 20) /* when the rest has to be surveyed */
#define PIECE_BYTES ((size_t)64 << 10)

struct listing {
    struct kube_request *r;
    const struct render *render;
    struct kube_status *failure;
    struct bytes items; /* owned; rendered and not yet sent */
    struct audited_list audited;
    /* The first pass. */
    bool surveys;
    /* Not a page, which is seldom read again, nor objects without a revision, nor reduced pods. */
    bool may_share;
    struct encoding_cache *encoding_cache; /* held; may be NULL */
    struct bytes runs; /* owned; slices of the encoding cache, sent after `items` */
    size_t run_bytes;
    int64_t n_gathered;
    struct slice rest; /* the key of the first item that was not gathered */
    size_t rest_bytes; /* protobuf only */
    /* The second pass. */
    struct kube_gzip *gzip; /* owned */
    bool woken;
    bool abandoned;
};

static bool add_item(struct listing *list, struct arena *scratch, const struct stored *object)
{
    if (!render_item(&list->items, scratch, list->render, object, list->n_gathered == 0)) {
        list->failure = render_failure(list->r->arena, object);
    }
    return list->failure == NULL;
}

/* Returns the object's item in the encoding cache, which is added if it is missing. The result is
 * empty if the cache is full, or after a failure. */
static struct slice encoding_of(struct listing *list, struct arena *scratch,
                                const struct stored *object)
{
    const struct kube_form *form = &list->render->form;
    struct encoding_key key = {.revision = object->revision,
                               .hash = hash64(object->json.data, object->json.len),
                               .type = list->render->type,
                               .variant = 2 * (uint64_t)form->shape + form->beta};
    struct slice item = encoding_cache_find(list->encoding_cache, &key);
    size_t start = list->items.len; /* a new item is rendered behind them, and moved */
    if (item.len == 0 && add_item(list, scratch, object)) {
        item = encoding_cache_add(list->encoding_cache, &key,
                                  slice_of(list->items.data + start, list->items.len - start));
    }
    list->items.len = start;
    return item;
}

static bool gather_shared(struct listing *list, struct arena *scratch, const struct stored *object)
{
    struct encoding_cache *shared = read_encoding_cache(list->r->server->read);
    if (list->encoding_cache == NULL && encoding_cache_hold(shared)) {
        list->encoding_cache = shared;
    }
    struct slice item =
        list->encoding_cache != NULL ? encoding_of(list, scratch, object) : (struct slice){0};
    if (item.len == 0) {
        return false;
    }
    struct slice *last =
        list->runs.len > 0 ? (struct slice *)(void *)(list->runs.data + list->runs.len) - 1 : NULL;
    if (last != NULL && last->data + last->len == item.data) {
        last->len += item.len;
    } else {
        bytes_add(&list->runs, &item, sizeof(item));
    }
    audited_list_add(&list->audited, object);
    list->run_bytes += item.len;
    list->n_gathered++;
    return true;
}

static void drop_runs(struct listing *list)
{
    bytes_deinit(&list->runs);
    if (list->encoding_cache != NULL) {
        encoding_cache_release(list->encoding_cache);
        list->encoding_cache = NULL;
    }
}

/* Called when the encoding cache takes no more items. A list that is still short goes on without
 * the cache, so that it can finish in one pass. */
static void stop_sharing(struct listing *list)
{
    list->may_share = false;
    if (list->items.len + list->run_bytes > GATHER_BYTES) {
        return;
    }
    const struct slice *runs = (const void *)list->runs.data;
    for (size_t i = 0; i < list->runs.len / sizeof(*runs); i++) {
        bytes_add(&list->items, runs[i].data, runs[i].len);
    }
    list->run_bytes = 0;
    drop_runs(list);
}

static bool gather(void *arg, struct arena *scratch, const struct storage_item *item)
{
    struct listing *list = arg;
    /* Short lists are sent as one reply, and do not use the encoding cache. */
    if (list->may_share && list->items.len > READ_QUEUE_BYTES) {
        if (gather_shared(list, scratch, &item->object) || list->failure != NULL) {
            return list->failure == NULL;
        }
        stop_sharing(list);
    }
    size_t gathered_bytes = list->items.len;
    if (list->run_bytes == 0 &&
        gathered_bytes <= (list->surveys ? GATHER_BYTES : REPLY_GZIP_BYTES_MIN)) {
        bool ok = add_item(list, scratch, &item->object);
        audited_list_add(&list->audited, &item->object);
        list->n_gathered++;
        return ok;
    }
    if (list->rest.len == 0) {
        list->rest = slice_of(str_of_slice(list->r->arena, item->key), item->key.len);
    }
    if (list->render->form.encoding == KUBE_AS_PROTOBUF && add_item(list, scratch, &item->object)) {
        list->rest_bytes += list->items.len - gathered_bytes;
        list->items.len = gathered_bytes;
    }
    return list->surveys && list->failure == NULL;
}

static void wake(void *arg)
{
    struct listing *list = arg;
    list->woken = true;
    task_wake(list->r->task);
}

/* Wait until the client can take more and the list has its turn, or give the list up. */
static bool await_room(struct listing *list)
{
    struct kube_request *r = list->r;
    while (!list->abandoned) {
        uint64_t now_ms = loop_now_ms(r->server->loop);
        list->woken = false;
        if (http_exchange_gone(r->exchange) || now_ms >= r->deadline_ms ||
            http_stream_queued(r->exchange) < READ_QUEUE_BYTES) {
            list->abandoned = slots_proceed(STORAGE_CALL(r)) != NULL;
            return !list->abandoned;
        }
        if (read_has_memory_limit(r->server->read)) { /* its page is about as large as its items */
            http_exchange_holds(r->exchange, arena_used(r->arena) + 2 * list->items.cap);
        }
        list->abandoned = !task_sleep_unless(r->task, &list->woken, r->deadline_ms - now_ms);
    }
    return false;
}

static void send_piece(struct listing *list, struct slice piece, bool last)
{
    piece = kube_gzip_add(list->gzip, piece, last);
    if (piece.len > 0) {
        http_stream_send(list->r->exchange, piece);
    }
}

static void send_all(struct listing *list, struct slice text)
{
    size_t sent = 0;
    while (sent < text.len && await_room(list)) {
        size_t left = text.len - sent;
        size_t len = left < 2 * PIECE_BYTES ? left : PIECE_BYTES;
        send_piece(list, slice_of(text.data + sent, len), false);
        sent += len;
    }
}

static void flush(struct listing *list)
{
    send_all(list, bytes_slice(&list->items));
    bytes_reset(&list->items);
}

static void send_runs(struct listing *list)
{
    const struct slice *runs = (const void *)list->runs.data;
    for (size_t i = 0; i < list->runs.len / sizeof(*runs); i++) {
        bool is_long = runs[i].len >= PIECE_BYTES;
        if (is_long || list->items.len >= PIECE_BYTES) {
            flush(list);
        }
        if (is_long) {
            send_all(list, runs[i]);
        } else {
            bytes_add(&list->items, runs[i].data, runs[i].len);
        }
    }
}

static bool stream_item(void *arg, struct arena *scratch, const struct storage_item *item)
{
    struct listing *list = arg;
    audited_list_add(&list->audited, &item->object);
    if (add_item(list, scratch, &item->object) && list->items.len >= PIECE_BYTES) {
        flush(list);
    }
    return list->failure == NULL && !list->abandoned;
}

static void stream(struct listing *list, struct selection *selection, struct list_metadata metadata)
{
    struct kube_request *r = list->r;
    struct slice head;
    struct slice tail;
    render_frame(r->arena, list->render, &metadata,
                 list->items.len + list->run_bytes + list->rest_bytes, &head, &tail);
    list->gzip = kube_gzip_create(r, list->items.len);
    http_stream_begin(r->exchange, 200, accept_media_type(list->render->form.encoding),
                      kube_reply_head(r, 200, NULL));
    http_stream_on_written(r->exchange, wake, list);
    http_exchange_on_gone(r->exchange, wake, list);
    send_piece(list, head, false);
    flush(list);
    bytes_deinit(&list->items);
    send_runs(list);
    drop_runs(list);

    struct kube_status *failure = NULL;
    if (list->rest.len > 0) {
        selection->limit -= selection->limit > 0 ? list->n_gathered : 0;
        selection->scan.start = list->rest;
        selection->scan.revision = metadata.revision;
        selection->scan.visit = stream_item;
        failure = selection_run(selection, r, &metadata);
        failure = failure != NULL ? failure : list->failure;
    }
    if (failure == NULL) {
        flush(list);
    } else if (!http_exchange_gone(r->exchange)) {
        log_warn(r->server->log, "broke off a list", F_STR("path", r->path),
                 F_STR("error", failure->message));
    }
    if (failure != NULL || list->abandoned) {
        http_exchange_kill(r->exchange); /* the client must not take a part for the whole */
    } else {
        send_piece(list, tail, true);
        http_stream_end(r->exchange);
    }
    kube_gzip_destroy(&list->gzip);
}

/* For a table with its own order: `items` is an array of struct stored until render_sorted. */
static bool gather_unrendered(void *arg, struct arena *scratch, const struct storage_item *item)
{
    (void)scratch;
    struct listing *list = arg;
    struct stored copy = item->object;
    copy.json = slice_of(str_of_slice(list->r->arena, copy.json), copy.json.len);
    bytes_add(&list->items, &copy, sizeof(copy));
    audited_list_add(&list->audited, &copy);
    list->n_gathered++;
    return true;
}

static void render_gathered(struct listing *list)
{
    const void *objects = str_take_bytes(list->r->arena, &list->items);
    list->failure =
        render_items(&list->items, list->r->arena, list->render, objects, (size_t)list->n_gathered);
}

struct kube_status *read_list(struct kube_request *r, const struct list_options *options,
                              const struct render *render)
{
    struct selection selection;
    struct kube_status *failure = render_check_shape(render, r->arena, true);
    if (failure == NULL) {
        failure = selection_init(&selection, r, options);
    }
    if (failure != NULL) {
        return failure;
    }
    bool at_once = render_needs_all_items(render);
    bool protobuf = render->form.encoding == KUBE_AS_PROTOBUF;
    struct listing list = {.r = r,
                           .render = render,
                           .audited = audited_list_begin(r, render),
                           .surveys = selection.limit > 0 || protobuf,
                           .may_share = protobuf && selection.limit <= 0 &&
                                        selection.derivation == NULL && !render->reduces_pods};
    struct list_metadata metadata;
    selection_allow_outlines(&selection, render);
    selection.scan.visit = at_once ? gather_unrendered : gather;
    selection.scan.arg = &list;
    failure = selection_run(&selection, r, &metadata);
    if (at_once) {
        render_gathered(&list);
    }
    failure = failure != NULL ? failure : list.failure;
    if (failure == NULL && list.rest.len == 0 && list.run_bytes == 0 &&
        (list.items.len <= READ_QUEUE_BYTES || list.n_gathered == 1)) {
        audited_list_end(&list.audited, &metadata); /* a failure to send it replaces this */
        kube_reply_items(r, render, &metadata, &list.items);
    } else if (failure == NULL) {
        stream(&list, &selection, metadata);
        audited_list_end(&list.audited, &metadata);
    } else {
        audited_list_end(&list.audited, NULL);
    }
    drop_runs(&list);
    bytes_deinit(&list.items);
    return failure;
}
