/* url.c - see url.h. Syntax comes first, with the texts of Go's net/url, and then etcd's rules. */
#include "tools/pintle/url.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/text.h"
#include "base/url.h"
#include "base/url_socket.h"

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
    for (size_t i = 0; i < scheme && str_starts(url + scheme, ":/"); i++) {
        url[i] = (char)tolower((unsigned char)url[i]);
    }
    if (url_is_socket(url) && !str_starts(url + scheme, "://")) {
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

enum err url_check(const char *text, struct err_ctx *ec)
{
    /* A socket's name is no host and no path: only control characters are refused. */
    bool is_socket = url_is_socket(text);
    for (const char *p = text; *p != '\0'; p++) {
        is_socket = is_socket && !iscntrl((unsigned char)*p);
    }
    struct url url;
    if (is_socket) {
        return OK;
    }
    if (url_parse(slice_str(text), URL_OF_MEMBER, &url, ec) != OK) {
        return err_wrap(ec, ERR_INVALID, "parse \"%s\"", text);
    }
    if (!str_starts(text, "http:") && !str_starts(text, "https:")) {
        return err_set(ec, ERR_INVALID, "URL scheme must be http, https, unix, or unixs: %s", text);
    }
    if (!url_host_has_form(&url.host)) {
        return err_set(ec, ERR_INVALID, "URL address does not have the form \"host:port\": %s%s",
                       text, url.host.has_port ? " (write an IPv6 address in brackets)" : "");
    }
    if (url.path.data != NULL || url.query.data != NULL || url.fragment.data != NULL) {
        return err_set(ec, ERR_INVALID, "URL must not contain a path: %s", text);
    }
    return OK;
}
