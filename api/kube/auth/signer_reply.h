/* signer_reply.h - the checks of what an external signer answers.
 *
 * What        Pure functions over the decoded messages. The messages of the errors are upstream's.
 * Callers     signer.c.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_AUTH_SIGNER_REPLY_H
#define API_KUBE_AUTH_SIGNER_REPLY_H

#include "api/kube/jws/jws.h"
#include "api/kube/rpc/message.h"

#define SIGNER_KEY_ID_BYTES_MAX 1024u

extern const struct rpc_field signer_sign_reply[]; /* SignJWTResponse */
extern const struct rpc_field signer_keys_reply[]; /* FetchKeysResponse */

/* These return NULL or the error. */

/* Add the keys of a FetchKeysResponse, with their ids in `a`. Kinds of keys that sign no token are
 * left out. The caller frees `keys`, also after an error. */
MUST_CHECK const char *signer_read_keys(struct arena *a, const struct val *reply,
                                        struct jws_keys *keys);
/* Checks the base64-encoded JWT header of a SignJWTResponse, and sets *key_id to its key ID. */
MUST_CHECK const char *signer_read_header(struct arena *a, struct slice header,
                                          const char **key_id);
/* Checks the signer's longest token lifetime, `max_s`. `wanted_max_s` is the longest that the flags
 * allow, or 0. */
MUST_CHECK const char *signer_check_lifetime(struct arena *a, int64_t max_s, int64_t wanted_max_s);

#endif
