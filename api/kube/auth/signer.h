/* signer.h - another program signs the tokens of service accounts, and has their public keys.
 *
 * What        The client of k8s.io/externaljwt v1, on a Unix socket. The primary loop fetches the
 *             keys as often as the signer advises, and when a token names an unknown key. While
 *             that fails, the keys that were fetched last stay in use.
 * Callers     the files of api/kube/auth; tools/pintle-kube checks the socket.
 * Thread      each loop has a signer, and signs on its own connection. All share the keys.
 */
#ifndef API_KUBE_AUTH_SIGNER_H
#define API_KUBE_AUTH_SIGNER_H

#include "api/kube/jws/jws.h"
#include "api/kube/request/request.h"

/* The server waits this long for the signer to answer at the start. Otherwise it does not start. */
#define SIGNER_START_MS 60000u
/* The time limit for getting a signature or the keys, including any wait for the signer to
 * restart. */
#define SIGNER_CALL_MS 10000u
/* The most requests that wait at once for a fetch because their token names an unknown key. Further
 * ones go on with the known keys. */
#define SIGNER_SEEKERS_MAX 256u

struct signer; /* opaque */

/* Validates --service-account-signing-endpoint. Returns NULL, or an error text to print after the
 * flag's name. */
const char *signer_endpoint_error(const char *endpoint);
/* Converts the endpoint to the form of target that rpc_dial takes. */
const char *signer_target(struct arena *a, const char *endpoint);

/* Creates a client without connecting yet. `primary` is the primary loop's client, or NULL on that
 * loop. */
struct signer *signer_create(struct kube_server *server, const char *endpoint,
                             struct signer *primary);
/* Call it after all tasks have returned. Destroy the primary loop's client last. */
void signer_destroy(struct signer **signer);
/* Fetches the signer's keys and its longest token lifetime, and then keeps the keys fresh. Call it
 * on the primary loop. `wanted_max_s` is the longest lifetime that the flags allow, or 0. Returns
 * the error, or NULL on success and when *stopping was set. */
MUST_CHECK const char *signer_start(struct signer *signer, struct task *task, struct arena *a,
                                    int64_t wanted_max_s, const bool *stopping);

/* Make *keys the newest keys. They stay valid until the next call on this loop. */
void signer_lend_keys(struct signer *signer, struct jws_keys *keys);
/* If `id` is not "" and names no known key, waits until the keys have been fetched again, by a
 * fetch that begins after this call. */
void signer_look_for_key(struct signer *signer, struct task *task, const char *id);
/* Returns a hash that changes whenever the signer's keys do. Accepts NULL. */
uint64_t signer_keys_hash(struct signer *signer);
/* Returns the seconds until the keys are fetched again. */
uint64_t signer_keys_last_s(struct signer *signer);
int64_t signer_lifetime_max_s(const struct signer *signer);

/* Has the signer sign `claims`, and sets *token. Returns NULL or the error. It suspends the
 * request's task. */
MUST_CHECK const char *signer_sign(struct signer *signer, struct kube_request *r,
                                   const struct val *claims, const char **token);

#endif
