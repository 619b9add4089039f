/* policy.h - whether a certification path has a policy, if one of its CAs requires that.
 *
 * What        RFC 5280, section 6.1, for a verifier that accepts any policy. X509_policy_check
 *             differs from Go in which certificates it counts as self-issued.
 * Callers     path.c.
 * Thread      any.
 */
#ifndef API_TLS_POLICY_H
#define API_TLS_POLICY_H

#include <openssl/x509v3.h>
#include <stdbool.h>

/* `path` leads from the leaf to its anchor, and all its certificates have passed tls_form_flaw.
 * Each comparison or copy of a policy takes one from *budget. The path is refused if that runs out. */
bool tls_policies_allow(STACK_OF(X509) * path, int64_t *budget);

#endif
