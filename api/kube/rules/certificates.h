/* certificates.h - the rules of trust bundles and pod certificates.
 *
 * What        The tables of the two kinds, and the checks that their projections in pods share.
 * Callers     api/kube/rules.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_RULES_CERTIFICATES_H
#define API_KUBE_RULES_CERTIFICATES_H

#include "api/kube/rules/field_rule.h"

#define POD_CERTIFICATE_LIFE_MIN_S 3600

/* Validates the signer name at the cursor, which must not be empty. It is in
 * groups/signing_request.c. */
check_fn check_signer_name;

/* --- groups/trust_bundle.c --- */

extern const struct field_rule trust_bundle_fields[];
/* Validates the name of a ClusterTrustBundle in a pod's projected volume. */
check_fn check_trust_bundle_reference;

/* --- groups/pod_certificate.c --- */

extern const struct field_rule pod_certificate_fields[], pod_certificate_status[];
/* Validates the annotations that a pod passes to its certificate's signer. */
check_fn check_user_annotations;
/* Returns the longest certificate lifetime, in seconds, that may be requested from this signer. */
int64_t pod_certificate_life_max_s(const char *signer);

#endif
