/* url.c - URLs as in RFC 3986, as far as HTTP needs them. */
#include "api/fetch/url.h"

#include <ctype.h>
#include <strings.h>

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

static bool is_host_byte(uint8_t c, bool bracketed)
{
    return isalnum(c) || c == '.' || c == '-' || c == '_' || (bracketed && c == ':');
}

bool fetch_address_parse(struct slice text, uint16_t default_port, struct fetch_address *out)
{
    bool bracketed = text.len > 0 && text.data[0] == '[';
    size_t at = bracketed ? 1 : 0;
    size_t len = 0;
    while (at < text.len && len < FETCH_HOST_BYTES - 1 && is_host_byte(text.data[at], bracketed)) {
        out->host[len++] = (char)text.data[at++];
    }
    out->host[len] = '\0';
    out->port = default_port;
    if (len == 0 || (bracketed && (at == text.len || text.data[at++] != ']'))) {
        return false;
    }
    if (at < text.len && text.data[at++] != ':') {
        return false;
    }
    return at == text.len || parse_port(slice_of(text.data + at, text.len - at), &out->port);
}

bool fetch_url_parse(const char *url, struct fetch_url *out)
{
    out->secure = strncasecmp(url, "https://", strlen("https://")) == 0;
    if (!out->secure && strncasecmp(url, "http://", strlen("http://")) != 0) {
        return false;
    }
    const char *authority = url + strlen(out->secure ? "https://" : "http://");
    out->authority = slice_of(authority, strcspn(authority, "/?#"));
    const char *target = authority + out->authority.len;
    out->target = slice_of(target, strcspn(target, "#"));
    for (size_t i = 0; i < out->target.len; i++) {
        if (iscntrl(out->target.data[i]) || out->target.data[i] == ' ') {
            return false;
        }
    }
    return fetch_address_parse(out->authority, out->secure ? PORT_HTTPS : PORT_HTTP, &out->address);
}
