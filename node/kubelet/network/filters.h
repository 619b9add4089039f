/* filters.h - which packet filters a host has, and what pods need of them.
 *
 * What        Pure functions over the listings of nft and iptables. See node/README.md,
 *             "Firewalls".
 * Callers     firewall.c.
 * Thread      the arena's owner.
 * Invariants  Pintle's chain is wanted only where a packet would otherwise meet nothing but the
 *             policy of FORWARD, and no program manages that policy.
 */
#ifndef NODE_KUBELET_NETWORK_FILTERS_H
#define NODE_KUBELET_NETWORK_FILTERS_H

#include "base/text.h"

#define FILTERS_CHAIN "PINTLE-FORWARD"
#define FILTERS_TABLES_MAX 4u /* two families, each with nf_tables and the legacy backend */

/* One filter table of iptables. */
struct iptables_listing {
    const char *program; /* such as ip6tables-legacy */
    bool ipv6;
    const char *text; /* the output of `PROGRAM -S` */
};

struct filters {
    const char *chains; /* the output of `nft list chains` */
    struct iptables_listing tables[FILTERS_TABLES_MAX];
    size_t n_tables;
};

struct filters_need {
    const char *const *ranges; /* CIDRs of all pods */
    bool is_built_in;          /* the cluster has the built-in `firewall` */
};

/* Whether nftables has the table that iptables-nft or ip6tables-nft calls filter. */
bool filters_have_iptables(struct arena *a, const char *chains, bool ipv6);
/* Returns the input for `PROGRAM-restore --noflush` that brings `table` into the state that `need`
 * asks for, or NULL if it is in that state. If the built-in `firewall` is off, that input removes
 * Pintle's chain. */
const char *filters_change(struct arena *a, const struct filters *filters,
                           const struct iptables_listing *table, struct filters_need need);

struct filters_advice {
    /* The firewall that may drop pods' packets, such as "ufw". It is NULL if none is known to. */
    const char *name;
    const char *const *commands; /* shell commands for root that let the packets pass */
    const char *remark;          /* what else the administrator has to do; may be NULL */
};

struct filters_advice filters_advise(struct arena *a, const struct filters *filters,
                                     struct filters_need need);

#endif
