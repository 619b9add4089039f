/* secret.h - read the Secrets that hold tokens.
 *
 * What        Their types, their data and the account that they belong to. All accept NULL.
 * Callers     the controllers of this folder.
 * Thread      the arena's owner.
 */
#ifndef CONTROLLERS_MANAGER_ACCESS_SECRET_H
#define CONTROLLERS_MANAGER_ACCESS_SECRET_H

#include "api/kube/object/well_known.h"
#include "controllers/frame/subset.h"

#define SECRET_ACCOUNT_UID "kubernetes.io/service-account.uid"
/* Field selectors, for subsets. */
#define SECRETS_OF_ACCOUNTS "type=" SECRET_TYPE_ACCOUNT_TOKEN
#define SECRETS_FOR_BOOTSTRAP "metadata.namespace=kube-system,type=" SECRET_TYPE_BOOTSTRAP_TOKEN

/* A member of `data`, decoded; "" when it is absent. */
const char *secret_text(struct arena *a, const struct val *secret, const char *key);

bool secret_is_bootstrap_token(const struct val *secret);
/* When a bootstrap token ends; INT64_MAX for never. A malformed time lies in the past. */
int64_t secret_expires_us(struct arena *a, const struct val *secret);

/* The name of the service account whose token this is; NULL for any other Secret. */
const char *secret_account_name(const struct val *secret);
/* Whether `account` exists and is the ServiceAccount for which the token was made, and not a later
 * one of the same name. */
bool secret_belongs_to(const struct val *secret, const struct val *account);

#endif
