/* admin.h - the credentials with which root's commands reach a cluster that has the operator's
 * certificates, or none.
 *
 * What        The file STATE_ADMIN in the state directory has them as pintlectl's variables. It names
 *             the operator's files, so a renewal needs no change here. It may hold a password.
 * Callers     tools/pintle/up; pintlectl.
 * Thread      the arena's owner.
 * Format      docs/data-format.md
 */
#ifndef TOOLS_PINTLE_STATE_ADMIN_H
#define TOOLS_PINTLE_STATE_ADMIN_H

#include "api/client/client.h"
#include "base/text.h"

#define STATE_ADMIN "admin.env"

/* Each text is NULL if it is not needed. Of `tls`, only the three files count. */
struct admin {
    struct client_tls tls;
    const char *user, *password;
};

/* The credentials in the ETCDCTL_ variables of a list of "NAME=value". */
struct admin admin_of_variables(struct arena *a, const char *const *variables);
/* An absent file has none. `error` is as in base/files.h. */
struct admin admin_load(struct arena *a, const char *state_dir, const char **error);
/* The content of the file. */
const char *admin_text(struct arena *a, const struct admin *admin);
/* `first`, with each part that it lacks taken from `second`. The parts are the CA, the certificate
 * with its key, and the user with the password. */
struct admin admin_merge(struct admin first, struct admin second);

#endif
