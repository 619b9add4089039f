/* name.h - domain names as text.
 *
 * What        A name ends with a dot, and the root is ".". Within a label, a dot, a backslash, a
 *             quote and any byte that is not visible are spelled \DDD, so every dot separates
 *             labels and a name is safe in a log.
 * Callers     node/dns.
 * Thread      any.
 */
#ifndef NODE_DNS_NAME_H
#define NODE_DNS_NAME_H

#include "base/ip.h"

#define DNS_NAME_BYTES_MAX 255u /* on the wire; RFC 1035 */
#define DNS_LABEL_BYTES_MAX 63u

/* Read one byte of a name's text, which may be spelled \X or \DDD, and advance *text. A bad escape
 * gives a value above 255. */
unsigned dns_unescape(const char **text);
/* Write the uncompressed wire form and return its length, or 0 when the text is no name. */
size_t dns_name_encode(const char *name, uint8_t wire[DNS_NAME_BYTES_MAX]);
/* The text of a checked, uncompressed wire form. */
const char *dns_name_decode(struct arena *a, const uint8_t *wire);
/* Normalize a name from a configuration: lower case, with a final dot. Returns NULL if the text is
 * not a valid name. */
const char *dns_name_parse(struct arena *a, const char *text);

/* The name without its first label; NULL for the root. */
const char *dns_name_parent(const char *name);
/* Whether the name is the zone or below it. Case counts. */
bool dns_name_within(const char *name, const char *zone);
/* The longest of the zones that holds the name, or NULL. The list may be NULL. */
const char *dns_name_match(const char *name, const char *const *zones);

/* The reverse name of the first `bits` of an address: a multiple of 8, or of 4 for IPv6. */
const char *dns_name_of_address(struct arena *a, const struct ip *ip, unsigned bits);
/* Convert a complete name in in-addr.arpa or ip6.arpa, in lower case, to its address. */
bool dns_name_to_address(const char *name, struct ip *out);

#endif
