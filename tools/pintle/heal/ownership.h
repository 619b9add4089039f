/* ownership.h - the ownership check: may this process run as the member that its data directory
 * belongs to?
 *
 * What        Two processes with one member id would break Raft's guarantees. So the check refuses
 *             a directory whose member is running elsewhere, or that is started with another
 *             member's flags (raft/member/owner.h). A process that is about to listen at the
 *             member's listed address is that member, and asks nobody.
 * Callers     tools/pintle/run.c, claim_watch.c.
 * Thread      main, before this process listens or changes the directory; waits for answers.
 */
#ifndef TOOLS_PINTLE_HEAL_OWNERSHIP_H
#define TOOLS_PINTLE_HEAL_OWNERSHIP_H

#include "api/peer/transport.h"
#include "tools/pintle/heal/directory_owner.h"

/* `d` is the result of directory_owner_read, and may be read again to include the log. c->dial must
 * be filled in. ERR_FOREIGN: the directory belongs to another member or process, which the error's
 * text names. */
MUST_CHECK enum err ownership_check(struct config *c, struct directory_owner *d,
                                    struct err_ctx *ec);

/* The error for a process that has found `owner` running at `url`. Any thread. */
enum err ownership_refuse_twin(const struct member_info *owner, const char *url,
                               struct err_ctx *ec);

#define OWNERSHIP_OTHER_CLUSTER_FIX                                                                \
    "to join them, check --data-dir, or move this directory away and start with "                  \
    "--initial-cluster-state=existing; if this one holds the right data, such as a restore, "      \
    "stop or restore the other members"

/* What the other members of --initial-cluster say about the cluster of this member's data. */
struct cluster_survey {
    bool is_confirmed;            /* one of them is in the same cluster; `other` is then empty */
    struct foreign_cluster other; /* another cluster, which lists this member's peer URL */
};

/* Ask those members one by one, waiting up to a second for each. Any thread. */
struct cluster_survey ownership_survey(const struct config *c, uint64_t cluster_id);
/* Logs that the data directory is of `cluster_id`, while its peers are in `other_id`. */
void ownership_warn_of_cluster(const struct config *c, uint64_t cluster_id, uint64_t other_id);

#endif
