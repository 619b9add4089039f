/* headers.h - an identity that is stated in request headers.
 *
 * What        Authenticating proxies and impersonation use the same form with other header names.
 * Callers     authn.c and impersonate.c.
 * Thread      the server's loop.
 */
#ifndef API_KUBE_AUTH_HEADERS_H
#define API_KUBE_AUTH_HEADERS_H

#include "api/kube/request/request.h"

/* The names of the headers that state an identity, in upper or lower case. Each list ends with
 * NULL, or is NULL itself. */
struct identity_headers {
    const char *const *user;
    const char *const *uid;
    const char *const *group;
    const char *const *extra_prefix;
};

/* Remove these headers from the request. Returns them as UserInfo; NULL when there are none. */
struct val *identity_headers_take(struct kube_request *r, const struct identity_headers *names);

#endif
