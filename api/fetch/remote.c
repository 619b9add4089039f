/* remote.c - the transport to other processes: HTTP/1.1 over a pool of connections.
 *
 * A connection carries one call at a time. An idle one is watched, so that the server's closing is
 * noticed. If a kept connection ends before the first byte of an answer, a repeatable request is
 * sent once more on a new one.
 */
#include <stdlib.h>
#include <sys/queue.h>

#include "api/fetch/dial.h"
#include "api/fetch/half_close.h"
#include "api/fetch/internal.h"
#include "api/fetch/revoked.h"
#include "api/tls/context.h"
#include "api/tls/expect.h"
#include "api/tls/file.h"
#include "api/tls/name.h"
#include "api/tls/pem.h"
#include "base/assert.h"
#include "base/mem.h"
#include "base/scratch.h"

#define READS_PER_TURN 16u /* of one connection */

struct remote_client {
    struct fetch_client client;
    SSL_CTX *tls; /* owned; NULL until it is first needed */
    bool is_insecure;
    bool needs_system; /* the system's CAs are slow to load, so the first https call does it */
    char *server_name; /* owned; may be NULL */
    struct tls_file revoked;                /* owned; may be empty */
    char *alternative_name;                 /* owned; may be NULL */
    TAILQ_HEAD(idle_list, connection) idle; /* the most recently used first */
    size_t n_idle;
    struct loop_quota shakes;
    bool closed;
};

struct connection {
    struct remote_client *client;
    struct dial_target target;
    struct dial *dial;        /* owned */
    struct remote_call *call; /* NULL: idle */
    bool reused;
    TAILQ_ENTRY(connection) in_idle;
    struct loop_timer expiry;
};

struct remote_call {
    struct fetch_call call;
    struct connection *connection; /* owned; NULL at the end */
    bool repeatable;
};

/* --- the pool --- */

static void leave_pool(struct connection *c)
{
    TAILQ_REMOVE(&c->client->idle, c, in_idle);
    c->client->n_idle--;
    loop_timer_clear(c->client->client.loop, &c->expiry);
}

static void close_connection(struct connection *c)
{
    if (c->call != NULL) {
        c->call->connection = NULL;
    } else {
        leave_pool(c);
    }
    dial_close(&c->dial);
    free(c);
}

static void on_expiry(struct loop *loop, struct loop_timer *timer)
{
    (void)loop;
    close_connection(CONTAINER_OF(timer, struct connection, expiry));
}

static void enter_pool(struct connection *c)
{
    struct remote_client *client = c->client;
    struct loop *loop = client->client.loop;
    c->call->connection = NULL;
    c->call = NULL;
    c->reused = true;
    dial_watch(c->dial, true, false);
    loop_timer_set(loop, &c->expiry, loop_now_ms(loop) + FETCH_IDLE_MS);
    TAILQ_INSERT_HEAD(&client->idle, c, in_idle);
    client->n_idle++;
    if (client->n_idle > FETCH_IDLE_MAX) {
        close_connection(TAILQ_LAST(&client->idle, idle_list));
    }
}

static bool same_target(const struct dial_target *x, const struct dial_target *y)
{
    return x->address.port == y->address.port && x->tls == y->tls && x->allows == y->allows &&
           /* The proxies' addresses are not compared, because a program has only one proxy of each
            * kind. */
           x->proxy.always_tunnels == y->proxy.always_tunnels &&
           fetch_proxy_is_set(&x->proxy) == fetch_proxy_is_set(&y->proxy) &&
           x->proxy.open == y->proxy.open &&
           (x->proxy.open == NULL || strcmp(x->proxy.address.host, y->proxy.address.host) == 0) &&
           strcmp(x->address.host, y->address.host) == 0 &&
           strcmp(x->server_name, y->server_name) == 0;
}

static void on_ready(void *arg);

static struct connection *take_connection(struct remote_client *client,
                                          const struct dial_target *target, bool reuse)
{
    for (struct connection *c = TAILQ_FIRST(&client->idle); c != NULL; c = TAILQ_NEXT(c, in_idle)) {
        if (reuse && same_target(&c->target, target)) {
            leave_pool(c);
            return c;
        }
    }
    struct connection *c = xalloc(sizeof(*c));
    *c = (struct connection){.client = client, .target = *target, .expiry.fire = on_expiry};
    c->dial = dial_open(client->client.loop, target, on_ready, c);
    return c;
}

