/* rsa_keys.h - generates RSA keys, which is slow, on other threads.
 *
 * What        The counterparts of pki_make_key (api/tls/pki.h) that keep a loop free meanwhile.
 * Callers     cluster/keys.
 * Thread      main.
 */
#ifndef CLUSTER_SYSTEM_RSA_KEYS_H
#define CLUSTER_SYSTEM_RSA_KEYS_H

#include "api/task/task.h"
#include "base/text.h"

/* Returns an RSA key of 2048 bits as PEM, for certificates and tokens that programs outside the
 * cluster have to accept; see cluster/README.md, "RSA keys". Generating one takes some tenths of
 * a second, so `task` suspends while a worker thread does it. If `task` is NULL the call blocks,
 * which is for callers whose loop serves nobody. */
struct slice pki_make_rsa_key(struct arena *a, struct task *task);
/* Generates two keys in parallel, and blocks until both exist. */
void pki_make_two_rsa_keys(struct arena *a, struct slice *first, struct slice *second);

#endif
