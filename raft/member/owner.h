/* owner.h - checking that a member is started with its own data directory, and not another's.
 *
 * What        A directory belongs to the member that its log names. Started with another member's
 *             flags, the process would vote and publish itself under the id of the directory's
 *             owner, which may be running too. These functions compare the flags with a member
 *             list. A name or an address that is not in the list is no error, because members are
 *             renamed and moved.
 * Callers     tools/pintle/heal/ownership.c; the simulator.
 * Thread      any; there is no state and no I/O.
 */
#ifndef RAFT_MEMBER_OWNER_H
#define RAFT_MEMBER_OWNER_H

#include "engine/engine.h"

/* The identity of a starting process: the id from its directory, and the name and URLs from its
 * flags. */
struct owner_claim {
    uint64_t member_id; /* of the directory */
    const char *name;
    const char *const *peer_urls; /* NULL-terminated; compared as text */
    /* Its peer URL changes with its host's address, and its directory is not a copy. */
    bool may_move;
};

/* The member with this id; NULL: it is not listed. */
const struct member_info *owner_find(const struct member_info *members, size_t n, uint64_t id);

/* Whether `member` is listed with one of the NULL-terminated `peer_urls`. */
bool owner_has_url(const struct member_info *member, const char *const *peer_urls);

/* Returns ERR_FOREIGN, with a text that names both members, if the flags have none of the owner's
 * peer URLs, and have a peer URL or the name of another member. It returns OK if the list lacks the
 * owner, because such a list proves nothing. With `may_move`, the owner's name is enough to pass,
 * if no other member has that name. */
MUST_CHECK enum err owner_check(const struct member_info *members, size_t n,
                                const struct owner_claim *claim, struct err_ctx *ec);

#endif
