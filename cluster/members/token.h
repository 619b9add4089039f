/* token.h - the text format of the join token, with which a new host joins a cluster.
 *
 * What        "pintle-ROLE-", followed by the base64url of these fields, with spaces between them:
 *             a bootstrap token, its expiry, the CA's fingerprint, the servers' URLs, the proof,
 *             and a checksum of all that. The checksum only detects copying mistakes. Servers do
 *             not trust the role and expiry here, but take them from the bootstrap token's Secret.
 * Callers     invite.c, join.c.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_MEMBERS_TOKEN_H
#define CLUSTER_MEMBERS_TOKEN_H

#include "base/text.h"

#define JOIN_TOKEN_BYTES_MAX 8192u
#define JOIN_GROUP "system:bootstrappers:pintle:" /* followed by the role, a token's group */

struct join_token {
    const char *role; /* "server" or "worker" */
    const char *secret;
    const char *proof; /* see keys_proof; "-" for a worker */
    int64_t expires_s; /* since 1970 */
    const char *fingerprint;
    const char *const *urls; /* at least one */
};

const char *join_token_text(struct arena *a, const struct join_token *token);
/* `text` is a token, or the whole command that `invite` prints. White space is ignored, because
 * mail and terminals wrap long lines. Returns NULL, or the error. */
MUST_CHECK const char *join_token_parse(struct arena *a, const char *text, struct join_token *out);

#endif
