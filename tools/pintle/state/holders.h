/* holders.h - the hosts that have left a cluster, and may still have the keys of its CAs.
 *
 * What        Each has a note NOTE_HOLDER, with the value CA/ID/NAME/URL. It counts until there is a
 *             note NOTE_ERASED with its id, or the cluster has dropped those CAs.
 * Callers     this folder, and tools/pintle/up.
 * Thread      the arena's owner. The functions are pure.
 */
#ifndef TOOLS_PINTLE_STATE_HOLDERS_H
#define TOOLS_PINTLE_STATE_HOLDERS_H

#include "tools/pintle/state/record.h"

/* `name` and `url` are "" where they are unknown. */
struct holder {
    const char *ca; /* the fingerprint of the newest CAs that it may have */
    const char *id; /* in hex: that of a removed member, or else a random one */
    const char *name;
    const char *url; /* the client URL at which a host that a restore left behind may rejoin */
    struct holder *next;
};

const char *holders_text(struct arena *a, struct holder holder);
/* All that have a note, whether or not they still count. */
struct holder *holders_of(struct arena *a, const char *const *roles);
/* Whether `holder` may have keys that the cluster of `record` accepts. */
bool holders_is_at_large(struct arena *a, const struct holder *holder, const char *const *roles,
                         const struct host_record *record);

#endif
