/* auth_jwt_cache.h - the claims of tokens whose signatures were verified.
 *
 * What        It saves checking a signature for each call. The caller still checks the expiry, the
 *             user and the permissions each time, so an entry cannot extend anyone's access.
 * Callers     api/etcd/auth_jwt, which has one for its key.
 * Thread      any.
 * Limits      About 6,000 tokens of the usual size. A shard that is full is emptied.
 */
#ifndef API_ETCD_AUTH_JWT_CACHE_H
#define API_ETCD_AUTH_JWT_CACHE_H

#include "api/etcd/auth_jwt_claims.h"

#define JWT_CACHE_BYTES (2u << 20)

struct jwt_cache; /* opaque */

struct jwt_cache *jwt_cache_create(void);
void jwt_cache_destroy(struct jwt_cache **cache);
/* Both copy the claims. */
void jwt_cache_put(struct jwt_cache *cache, struct slice token, const struct jwt_claims *claims);
bool jwt_cache_get(struct jwt_cache *cache, struct slice token, struct jwt_claims *out);

#endif
