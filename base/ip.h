/* ip.h - IP addresses and ranges as the API spells them.
 *
 * What        Parsing, canonical text, classes of addresses and arithmetic within a range.
 * Callers     validation, the allocation of service addresses, controllers, CEL.
 * Thread      any.
 */
#ifndef BASE_IP_H
#define BASE_IP_H

#include "base/text.h"

struct ip {
    uint8_t bytes[16]; /* network order; the unused ones are 0 */
    uint8_t len;       /* 4 or 16 */
    /* Ambiguous spellings, which parsing accepts and validation refuses. */
    bool leading_zeros; /* 010.0.0.1, read as decimal */
    bool mapped;        /* ::ffff:1.2.3.4, read as IPv4 */
};

struct cidr {
    struct ip ip; /* as written: it may have bits beyond the prefix */
    unsigned prefix_bits;
};

bool ip_parse(struct slice text, struct ip *out);
const char *ip_text(struct arena *a, const struct ip *ip); /* RFC 5952 */
const char *ip_family(const struct ip *ip);                /* "IPv4" or "IPv6" */
const char *ip_family_of(const char *text); /* of an address or a range; "" for other text */
int ip_cmp(const struct ip *x, const struct ip *y); /* IPv4 comes first */
bool ip_is_unspecified(const struct ip *ip);
bool ip_is_loopback(const struct ip *ip);
bool ip_is_link_local(const struct ip *ip);
bool ip_is_link_local_multicast(const struct ip *ip);

bool cidr_parse(struct slice text, struct cidr *out);
/* The text of the network, without bits beyond the prefix. */
const char *cidr_text(struct arena *a, const struct cidr *range);
bool cidr_contains(const struct cidr *range, const struct ip *ip);
bool cidr_has_host_bits(const struct cidr *range);
/* The number of addresses, saturated at UINT64_MAX. */
uint64_t cidr_size(const struct cidr *range);
/* The address `offset` places behind the network's own. */
struct ip cidr_address(const struct cidr *range, uint64_t offset);

#endif
