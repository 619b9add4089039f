/* reply.c - negotiation for a request, header lines, and replies that are sent in one piece. */
#include "api/kube/request/reply.h"

#include "api/kube/object/json.h"
#include "api/kube/object/protobuf.h"
#include "api/kube/request/audited_list.h"
#include "api/kube/request/gzip.h"
#include "api/kube/request/large_reply.h"
#include "api/kube/request/render.h"
#include "api/kube/storage/recent_texts.h"
#include "api/kube/storage/value.h"

#define HEAD_BYTES_USUAL 256u
#define SPLICE_BYTES_USUAL 128u /* what a reply adds to the stored bytes */
/* As upstream: when all warnings together are longer, each is cut and the last ones are dropped. */
#define WARNINGS_BYTES_MAX 4096u
#define WARNING_CUT_BYTES 256u

static unsigned offers_of(const struct kube_request *r)
{
    if (r->resource == NULL) {
        return ACCEPT_PROTOBUF;
    }
    unsigned offers = ACCEPT_METADATA | (r->resource->custom == NULL ? ACCEPT_BUILT_IN : 0);
    unsigned verbs = r->subresource != NULL ? r->subresource->verbs : r->resource->verbs;
    if ((verbs & KUBE_VERB_GET) != 0) {
        offers |= ACCEPT_TABLE;
    }
    if (r->resource->id != KUBE_RESOURCE_COUNT ||
        (r->subresource != NULL && r->subresource->type != r->resource->type)) {
        offers |= ACCEPT_PROTOBUF;
    }
    if (str_in(r->target.verb, STRINGS("list", "watch"))) {
        offers |= ACCEPT_STREAM;
    }
    return offers;
}

static bool wants_indentation(const struct kube_request *r)
{
    const char *pretty = kube_param(r, "pretty");
    if (pretty != NULL && pretty[0] != '\0') {
        return str_in(pretty, STRINGS("1", "t", "T", "true", "True", "TRUE"));
    }
    const char *agent = kube_header(r, "user-agent");
    return str_starts(agent, "curl") || str_starts(agent, "Wget") ||
           str_starts(agent, "Mozilla/5.0");
}

static struct kube_status *choose(struct kube_request *r, unsigned offers, struct kube_form *out)
{
    *out = (struct kube_form){0};
    struct kube_status *failure = accept_choose(r->arena, kube_header(r, "accept"), offers, out);
    out->pretty = out->pretty || wants_indentation(r);
    return failure;
}

struct kube_status *kube_negotiate(struct kube_request *r, struct kube_form *out)
{
    struct kube_form ignored;
    return choose(r, offers_of(r), out != NULL ? out : &ignored);
}

static struct kube_status *prepare(struct kube_request *r, unsigned offers, bool list,
                                   struct render *out)
{
    struct kube_form form;
    struct kube_status *failure = choose(r, offers, &form);
    if (failure == NULL) {
        failure = render_init(out, r, &form);
    }
    return failure != NULL ? failure : render_check_shape(out, r->arena, list);
}

static bool keeps_json(const struct kube_request *r)
{
    return r->audit_reply || r->exchange == NULL;
}

/* Send and free `body`. */
static void send_body(struct kube_request *r, int code, const struct kube_form *form,
                      struct bytes *body)
{
    kube_reply_compressible(r, code, accept_media_type(form->encoding), bytes_slice(body));
    bytes_deinit(body);
}

/* A large reply cannot be held, so a write that waits for its audit event does not send one. */
static bool is_large(const struct kube_request *r, const struct bytes *bulk)
{
    return bulk->len >= RECENT_TEXT_BYTES_MIN && r->exchange != NULL &&
           (r->held_reply == NULL || str_eq(r->method, "GET"));
}

/* It may wait for a work slot, and the reply can then be a failure. */
static void send_large(struct kube_request *r, int code, const struct kube_form *form,
                       struct reply_parts parts)
{
    struct kube_status *failure =
        kube_reply_large(r, code, accept_media_type(form->encoding), parts);
    if (failure != NULL) {
        kube_reply_status(r, failure);
    }
}

