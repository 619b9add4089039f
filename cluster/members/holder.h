/* holder.h - the registration of a host name: which key, machine and process hold it.
 *
 * What        A name belongs to one host key from the join on. Copies of a disk share that key, so
 *             the holder also names a machine, and the process that acts under the name
 *             (presence.h). See cluster/README.md, "Names and members".
 * Callers     this folder, and the act folders.
 * Thread      the arena's owner.
 * Format      Two keys of the store, written in one transaction. The first holds the host key's
 *             fingerprint, or "" after a removal. The second holds the rest as JSON, and earlier
 *             releases do not update it.
 */
#ifndef CLUSTER_MEMBERS_HOLDER_H
#define CLUSTER_MEMBERS_HOLDER_H

#include "cluster/record/shape.h"

#define HOLDER_PREFIX "/pintle/hosts/" /* followed by a name, it is the first key */
#define HOLDER_DETAILS "+details"      /* appended to that, it gives the second */
#define HOLDER_TEXT_BYTES_MAX 128u     /* the longest string that a host can store in its holder */

/* What tells a host from a copy of its disk, which runs on another machine and at another
 * address. */
struct machine {
    const struct val *source;
    const char *id; /* /etc/machine-id; "": unknown, or new at each boot */
    const char *address;
};

struct holder {
    const struct val *source;
    const char *key;        /* the host key's fingerprint; "": nobody has the name */
    bool removed;           /* `key` is "" because the host was removed */
    const char *former_key; /* the key of the last host that was removed or replaced */
    bool barred;            /* refuse node certificates that name no key, such as kubeadm's */
    bool joining;           /* the host has its certificates, but no Node and no member yet */
    struct machine machine;

    /* The process that holds the name, and the counters of its challenges. See presence.h. */
    const char *instance;
    int64_t asked, answered;

    /* The store's revision when the holder was last written; 0: never. It is not part of the
     * JSON. */
    int64_t revision;
};

extern const struct shape_member machine_shape[], holder_shape[];

/* Decode the values of the two keys, of which an absent one is NULL. The revision is left at 0. */
struct holder holder_decode(struct arena *a, const char *key, const char *details);
/* The value for the second key of the store. That for the first is holder->key. */
const char *holder_details(struct arena *a, const struct holder *holder);

/* The holder as it is after the name has passed to `key`, and as it is after a removal. */
struct holder *holder_replaced(struct arena *a, const struct holder *before, const char *key,
                               struct machine machine);
struct holder *holder_removed(struct arena *a, const struct holder *before);

bool machine_is_known(struct machine machine);
/* Whether neither the id nor the address differs. One that is unknown on either side does not count
 * as different. */
bool machine_is_same(struct machine known, struct machine seen);
/* Whether both the id and the address differ. A host keeps its name when only one has changed. */
bool machine_is_other(struct machine known, struct machine seen);

#endif
