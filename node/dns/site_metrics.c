/* site_metrics.c - CoreDNS's metrics of queries. A site keeps the handles of each kind of query. */
#include "node/dns/plugin.h"

/* The strings are constants, so their addresses tell them apart. */
struct dns_site_metrics {
    struct dns_site_metrics *next;
    const char *type, *code, *plugin;
    bool tcp, six;
    struct counter *requests, *responses;
    struct histogram *duration, *request_size, *response_size;
};

static void register_series(const struct dns_query *q, struct dns_site_metrics *m)
{
    static const double sizes[] = {0,    100,  200,  300,  400,  511,  1023,
                                   2047, 4095, 8291, 16e3, 32e3, 48e3, 64e3};
    struct metrics *all = q->host->metrics;
    struct arena *a = q->arena;
    const char *server = str_printf(a, "server=\"dns://%s\"", q->call->site->listener);
    const char *zone = str_printf(a, "view=\"\",zone=%s", str_quote(a, q->call->site->zone));
    const char *proto = str_printf(a, "proto=\"%s\",%s", m->tcp ? "tcp" : "udp", server);
    m->requests = metrics_counter(
        all, "coredns_dns_requests_total", "Queries received.",
        str_printf(a, "family=\"%d\",%s,type=\"%s\",%s", 1 + m->six, proto, m->type, zone));
    m->responses = metrics_counter(
        all, "coredns_dns_responses_total", "Replies sent.",
        str_printf(a, "plugin=\"%s\",rcode=\"%s\",%s,%s", m->plugin, m->code, server, zone));
    m->duration =
        metrics_histogram(all, "coredns_dns_request_duration_seconds", "Time to an answer.",
                          str_printf(a, "%s,%s", server, zone), 0.00025, 2, 16);
    const char *labels = str_printf(a, "%s,%s", proto, zone);
    m->request_size = metrics_histogram_of(all, "coredns_dns_request_size_bytes",
                                           "Bytes per query.", labels, sizes, ARRAY_LEN(sizes));
    m->response_size = metrics_histogram_of(all, "coredns_dns_response_size_bytes",
                                            "Bytes per reply.", labels, sizes, ARRAY_LEN(sizes));
}

void dns_count(const struct dns_query *q, uint16_t code, size_t reply_bytes, uint64_t duration_ns)
{
    const struct dns_call *call = q->call;
    struct dns_site_metrics *m = call->site->metrics;
    const struct dns_site_metrics kind = {.next = m,
                                          .type = dns_word_of(DNS_TYPE_WORDS, q->request.type),
                                          .code = dns_word_of(DNS_CODE_WORDS, code),
                                          .plugin = call->plugin,
                                          .tcp = call->tcp,
                                          .six = call->client.ip.len == 16};
    while (m != NULL && (m->type != kind.type || m->code != kind.code || m->plugin != kind.plugin ||
                         m->tcp != kind.tcp || m->six != kind.six)) {
        m = m->next;
    }
    if (m == NULL) {
        m = call->site->metrics = arena_dup(call->config->arena, &kind, sizeof(kind));
        register_series(q, m);
    }
    counter_add(m->requests, 1);
    counter_add(m->responses, 1);
    histogram_observe_ns(m->duration, duration_ns);
    histogram_observe(m->request_size, (double)call->question_bytes);
    histogram_observe(m->response_size, (double)reply_bytes);
}
