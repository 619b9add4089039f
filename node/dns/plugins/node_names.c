/* node_names.c - the plugin `node_names` of the built-in configuration: the addresses of Nodes.
 *
 * It comes just before `forward`, so a Node's name hides neither a Service nor a custom record.
 * Unlike `hosts` it passes other types on, because a host may be named after a public domain.
 */
#include "node/dns/custom.h"
#include "node/dns/plugin.h"

#define TTL_S 30u

static struct dns_message *serve(const struct dns_link *link, const struct dns_query *q)
{
    const struct val *nodes = q->host->custom->nodes;
    uint16_t type = q->request.type;
    if (nodes == NULL || (type != DNS_A && type != DNS_AAAA)) {
        return dns_next(link, q);
    }
    size_t len = strlen(q->name) - 1; /* without the final dot */
    if (!val_is(nodes, VAL_MAP) && strcspn(q->name, ".") == len) {
        return dns_reply(q, DNS_SERVFAIL, 0); /* clients would cache a denial */
    }
    const struct val *addresses = val_get_slice(nodes, slice_of(q->name, len));
    if (val_first(addresses) == NULL) {
        return dns_next(link, q);
    }
    struct dns_message *reply = dns_reply(q, DNS_NOERROR, DNS_AA);
    VAL_EACH (address, addresses) {
        struct ip ip;
        if (ip_parse(val_slice(address, ""), &ip) && (ip.len == 4) == (type == DNS_A)) {
            dns_add(q->arena, &reply->sections[DNS_ANSWER],
                    dns_address_record(q->arena, q->name, TTL_S, &ip));
        }
    }
    return reply;
}

static void *setup(struct dns_setup *s, const struct directive *d)
{
    if (s->host->custom == NULL) {
        dns_setup_fail(s, d, "only the built-in configuration knows the Nodes");
    }
    return NULL;
}

const struct dns_plugin dns_node_names_plugin = {
    .name = "node_names", .setup = setup, .serve = serve};
