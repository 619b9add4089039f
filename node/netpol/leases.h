/* leases.h - which pods an address of this node may still stand for.
 *
 * What        Rules know a pod by its address, and other nodes learn of changes late. So a pod has a
 *             lease on each address that it uses or that its status names, and keeps it afterwards:
 *
 *                 held ──no claim is left──► resting ──all have seen that, or time is up──► gone
 *                   ▲──────the same pod claims it again──────┘
 *
 *             See node/README.md, "Reusing an address".
 * Callers     the kubelet.
 * Thread      its owner's. It makes no system call.
 * Invariants  Several pods may have leases on one address. Then none of them may start on it.
 */
#ifndef NODE_NETPOL_LEASES_H
#define NODE_NETPOL_LEASES_H

#include "api/kube/object/val.h"
#include "base/dict.h"

/* The longest time that a lease rests. By then every Ready node has seen the change: it is cut off
 * for 55 s at most, and its watches need up to 35 s more. */
#define ADDRESS_REST_MS 120000u

struct address_lease {
    const char *address, *uid;
    bool is_resting;
    /* The `now_ms`, `ticket` and `revision` of address_facts at the moment when the lease began to
     * rest. */
    uint64_t since_ms, ticket;
    int64_t revision;
};

/* Zero it to begin. */
struct address_leases {
    struct dict all; /* owned: struct address_lease */
};

struct address_claim {
    const struct address_claim *next;
    const char *uid;
    /* NULL means that the API may have a status of the pod that this node has not seen. None of the
     * pod's leases then begins to rest. */
    const char *address;
};

struct address_facts {
    const struct address_claim *claims;
    bool has_all_claims; /* `claims` is complete; if not, no lease begins to rest */
    uint64_t now_ms;
    int64_t revision; /* from this resourceVersion on, statuses name only claimed addresses */
    /* The number of the newest change of this node's own pods (netpol_pods_changed), and that of
     * the newest one whose rules are in the kernel. */
    uint64_t ticket;
    uint64_t programmed_ticket;
    /* The resourceVersion that the rules of all other nodes have just been found to have reached,
     * or 0. */
    int64_t seen_revision;
};

void address_leases_deinit(struct address_leases *leases);
/* Add, rest and end leases as the facts say. Returns whether a lease is left that no pod claims. */
bool address_leases_update(struct address_leases *leases, const struct address_facts *facts);
/* Whether no other pod has a lease on the address, which is in its canonical form. */
bool address_leases_allow(const struct address_leases *leases, const char *address,
                          const char *uid);
/* Returns the resourceVersion that the other nodes have to reach for all resting leases to end, or
 * 0 if none is resting. */
int64_t address_leases_awaited(const struct address_leases *leases);

/* A line "ADDRESS UID" for each lease. All are held after decoding, and bad lines are skipped. */
const char *address_leases_encode(const struct address_leases *leases, struct arena *a);
void address_leases_decode(struct address_leases *leases, const char *text);

#endif
