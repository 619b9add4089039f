/* url.c - absolute URLs and absolute paths, accepted and split as by Go's net/url. */
#include <ctype.h>
#include <stdlib.h>

#include "api/kube/cel/library.h"
#include "base/ip.h"
#include "base/utf8.h"

#define MARKS "-._~!$&'()*+,;=:%" /* allowed in every part */

enum part { SCHEME, USER, HOST, HOSTNAME, PORT, PATH, OPAQUE, QUERY, FRAGMENT, N_PARTS };

struct url {
    struct slice parts[N_PARTS];
};

static bool is_plain(char c, const char *marks)
{
    return isalnum((uint8_t)c) || (c != '\0' && strchr(marks, c) != NULL);
}

static size_t plain_length(const char *text, const char *marks)
{
    size_t n = 0;
    while (is_plain(text[n], marks)) {
        n++;
    }
    return n;
}

/* End `text` at the first `separator`, and return what follows. */
static char *cut(char *text, char separator)
{
    char *at = strchrnul(text, separator);
    if (*at != '\0') {
        *at++ = '\0';
    }
    return at;
}

static const char *unescape(struct arena *a, const char *text, bool in_query, struct slice *out)
{
    uint8_t *plain = xarena_alloc(a, strlen(text) + 1);
    *out = slice_of(plain, 0);
    for (const char *p = text; *p != '\0'; p++) {
        if (*p != '%') {
            plain[out->len++] = (uint8_t)(in_query && *p == '+' ? ' ' : *p);
        } else if (isxdigit((uint8_t)p[1]) && isxdigit((uint8_t)p[2])) {
            plain[out->len++] = (uint8_t)strtol((const char[]){p[1], p[2], '\0'}, NULL, 16);
            p += 2;
        } else {
            return str_printf(a, "invalid URL escape %s",
                              str_quote_slice(a, slice_of(p, strnlen(p, 3))));
        }
    }
    return NULL;
}

static const char *parse_host(struct arena *a, const char *host, struct url *url)
{
    const char *port = strrchr(host, *host == '[' ? ']' : ':');
    struct slice name = port != NULL ? slice_of(host, (size_t)(port - host)) : slice_str(host);
    if (*host == '[') {
        struct ip ip;
        if (port == NULL) {
            return "missing ']' in host";
        }
        if (!ip_parse(slice_of(host + 1, strcspn(host + 1, "%]")), &ip) ||
            (ip.len == 4 && !ip.mapped)) {
            return "invalid IP-literal";
        }
        name = slice_of(host + 1, name.len - 1);
        port++;
    }
    if (port != NULL && *port != '\0') {
        if (*port != ':' || port[1 + strspn(port + 1, "0123456789")] != '\0') {
            return str_printf(a, "invalid port %s after host", str_quote(a, port));
        }
        url->parts[PORT] = slice_str(port + 1);
    }
    for (const char *p = host; *p != '\0'; p++) {
        if (isascii(*p) && !is_plain(*p, MARKS "[]<>\"")) {
            return str_printf(a, "invalid character %s in host name",
                              str_quote_slice(a, slice_of(p, 1)));
        }
        if (*p == '%' && p[1] < '8' && !str_starts(p, "%25")) {
            return str_printf(a, "invalid URL escape \"%.3s\"", p);
        }
    }
    unescape(a, str_of_slice(a, name), false, &url->parts[HOSTNAME]);
    const char *fault = unescape(a, host, false, &url->parts[HOST]);
    return fault != NULL || utf8_valid(url->parts[HOST]) ? fault : "invalid UTF-8 in host name";
}

static const char *parse_authority(struct arena *a, char *authority, struct url *url)
{
    char *at = strrchr(authority, '@');
    const char *fault = parse_host(a, at != NULL ? at + 1 : authority, url);
    if (fault != NULL || at == NULL) {
        return fault;
    }
    *at = '\0';
    return authority[plain_length(authority, MARKS "@")] != '\0'
               ? "net/url: invalid userinfo"
               : unescape(a, authority, false, &url->parts[USER]);
}

/* A path keeps its spelling if that is valid, and is escaped again otherwise. */
static const char *parse_path(struct arena *a, const char *path, struct url *url)
{
    struct slice plain;
    const char *fault = unescape(a, path, false, &plain);
    if (fault == NULL && path[plain_length(path, MARKS "/@[]")] != '\0') {
        struct bytes out = {0};
        for (const uint8_t *p = plain.data; p < plain.data + plain.len; p++) {
            bytes_printf(&out, is_plain((char)*p, "-._~$&+,/:;=@") ? "%c" : "%%%02X", *p);
        }
        path = str_take_bytes(a, &out);
    }
    url->parts[PATH] = slice_str(path);
    return fault;
}

