/* up.h - gather the facts for controllers/cluster/up/up_plan.h, and do its steps.
 *
 * What        The facts are read once, and the earlier state is kept in memory for the way back.
 * Callers     the command `up`.
 * Thread      the main task.
 */
#ifndef CONTROLLERS_CLUSTER_UP_ACT_UP_H
#define CONTROLLERS_CLUSTER_UP_ACT_UP_H

#include "controllers/cluster/host/act/supervisor.h"
#include "controllers/cluster/members/act/join.h"
#include "controllers/cluster/up/act/up_proof.h"
#include "controllers/cluster/up/up_plan.h"

/* Add what the host and its service say. The caller has set the state, flags and request.
 * `token` may be NULL. It changes nothing. */
void up_observe(struct arena *a, const struct host *host, const struct join_token *token,
                struct up_facts *facts);

/* up_check.c. Let the command `server` read these flags. It does not change the host. */
MUST_CHECK const char *up_check_server(struct arena *a, const struct host *host,
                                       const struct val *flags, bool joins);

struct up_work {
    const struct up_facts *facts;
    const struct up_plan *plan;
    struct val *flags;     /* to keep; a join may add the host's address */
    struct join_call join; /* its first group, if there is a token */
    struct supervisor_config supervisor;
    const struct findings *findings; /* of up_proof_survey; the proof replaces them */

    int status; /* result: of the supervisor, if it has run here */
};

/* Do the plan, and take it back if it fails. The fault also says what state the host is left in. */
MUST_CHECK const char *up_apply(struct arena *a, struct host *host, struct up_work *work);
/* Let the server and the node also look for their cluster at `address`. They need no restart. */
MUST_CHECK const char *up_save_peer(struct arena *a, const struct host *host, const char *address,
                                    bool is_dry);

#endif
