/* detour.c - see detour.h. */
#include "api/client/detour.h"

#include "base/ip.h"
#include "base/url.h"

const char *detour_between(struct arena *a, const char *advertised, const char *listening)
{
    const char *first = str_trim(a, str_or(str_split(a, advertised, ',')[0], ""));
    const struct url from = url_split(slice_str(first));
    const char *detour = NULL;
    STRINGS_EACH (text, from.host.has_port ? str_split(a, listening, ',') : NULL) {
        const struct url to = url_split(slice_str(str_trim(a, *text)));
        struct ip ip;
        if (slice_eq(to.host.whole, from.host.whole)) {
            return NULL;
        }
        if (detour == NULL && slice_eq(to.scheme, from.scheme) && ip_parse(to.host.name, &ip)) {
            /* A wildcard address listens in both families. */
            const char *target = ip_is_unspecified(&ip)
                                     ? str_printf(a, "127.0.0.1:%s", str_of_slice(a, to.host.port))
                                     : str_of_slice(a, to.host.whole);
            detour = str_printf(a, "%s:%s", str_of_slice(a, from.host.whole), target);
        }
    }
    return detour;
}

const char *detour_target(const char *detour, const char *url)
{
    const char *address = url_address(url);
    size_t len = strcspn(address, "/");
    return detour != NULL && strncmp(detour, address, len) == 0 && detour[len] == ':'
               ? detour + len + 1
               : NULL;
}
