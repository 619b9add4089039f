/* outlet.c - see outlet.h. */
#include "api/proxy/outlet.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/assert.h"
#include "base/mem.h"

struct payload {
    size_t refs;
    struct upstream *shared_by;
    struct bytes bytes;
};

struct payload *payload_create(struct bytes *bytes, struct upstream *shared_by)
{
    struct payload *p = xalloc(sizeof(*p));
    *p = (struct payload){.refs = 1, .shared_by = shared_by, .bytes = *bytes};
    *bytes = (struct bytes){0};
    if (shared_by != NULL) {
        upstream_share(shared_by, p->bytes.len);
    }
    return p;
}

void payload_unref(struct payload **payload)
{
    struct payload *p = *payload;
    *payload = NULL;
    if (p == NULL || --p->refs > 0) {
        return;
    }
    if (p->shared_by != NULL) {
        upstream_unshare(p->shared_by, p->bytes.len);
    }
    bytes_deinit(&p->bytes);
    free(p);
}

struct slice payload_slice(const struct payload *payload)
{
    return bytes_slice(&payload->bytes);
}

static size_t copy_from(const struct bytes *from, size_t at, uint8_t *dst, size_t room)
{
    size_t n = MIN(from->len - at, room);
    memcpy(dst, from->data + at, n);
    return n;
}

static size_t pull_upstream(struct outlet *o, uint8_t *dst, size_t room)
{
    struct slice part = up_part(o->from);
    part.len = MIN(part.len, room);
    if (part.len > 0) {
        memcpy(dst, part.data, part.len);
        if (o->scan != NULL) {
            watch_scan_feed(o->scan, part);
        }
        up_skip(o->from, part.len);
    } else if (up_status(o->from) == NULL) {
        o->source.waiting = true;
    } else {
        grpc_abort(o->call, o->broken_code);
    }
    return part.len;
}

static size_t pull(struct grpc_source *source, uint8_t *dst, size_t room)
{
    struct outlet *o = CONTAINER_OF(source, struct outlet, source);
    size_t n;
    if (o->sent < o->head.len) {
        n = copy_from(&o->head, o->sent, dst, room);
    } else if (o->payload != NULL) {
        n = copy_from(&o->payload->bytes, o->sent - o->head.len, dst, room);
    } else {
        n = pull_upstream(o, dst, room);
    }
    o->sent += n;
    return n;
}

static void release(struct grpc_source *source)
{
    struct outlet *o = CONTAINER_OF(source, struct outlet, source);
    if (o->from != NULL) {
        up_tell_after(o->from, 0);
    }
    payload_unref(&o->payload);
    bytes_deinit(&o->head);
    *o = (struct outlet){.call = o->call};
}

static void begin(struct outlet *o, struct slice head, size_t rest_bytes, size_t held_bytes)
{
    ASSERT(!o->is_busy);
    o->is_busy = true;
    o->source = (struct grpc_source){.pull = pull, .release = release, .held_bytes = held_bytes};
    if (head.len > 0) {
        bytes_add(&o->head, head.data, head.len);
    }
    grpc_send_source(o->call, head.len + rest_bytes, &o->source);
}

void outlet_send(struct outlet *o, struct slice head, struct payload *payload)
{
    size_t len = payload->bytes.len;
    if (o->is_busy || len <= GRPC_COPY_MAX) {
        const struct slice pieces[] = {head, bytes_slice(&payload->bytes)};
        grpc_send(o->call, pieces, ARRAY_LEN(pieces));
        return;
    }
    payload->refs++;
    o->payload = payload;
    begin(o, head, len, payload->shared_by == NULL ? len : 0);
}

void outlet_relay(struct outlet *o, const struct relay *relay)
{
    o->from = relay->from;
    o->scan = relay->scan;
    o->broken_code = relay->broken_code;
    /* Skipping zero bytes marks the reply as taken, so the upstream call is not retried. The client
     * is about to be told this message's length, which another attempt might not have. */
    up_skip(o->from, 0);
    begin(o, relay->head, relay->left, 0);
}

void outlet_resume(struct outlet *o)
{
    if (o->from != NULL && up_status(o->from) != NULL && up_part(o->from).len == 0) {
        grpc_abort(o->call, o->broken_code);
    } else if (o->source.waiting) {
        grpc_source_resume(o->call);
    }
}