/* `memory` is NULL, or an arena that is reset once the object has been rendered. */
static struct kube_status *send_object(struct kube_request *r, int code,
                                       const struct render *render, const struct stored *object,
                                       struct arena *memory)
{
    struct bytes body = {0};
    if (r->exchange == NULL) {
        stored_write(&body, object, STORED_WHOLE);
        r->reply_json = slice_str(str_take_bytes(r->arena, &body));
    } else if (r->audit_reply) {
        const struct render json = render_for_audit(render);
        (void)render_object(&body, r->arena, &json, object); /* damage is reported below */
        r->reply_json = slice_str(str_take_bytes(r->arena, &body));
    }
    (void)bytes_reserve(&body, object->json.len + SPLICE_BYTES_USUAL);
    if (!render_object(&body, memory != NULL ? memory : r->arena, render, object)) {
        bytes_deinit(&body);
        return render_failure(r->arena, object);
    }
    if (!is_large(r, &body)) {
        send_body(r, code, &render->form, &body);
        return NULL;
    }
    if (memory != NULL) {
        arena_reset(memory);
    }
    send_large(r, code, &render->form, (struct reply_parts){.bulk = &body});
    return NULL;
}

struct kube_status *kube_reply_stored(struct kube_request *r, int code, const struct stored *object)
{
    return kube_reply_stored_in(r, code, object, NULL);
}

struct kube_status *kube_reply_stored_in(struct kube_request *r, int code,
                                         const struct stored *object, struct arena *memory)
{
    struct render render;
    struct kube_status *failure = prepare(r, offers_of(r), false, &render);
    return failure != NULL ? failure : send_object(r, code, &render, object, memory);
}

struct kube_status *kube_reply_tree(struct kube_request *r, int code, const struct kube_type *type,
                                    struct val *object)
{
    struct render render;
    struct kube_status *failure = prepare(r, type != NULL ? offers_of(r) : 0, false, &render);
    if (failure != NULL) {
        return failure;
    }
    render.type = type;
    if (type == KUBE_TYPE(meta_v1_Status)) {
        render.form.shape = KUBE_AS_ITSELF;
        r->reply_status = r->audited ? val_copy(r->arena, object) : NULL;
    }
    struct stored text = {.json = type != NULL ? kube_json_encode(r->arena, object, type)
                                               : slice_str(kube_json_text(r->arena, object))};
    if (render.form.encoding != KUBE_AS_PROTOBUF || render.form.shape != KUBE_AS_ITSELF) {
        return send_object(r, code, &render, &text, NULL);
    }
    struct bytes body = {0};
    kube_protobuf_write(&body, object, type);
    r->reply_json = keeps_json(r) ? text.json : r->reply_json;
    send_body(r, code, &render.form, &body);
    return NULL;
}

void kube_reply_items(struct kube_request *r, const struct render *render,
                      const struct list_metadata *metadata, struct bytes *items)
{
    struct slice head;
    struct slice tail;
    render_frame(r->arena, render, metadata, items->len, &head, &tail);
    if (is_large(r, items)) {
        send_large(r, 200, &render->form, (struct reply_parts){head, items, tail});
        return;
    }
    (void)bytes_reserve(items, head.len + tail.len);
    memmove(items->data + head.len, items->data, items->len);
    memcpy(items->data, head.data, head.len);
    items->len += head.len;
    bytes_add(items, tail.data, tail.len);
    if (r->exchange == NULL) {
        r->reply_json = slice_str(str_of_slice(r->arena, slice_of(items->data, items->len - 1)));
    }
    send_body(r, 200, &render->form, items);
}

struct kube_status *kube_reply_list(struct kube_request *r, const struct stored *items,
                                    size_t n_items, int64_t revision)
{
    struct render render;
    struct bytes body = {0};
    struct kube_status *failure = prepare(r, offers_of(r), true, &render);
    if (failure == NULL) {
        failure = render_items(&body, r->arena, &render, items, n_items);
    }
    if (failure == NULL) {
        const struct list_metadata metadata = {.revision = revision};
        struct audited_list audited = audited_list_begin(r, &render);
        for (size_t i = 0; i < n_items; i++) {
            audited_list_add(&audited, &items[i]);
        }
        audited_list_end(&audited, &metadata);
        kube_reply_items(r, &render, &metadata, &body);
    }
    bytes_deinit(&body);
    return failure;
}