static const char *parse(struct arena *a, char *rest, struct url *url)
{
    if (*rest == '\0' || *rest == ':') {
        return *rest == ':' ? "missing protocol scheme" : "empty url";
    }
    bool has_scheme = isalpha((uint8_t)*rest) && rest[plain_length(rest, "+-.")] == ':';
    if (has_scheme) {
        const char *scheme = rest;
        rest = cut(rest, ':');
        url->parts[SCHEME] = slice_str(str_lower(a, scheme));
    } else if (*rest != '/' && !str_eq(rest, "*")) {
        return "invalid URI for request";
    }
    if (str_starts(rest, "//") && (has_scheme || rest[2] != '/')) {
        struct slice authority = slice_of(rest + 2, strcspn(rest + 2, "/?"));
        const char *fault = parse_authority(a, str_of_slice(a, authority), url);
        if (fault != NULL) {
            return fault;
        }
        rest += 2 + authority.len;
    }
    url->parts[FRAGMENT] = slice_str(cut(rest, '#'));
    url->parts[QUERY] = slice_str(cut(rest, '?'));
    if (has_scheme && *rest != '/') {
        url->parts[OPAQUE] = slice_str(rest);
        return NULL;
    }
    return parse_path(a, rest, url);
}

static const char *read_url(struct arena *a, struct slice text, struct url *url)
{
    const char *fault = NULL;
    for (size_t i = 0; i < text.len; i++) {
        fault = iscntrl(text.data[i]) ? "net/url: invalid control character in URL" : fault;
    }
    fault = fault != NULL ? fault : parse(a, str_of_slice(a, text), url);
    return fault != NULL ? str_printf(a, "parse %s: %s", str_quote_slice(a, text), fault) : NULL;
}

const char *cel_url_fault(struct cel_run *run, struct slice text)
{
    return read_url(run->arena, text, &(struct url){0});
}

static struct cel_value part_of(struct cel_value v, int part)
{
    return cel_string(((const struct url *)v.opaque)->parts[part]);
}

bool cel_url_equal(struct cel_run *run, struct cel_value x, struct cel_value y)
{
    for (int part = 0; part < N_PARTS; part++) {
        if (!cel_equal(run, part_of(x, part), part_of(y, part))) {
            return false;
        }
    }
    return true;
}

static struct cel_value to_url(const struct cel_call *call)
{
    struct url url = {0};
    const char *fault = read_url(call->run->arena, call->args[0].text, &url);
    return fault != NULL
               ? cel_errorf(call->run, "URL parse error during conversion from string: %s", fault)
               : cel_opaque(call->run, CEL_URL, &url, sizeof url);
}

static struct cel_value is_url(const struct cel_call *call)
{
    return cel_bool(cel_url_fault(call->run, call->args[0].text) == NULL);
}

static struct cel_value get_part(const struct cel_call *call)
{
    return part_of(call->args[0], call->variant);
}

/* Malformed pairs are left out. */
static struct cel_value get_query(const struct cel_call *call)
{
    struct cel_run *run = call->run;
    struct cel_value query = cel_collection_new(run, CEL_TYPE_OF(MAP));
    char *rest = str_of_slice(run->arena, part_of(call->args[0], QUERY).text);
    while (*rest != '\0' && cel_step(run, 1)) {
        char *pair = rest;
        rest = cut(pair, '&');
        struct slice key;
        struct slice text;
        if (*pair == '\0' || strchr(pair, ';') != NULL ||
            unescape(run->arena, cut(pair, '='), true, &text) != NULL ||
            unescape(run->arena, pair, true, &key) != NULL) {
            continue;
        }
        if (!utf8_valid(key) || !utf8_valid(text)) {
            return cel_error("invalid UTF-8 in URL query");
        }
        struct cel_value values;
        if (!cel_find(run, query, cel_string(key), &values)) {
            values = cel_collection_new(run, CEL_TYPE_OF(LIST));
            cel_insert(run, query, cel_string(key), values);
        }
        cel_append(run, values, cel_string(text));
    }
    return query;
}

const struct cel_function cel_url_functions[] = {
    {"url", "(string) URL", to_url, COST_COPY, 0},
    {"isURL", "(string) bool", is_url, COST_UNIT, 0},
    {"getScheme", "URL.() string", get_part, COST_UNIT, SCHEME},
    {"getHost", "URL.() string", get_part, COST_UNIT, HOST},
    {"getHostname", "URL.() string", get_part, COST_UNIT, HOSTNAME},
    {"getPort", "URL.() string", get_part, COST_UNIT, PORT},
    {"getEscapedPath", "URL.() string", get_part, COST_UNIT, PATH},
    {"getQuery", "URL.() map(string,list(string))", get_query, COST_UNIT, 0},
    {0},
};
