/* pattern.h - regular expressions with groups, for names.
 *
 * What        PCRE2 with a bound on its work. api/kube/object/regex.h has no groups.
 * Callers     the plugins rewrite and template.
 * Thread      the loop's.
 */
#ifndef CONTROLLERS_DNS_PLUGINS_PATTERN_H
#define CONTROLLERS_DNS_PLUGINS_PATTERN_H

#include "controllers/dns/plugin.h"

#define DNS_PATTERN_STEPS_MAX "100000" /* of one match; over: no match */

struct dns_pattern; /* opaque; it lives in the setup's arena */

/* NULL after dns_setup_fail. */
const struct dns_pattern *dns_pattern_compile(struct dns_setup *s, const struct directive *d,
                                              const char *text);
/* A map of the groups by number ("0", "1") and by name; NULL without a match. */
struct val *dns_pattern_match(struct arena *a, const struct dns_pattern *pattern, const char *name);

#endif
