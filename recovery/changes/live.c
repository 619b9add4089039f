/* live.c - see live.h. */
#include "recovery/changes/live.h"

#include "api/proto/insight.pb-c.h"

#define CALL_MS 30000u
#define POLL_MS 20u
#define SILENCE_MS_MAX 600000u /* a watch may scan many revisions without finding one of its keys */
#define CODE_OUT_OF_RANGE 11u

static struct bytes pack(const ProtobufCMessage *message)
{
    struct bytes out = {0};
    uint8_t *room = bytes_reserve(&out, protobuf_c_message_get_packed_size(message) + 1);
    out.len = protobuf_c_message_pack(message, room);
    return out;
}

static enum err overtaken(struct err_ctx *ec)
{
    return err_set(ec, ERR_COMPACTED, "the store was compacted meanwhile; run the command again");
}

static enum err malformed(struct err_ctx *ec)
{
    (void)err_set(ec, ERR_INVALID, "the store's answer is malformed");
    return ERR_INVALID;
}

static enum err call(struct live *l, const char *path, const ProtobufCMessage *request,
                     struct bytes *reply, struct err_ctx *ec)
{
    struct bytes sent = pack(request);
    struct client_status status;
    enum err e = client_call(l->client, path, bytes_slice(&sent), CALL_MS, &status, reply);
    bytes_deinit(&sent);
    if (e != OK) {
        return err_set(ec, e, "ask the store: %s", err_text(e));
    }
    if (status.code == CODE_OUT_OF_RANGE) {
        return overtaken(ec);
    }
    if (status.code != CLIENT_CODE_OK) {
        return err_set(ec, status.code == CLIENT_CODE_UNIMPLEMENTED ? ERR_UNSUPPORTED : ERR_IO,
                       "ask the store: %s", status.text);
    }
    return OK;
}

enum err live_range(struct live *l, const Etcdserverpb__RangeRequest *request,
                    Etcdserverpb__RangeResponse **out, struct err_ctx *ec)
{
    struct bytes reply = {0};
    enum err e = call(l, "/etcdserverpb.KV/Range", &request->base, &reply, ec);
    *out = e == OK ? etcdserverpb__range_response__unpack(NULL, reply.len, reply.data) : NULL;
    bytes_deinit(&reply);
    return e == OK && (*out == NULL || (*out)->header == NULL) ? malformed(ec) : e;
}

static enum err probe(struct live *l, int64_t revision, struct err_ctx *ec)
{
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    request.key = live_binary(l->key);
    request.revision = revision;
    request.count_only = true;
    Etcdserverpb__RangeResponse *reply = NULL;
    enum err e = live_range(l, &request, &reply, ec);
    if (e == OK && revision == 0) {
        l->present = reply->header->revision;
    }
    etcdserverpb__range_response__free_unpacked(reply, NULL);
    return e;
}

/* etcd's API has no call that returns the revision of the last compaction. So the oldest readable
 * revision is found by bisection, with reads that fail if their revision is compacted. */
enum err live_refresh(struct live *l, struct err_ctx *ec)
{
    enum err e = l->config->connect(l->config->connect_arg, &l->client, ec);
    e = e == OK ? probe(l, 0, ec) : e;
    for (int64_t high = l->present, next = l->start; e == OK && l->start < high;) {
        e = probe(l, next, ec);
        if (e == ERR_COMPACTED) {
            l->start = next + 1;
            e = OK;
        } else {
            high = next;
        }
        next = l->start + (high - l->start) / 2;
    }
    return e;
}

enum err live_timeline(struct live *l, struct timeline *out, uint64_t *history, struct err_ctx *ec)
{
    const Pintlepb__TimelineRequest request = PINTLEPB__TIMELINE_REQUEST__INIT;
    struct bytes encoded = {0};
    enum err e = call(l, "/pintlepb.Insight/Timeline", &request.base, &encoded, ec);
    uint64_t now_ms = clock_wall_ns(clock_real()) / 1000000u;
    Pintlepb__TimelineResponse *reply =
        e == OK ? pintlepb__timeline_response__unpack(NULL, encoded.len, encoded.data) : NULL;
    bytes_deinit(&encoded);
    if (reply == NULL) {
        return e == ERR_UNSUPPORTED ? OK : e;
    }
    *history = reply->history;
    l->is_unconfirmed = reply->n_confirmed_ages_ms < reply->n_revisions;
    for (size_t i = 0; i < reply->n_revisions && i < reply->n_ages_ms; i++) {
        uint64_t confirmed_age_ms = l->is_unconfirmed ? 0 : reply->confirmed_ages_ms[i];
        if (reply->ages_ms[i] < now_ms) {
            timeline_add(out, now_ms - reply->ages_ms[i], reply->revisions[i]);
        }
        if (confirmed_age_ms != 0 && confirmed_age_ms < now_ms) {
            timeline_confirm(out, now_ms - confirmed_age_ms);
        }
    }
    pintlepb__timeline_response__free_unpacked(reply, NULL);
    return OK;
}