/* --- one call --- */

static void resume(struct fetch_call *call)
{
    struct connection *c = ((struct remote_call *)call)->connection;
    if (c == NULL) {
        return;
    }
    for (size_t n = 1; n > 0 && fetch_unsent(call) > 0;) {
        n = dial_write(c->dial, slice_of(call->out.data + call->out_at, fetch_unsent(call)));
        call->out_at += n;
        if (n > 0 && call->answer.status == HTTP_STATUS_SWITCHING_PROTOCOLS) {
            call->sent_due = true;
            fetch_call_wake(call);
        }
    }
    if (fetch_unsent(call) == 0 && call->answer.begun) {
        bytes_deinit(&call->out);
        call->out_at = 0;
    }
    if (call->shuts && fetch_unsent(call) == 0) {
        dial_shut(c->dial);
    }
    bool writes = dial_is_writable(c->dial);
    if (call->half_closed && !writes) {
        call->answer.complete = true;
        fetch_call_wake(call);
    }
    dial_watch(c->dial, !fetch_call_is_full(call) && !call->half_closed,
               fetch_unsent(call) > 0 || (call->shuts && writes));
}

static enum err read_answer(struct connection *c, struct fetch_call *call, struct err_ctx *ec)
{
    SCRATCH uint8_t in[DIAL_READ_BYTES];
    for (unsigned i = 0; i < READS_PER_TURN && !fetch_call_is_full(call) && !call->half_closed;
         i++) {
        size_t n = 0;
        enum err e = dial_read(c->dial, in, &n, ec);
        if (e != ERR_END && n == 0) {
            return e;
        }
        fetch_call_wake(call);
        if (e == ERR_END && call->on_server_end != NULL &&
            call->answer.status == HTTP_STATUS_SWITCHING_PROTOCOLS) {
            call->half_closed = true;
            return OK;
        }
        e = fetch_answer_feed(&call->answer, slice_of(in, n), ec);
        if (e != OK || call->answer.complete) {
            return e;
        }
    }
    return OK;
}

/* An idle connection has become readable. That is harmless if it was only a TLS message, such as a
 * session ticket. Data, an error or end-of-file closes the connection. */
static void check_idle(struct connection *c)
{
    SCRATCH uint8_t in[DIAL_READ_BYTES];
    size_t n = 0;
    if (dial_read(c->dial, in, &n, NULL) != OK || n > 0) {
        close_connection(c);
    }
}

static void on_ready(void *arg)
{
    struct connection *c = arg;
    if (c->call == NULL) {
        check_idle(c);
        return;
    }
    struct fetch_call *call = &c->call->call;
    struct err_ctx ec;
    enum err e = read_answer(c, call, &ec);
    if (e != OK && c->reused && c->call->repeatable && !call->answer.begun) {
        dial_close(&c->dial);
        c->dial = dial_open(call->client->loop, &c->target, on_ready, c);
        c->reused = false;
        call->out_at = 0;
    } else if (e != OK) {
        fetch_call_fail(call, e, ec.text);
        close_connection(c);
    } else if (!call->answer.complete) {
        resume(call);
    } else if (call->answer.reusable && fetch_unsent(call) == 0 && !c->client->closed) {
        enter_pool(c);
    } else {
        close_connection(c);
    }
}

static bool only_reads(const char *method)
{
    return strcmp(method, "GET") == 0 || strcmp(method, "HEAD") == 0;
}

static void write_request(struct bytes *out, const struct fetch_request *request,
                          const struct fetch_url *url, const struct fetch_proxy *proxy)
{
    bool relayed = !url->secure && fetch_proxy_reads_requests(proxy);
    bool rooted = url->target.len > 0 && url->target.data[0] == '/';
    struct slice host = request->host != NULL ? slice_str(request->host) : url->authority;
    bytes_printf(out, "%s %s", request->method, relayed ? "http://" : "");
    bytes_add(out, url->authority.data, relayed ? url->authority.len : 0);
    bytes_printf(out, "%s%.*s HTTP/1.1\r\nHost: %.*s\r\n%s%s", rooted ? "" : "/",
                 (int)url->target.len, (const char *)url->target.data, (int)host.len,
                 (const char *)host.data, request->headers, relayed ? proxy->lines : "");
    if (request->body.len > 0 || !only_reads(request->method)) {
        bytes_printf(out, "Content-Length: %zu\r\n", request->body.len);
    }
    bytes_add_str(out, "\r\n");
    bytes_add(out, request->body.data, request->body.len);
}

