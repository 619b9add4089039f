/* url.c - see url.h. Syntax comes first, with the texts of Go's net/url, and then etcd's rules. */
#include "tools/pintle/url.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

#define HOST_PUNCTUATION "-_.~!$&'()*+,;=:[]<>\""

static bool starts_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

char *url_clean(const char *text, size_t len)
{
    while (len > 0 && isspace((unsigned char)*text)) {
        text++;
        len--;
    }
    while (len > 0 && isspace((unsigned char)text[len - 1])) {
        len--;
    }
    char *url = xstrndup(text, len);
    size_t scheme = strcspn(url, ":");
    for (size_t i = 0; i < scheme && starts_with(url + scheme, ":/"); i++) {
        url[i] = (char)tolower((unsigned char)url[i]);
    }
    if ((starts_with(url, "unix:") || starts_with(url, "unixs:")) &&
        !starts_with(url + scheme, "://")) {
        char *full = xasprintf("%.*s://%s", (int)scheme, url, url + scheme + 1);
        free(url);
        return full;
    }
    return url;
}

bool url_host_is_ip(const char *host, size_t len)
{
    bool bracketed = len >= 2 && host[0] == '[' && host[len - 1] == ']';
    char *text = bracketed ? xstrndup(host + 1, len - 2) : xstrndup(host, len);
    if (bracketed) {
        text[strcspn(text, "%")] = '\0'; /* the zone */
    }
    struct in6_addr address;
    bool is_ip = inet_pton(bracketed ? AF_INET6 : AF_INET, text, &address) == 1;
    free(text);
    return is_ip;
}

/* `host` has `n` bytes, with its port. */
static enum err check_host(const char *url, const char *host, size_t n, struct err_ctx *ec)
{
    const char *end = host + n;
    bool bracketed = host[0] == '[';
    const char *port = memrchr(host, bracketed ? ']' : ':', n);
    if (bracketed && port == NULL) {
        return err_set(ec, ERR_INVALID, "parse \"%s\": missing ']' in host", url);
    }
    port = port == NULL ? end : port + (bracketed ? 1 : 0);
    if (port < end && (*port != ':' || port + 1 + strspn(port + 1, "0123456789") < end)) {
        return err_set(ec, ERR_INVALID, "parse \"%s\": invalid port \"%.*s\" after host", url,
                       (int)(end - port), port);
    }
    for (const char *p = host; p < port; p++) {
        unsigned char c = (unsigned char)*p;
        if (c == '%' && !bracketed) {
            return err_set(ec, ERR_INVALID, "parse \"%s\": invalid URL escape \"%.3s\"", url, p);
        }
        if (c < 0x80 && c != '%' && !isalnum(c) && strchr(HOST_PUNCTUATION, c) == NULL) {
            return err_set(ec, ERR_INVALID, "parse \"%s\": invalid character \"%c\" in host name",
                           url, c);
        }
    }
    if (bracketed && !url_host_is_ip(host, (size_t)(port - host))) {
        return err_set(ec, ERR_INVALID,
                       "parse \"%s\": invalid host: only an IPv6 address stands in brackets", url);
    }
    if (port == end || (!bracketed && host + strcspn(host, ":[]") < port)) {
        return err_set(ec, ERR_INVALID, "URL address does not have the form \"host:port\": %s%s",
                       url, port == end ? "" : " (write an IPv6 address in brackets)");
    }
    return OK;
}

enum err url_check(const char *url, struct err_ctx *ec)
{
    for (const char *p = url; *p != '\0'; p++) {
        if (iscntrl((unsigned char)*p)) {
            return err_set(ec, ERR_INVALID,
                           "parse \"%s\": net/url: invalid control character in URL", url);
        }
    }
    if (url[0] == ':') {
        return err_set(ec, ERR_INVALID, "parse \"%s\": missing protocol scheme", url);
    }
    if (!isalpha((unsigned char)url[0]) && url[strcspn(url, ":/")] == ':') {
        return err_set(ec, ERR_INVALID,
                       "parse \"%s\": first path segment in URL cannot contain colon", url);
    }
    if (starts_with(url, "unix://") || starts_with(url, "unixs://")) {
        return OK;
    }
    if (!starts_with(url, "http:") && !starts_with(url, "https:")) {
        return err_set(ec, ERR_INVALID, "URL scheme must be http, https, unix, or unixs: %s", url);
    }
    const char *rest = strchr(url, ':');
    const char *host = starts_with(rest, "://") ? rest + 3 : "";
    const char *end = host + strcspn(host, "/");
    const char *user_end = memrchr(host, '@', (size_t)(end - host));
    host = user_end != NULL ? user_end + 1 : host;
    enum err e = check_host(url, host, (size_t)(end - host), ec);
    if (e == OK && *end != '\0') {
        return err_set(ec, ERR_INVALID, "URL must not contain a path: %s", url);
    }
    return e;
}
