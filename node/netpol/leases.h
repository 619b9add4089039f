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

/* A node that stays Ready is cut off for 55 s at most, and its watches need up to 35 s more. */
#define ADDRESS_REST_MS 120000u

struct address_lease {
    const char *address, *uid;
    bool is_resting;
    /* Since when it rests: by the clock, in the API, and in this node's own rules. */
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
    const char
        *address; /* NULL: the API may have a status of the pod that this node has not seen */
};

struct address_facts {
    const struct address_claim *claims;
    bool has_all_claims; /* otherwise no lease begins to rest */
    uint64_t now_ms;
    int64_t revision;           /* from this one on, the statuses name only what is claimed */
    uint64_t ticket;            /* of netpol.h: the same for this node's own pods */
    uint64_t programmed_ticket; /* the last one that is in the kernel */
    int64_t seen_revision; /* the other nodes' rules have just been found to be this new; or 0 */
};

void address_leases_deinit(struct address_leases *leases);
/* Returns whether a lease is left that nobody claims. */
bool address_leases_update(struct address_leases *leases, const struct address_facts *facts);
/* Whether no other pod has a lease on the address, which is in its canonical form. */
bool address_leases_allow(const struct address_leases *leases, const char *address,
                          const char *uid);
/* The seen_revision that would end every rest; 0 if there is none. */
int64_t address_leases_awaited(const struct address_leases *leases);

/* A line "ADDRESS UID" for each lease. All are held after decoding, and bad lines are skipped. */
const char *address_leases_encode(const struct address_leases *leases, struct arena *a);
void address_leases_decode(struct address_leases *leases, const char *text);

#endif
