/* certificate.h - users named by X.509 subjects.
 *
 * What        Verifies a client's chain against one file of authorities. The common name is the
 *             user and the organizations are its groups.
 * Callers     the API server's authentication and admission; the kubelet's port.
 * Thread      the server's loop.
 * Invariants  The handshake proves only that the client has the key of its certificate. Trust is
 *             decided here, so a certificate that expires also stops working on open connections.
 */
#ifndef API_KUBE_IDENTITY_CERTIFICATE_H
#define API_KUBE_IDENTITY_CERTIFICATE_H

#include "api/http/identity.h"
#include "api/kube/object/val.h"
#include "base/clock.h"
#include "base/metrics.h"

#define AUTHORITY_RELOAD_MS 1000u /* the file is read again after this time */

struct client_authority; /* opaque */

/* Read a PEM file. `path` is borrowed until close. Errors name the file. */
MUST_CHECK enum err client_authority_open(const char *path, struct client_authority **out,
                                          struct err_ctx *ec);
void client_authority_close(struct client_authority **authority);
/* From now on, records how soon each accepted client certificate expires, in the metric that
 * upstream has for that. */
void client_authority_measure(struct client_authority *authority, struct metrics *metrics);
/* Whether two PEM files have a certificate in common. A file that cannot be read has none. */
bool client_authority_files_overlap(struct arena *a, const char *path, const char *other_path);
/* Returns the UserInfo of the client's certificate, in `a`. Returns NULL without an authority or a
 * trusted certificate. Sets *presented when it has seen a certificate, trusted or not. */
struct val *client_authority_user(struct client_authority *authority, struct arena *a,
                                  const struct http_exchange *exchange, const struct clock *clock,
                                  bool *presented);
/* Returns the client's certificate (http/identity.h) if the authority trusts it, and otherwise
 * NULL. This function and the next two accept a NULL authority. */
const struct http_identity *client_authority_identity(const struct client_authority *authority,
                                                      const struct http_exchange *exchange,
                                                      const struct clock *clock);
/* The SHA-256 of that certificate's public key, in hexadecimal; or NULL. */
const char *client_authority_key(const struct client_authority *authority, struct arena *a,
                                 const struct http_exchange *exchange, const struct clock *clock);
/* Returns how often the CA file's content has changed since it was opened. It first reads the file
 * again, if that is due. */
uint64_t client_authority_changes(struct client_authority *authority, const struct clock *clock);

/* The UserInfo that a CertificateSigningRequest asks for; NULL when spec.request is malformed. */
struct val *certificate_request_subject(struct arena *a, const struct val *request);

#endif
