/* jwa.h - the signatures of JSON Web Tokens.
 *
 * What        The algorithms of RFC 7518 and 8037, and the three parts of a token. The caller
 *             decides which algorithms and keys it accepts.
 * Callers     api/etcd/auth_jwt, api/kube/jws.
 * Thread      any.
 * Invariants  Signing and verifying empty OpenSSL's error queue, because TLS connections read it.
 */
#ifndef API_TLS_JWA_H
#define API_TLS_JWA_H

#include <openssl/types.h>

#include "base/slice.h"

enum jwa_family { JWA_RS, JWA_PS, JWA_ES, JWA_HS, JWA_ED };

struct jwa {
    const char *name;
    const char *digest; /* NULL: the algorithm has its own */
    enum jwa_family family;
    int number_bytes;          /* ES: of a coordinate, and of half a signature */
    const char *group, *curve; /* ES: the curve's name in OpenSSL, and in a JSON Web Key */
};
extern const struct jwa jwa_all[]; /* ends with a row without a name */

const struct jwa *jwa_named(const char *name); /* NULL if there is none */
bool jwa_fits(const struct jwa *algorithm, const EVP_PKEY *key);
/* These two need a key that fits. HS has a secret instead, so its caller computes the HMAC. */
bool jwa_sign(const struct jwa *algorithm, EVP_PKEY *key, struct slice data, struct bytes *out);
bool jwa_verify(const struct jwa *algorithm, EVP_PKEY *key, struct slice data,
                struct slice signature);
/* Header, claims and signature, still in base64. False with fewer than two dots. */
bool jwa_split(struct slice token, struct slice parts[3], struct slice *signed_part);

#endif
