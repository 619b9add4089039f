/* claim.h - may this process be the member that its data directory names?
 *
 * What        Refuses a directory whose owner runs elsewhere, or that is started with another
 *             member's flags (raft/member/owner.h). A member that listens at its listed address
 *             asks nobody.
 * Callers     tools/pintle/run.c, claim_watch.c.
 * Thread      main, before this process listens or changes the directory; waits for answers.
 */
#ifndef TOOLS_PINTLE_CLAIM_H
#define TOOLS_PINTLE_CLAIM_H

#include "tools/pintle/directory_owner.h"

/* `d` may be read again. c->dial is filled. ERR_FOREIGN, with the owner in the text. */
MUST_CHECK enum err claim_check(struct config *c, struct directory_owner *d, struct err_ctx *ec);

/* The error for a process that has found `owner` running at `url`. Any thread. */
enum err claim_twin(const struct member_info *owner, const char *url, struct err_ctx *ec);

/* Ask the other members of --initial-cluster for their cluster's id. Warn if it is not
 * `cluster_id` although they list this process. false: none has answered. Any thread. */
bool claim_compare_cluster(const struct config *c, uint64_t cluster_id);

#endif
