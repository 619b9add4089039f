/* directory_owner.h - reads which member a data directory belongs to, and that member's member
 * list.
 *
 * What        Reads the ids in the log and the member list in the store, of Pintle or of etcd.
 * Callers     tools/pintle/heal/ownership.c, force_flag.c, takeover.c.
 * Thread      main, before the directory is opened.
 * Invariants  No file is changed.
 */
#ifndef TOOLS_PINTLE_HEAL_DIRECTORY_OWNER_H
#define TOOLS_PINTLE_HEAL_DIRECTORY_OWNER_H

#include "engine/engine.h"
#include "tools/pintle/config.h"
#include "wal/wal.h"

struct directory_owner {
    struct wal_identity id;
    struct engine *engine;       /* owned; in memory, and holds only the membership */
    struct member_info *members; /* owned */
    size_t n_members;
    bool is_current; /* the list includes the membership changes in the log */
};

/* Read the directory. The member list comes from the store. With `replay`, or if the store is
 * unreadable, the whole log is read too, and its membership changes are applied.
 *
 * Returns false if the directory holds no member, is in use, or has a problem that the start will
 * report later. With `replay`, the members of a store without a log are listed even then. Call
 * directory_owner_deinit in any case. */
bool directory_owner_read(const struct config *c, bool replay, struct directory_owner *out);
void directory_owner_deinit(struct directory_owner *d);

#endif
