/* view.h - the objects of one cluster that have names.
 *
 * What        A cache with indexes by Service and by address. Answers are made straight from it.
 * Callers     outside.c feeds the tables; the plugins kubernetes and autopath read.
 * Thread      the loop's. It makes no system call.
 */
#ifndef NODE_DNS_VIEW_H
#define NODE_DNS_VIEW_H

#include "base/ip.h"
#include "controllers/frame/cache_table.h"
#include "controllers/frame/object_index.h"

enum dns_table { DNS_SERVICES, DNS_NAMESPACES, DNS_SLICES, DNS_PODS, DNS_TABLES };

struct dns_view {
    struct kube_cache cache;
    struct cache_table *tables[DNS_TABLES]; /* the shell sets `served` in those that it feeds */
    const struct val *own_addresses;        /* borrowed: the name server's addresses, as strings */
    uint32_t now_s;                         /* the time, which the shell sets before each change */
    uint32_t serial; /* the SOA serial: now_s at the last change of Services or slices */
    struct object_index by_service, by_address[DNS_TABLES], by_external_address; /* private */
};

void dns_view_init(struct dns_view *view);
void dns_view_deinit(struct dns_view *view);
/* Whether each table that is fed has been listed. */
bool dns_view_is_loaded(const struct dns_view *view);
/* The EndpointSlices of a Service. */
struct objects dns_view_slices(const struct dns_view *view, const struct val *service);
/* The Services, EndpointSlices or pods, as `table` says, that have the address `ip`. */
struct objects dns_view_at(const struct dns_view *view, enum dns_table table, const struct ip *ip);
/* The Services that have an external IP or a load balancer at an address. */
struct objects dns_view_at_external(const struct dns_view *view, const struct ip *ip);

#endif
