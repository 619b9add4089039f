/* name.c - between the text of a name and its wire form. */
#include "node/dns/name.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

unsigned dns_unescape(const char **text)
{
    const unsigned char *c = (const unsigned char *)*text;
    if (c[0] != '\\' || c[1] == '\0') {
        *text += 1;
        return c[0];
    }
    if (!isdigit(c[1]) || !isdigit(c[2]) || !isdigit(c[3])) {
        *text += 2;
        return c[1];
    }
    *text += 4;
    return (unsigned)((c[1] - '0') * 100 + (c[2] - '0') * 10 + (c[3] - '0'));
}

size_t dns_name_encode(const char *name, uint8_t wire[DNS_NAME_BYTES_MAX])
{
    size_t len = 0;
    for (name += str_eq(name, "."); *name != '\0'; name += *name == '.') {
        size_t start = len++;
        while (*name != '.' && *name != '\0') {
            unsigned byte = dns_unescape(&name);
            if (byte > UINT8_MAX || len + 1 >= DNS_NAME_BYTES_MAX) {
                return 0;
            }
            wire[len++] = (uint8_t)byte;
        }
        size_t label_bytes = len - start - 1;
        if (label_bytes == 0 || label_bytes > DNS_LABEL_BYTES_MAX) {
            return 0;
        }
        wire[start] = (uint8_t)label_bytes;
    }
    wire[len] = 0;
    return len + 1;
}

const char *dns_name_decode(struct arena *a, const uint8_t *wire)
{
    char text[DNS_NAME_BYTES_MAX * 4];
    size_t len = 0;
    for (; wire[0] != 0; wire += 1 + wire[0]) {
        for (size_t i = 1; i <= wire[0]; i++) {
            uint8_t c = wire[i];
            if (c <= ' ' || c > '~' || c == '.' || c == '\\' || c == '"' || c == ';') {
                len += (size_t)snprintf(text + len, sizeof(text) - len, "\\%03u", c);
            } else {
                text[len++] = (char)c;
            }
        }
        text[len++] = '.';
    }
    return len == 0 ? "." : str_of_slice(a, slice_of(text, len));
}

const char *dns_name_parse(struct arena *a, const char *text)
{
    uint8_t wire[DNS_NAME_BYTES_MAX];
    return dns_name_encode(text, wire) > 0 ? str_lower(a, dns_name_decode(a, wire)) : NULL;
}

const char *dns_name_parent(const char *name)
{
    const char *dot = strchr(name, '.');
    return dot == name ? NULL : dot + (dot[1] != '\0');
}

bool dns_name_within(const char *name, const char *zone)
{
    if (zone[0] == '.') {
        return true;
    }
    size_t len = strlen(name);
    size_t zone_len = strlen(zone);
    return (len == zone_len || (len > zone_len && name[len - zone_len - 1] == '.')) &&
           str_eq(name + len - zone_len, zone);
}

const char *dns_name_match(const char *name, const char *const *zones)
{
    const char *best = NULL;
    for (; zones != NULL && *zones != NULL; zones++) {
        if (dns_name_within(name, *zones) && (best == NULL || strlen(*zones) > strlen(best))) {
            best = *zones;
        }
    }
    return best;
}

const char *dns_name_of_address(struct arena *a, const struct ip *ip, unsigned bits)
{
    struct bytes name = {0};
    for (unsigned i = bits / (ip->len == 4 ? 8 : 4); i-- > 0;) {
        if (ip->len == 4) {
            bytes_printf(&name, "%u.", ip->bytes[i]);
        } else {
            bytes_printf(&name, "%x.", i % 2 == 0 ? ip->bytes[i / 2] >> 4 : ip->bytes[i / 2] & 15);
        }
    }
    bytes_add_str(&name, ip->len == 4 ? "in-addr.arpa." : "ip6.arpa.");
    return str_take_bytes(a, &name);
}

bool dns_name_to_address(const char *name, struct ip *out)
{
    bool six = str_ends(name, ".ip6.arpa.");
    *out = (struct ip){.len = six ? 16 : 4};
    for (unsigned i = six ? 32 : 4; i-- > 0;) {
        char *end = NULL;
        unsigned long part = strtoul(name, &end, six ? 16 : 10);
        if (!isxdigit((unsigned char)name[0]) || *end != '.' || part > (six ? 15 : 255) ||
            (name[0] == '0' && end > name + 1)) {
            return false;
        }
        out->bytes[six ? i / 2 : i] |= (uint8_t)(six && i % 2 == 0 ? part << 4 : part);
        name = end + 1;
    }
    return str_eq(name, six ? "ip6.arpa." : "in-addr.arpa.");
}