struct kv_view live_view(const Mvccpb__KeyValue *kv)
{
    if (kv == NULL) {
        return (struct kv_view){0};
    }
    return (struct kv_view){.key = slice_of(kv->key.data, kv->key.len),
                            .create_revision = kv->create_revision,
                            .mod_revision = kv->mod_revision,
                            .version = kv->version,
                            .value = slice_of(kv->value.data, kv->value.len),
                            .lease = kv->lease};
}

/* --- the watch --- */

/* Callers may ignore the result, because a broken stream also fails the next receive. */
static bool send_request(struct client_stream *stream, const Etcdserverpb__WatchRequest *request)
{
    struct bytes sent = pack(&request->base);
    bool is_sent = client_stream_send(stream, bytes_slice(&sent)) == OK;
    bytes_deinit(&sent);
    return is_sent;
}

static void create_watch(const struct live *l, struct client_stream *stream, int64_t first)
{
    Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
    create.key = live_binary(l->key);
    create.range_end = live_binary(l->end);
    create.start_revision = first;
    create.prev_kv = create.fragment = true;
    Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
    request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
    request.create_request = &create;
    (void)send_request(stream, &request);
}

/* Waits for the watch's next response. A progress notification shows that the watch has reached the
 * present even if none of its keys changed. The server ignores a request for one while the watch is
 * still catching up, so the request is repeated. */
static enum err receive(struct client_stream *stream, struct bytes *message, struct err_ctx *ec)
{
    Etcdserverpb__WatchProgressRequest progress = ETCDSERVERPB__WATCH_PROGRESS_REQUEST__INIT;
    Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
    request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_PROGRESS_REQUEST;
    request.progress_request = &progress;
    enum err e = client_stream_recv(stream, POLL_MS, message);
    for (unsigned ms = 0; e == ERR_DEADLINE && ms < SILENCE_MS_MAX; ms += POLL_MS) {
        (void)send_request(stream, &request);
        e = client_stream_recv(stream, POLL_MS, message);
    }
    const struct client_status *status = client_stream_status(stream);
    return e == OK ? OK
                   : err_set(ec, ERR_IO, "watch the store: %s",
                             status != NULL ? status->text : err_text(e));
}

static enum err visit_event(struct reading *r, const Mvccpb__Event *event, struct err_ctx *ec)
{
    const struct kv_view before = live_view(event->prev_kv), after = live_view(event->kv);
    if (!reading_wants(r, after.key)) {
        return OK;
    }
    if (after.version != 1 && before.version == 0) {
        return overtaken(ec);
    }
    return reading_visit(r, &before, &after, after.mod_revision,
                         timeline_time_of(r->timeline, after.mod_revision), ec);
}

static enum err take_response(struct reading *r, const Etcdserverpb__WatchResponse *response,
                              struct err_ctx *ec)
{
    if (response == NULL || response->header == NULL) {
        return malformed(ec);
    }
    if (response->compact_revision != 0) {
        return overtaken(ec);
    }
    if (response->canceled) {
        return err_set(ec, ERR_IO, "watch the store: %s", response->cancel_reason);
    }
    int64_t reached = response->header->revision;
    enum err e = OK;
    for (size_t i = 0; e == OK && i < response->n_events; i++) {
        e = visit_event(r, response->events[i], ec);
        reached = live_view(response->events[i]->kv).mod_revision;
    }
    if (!response->created && !response->fragment && reached > r->done) {
        r->done = reached;
    }
    return e;
}

enum err live_watch(struct live *l, struct reading *r, struct err_ctx *ec)
{
    struct client_stream *stream = NULL;
    enum err e = client_stream_open(l->client, "/etcdserverpb.Watch/Watch", &stream);
    if (e != OK) {
        return err_set(ec, e, "watch the store: %s", err_text(e));
    }
    create_watch(l, stream, r->done + 1);
    struct bytes message = {0};
    while (e == OK && r->done < l->present) {
        fetch_progress_set(r->progress, FETCH_WATCHING, (uint64_t)r->done, (uint64_t)l->present);
        e = receive(stream, &message, ec);
        if (e == OK) {
            Etcdserverpb__WatchResponse *response =
                etcdserverpb__watch_response__unpack(NULL, message.len, message.data);
            e = take_response(r, response, ec);
            etcdserverpb__watch_response__free_unpacked(response, NULL);
        }
    }
    bytes_deinit(&message);
    client_stream_close(&stream);
    return e;
}
