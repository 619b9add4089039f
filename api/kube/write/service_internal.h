/* service_internal.h - the cluster IPs and node ports of Services.
 *
 * What        Chooses IP families, addresses and ports. An address is claimed by an IPAddress
 *             object, and a port by a bit in /registry/ranges/servicenodeports, as upstream does.
 * Callers     api/kube/write.
 * Thread      the request's task.
 * Invariants  Claims and releases are committed in the transaction that changes the Service.
 *             Nothing leaks, so no loop looks for stray claims.
 */
#ifndef API_KUBE_WRITE_SERVICE_INTERNAL_H
#define API_KUBE_WRITE_SERVICE_INTERNAL_H

#include "api/kube/rules/check.h"
#include "api/kube/storage/view.h"
#include "api/kube/write/write_internal.h"
#include "base/ip.h"

/* --- service.c --- */

/* Fills in the cluster IPs and node ports of the Service in w->object. It plans to claim them in
 * the next commit, and to release those that only w->old has. */
struct kube_status *service_allocate(struct write *w);
/* Plans to release all addresses and node ports of w->old in the next commit. This replaces any
 * earlier plan. */
struct kube_status *service_release(struct write *w);

/* In the functions below, `spec` is a cursor at the spec of w->object. A mistake of the client
 * becomes one of its causes. */

/* --- service_addresses.c --- */

/* Creates the allocator of cluster IPs. Call it on the primary loop, and all loops share the
 * result. */
struct service_addresses *service_addresses_create(struct kube_server *server);
void service_addresses_destroy(struct service_addresses **addresses);
/* The configured range of "IPv4" or "IPv6"; NULL when there is none. */
const char *service_range(const struct write *w, const char *family);
/* Adds the creation of the IPAddress object for `ip` to the next commit, for the Service that `w`
 * writes. */
struct kube_status *service_claim(struct write *w, const struct ip *ip);
struct kube_status *service_claim_addresses(struct write *w, const struct check *spec);
/* Release the addresses of w->old that are not in the list `kept`, which may be NULL. */
struct kube_status *service_release_addresses(struct write *w, const struct val *kept);

/* --- service_repair.c --- */

/* Creates an IPAddress for each cluster IP in the view `services` that has none in the view
 * `claims`. Returns false if another pass is needed. It runs on the primary loop. */
bool service_repair_addresses(struct kube_server *server, struct task *task,
                              const struct kube_view *services, const struct kube_view *claims);

/* --- service_ports.c --- */

struct kube_status *service_plan_ports(struct write *w, const struct check *spec);
void service_release_ports(struct write *w);
/* Commit w->changes together with w->ports. */
struct kube_status *service_commit_with_ports(struct write *w, int64_t *revision);

/* The order in which the addresses or ports of a range are tried. The upper part comes first, from
 * a random offset. The `n_low` lowest come last, so that they stay free for clients that ask for a
 * fixed value. */
struct service_search {
    uint64_t size, n_low, random;
};

/* Prepares a search in a range of `size` values. Its low part has size / share of them, but at
 * least 16 and at most `low_max`. */
struct service_search service_search_of(struct write *w, uint64_t size, uint64_t share,
                                        uint64_t low_max);
/* Returns the offset in the range to try at attempt number `turn`, which is below search->size. */
uint64_t service_search_place(const struct service_search *search, uint64_t turn);

#endif