static enum err configure_tls(SSL_CTX *tls, const struct fetch_config *config, struct err_ctx *ec)
{
    SSL_CTX_set_verify(tls, config->insecure ? SSL_VERIFY_NONE : SSL_VERIFY_PEER, NULL);
    /* A missing close_notify is not an error, because HTTP's own framing reveals a truncated
     * response. */
    (void)SSL_CTX_set_options(tls, SSL_OP_IGNORE_UNEXPECTED_EOF);
    enum err e = OK;
    if (config->ca_pem.len > 0) {
        e = tls_pem_trust(SSL_CTX_get_cert_store(tls), config->ca_pem, ec);
    }
    if (e == OK && (config->cert_pem.len > 0 || config->key_pem.len > 0)) {
        e = tls_pem_use_pair(tls, config->cert_pem, config->key_pem, ec);
    }
    return e;
}

/* Creates the client's TLS context if it has none. The first context of a process takes a third of
 * a MiB, so a client that was given no certificates creates it only for its first https call. */
static enum err ensure_tls(struct remote_client *remote, struct err_ctx *ec)
{
    if (remote->tls != NULL) {
        return OK;
    }
    enum err e = tls_context_create(&(struct tls_context_config){0}, &remote->tls, ec);
    const struct fetch_config plain = {.insecure = remote->is_insecure};
    return e != OK ? e : configure_tls(remote->tls, &plain, ec);
}

static void start(struct fetch_call *call, const struct fetch_request *request)
{
    struct remote_call *remote = (struct remote_call *)call;
    struct remote_client *client = (struct remote_client *)call->client;
    struct fetch_url url;
    if (!fetch_url_parse(request->url, &url)) {
        fetch_call_fail(call, ERR_INVALID, "invalid URL");
        return;
    }
    struct dial_target target = {
        .address = url.address, .allows = request->allows, .shakes = &client->shakes};
    if (request->address != NULL &&
        !fetch_address_parse(slice_str(request->address), url.address.port, &target.address)) {
        fetch_call_fail(call, ERR_INVALID, "invalid address");
        return;
    }
    const char *error = NULL;
    if (request->proxy != NULL) {
        target.proxy = *request->proxy;
    } else if (request->may_use_proxy && request->address == NULL) {
        error = fetch_proxy_from_environment(&url, &target.proxy);
    }
    if (error != NULL) {
        fetch_call_fail(call, ERR_IO, error);
        return;
    }
    struct err_ctx ec = {{0}};
    if (url.secure && ensure_tls(client, &ec) != OK) {
        fetch_call_fail(call, ERR_IO, ec.text);
        return;
    }
    if (url.secure) {
        target.tls = client->tls;
        (void)snprintf(target.server_name, sizeof(target.server_name), "%s",
                       client->server_name != NULL ? client->server_name : url.address.host);
    }
    if (url.secure && client->needs_system) {
        client->needs_system = SSL_CTX_set_default_verify_paths(client->tls) != 1;
    }
    write_request(&call->out, request, &url, &target.proxy);
    call->answer.to_head = strcmp(request->method, "HEAD") == 0;
    call->answer.head_bytes_max = request->head_bytes_max;
    remote->repeatable = request->repeatable || only_reads(request->method);
    /* A request for a tunnel never reuses a connection. It has no timeout, so on a pooled
     * connection whose server has vanished it would hang, whereas a new connection fails. */
    bool upgrades = strcasestr(request->headers, "Connection: Upgrade\r\n") != NULL;
    remote->connection = take_connection(client, &target, !upgrades);
    remote->connection->call = remote;
    resume(call);
}

static size_t undelivered(const struct fetch_call *call)
{
    const struct connection *c = ((const struct remote_call *)call)->connection;
    return c != NULL ? dial_undelivered(c->dial) : 0;
}

bool fetch_server_is_closing(const struct fetch_call *call)
{
    /* Only remote calls get a 101, so the cast below is safe. */
    ASSERT(call->answer.status == HTTP_STATUS_SWITCHING_PROTOCOLS);
    const struct connection *c = ((const struct remote_call *)call)->connection;
    return c != NULL && dial_peer_is_closing(c->dial);
}

