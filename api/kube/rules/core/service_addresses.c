/* service_addresses.c - the cluster IPs and IP families of a Service.
 *
 * A service may gain or release a second family. What it keeps may not change. */
#include "api/kube/rules/core/core.h"
#include "base/ip.h"

static bool check_spellings(const struct check *ips)
{
    bool valid = true;
    CHECK_EACH (ip, ips, "") {
        if (ip->index == 0 && val_str_is(ip->v, "", "None")) {
            valid &=
                check_that(ips, "", ips->v->len == 1, "'None' must be the first and only value");
        } else {
            valid &= check_ip(ip, "", IP_UNAMBIGUOUS);
        }
    }
    check_that(ips, "", val_count(ips->v, "") <= 2, "may only hold up to 2 values");
    return valid;
}

static void check_families_match(const struct check *ips, const struct val *families)
{
    const struct val *family = val_first(families);
    struct dict seen = {.arena = ips->arena};
    VAL_EACH (ip, ips->v) {
        dict_add(&seen, slice_str(ip_family_of(val_str(ip, ""))));
    }
    check_that(ips, "", val_count(ips->v, "") < 2 || seen.n == 2,
               "may specify no more than one IP for each IP family");
    CHECK_EACH (ip, ips, "") {
        const char *expected = val_str(family, "");
        if (str_in(expected, STRINGS("IPv4", "IPv6")) &&
            !str_eq(expected, ip_family_of(val_str(ip->v, "")))) {
            cause_invalid(ip, "", "expected an %s value as indicated by `ipFamilies[%zu]`",
                          expected, ip->index);
        }
        family = family != NULL ? family->next : NULL;
    }
}

void check_service_addresses(const struct check *c)
{
    const struct check *spec = CHECK_AT(c, "spec");
    const struct check *ips = CHECK_AT(spec, "clusterIPs");
    if (val_str_is(spec->v, "type", "ExternalName")) {
        return;
    }
    if (val_slice(spec->v, "clusterIP").len == 0) {
        check_that(ips, "", val_first(ips->v) == NULL,
                   "must be empty when `clusterIP` is not specified");
    } else if (check_required(ips, "")) {
        check_that(ips, "", val_equal(val_first(ips->v), val_get(spec->v, "clusterIP")),
                   "first value must match `clusterIP`");
    }
    struct dict families = {.arena = c->arena};
    CHECK_EACH (family, spec, "ipFamilies") {
        check_enum(family, "", STRINGS("IPv4", "IPv6"));
        check_unique(family, "", &families);
    }
    check_enum_optional(spec, "ipFamilyPolicy",
                        STRINGS("PreferDualStack", "RequireDualStack", "SingleStack"));
    if (check_spellings(ips) && !core_service_is_headless(spec->v)) {
        check_families_match(ips, val_get(spec->v, "ipFamilies"));
    }
}

static void check_kept(const struct check *spec, const char *path, const char *noun)
{
    const struct check *list = CHECK_AT(spec, path);
    size_t n = val_count(list->v, "");
    size_t n_old = val_count(list->old, "");
    CHECK_EACH (element, list, "") {
        if (element->old != NULL && !val_equal(element->v, element->old)) {
            cause_invalid_val(element, "", list->v, "may not change once set");
        }
    }
    if (n == 0 && n_old > 0) {
        cause_invalid_val(list, "[0]", list->v, "primary %s can not be unset", noun);
    } else if (n < n_old && !val_str_is(spec->v, "ipFamilyPolicy", "SingleStack")) {
        cause_invalid(spec, "ipFamilyPolicy",
                      "must be set to 'SingleStack' when releasing the secondary %s", noun);
    }
}

void core_check_service_address_update(const struct check *spec)
{
    check_kept(spec, "clusterIPs", "clusterIP");
    if (!core_service_is_headless(spec->v) && !core_service_is_headless(spec->old)) {
        check_kept(spec, "ipFamilies", "ipFamily");
    }
}
