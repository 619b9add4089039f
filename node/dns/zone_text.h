/* zone_text.h - records as zone files spell them.
 *
 * What        RFC 1035, section 5, with $ORIGIN and $TTL. The types are A, AAAA, CAA, CNAME, HINFO,
 *             MX, NAPTR, NS, PTR, SOA, SRV and TXT, in the class IN.
 * Callers     the plugins file and template.
 * Thread      the arena's owner.
 */
#ifndef NODE_DNS_ZONE_TEXT_H
#define NODE_DNS_ZONE_TEXT_H

#include "node/dns/message.h"

/* Append the records, with their names in lower case. Returns NULL, or "line 3: ...". */
MUST_CHECK const char *dns_zone_parse(struct arena *a, const char *text, const char *origin,
                                      struct dns_records *out);

#endif