static void stop(struct fetch_call *call)
{
    struct remote_call *remote = (struct remote_call *)call;
    if (remote->connection != NULL) {
        close_connection(remote->connection);
    }
}

/* --- the client --- */

static void close_idle(struct fetch_client *client)
{
    struct remote_client *remote = (struct remote_client *)client;
    for (struct connection *c = TAILQ_FIRST(&remote->idle), *next; c != NULL; c = next) {
        next = TAILQ_NEXT(c, in_idle);
        close_connection(c);
    }
}

static void close_client(struct fetch_client *client)
{
    struct remote_client *remote = (struct remote_client *)client;
    remote->closed = true;
    close_idle(client);
}

static void free_client(struct fetch_client *client)
{
    struct remote_client *remote = (struct remote_client *)client;
    SSL_CTX_free(remote->tls);
    free(remote->server_name);
    free(remote->alternative_name);
    tls_file_deinit(&remote->revoked);
    free(remote);
}

static const struct fetch_transport transport = {
    .call_bytes = sizeof(struct remote_call),
    .start = start,
    .resume = resume,
    .stop = stop,
    .close = close_client,
    .close_idle = close_idle,
    .free = free_client,
    .undelivered = undelivered,
};

void fetch_client_close_idle(struct fetch_client *client)
{
    if (client != NULL && client->transport->close_idle != NULL) {
        client->transport->close_idle(client);
    }
}

/* Accepts a certificate that lists the alternative name `name`, even if it is not valid for the
 * host that was dialed. Any other certificate gets the usual check. */
static int verify_with_alternative(X509_STORE_CTX *chain, void *name)
{
    return tls_name_is_listed(X509_STORE_CTX_get0_cert(chain), name)
               ? tls_expect_check(chain, name, NULL)
               : tls_expect_verify(chain, NULL);
}

enum err fetch_proxy_secure(struct fetch_proxy *proxy, const struct fetch_config *config,
                            struct err_ctx *ec)
{
    SSL_CTX *tls = NULL;
    enum err e = tls_context_create(&(struct tls_context_config){0}, &tls, ec);
    e = e != OK ? e : configure_tls(tls, config, ec);
    if (e != OK) {
        SSL_CTX_free(tls);
        return e;
    }
    if (config->ca_pem.len == 0) {
        (void)SSL_CTX_set_default_verify_paths(tls); /* if this fails, the handshake fails later */
    }
    proxy->tls = tls;
    return OK;
}

enum err fetch_client_create(struct loop *loop, const struct fetch_config *config,
                             struct fetch_client **out, struct err_ctx *ec)
{
    struct remote_client *remote = xcalloc(1, sizeof(*remote));
    remote->client = (struct fetch_client){.transport = &transport, .loop = loop, .refs = 1};
    remote->needs_system = config->ca_pem.len == 0 && !config->insecure;
    TAILQ_INIT(&remote->idle);
    if (config->server_name != NULL && config->server_name[0] != '\0') {
        remote->server_name = xstrdup(config->server_name);
    }
    remote->is_insecure = config->insecure;
    bool has_settings = config->alternative_name != NULL ||
                        config->ca_pem.len + config->cert_pem.len + config->key_pem.len > 0;
    enum err e = has_settings ? ensure_tls(remote, ec) : OK;
    if (e == OK && has_settings) {
        e = configure_tls(remote->tls, config, ec);
    }
    if (e != OK) {
        free_client(&remote->client);
        return e;
    }
    if (config->alternative_name != NULL) {
        remote->alternative_name = xstrdup(config->alternative_name);
        SSL_CTX_set_cert_verify_callback(remote->tls, verify_with_alternative,
                                         remote->alternative_name);
    }
    *out = &remote->client;
    return OK;
}

enum err fetch_client_refuse_revoked(struct fetch_client *client, const char *crl_file,
                                     struct err_ctx *ec)
{
    struct remote_client *remote = (struct remote_client *)client;
    ASSERT(remote->alternative_name == NULL);
    enum err e = ensure_tls(remote, ec);
    if (e != OK) {
        return e;
    }
    SSL_CTX_set_cert_verify_callback(remote->tls, tls_expect_verify, &remote->revoked);
    return tls_file_load("revocation list", crl_file, TLS_FILE_REVOCATIONS, &remote->revoked, ec);
}
