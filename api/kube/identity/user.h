/* user.h - the identity behind a request.
 *
 * What        authentication/v1 UserInfo.
 * Callers     api/kube/auth fills it; authorization, admission and audit read it.
 * Thread      the server's loop.
 * Lifetime    Its strings and trees live at least as long as the request.
 */
#ifndef API_KUBE_IDENTITY_USER_H
#define API_KUBE_IDENTITY_USER_H

#include "api/kube/object/val.h"

struct kube_user {
    const char *name;
    const char *uid;          /* may be "" */
    const struct val *groups; /* list of strings; may be NULL */
    const struct val *extra;  /* map of lists of strings; may be NULL */
};

/* system:apiserver in system:masters: the server itself. */
struct kube_user kube_user_server(struct arena *a);
/* As UserInfo: username, uid, groups, extra. */
struct val *kube_user_to_val(struct arena *a, const struct kube_user *user);

#endif
