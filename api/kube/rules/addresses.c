/* addresses.c - checks and warnings for IP addresses and ranges. */
#include "api/kube/rules/check.h"
#include "base/ip.h"

static bool is_stored(const struct check *c, const char *path)
{
    return val_has(c->old, path) && val_equal(val_at(c->v, path), val_at(c->old, path));
}

static bool check_canonical(const struct check *c, const char *path, const char *canonical)
{
    bool ok = val_str_is(c->v, path, canonical);
    if (!ok) {
        cause_invalid(c, path, "must be in canonical form (\"%s\")", canonical);
    }
    return ok;
}

bool check_ip(const struct check *c, const char *path, enum ip_spelling spelling)
{
    struct ip ip = {0};
    if (spelling == IP_UNAMBIGUOUS && is_stored(c, path)) {
        return true;
    }
    return check_that(c, path, ip_parse(val_slice(c->v, path), &ip),
                      "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)") &&
           check_that(c, path, !ip.leading_zeros, "must not have leading 0s") &&
           check_that(c, path, !ip.mapped, "must not be an IPv4-mapped IPv6 address") &&
           (spelling == IP_UNAMBIGUOUS || check_canonical(c, path, ip_text(c->arena, &ip)));
}

bool check_cidr(const struct check *c, const char *path, enum ip_spelling spelling)
{
    struct cidr range = {0};
    if (spelling == IP_UNAMBIGUOUS && is_stored(c, path)) {
        return true;
    }
    return check_that(c, path, cidr_parse(val_slice(c->v, path), &range),
                      "must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)") &&
           check_that(c, path, !range.ip.leading_zeros,
                      "must not have leading 0s in IP or prefix length") &&
           check_that(c, path, !range.ip.mapped, "must not have an IPv4-mapped IPv6 address") &&
           check_that(c, path, !cidr_has_host_bits(&range),
                      "must not have bits set beyond the prefix length") &&
           (spelling == IP_UNAMBIGUOUS || check_canonical(c, path, cidr_text(c->arena, &range)));
}

bool check_endpoint_ip(const struct check *c, const char *path)
{
    struct ip ip = {0};
    if (!check_that(c, path, ip_parse(val_slice(c->v, path), &ip), "must be a valid IP address")) {
        return false;
    }
    if (ip_is_unspecified(&ip)) {
        cause_invalid(c, path, "may not be unspecified (%s)", val_str(c->v, path));
        return false;
    }
    return check_that(c, path, !ip_is_loopback(&ip),
                      "may not be in the loopback range (127.0.0.0/8, ::1/128)") &&
           check_that(c, path, !ip_is_link_local(&ip),
                      "may not be in the link-local range (169.254.0.0/16, fe80::/10)") &&
           check_that(c, path, !ip_is_link_local_multicast(&ip),
                      "may not be in the link-local multicast range (224.0.0.0/24, ff02::/10)");
}

void check_warn_ip(const struct check *c, const char *path)
{
    const char *text = val_str(c->v, path);
    struct ip ip;
    if (!ip_parse(slice_str(text), &ip)) {
        return;
    }
    if (ip.leading_zeros || ip.mapped) {
        check_warn(c, path, "non-standard IP address \"%s\" is invalid: use \"%s\"", text,
                   ip_text(c->arena, &ip));
    } else if (ip.len == 16 && !str_eq(text, ip_text(c->arena, &ip))) {
        check_warn(c, path, "IPv6 address \"%s\" should be in RFC 5952 canonical format (\"%s\")",
                   text, ip_text(c->arena, &ip));
    }
}

void check_warn_cidr(const struct check *c, const char *path)
{
    const char *text = val_str(c->v, path);
    struct cidr range;
    if (!cidr_parse(slice_str(text), &range)) {
        return;
    }
    const char *network = cidr_text(c->arena, &range);
    if (cidr_has_host_bits(&range)) {
        check_warn(
            c, path,
            "CIDR value \"%s\" is ambiguous in this context (should be \"%s\" or \"%s/%d\"?)", text,
            network, ip_text(c->arena, &range.ip), range.ip.len * 8);
    }
    if (range.ip.leading_zeros || range.ip.mapped) {
        check_warn(c, path, "non-standard CIDR value \"%s\" is invalid: use \"%s\"", text, network);
    } else if (!cidr_has_host_bits(&range) && !str_eq(text, network)) {
        check_warn(c, path,
                   "IPv6 CIDR value \"%s\" should be in RFC 5952 canonical format (\"%s\")", text,
                   network);
    }
}
