/* match.h - whether a flow schema or an audit rule applies to a request.
 *
 * What        Pure predicates over r->user, r->target and r->path.
 * Callers     fairness.c, audit.c.
 * Thread      any.
 */
#ifndef API_KUBE_SERVE_MATCH_H
#define API_KUBE_SERVE_MATCH_H

#include "api/kube/request/request.h"

bool kube_flow_schema_matches(const struct val *schema, const struct kube_request *r);
/* `rule` is an audit.k8s.io/v1 PolicyRule. */
bool kube_audit_rule_matches(const struct val *rule, const struct kube_request *r);

#endif
