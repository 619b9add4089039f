/* settings.c - check the texts that end up in rules. */
#include "node/proxy/settings.h"

#include <net/if.h>

#include "base/ip.h"

#define INTERFACE_LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.@+"

static enum err check_ranges(const char *const *ranges, const char *const *keywords,
                             const char *what, struct err_ctx *ec)
{
    for (; ranges != NULL && *ranges != NULL; ranges++) {
        struct cidr range;
        if (!str_in(*ranges, keywords) && !cidr_parse(slice_str(*ranges), &range)) {
            return err_set(ec, ERR_INVALID, "%s: \"%s\" must be a valid CIDR", what, *ranges);
        }
    }
    return OK;
}

enum err svc_settings_check(const struct svc_settings *settings, struct err_ctx *ec)
{
    const char *name = settings->pod_interface;
    if (name != NULL) {
        size_t len = strspn(name, INTERFACE_LETTERS);
        if (len == 0 || len >= IFNAMSIZ || !str_in(name + len, STRINGS("", "*"))) {
            return err_set(ec, ERR_INVALID, "detectLocal: \"%s\" is no interface name", name);
        }
    }
    enum err e = check_ranges(settings->pod_ranges, NULL, "clusterCIDR", ec);
    return e != OK ? e
                   : check_ranges(settings->node_port_ranges,
                                  STRINGS("primary", "localhost", "all"), "nodePortAddresses", ec);
}
