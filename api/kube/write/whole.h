/* whole.h - the create with which `pintle-kube undelete` returns an object as it was.
 *
 * What        A whole write keeps the UID, creation time, generation and field managers that it is
 *             sent, and the status of a custom resource or a Job. Its header proves that the sender
 *             can read this server's key for the store, with which it could write any value anyway.
 *             With an empty body, it only asks whether this server accepts the proof.
 * Callers     cluster/undelete.
 * Thread      any.
 * Invariants  The proof replaces no step: authorization, admission, validation and audit all apply.
 * Source      cluster/README.md, "The whole write"
 */
#ifndef API_KUBE_WRITE_WHOLE_H
#define API_KUBE_WRITE_WHOLE_H

#include "base/text.h"

#define WHOLE_HEADER "pintle-whole-write"
#define WHOLE_KEY_FILE "pki/store.key" /* in a server's data directory */

/* The header's value for one request. NULL if `key_file` is NULL, unreadable or empty. */
const char *whole_proof(struct arena *a, const char *key_file, const char *path, struct slice body);

#endif
