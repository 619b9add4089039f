/* endpoints.c - Endpoints. */
#include "api/kube/rules/core/core.h"

static const char *const address_lists[] = {"addresses", "notReadyAddresses", NULL};

static void check_address(const struct check *c)
{
    check_ip(c, "ip", IP_UNAMBIGUOUS);
    check_name_optional(c, "hostname", NAME_DNS_LABEL);
    check_name_optional(c, "nodeName", NAME_DNS_SUBDOMAIN);
    check_endpoint_ip(c, "ip");
}

static void check_subset(const struct check *c)
{
    if (val_count(c->v, "addresses") + val_count(c->v, "notReadyAddresses") == 0) {
        cause_required(c, "", "must specify `addresses` or `notReadyAddresses`");
    }
    STRINGS_EACH (list, address_lists) {
        check_all(c, *list, check_address);
    }
    CHECK_EACH (port, c, "ports") {
        if (val_has(port->v, "name") || val_count(c->v, "ports") > 1) {
            check_name_required(port, "name", NAME_DNS_LABEL);
        }
        check_port(port, "port");
        check_enum_required(port, "protocol", STRINGS(PROTOCOLS));
        check_name_optional(port, "appProtocol", NAME_QUALIFIED);
    }
}

void core_validate_endpoints(const struct check *c)
{
    if (!check_is_update(c) || check_changed(c, "subsets")) {
        check_all(c, "subsets", check_subset);
    }
}

void core_warn_endpoints(const struct check *c)
{
    CHECK_EACH (subset, c, "subsets") {
        STRINGS_EACH (list, address_lists) {
            CHECK_EACH (address, subset, *list) {
                check_warn_ip(address, "ip");
            }
        }
    }
}
