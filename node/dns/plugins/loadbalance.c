/* loadbalance.c - the plugin `loadbalance`: shuffle addresses and mail servers. */
#include "node/dns/plugin.h"

/* Only runs of one type are shuffled, so aliases stay in front of their targets. */
static void shuffle(struct dns_host *host, struct dns_records *records)
{
    for (size_t i = 1, run_start = 0; i < records->n; i++) {
        struct dns_record record = records->items[i];
        if (record.type != records->items[run_start].type) {
            run_start = i;
        } else if (record.type == DNS_A || record.type == DNS_AAAA || record.type == DNS_MX) {
            size_t other = run_start + dns_random(host, i - run_start + 1);
            records->items[i] = records->items[other];
            records->items[other] = record;
        }
    }
}

static struct dns_message *serve(const struct dns_link *link, const struct dns_query *q)
{
    struct dns_message *reply = dns_next(link, q);
    shuffle(q->host, &reply->sections[DNS_ANSWER]);
    shuffle(q->host, &reply->sections[DNS_ADDITIONAL]);
    return reply;
}

static void *setup(struct dns_setup *s, const struct directive *d)
{
    if (d->block != NULL || d->n_args > 1 ||
        (d->n_args == 1 && !str_eq(d->words[1], "round_robin"))) {
        dns_setup_refuse(s, d);
    }
    return NULL;
}

const struct dns_plugin dns_loadbalance_plugin = {
    .name = "loadbalance", .setup = setup, .serve = serve};
