/* forward.c - the relay mode of a reverse proxy (RFC 9110 7.6). */
#include "api/kube/connect/forward.h"

#include <strings.h>

#include "api/fetch/url.h"
#include "api/kube/connect/relay.h"
#include "api/kube/connect/status_guard.h"

struct forwarding {
    struct relay relay;
    struct kube_forward to;
    bool is_html;
    struct rewrite_html html;
    struct status_guard guard;
};

/* --- the request --- */

static bool is_passed_on(const struct kube_forward *to, const char *name)
{
    static const char *const replaced[] = {
        "audit-id", "authorization",          "content-length",  "expect",
        "host",     "sec-websocket-protocol", "x-forwarded-for", "x-forwarded-uri",
        NULL,
    };
    return !http_field_is_hop_by_hop(name) && !str_in(name, replaced) &&
           !str_starts(name, "impersonate-") && !str_starts(name, "x-remote-") &&
           !(to->uncompressed && str_eq(name, "accept-encoding"));
}

static void add_forwarded_for(struct kube_request *r, struct bytes *lines)
{
    char remote[HTTP_REMOTE_BYTES];
    struct fetch_address client;
    http_exchange_remote(r->exchange, remote);
    if (fetch_address_parse(slice_str(remote), 0, &client)) {
        const char *before = kube_header(r, "x-forwarded-for");
        const char *comma = before[0] != '\0' ? ", " : "";
        http_lines_add(lines, "X-Forwarded-For",
                       str_printf(r->arena, "%s%s%s", before, comma, client.host));
    }
}

static void add_upgrade(struct kube_request *r, struct bytes *lines)
{
    http_lines_add(lines, "Connection", "Upgrade");
    http_lines_add(lines, "Upgrade", kube_header(r, "upgrade"));
    struct bytes offers = {0};
    VAL_EACH (protocol, kube_socket_protocols(r)) {
        bytes_printf(&offers, "%s%s", offers.len > 0 ? ", " : "", protocol->string);
    }
    if (offers.len > 0) {
        http_lines_add(lines, "Sec-WebSocket-Protocol", str_take_bytes(r->arena, &offers));
    }
}

static const char *request_lines(struct kube_request *r, const struct kube_forward *to)
{
    struct bytes lines = {0};
    bytes_add_str(&lines, to->call.headers != NULL ? to->call.headers : "");
    VAL_EACH (header, r->headers) {
        if (is_passed_on(to, header->key)) {
            http_lines_add(&lines, header->key, header->string);
        }
    }
    http_lines_add(&lines, "Audit-ID", r->audit_id);
    http_lines_add(&lines, "X-Forwarded-Uri", r->raw_path);
    add_forwarded_for(r, &lines);
    if (r->upgrade) {
        add_upgrade(r, &lines);
    }
    return str_take_bytes(r->arena, &lines);
}

static void from_client(struct relay *relay, struct slice piece, bool first)
{
    (void)first;
    status_guard_from_client(&((struct forwarding *)relay)->guard, piece);
    fetch_send(relay->call, piece);
}

/* --- the answer --- */

static const char *answer_lines(struct forwarding *f, int status, struct slice fields)
{
    struct arena *a = f->relay.request->arena;
    struct bytes lines = {0};
    for (struct http_field field; http_fields_next(&fields, &field);) {
        if (f->to.rewrite.prefix != NULL && strcasecmp(field.name, "location") == 0) {
            struct bytes url = {0};
            rewrite_url(&f->to.rewrite, slice_str(field.value), &url);
            field.value = str_take_bytes(a, &url);
        }
        if (status == 101 || !(http_field_is_hop_by_hop(field.name) ||
                               http_list_has("audit-id, content-length, date", field.name))) {
            http_lines_add(&lines, field.name, field.value);
        }
    }
    return str_take_bytes(a, &lines);
}

static struct kube_status *begin(struct relay *relay, int status, struct slice fields)
{
    struct forwarding *f = (struct forwarding *)relay;
    struct kube_request *r = relay->request;
    if (status < 400 && r->upgrade != (status == 101)) {
        return relay_upgrade_failure(relay, &(struct fetch_result){.status = status});
    }
    bool redirects = status / 100 == 3 && http_fields_get(fields, "location")[0] != '\0';
    if (redirects && f->to.refuse_redirects) {
        return kube_fail(r->arena, 502, "",
                         "the backend attempted to redirect this request, which is not permitted");
    }
    if (status == 101) {
        f->guard.is_waiting =
            f->to.guards_status && str_in(http_fields_get(fields, "x-stream-protocol-version"),
                                          STRINGS("v4.channel.k8s.io", "v5.channel.k8s.io"));
        relay_begin_tunnel(relay, answer_lines(f, status, fields));
        return NULL;
    }
    f->is_html = f->to.rewrite.prefix != NULL && status != 206 &&
                 str_starts(http_fields_get(fields, "content-type"), "text/html") &&
                 http_fields_get(fields, "content-encoding")[0] == '\0';
    relay_begin_stream(relay, status, NULL, answer_lines(f, status, fields));
    return NULL;
}

static bool from_server(struct relay *relay, struct slice piece)
{
    struct forwarding *f = (struct forwarding *)relay;
    struct bytes changed = {0};
    if (f->is_html) {
        rewrite_html(&f->html, &f->to.rewrite, piece, &changed);
        piece = bytes_slice(&changed);
    } else if (f->guard.is_waiting) {
        status_guard_from_server(&f->guard, piece, &changed);
        piece = bytes_slice(&changed);
    }
    relay_send(relay, piece);
    bytes_deinit(&changed);
    return true;
}

static void finish(struct relay *relay)
{
    struct forwarding *f = (struct forwarding *)relay;
    relay_send(relay, bytes_slice(&f->html.held));
    bytes_deinit(&f->html.held);
}

static struct kube_status *failure(struct relay *relay, const struct fetch_result *result)
{
    struct arena *a = relay->request->arena;
    if (result->err == ERR_PERM) {
        return kube_bad_request(a, "%s", result->error);
    }
    if (result->err == ERR_DEADLINE && relay->finite) {
        return kube_fail(a, 504, "Timeout",
                         "Timeout: request did not complete within the allotted timeout");
    }
    if (relay->request->upgrade) {
        return relay_upgrade_failure(relay, result);
    }
    return kube_fail(a, 503, "ServiceUnavailable", "error trying to reach service: %s",
                     result->error);
}

struct kube_status *kube_forward(struct kube_request *r, const struct kube_forward *to)
{
    static const struct relay_mode mode = {.begin = begin,
                                           .failure = failure,
                                           .from_server = from_server,
                                           .from_client = from_client,
                                           .finish = finish,
                                           .tunnels = true};
    struct forwarding *f = xarena_alloc(r->arena, sizeof(*f));
    *f = (struct forwarding){
        .relay = {.mode = &mode, .request = r, .finite = to->call.timeout_ms != 0},
        .to = *to,
    };
    struct fetch_request call = to->call;
    call.method = r->method;
    call.headers = request_lines(r, to);
    call.body = r->body;
    return relay_start(&f->relay, to->client, call);
}
