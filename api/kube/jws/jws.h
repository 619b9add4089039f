/* jws.h - signed tokens and their keys.
 *
 * What        JSON Web Signatures in the compact form (RFC 7515) with the RS, PS and ES
 *             algorithms, and their public keys as JWK (RFC 7517).
 * Callers     service account tokens, api/kube/oidc.
 * Thread      any; keys do not change after loading.
 * Invariants  The key decides the algorithm. A token that names another one is invalid. Only an
 *             RSA key from a key set verifies several: all of RS and PS.
 */
#ifndef API_KUBE_JWS_JWS_H
#define API_KUBE_JWS_JWS_H

#include <openssl/types.h>

#include "api/kube/object/val.h"

#define JWS_BYTES_MAX 65536u /* a longer token is refused as malformed */
#define JWS_KEYS_MAX 64u     /* keys in one set; adding more fails with ERR_LIMIT */

struct jws_key {
    EVP_PKEY *key; /* owned */
    const struct jwa *algorithm;
    const char *id; /* the key ID; for a key from PEM, the SHA-256 of the public key's DER form */
    bool from_set;
    bool is_unlisted; /* it verifies tokens, but is left out of the published key set */
};

/* A set of keys. A zeroed struct is the empty set. */
struct jws_keys {
    struct jws_key keys[JWS_KEYS_MAX];
    size_t n;
};

/* A token whose signature has not been checked. */
struct jws {
    struct val *header;
    struct val *claims;
    struct slice signed_part;
    struct slice signature;
};

/* Add the private keys of a PEM text and, unless `private_only`, its public keys and those of its
 * certificates. The arena has to outlive the set. Errors: ERR_INVALID without such a key. */
MUST_CHECK enum err jws_keys_add(struct jws_keys *keys, struct arena *a, struct slice pem,
                                 bool private_only, struct err_ctx *ec);
/* Add the RSA and ECDSA signature keys of a JWK Set. Other and malformed keys are left out, as
 * RFC 7517 asks. Errors: ERR_INVALID without a list of keys; ERR_LIMIT. */
MUST_CHECK enum err jws_keys_add_set(struct jws_keys *keys, struct arena *a, const struct val *set,
                                     struct err_ctx *ec);
/* Add a public key in the DER form of X.509. `id` is borrowed as long as the set.
 * Errors: ERR_INVALID; ERR_UNSUPPORTED, it is neither RSA nor ECDSA; ERR_LIMIT. */
MUST_CHECK enum err jws_keys_add_der(struct jws_keys *keys, struct slice der, const char *id);
void jws_keys_deinit(struct jws_keys *keys);
/* The public part as a JSON Web Key. */
struct val *jws_key_describe(struct arena *a, const struct jws_key *key);

bool jws_knows_algorithm(const char *name);
/* Take a token apart. `out` borrows from it. False when it is malformed. */
bool jws_parse(struct arena *a, struct slice token, struct jws *out);
/* Did one of the keys sign it? */
bool jws_verify(const struct jws *token, const struct jws_keys *keys);
/* A new token; NULL when the key cannot sign. */
const char *jws_sign(struct arena *a, const struct jws_key *key, const struct val *claims);
/* Whether a signature with this key takes a millisecond or more, which is twenty times as long as
 * with ES256. */
bool jws_signs_slowly(const struct jws_key *key);

#endif
