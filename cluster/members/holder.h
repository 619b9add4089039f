/* holder.h - which host has a name.
 *
 * What        A name belongs to one key from the join on. Copies of a disk share that key, so the
 *             holder also names a machine, and the process that acts under the name (presence.h).
 * Callers     this folder, and the act folders.
 * Thread      the arena's owner.
 * Format      Two keys of the store, written together. The first has the fingerprint, or "" after a
 *             removal. The second has the rest as JSON, and earlier releases do not update it.
 */
#ifndef CLUSTER_MEMBERS_HOLDER_H
#define CLUSTER_MEMBERS_HOLDER_H

#include "cluster/record/shape.h"

#define HOLDER_TEXT_BYTES_MAX 128u /* of each text that a host has stored here */

/* A copy of a disk runs on another machine, and at another address. */
struct machine {
    const struct val *source;
    const char *id; /* /etc/machine-id; "": unknown, or new at each boot */
    const char *address;
};

struct holder {
    const struct val *source;
    const char *key;        /* a fingerprint; "": nobody has the name */
    bool removed;           /* the key is "", and the name was in use */
    const char *former_key; /* of the last host that was removed or replaced */
    bool barred;            /* node certificates that name no key are refused, such as kubeadm's */
    bool joining;           /* the host has its certificates, but no Node and no member yet */
    struct machine machine;

    /* See presence.h. */
    const char *instance;
    int64_t asked, answered;

    int64_t revision; /* of the store when it was last written; 0: never. Not part of the JSON. */
};

extern const struct shape_member machine_shape[], holder_shape[];

/* From the two stored values, of which an absent one is NULL. The revision is left at 0. */
struct holder holder_decode(struct arena *a, const char *key, const char *details);
/* The second value. The first is `key`. */
const char *holder_details(struct arena *a, const struct holder *holder);

/* The holder after the name has passed to `key`, and after a removal. */
struct holder *holder_replaced(struct arena *a, const struct holder *before, const char *key,
                               struct machine machine);
struct holder *holder_removed(struct arena *a, const struct holder *before);

bool machine_is_known(struct machine machine);
/* An unknown id or address differs from none. */
bool machine_is_same(struct machine known, struct machine seen);
/* Whether both the id and the address differ. A host keeps its name when only one has changed. */
bool machine_is_other(struct machine known, struct machine seen);

#endif
