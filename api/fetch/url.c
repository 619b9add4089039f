/* url.c - what a request needs of base/url.h, and no byte that could break its head. */
#include "api/fetch/url.h"

#include <ctype.h>

#include "base/url.h"

#define HOST_BYTES "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_"
#define PORT_HTTP 80u
#define PORT_HTTPS 443u

static bool parse_port(struct slice digits, uint16_t *out)
{
    unsigned port = 0;
    for (size_t i = 0; i < digits.len; i++) {
        if (!isdigit(digits.data[i]) || port > UINT16_MAX) {
            return false;
        }
        port = port * 10 + (unsigned)(digits.data[i] - '0');
    }
    *out = (uint16_t)port;
    return port > 0 && port <= UINT16_MAX;
}

bool fetch_address_parse(struct slice text, uint16_t default_port, struct fetch_address *out)
{
    struct url_host host = url_split_host(text);
    if (host.malformed || host.name.len == 0 || host.name.len >= FETCH_HOST_BYTES) {
        return false;
    }
    *out = (struct fetch_address){.port = default_port};
    memcpy(out->host, host.name.data, host.name.len);
    return strspn(out->host, host.bracketed ? HOST_BYTES ":" : HOST_BYTES) == host.name.len &&
           (host.port.len == 0 || parse_port(host.port, &out->port));
}

bool fetch_url_parse(const char *url, struct fetch_url *out)
{
    const struct url parts = url_split(slice_str(url));
    out->secure = url_scheme_is(&parts, "https");
    out->authority = parts.host.whole;
    if ((!out->secure && !url_scheme_is(&parts, "http")) || out->authority.len == 0 ||
        parts.user.data != NULL) {
        return false;
    }
    const char *target = (const char *)out->authority.data + out->authority.len;
    out->target = slice_of(target, strcspn(target, "#"));
    for (size_t i = 0; i < out->target.len; i++) {
        if (iscntrl(out->target.data[i]) || out->target.data[i] == ' ') {
            return false;
        }
    }
    return fetch_address_parse(out->authority, out->secure ? PORT_HTTPS : PORT_HTTP, &out->address);
}