void kube_reply_status(struct kube_request *r, const struct kube_status *status)
{
    struct kube_form form;
    unsigned offers = status->code < 300 ? offers_of(r) : ACCEPT_PROTOBUF;
    if (choose(r, offers, &form) != NULL) {
        form.pretty = true; /* as upstream's last resort */
    }
    if (status->retry_after_s > 0) {
        kube_add_header(r, "Retry-After", str_printf(r->arena, "%d", status->retry_after_s));
    }
    r->reply_status = r->audited ? val_copy(r->arena, kube_status_to_val(r->arena, status)) : NULL;
    if (keeps_json(r)) {
        r->reply_json = slice_str(kube_json_text(r->arena, kube_status_to_val(r->arena, status)));
    }
    struct bytes body = {0};
    render_status(&body, r->arena, &form, status);
    send_body(r, status->code != 0 ? status->code : 200, &form, &body);
}

void kube_reply_bytes(struct kube_request *r, int code, const char *content_type, struct slice body)
{
    r->code = code;
    if (r->held_reply != NULL) {
        /* The handler takes the exchange for gone, and may free what its callbacks use. */
        http_exchange_on_gone(r->exchange, NULL, NULL);
        http_exchange_on_drain(r->exchange, NULL, NULL);
        r->held_reply->content_type =
            content_type != NULL ? str_copy(r->arena, content_type) : NULL;
        r->held_reply->body = slice_of(str_of_slice(r->arena, body), body.len);
    } else if (r->exchange != NULL) {
        http_respond(r->exchange, code, content_type, kube_reply_head(r, code, NULL), body);
    }
}

void kube_reply_compressible(struct kube_request *r, int code, const char *content_type,
                             struct slice body)
{
    struct kube_gzip *gzip = kube_gzip_create(r, body.len);
    kube_reply_bytes(r, code, content_type, kube_gzip_add(gzip, body, true));
    kube_gzip_destroy(&gzip);
}

static void add_line(struct bytes *out, const char *name, const char *value)
{
    if (value != NULL && value[0] != '\0') {
        bytes_add_str(out, name);
        bytes_add_str(out, value);
        bytes_add(out, "\r\n", 2);
    }
}

static void add_warning(struct bytes *out, struct slice text)
{
    bytes_add_str(out, "Warning: 299 - \"");
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.data[i] < ' ' || text.data[i] == '\x7f' ? ' ' : text.data[i];
        if (c == '"' || c == '\\') {
            bytes_add(out, "\\", 1);
        }
        bytes_add(out, &c, 1);
    }
    bytes_add_str(out, "\"\r\n");
}

static void add_warnings(struct bytes *out, const struct val *warnings)
{
    size_t total = 0;
    VAL_EACH (warning, warnings) {
        total += warning->len;
    }
    size_t written = 0;
    VAL_EACH (warning, warnings) {
        struct slice text = val_slice(warning, "");
        if (total > WARNINGS_BYTES_MAX && text.len > WARNING_CUT_BYTES) {
            text.len = WARNING_CUT_BYTES;
            while (text.len > 0 && (text.data[text.len] & 0xc0) == 0x80) {
                text.len--; /* back to the start of a UTF-8 character */
            }
        }
        if (written < WARNINGS_BYTES_MAX) {
            add_warning(out, text);
            written += text.len;
        }
    }
}

const char *kube_reply_head(struct kube_request *r, int code, const char *content_type)
{
    const char *further = r->reply_lines != NULL ? r->reply_lines : "";
    struct bytes lines = {0};
    (void)bytes_reserve(&lines, HEAD_BYTES_USUAL);
    r->code = code;
    add_line(&lines, "Audit-Id: ", r->audit_id);
    add_line(&lines, "Content-Type: ", content_type);
    if (strcasestr(further, "Cache-Control: ") == NULL) {
        add_line(&lines, "Cache-Control: ", "no-cache, private");
    }
    bytes_add_str(&lines, further);
    add_warnings(&lines, r->warnings);
    return str_take_bytes(r->arena, &lines);
}
