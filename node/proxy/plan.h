/* plan.h - from API objects to claims in the ruleset, for one address family.
 *
 * What        plan_node.c writes the fixed chains, plan_service.c those of one Service, and
 *             plan_endpoints.c chooses endpoints. node/README.md, "The service proxy", has the
 *             layout.
 * Callers     model.c.
 * Thread      the model's. These functions make no system call.
 * Invariants  No text of an object enters a rule unchecked.
 */
#ifndef NODE_PROXY_PLAN_H
#define NODE_PROXY_PLAN_H

#include "base/ip.h"
#include "controllers/frame/cache.h"
#include "controllers/frame/reserved.h"
#include "node/proxy/ruleset.h"
#include "node/proxy/settings.h"

#define SVC_FAMILIES 2u
#define SVC_SOURCE_RANGES "service.beta.kubernetes.io/load-balancer-source-ranges"

struct svc_family {
    const char *nft;  /* "ip" */
    const char *name; /* "IPv4" */
    const char *address_type, *loopback, *everything;
};
extern const struct svc_family svc_families[SVC_FAMILIES];

struct svc_plan {
    struct arena *arena;
    const struct svc_settings *settings;
    const struct val *node;         /* may be NULL */
    const struct dict *other_nodes; /* the other Nodes, by address */
    const struct svc_family *family;
    struct ruleset *rules;
    const char *owner;
};

/* Each is a sorted map from "ip/port" to {"ip", "port", "local", "ready", ...}. */
struct svc_endpoints {
    struct val *all;
    struct val *cluster, *local; /* the endpoints for the traffic policies Cluster and Local */
};

/* What one Service adds to health checks and metrics. */
struct svc_tally {
    size_t n_ready_here; /* how many ready endpoint addresses are on this node */
    /* The numbers of ports whose internal or external traffic policy is Local, and that have no
     * endpoint on this node. */
    size_t n_starved_internal, n_starved_external;
    bool needs_nodes; /* one of its destinations may be a port of another node */
};

/* --- plan.c --- */

/* The canonical text of an address or a range, or NULL if it is not of the plan's family. */
const char *svc_address(const struct svc_plan *p, const char *text);
const char *svc_range(const struct svc_plan *p, const char *text);
/* The node's primary address; NULL without one. */
const char *svc_node_address(const struct svc_plan *p);
/* A list of the ranges in which local addresses serve node ports. */
struct val *svc_node_port_ranges(const struct svc_plan *p);
/* A list of the ranges that this node needs for something other than Services. */
struct val *svc_needed_ranges(const struct svc_plan *p);
/* Whether one range of a list holds the address. */
bool svc_ranges_contain(const struct val *ranges, const char *address);
/* Returns the nft expression that matches packets from pods, or without `from_pod` all other
 * packets. It is NULL if the settings give no way to recognize pods. */
const char *svc_pod_match(const struct svc_plan *p, bool from_pod);
/* The packet mark that asks for masquerading. */
uint32_t svc_mark(const struct svc_plan *p);
/* ruleset_claim with the plan's family and owner. */
void svc_claim(const struct svc_plan *p, struct ruleset_item item);

/* Claim the fixed chains, sets and maps. Returns "", or which range of Services overlaps one that the
 * node needs. Packets for the unused addresses of such a range are not dropped. */
const char *svc_plan_node(const struct svc_plan *p, struct objects service_cidrs);
/* Append a script that puts the reserved ports before whatever rules the table has. */
void svc_plan_reserved(const struct svc_plan *p, struct bytes *script);
/* An index of the ports that a Service's slices have in the plan's family. */
struct dict svc_plan_targets(const struct svc_plan *p, struct objects slices);
/* The endpoints of one element of spec.ports. */
struct svc_endpoints svc_plan_endpoints(const struct svc_plan *p, const struct val *port,
                                        const struct dict *targets);
/* Claim all that a Service needs. Each UDP destination gets a note "ip/port", or "/port" for a
 * node port, that lists the endpoints whose flows may stay as " ip/port ip/port ".
 * *conflict is set if a destination belongs to a host. */
struct svc_tally svc_plan_service(const struct svc_plan *p, const struct val *service,
                                  struct objects slices, const char **conflict);

/* --- plan_loopback.c --- */

/* The rules that hand a connection to the relay unless a program of the host would accept it. */
const char *svc_relay_rules(struct arena *a, uint16_t relay_port);
/* Claim the relay's chain and sets. Returns the rule that leads there from the hook `prerouting`, or
 * "" if there is no relay or node ports are not to be served at 127.0.0.1. */
const char *svc_plan_relay(const struct svc_plan *p);
/* Claim that connections to a TCP port of 127.0.0.1 go to `target`, which is "ip:port". */
void svc_plan_relayed(const struct svc_plan *p, int64_t port, const char *target, unsigned rank);
/* Keep the relay from taking a node port of 127.0.0.1 at which a program of the host has listened a
 * moment ago, because that program may be restarting. Call it after all Services are planned, with
 * the plan for IPv4. */
void svc_plan_host_listeners(const struct svc_plan *p);
/* Returns the "ip:port" to which the relay sends connections for this port of 127.0.0.1, or
 * NULL. */
const char *svc_relay_target(const struct ruleset *rules, struct arena *a, int64_t port);

#endif
