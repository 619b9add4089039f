/* continue.h - the token that leads to the next page of a list.
 *
 * What        Upstream's format, so that a client can page through a mix of API servers:
 *             unpadded base64url of {"v":"meta.k8s.io/v1","rv":REVISION,"start":"KEY"}.
 * Callers     api/kube/read.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_STORAGE_CONTINUE_H
#define API_KUBE_STORAGE_CONTINUE_H

#include "api/kube/object/status.h"

struct continue_token {
    int64_t revision;   /* the revision to list at; negative: the current one; never 0 */
    struct slice start; /* the first key of the next page, as in storage_scan.start */
};

const char *continue_encode(struct arena *a, const struct continue_token *token);
/* Parses a client's continue token. Fails with 400 if it is malformed. */
struct kube_status *continue_decode(struct arena *a, const char *text, struct continue_token *out);

#endif
