/* mock_host.h - a small world for the name server's core.
 *
 * What        One cluster, one file, a clock that is set by hand, and upstreams that always give
 *             the same bytes. An upstream at port 1 is down.
 * Callers     the tests and fuzz harnesses of node/dns.
 * Thread      any one.
 */
#ifndef TESTS_NODE_DNS_MOCK_HOST_H
#define TESTS_NODE_DNS_MOCK_HOST_H

#include "api/kube/object/yaml.h"
#include "node/dns/plugin.h"
#include "node/dns/view.h"

struct mock_host {
    struct dns_host host; /* first */
    struct clock clock;
    struct arena *arena;
    struct dns_view view;
    uint64_t now_s;
    const char *file;     /* the text of the file called "file" */
    struct slice reply;   /* of every upstream */
    const char *listener; /* NULL: ":53" */
    size_t n_exchanges;
};

static inline uint64_t mock_now_ns(void *mock)
{
    return ((struct mock_host *)mock)->now_s * 1000000000u;
}

static inline const char *mock_read(struct dns_host *host, struct arena *a, const char *path,
                                    bool watched, struct err_ctx *ec)
{
    (void)a;
    (void)watched;
    err_set(ec, ERR_NOT_FOUND, "no such file");
    return str_eq(path, "file") ? ((struct mock_host *)host)->file : NULL;
}

static inline struct val *mock_find(struct arena *a, const char *pattern)
{
    return kube_yaml_parse(a, slice_str(str_eq(pattern, "file") ? "[file]" : "[]"), NULL);
}

static inline const struct dns_view *
mock_cluster(struct dns_host *host, const struct dns_cluster_address *address, struct err_ctx *ec)
{
    (void)address;
    (void)ec;
    return &((struct mock_host *)host)->view;
}

static inline struct dns_message *mock_exchange(struct dns_host *host, const struct dns_query *q,
                                                const struct dns_peer *peer, bool tcp,
                                                uint64_t timeout_ms)
{
    (void)tcp;
    (void)timeout_ms;
    struct mock_host *m = (struct mock_host *)host;
    struct dns_message *reply = xarena_alloc(q->arena, sizeof(*reply));
    m->n_exchanges++;
    return peer->port != 1 && dns_message_read(q->arena, m->reply, reply) ? reply : NULL;
}

static inline enum err mock_create_tls(const struct tls_context_config *c, SSL_CTX **out,
                                       struct err_ctx *ec)
{
    *out = NULL;
    return c->ca_file == NULL ? OK : err_set(ec, ERR_IO, "no such file");
}

static inline void mock_host_init(struct mock_host *m)
{
    static const char *const objects[DNS_TABLES] = {
        "[{metadata: {name: web, namespace: shop},"
        "  spec: {clusterIPs: [10.0.0.5], ports: [{name: http, port: 80, protocol: TCP}]}},"
        " {metadata: {name: lb, namespace: shop}, spec: {clusterIPs: [10.0.0.6],"
        "  externalIPs: [192.0.2.1]}, status: {loadBalancer: {ingress: [{ip: 192.0.2.2}]}}},"
        " {metadata: {name: elb, namespace: shop}, spec: {clusterIPs: [10.0.0.7]},"
        "  status: {loadBalancer: {ingress: [{hostname: a}]}}},"
        " {metadata: {name: ext, namespace: shop},"
        "  spec: {type: ExternalName, externalName: a.test}}]",
        "[{metadata: {name: shop, labels: {open: 'yes'}}}]",
        ("[{metadata: {name: w, namespace: shop, labels: {kubernetes.io/service-name: web}},"
         "  endpoints: [{addresses: [10.1.0.1]}]}]"),
        "[{metadata: {name: p, namespace: shop}, status: {podIPs: [{ip: 10.1.0.1}]}}]",
    };
    *m = (struct mock_host){
        .host = {.metrics = metrics_create(),
                 .clock = &m->clock,
                 .read = mock_read,
                 .find = mock_find,
                 .cluster = mock_cluster,
                 .name = "mock",
                 .create_tls = mock_create_tls,
                 .exchange = mock_exchange},
        .clock = {mock_now_ns, mock_now_ns, m},
        .arena = xarena_create(0),
    };
    dns_view_init(&m->view);
    for (size_t i = 0; i < DNS_TABLES; i++) {
        VAL_EACH (object, kube_yaml_parse(m->arena, slice_str(objects[i]), NULL)) {
            cache_list_put(m->view.tables[i], object);
        }
    }
}

static inline void mock_host_deinit(struct mock_host *m)
{
    dns_view_deinit(&m->view);
    metrics_destroy(&m->host.metrics);
    arena_destroy(&m->arena);
}

/* Ask as udp.c does. An answer has to be well formed. Without one, the result is all zero. */
static inline struct dns_message mock_send(struct mock_host *m, struct dns_config *config,
                                           struct slice question)
{
    struct dns_call call = {.config = config,
                            .arena = m->arena,
                            .listener = str_or(m->listener, ":53"),
                            .client.ip = {.bytes = {10, 1, 0, 1}, .len = 4}};
    struct slice wire = dns_answer(&call, question);
    if (call.needs_task) {
        call.task = (struct task *)m; /* nothing suspends, so any address will do */
        wire = dns_answer(&call, question);
    }
    struct dns_message answer = {0};
    ASSERT(wire.len == 0 || dns_message_read(m->arena, wire, &answer));
    return answer;
}

static inline struct slice mock_wire(struct mock_host *m, const struct dns_message *message)
{
    uint8_t *wire = xarena_alloc(m->arena, DNS_UDP_BYTES);
    return slice_of(wire, dns_message_write(message, wire, DNS_UDP_BYTES));
}

static inline struct dns_message mock_ask(struct mock_host *m, struct dns_config *config,
                                          const char *name, uint16_t type)
{
    const struct dns_message question = {.name = name, .type = type, .class = DNS_CLASS_IN};
    return mock_send(m, config, mock_wire(m, &question));
}

#endif
