/* claims.h - what expressions over the claims of a token need.
 *
 * What        The variable `claims`, and a look at which claims a program names.
 * Callers     api/kube/oidc.
 * Thread      the run's owner.
 */
#ifndef API_KUBE_CEL_CLAIMS_H
#define API_KUBE_CEL_CLAIMS_H

#include "api/kube/cel/cel.h"

/* As upstream presents claims: every number is a double, and a__dot__b also finds the key a.b. */
struct cel_value cel_import_claims(struct cel_run *run, const struct val *claims);
/* Does the program select this field of a variable, as in claims.email or claims.?email? */
bool cel_selects(const struct cel_program *program, const char *field);

#endif
