/* loop.c - the plugin `loop`: count how often the server's own probe passes. server.c sends it. */
#include "node/dns/plugin.h"

static struct dns_message *serve(const struct dns_link *link, const struct dns_query *q)
{
    struct dns_block *block = link->state;
    if (q->request.type == DNS_HINFO && q->call->task != NULL &&
        str_eq(q->name, block->loop_probe) && ++block->n_probes_seen > DNS_PROBES_SEEN_MAX) {
        return dns_reply(q, DNS_SERVFAIL, 0);
    }
    return dns_next(link, q);
}

static void *setup(struct dns_setup *s, const struct directive *d)
{
    const char *zone = s->block->zones[0];
    s->block->loop_probe = dns_name_parse(
        s->arena, str_printf(s->arena, "%zu.%zu.%s", dns_random(s->host, SIZE_MAX),
                             dns_random(s->host, SIZE_MAX), zone + (zone[0] == '.')));
    if (d->n_args > 0 || d->block != NULL || s->block->loop_probe == NULL) {
        dns_setup_refuse(s, d);
    }
    return s->block;
}

const struct dns_plugin dns_loop_plugin = {.name = "loop", .setup = setup, .serve = serve};
