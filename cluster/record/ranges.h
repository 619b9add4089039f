/* ranges.h - the cluster's address ranges, and the networks that a host already uses.
 *
 * What        The service proxy drops every packet for an unused address of the Services' range,
 *             and the pods' range is routed to the nodes. So a host loses whatever else lies there.
 *             A text of ranges has one CIDR for each IP family, with a comma between them.
 * Callers     this folder, `up`, and the admission of ServiceCIDRs.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_RECORD_RANGES_H
#define CLUSTER_RECORD_RANGES_H

#include "base/ip.h"
#include "cluster/record/requested.h"

/* In the order of their weight. */
enum network_use_kind {
    NETWORK_HOST,   /* the address of a host of the cluster */
    NETWORK_VITAL,  /* a subnet of the default route's interface, its router, or a name server */
    NETWORK_SUBNET, /* of another interface */
    NETWORK_OTHER,  /* a single address of another interface, or the target of a route */
};

struct network_use {
    struct network_use *next;
    enum network_use_kind kind;
    struct cidr range;
    const char *text; /* as in "the router 10.0.0.1" */
};

/* Each of `ranges` is within the wider one in its place. A second IP family may follow. */
bool ranges_cover(struct arena *a, const char *wider, const char *ranges);

/* For a new cluster: fill in the ranges that are not requested, with ones that are free here. Returns
 * what has the place of a usual range, or NULL. */
const char *ranges_choose(struct arena *a, struct requested_settings *requested,
                          const struct network_use *uses);
/* Refuse a range of `after` that is absurd or takes one of `uses` away, unless `before` has it too.
 * `before` is NULL for a new cluster. Returns NULL, or the refusal. */
MUST_CHECK const char *ranges_check_change(struct arena *a, const struct cluster_record *before,
                                           const struct cluster_record *after,
                                           const struct network_use *uses);
/* The same for a host that begins to run pods in this cluster. */
MUST_CHECK const char *ranges_check_host(struct arena *a, const struct cluster_record *record,
                                         const struct network_use *uses);
/* The same for one range of a ServiceCIDR. A part of the record's range of Services always passes. */
MUST_CHECK const char *ranges_check_service_cidr(struct arena *a,
                                                 const struct cluster_record *record,
                                                 const char *range, const struct network_use *uses);

#endif
