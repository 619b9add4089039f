/* join.h - from a token to a server's answer with this host's credentials.
 *
 * What        The token is shown only to a server whose CA has the token's fingerprint, and is not
 *             kept. The only file that a call writes is the host's key.
 * Callers     `up`.
 * Thread      the main task.
 */
#ifndef CONTROLLERS_CLUSTER_MEMBERS_ACT_JOIN_H
#define CONTROLLERS_CLUSTER_MEMBERS_ACT_JOIN_H

#include "controllers/cluster/host/act/host.h"
#include "controllers/cluster/members/token.h"

struct join_call {
    const struct join_token *token;
    const char *name;
    const char *address; /* of this host */
    bool may_move;       /* no flag fixes the address */

    /* Results. */
    bool moved; /* `address` is now that of the way to the server, which is no default route */
    struct val *request, *answer;
    struct cluster_record *record;
};

MUST_CHECK const char *join_ask(struct arena *a, const struct host *host, struct join_call *call);
/* Whether the token's CA is among those that this host trusts. */
bool join_trusts(struct arena *a, const struct host *host, const struct join_token *token);

#endif
