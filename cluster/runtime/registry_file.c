/* registry_file.c - see registry_file.h. The parser walks the document once. It goes on after an
 * error, and reports the first one. */
#include "cluster/runtime/registry_file.h"

#include <ctype.h>

#include "api/kube/object/json.h"
#include "api/kube/object/yaml.h"
#include "base/env_file.h"
#include "base/ip.h"
#include "base/linked.h"
#include "base/url.h"
#include "base/utf8.h"

#define ALNUM "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
#define PATH_BYTES ALNUM "._~-/"
#define HOST_BYTES_MAX 240u /* because the host becomes the name of a folder */
#define KEY_BYTES_SHOWN 40u

struct reader {
    struct arena *a;
    const char *error;
};

static PRINTF_LIKE(3, 4) void fail(struct reader *r, const char *place, const char *fmt, ...)
{
    if (r->error == NULL) {
        const char *cause = NULL;
        STR_FORMAT_ARGUMENTS(cause, r->a, fmt);
        r->error = place[0] != '\0' ? str_printf(r->a, "%s: %s", place, cause) : cause;
    }
}

static bool consists_of(const char *text, const char *bytes)
{
    return text[strspn(text, bytes)] == '\0';
}

static const char *below(struct reader *r, const char *place, const char *key)
{
    return place[0] != '\0' ? str_printf(r->a, "%s.%s", place, key) : key;
}

/* Returns `v` if it is a map or list, as `type` asks. It returns NULL for a YAML null, and once any
 * error has been found. */
static const struct val *collection(struct reader *r, const char *place, const struct val *v,
                                    enum val_type type)
{
    if (v == NULL || v->type == VAL_NULL) {
        return NULL;
    }
    if (v->type != type) {
        fail(r, place, type == VAL_MAP ? "must be a map" : "must be a list");
    } else if (v->len > REGISTRY_ENTRIES_MAX) {
        fail(r, place, "has more than %u entries", REGISTRY_ENTRIES_MAX);
    }
    return r->error == NULL ? v : NULL;
}

/* Checks that the map `v` has only the `known` keys. An unknown key in `auth` may be the tail of an
 * unquoted password, so the error does not show it. */
static const struct val *fields(struct reader *r, const char *place, const struct val *v,
                                const char *const *known)
{
    VAL_EACH (member, collection(r, place, v, VAL_MAP)) {
        if (!str_in(member->key, known)) {
            bool shown = !str_ends(place, ".auth") && member->key_len <= KEY_BYTES_SHOWN &&
                         consists_of(member->key, ALNUM "._-");
            fail(r, place, "unknown key%s%s; the keys here are %s", shown ? " " : "",
                 shown ? member->key : "", str_join(r->a, known, ", "));
        }
    }
    return r->error == NULL ? v : NULL;
}

static const char *plain_text(struct reader *r, const char *place, struct slice text)
{
    bool is_plain = utf8_valid(text);
    for (size_t i = 0; i < text.len; i++) {
        is_plain = is_plain && text.data[i] >= ' ' && text.data[i] != 0x7f;
    }
    if (!is_plain) {
        fail(r, place, "contains a line break, a control character or invalid UTF-8");
    } else if (text.len > REGISTRY_VALUE_BYTES_MAX) {
        fail(r, place, "is longer than 16 KiB");
    }
    return is_plain ? str_of_slice(r->a, text) : "";
}

static const char *scalar(struct reader *r, const char *place, const struct val *v)
{
    if (v == NULL || v->type == VAL_NULL) {
        return "";
    }
    if (v->type >= VAL_LIST) {
        fail(r, place, "must be a text");
        return "";
    }
    return v->type == VAL_STRING ? plain_text(r, place, val_slice(v, "")) : kube_json_text(r->a, v);
}

static const char *text_at(struct reader *r, const char *place, const struct val *map,
                           const char *key)
{
    return scalar(r, below(r, place, key), val_get(map, key));
}

static bool is_port(const struct url_host *host, struct arena *a)
{
    int64_t port = 0;
    return !host->has_port || (str_to_int(str_of_slice(a, host->port), &port) && port > 0 &&
                               port <= UINT16_MAX && isdigit(host->port.data[0]));
}

static bool is_loopback(struct slice name)
{
    struct ip ip;
    return slice_eq(name, slice_str("localhost")) || (ip_parse(name, &ip) && ip_is_loopback(&ip));
}

/* Parses [SCHEME://]HOST[:PORT][/PATH], and drops slashes at the end of the path. */
static struct registry_endpoint address(struct reader *r, const char *place, const char *text)
{
    struct arena *a = r->a;
    const char *rest = url_address(text);
    const char *host = str_of_slice(a, slice_of(rest, strcspn(rest, "/")));
    char *path = str_copy(a, rest + strlen(host));
    for (size_t n = strlen(path); n > 0 && path[n - 1] == '/'; n--) {
        path[n - 1] = '\0';
    }
    const char *scheme = str_lower(a, str_of_slice(a, slice_of(text, (size_t)(rest - text))));
    const struct url_host parts = url_split_host(slice_str(host));
    if (strchr(rest, '@') != NULL) {
        fail(r, place, "a user and password belong under configs, in auth");
    } else if (host[0] == '[') { /* containerd 1's TOML parser fails on the bracket */
        fail(r, place, "containerd cannot take an IPv6 address here; give it a name in /etc/hosts");
    } else if (!str_in(scheme, STRINGS("", "http://", "https://"))) {
        fail(r, place, "the scheme must be http or https");
    } else if (!isalnum((uint8_t)host[0]) || strlen(host) > HOST_BYTES_MAX ||
               !consists_of(str_of_slice(a, parts.name), ALNUM "._-") || !is_port(&parts, a) ||
               !consists_of(path, PATH_BYTES)) {
        fail(r, place, "must have the form HOST[:PORT], or https://HOST[:PORT][/PATH]");
    }
    bool is_local = is_loopback(parts.name) && parts.has_port && !str_ends(host, ":443");
    return (struct registry_endpoint){.secure = scheme[0] != '\0' ? str_eq(scheme, "https://")
                                                                  : !is_local,
                                      .host = host,
                                      .path = path};
}

static const char *place_of_entry(struct reader *r, const char *section, const struct val *entry)
{
    bool shown = strchr(entry->key, '@') == NULL && entry->key_len <= HOST_BYTES_MAX;
    return below(r, section, shown ? str_quote(r->a, entry->key) : "(a key)");
}

/* Unlike that of k3s, stock containerd cannot rewrite image names. It can only put a path in front
 * of every name, so only a rule of that form is accepted. Returns that path with a leading slash,
 * or "". */
static const char *rewrite_prefix(struct reader *r, const char *place, const struct val *rules)
{
    const struct val *rule = val_first(collection(r, place, rules, VAL_MAP));
    if (rule == NULL) {
        return "";
    }
    const char *pattern = rule->key + (rule->key[0] == '^');
    const char *result = scalar(r, place, rule);
    const char *prefix = str_of_slice(r->a, slice_of(result, strcspn(result, "$")));
    if (rule->next != NULL || !str_in(pattern, STRINGS("(.*)", "(.*)$", "(.+)", "(.+)$")) ||
        !str_in(result + strlen(prefix), STRINGS("$1", "${1}")) || !str_ends(prefix, "/") ||
        !isalnum((uint8_t)prefix[0]) || !consists_of(prefix, PATH_BYTES)) {
        fail(r, place,
             "containerd can only put a prefix before all names. Write one rule such as "
             "\"(.*)\": \"PREFIX/$1\", or name the mirror's images in the pods");
        return "";
    }
    return str_printf(r->a, "/%.*s", (int)strlen(prefix) - 1, prefix);
}

static const char *api_host(const char *host)
{
    return str_eq(host, "docker.io") ? "registry-1.docker.io" : host;
}

static bool is_listed(const struct registry_endpoint *list, const struct registry_endpoint *e)
{
    LINKED_EACH (other, list) {
        if (other->secure == e->secure && str_eq(other->host, e->host) &&
            str_eq(other->path, e->path)) {
            return true;
        }
    }
    return false;
}

/* An endpoint that is the registry's own address gets no rewrite. At the end of the list it is left
 * out, because containerd tries the registry last anyway. */
static void read_mirror(struct reader *r, const char *place, const struct val *entry,
                        struct registry_mirror *mirror)
{
    entry = fields(r, place, entry, STRINGS("endpoint", "rewrite"));
    const char *prefix = rewrite_prefix(r, below(r, place, "rewrite"), val_get(entry, "rewrite"));
    const struct registry_endpoint own = {NULL, true, api_host(mirror->registry), "/v2"};
    struct registry_endpoint **tail = &mirror->endpoints;
    const char *list = below(r, place, "endpoint");
    bool has_mirror = false;
    size_t i = 0;
    VAL_EACH (item, collection(r, list, val_get(entry, "endpoint"), VAL_LIST)) {
        const char *at = str_printf(r->a, "%s[%zu]", list, i++);
        struct registry_endpoint found = address(r, at, scalar(r, at, item));
        found.host = api_host(found.host);
        found.path = found.path[0] != '\0' ? found.path : "/v2";
        bool is_own = is_listed(&own, &found);
        has_mirror = has_mirror || !is_own;
        found.path = is_own ? found.path : str_printf(r->a, "%s%s", found.path, prefix);
        if (!is_listed(mirror->endpoints, &found) && (!is_own || item->next != NULL)) {
            LINKED_APPEND(endpoint, r->a, tail);
            *endpoint = found;
        }
    }
    if (prefix[0] != '\0' && !has_mirror) {
        fail(r, below(r, place, "rewrite"), "needs an endpoint other than the registry itself");
    }
}

static void read_mirrors(struct reader *r, const struct val *section, struct registry_mirror **tail)
{
    VAL_EACH (entry, collection(r, "mirrors", section, VAL_MAP)) {
        const char *place = place_of_entry(r, "mirrors", entry);
        if (!str_eq(entry->key, REGISTRY_ANY) &&
            !str_eq(address(r, place, entry->key).host, entry->key)) {
            fail(r, place, "name the registry as images do, without a scheme or a path");
        }
        LINKED_APPEND(mirror, r->a, tail);
        mirror->registry = entry->key;
        read_mirror(r, place, entry, mirror);
    }
}

/* Google's registries take a whole JSON file as the password. Its line breaks are only white space
 * there, so they become spaces and are not refused. */
static const char *password_at(struct reader *r, const char *place, const struct val *auth)
{
    const struct slice given = val_slice(auth, "password");
    if (given.len == 0 || given.data[0] != '{') {
        return text_at(r, place, auth, "password");
    }
    uint8_t *line = xarena_alloc(r->a, given.len);
    for (size_t i = 0; i < given.len; i++) {
        line[i] = isspace(given.data[i]) ? (uint8_t)' ' : given.data[i];
    }
    return plain_text(r, below(r, place, "password"), slice_of(line, given.len));
}

static void read_auth(struct reader *r, const struct val *auth, struct registry_config *c)
{
    const char *place = below(r, c->place, "auth");
    auth = fields(r, place, auth, STRINGS("username", "password", "auth", "identity_token"));
    c->username = text_at(r, place, auth, "username");
    c->password = password_at(r, place, auth);
    c->auth = text_at(r, place, auth, "auth");
    c->identity_token = text_at(r, place, auth, "identity_token");
    struct slice pair = {0};
    if ((c->username[0] == '\0') != (c->password[0] == '\0')) {
        fail(r, place,
             "needs both username and password; quote a password that has special characters");
    } else if (c->auth[0] != '\0' &&
               (!str_unbase64(r->a, slice_str(c->auth), BASE64_PADDED, &pair) ||
                memchr(pair.data, ':', pair.len) == NULL)) {
        fail(r, below(r, place, "auth"), "must be USER:PASSWORD in base64");
    } else if (str_eq(c->host, REGISTRY_ANY) &&
               (c->username[0] != '\0' || c->auth[0] != '\0' || c->identity_token[0] != '\0')) {
        fail(r, place, "would go to every registry; name the host that it is for");
    }
}

static const char *file_at(struct reader *r, const char *place, const struct val *map,
                           const char *key)
{
    const char *path = text_at(r, place, map, key);
    if (path[0] != '\0' && path[0] != '/') {
        fail(r, below(r, place, key), "must be an absolute path");
    }
    return path;
}

static void read_tls(struct reader *r, const struct val *tls, struct registry_config *c)
{
    const char *place = below(r, c->place, "tls");
    tls =
        fields(r, place, tls, STRINGS("ca_file", "cert_file", "key_file", "insecure_skip_verify"));
    c->ca_file = file_at(r, place, tls, "ca_file");
    c->cert_file = file_at(r, place, tls, "cert_file");
    c->key_file = file_at(r, place, tls, "key_file");
    const char *skips = str_lower(r->a, text_at(r, place, tls, "insecure_skip_verify"));
    c->skips_verify = str_in(skips, STRINGS("true", "yes", "on", "y"));
    if (!c->skips_verify && !str_in(skips, STRINGS("", "false", "no", "off", "n"))) {
        fail(r, below(r, place, "insecure_skip_verify"), "must be true or false");
    } else if (c->key_file[0] != '\0' && c->cert_file[0] == '\0') {
        fail(r, place, "key_file needs cert_file");
    }
}

static void read_configs(struct reader *r, const struct val *section, struct registry_config **list)
{
    struct registry_config **tail = list;
    VAL_EACH (entry, collection(r, "configs", section, VAL_MAP)) {
        const char *place = place_of_entry(r, "configs", entry);
        const struct registry_endpoint named =
            str_eq(entry->key, REGISTRY_ANY)
                ? (struct registry_endpoint){.host = REGISTRY_ANY, .path = ""}
                : address(r, place, entry->key);
        if (!str_in(named.path, STRINGS("", "/v1", "/v2"))) {
            fail(r, place, "settings apply to a whole host; leave the path out");
        }
        LINKED_EACH (other, *list) {
            if (str_eq(other->host, named.host)) {
                fail(r, place, "names the same host as %s", other->place);
            }
        }
        LINKED_APPEND(config, r->a, tail);
        config->host = named.host;
        config->place = place;
        const struct val *parts = fields(r, place, entry, STRINGS("auth", "tls"));
        read_auth(r, val_get(parts, "auth"), config);
        read_tls(r, val_get(parts, "tls"), config);
    }
}

/* Checks a proxy's URL. Go programs such as containerd silently use no proxy if they cannot parse
 * it. */
static const char *proxy_url(struct reader *r, const char *place, const char *text)
{
    if (text[0] == '\0') {
        return "";
    }
    text = strstr(text, "://") != NULL ? text : str_printf(r->a, "http://%s", text);
    struct url url;
    if (url_parse(slice_str(text), URL_ANY, &url, NULL) != OK || url.host.name.len == 0 ||
        !is_port(&url.host, r->a) || url.path.len > 1 || url.query.data != NULL ||
        url.fragment.data != NULL ||
        !(url_scheme_is(&url, "http") || url_scheme_is(&url, "https") ||
          url_scheme_is(&url, "socks5") || url_scheme_is(&url, "socks5h"))) {
        fail(r, place,
             "must have the form http://[USER:PASSWORD@]HOST[:PORT], with %%XX for special "
             "characters in the password");
    }
    return text;
}

static struct registry_proxy *read_proxy(struct reader *r, const struct val *section)
{
    section = fields(r, "proxy", section, STRINGS("http_proxy", "https_proxy", "no_proxy"));
    if (!val_is(section, VAL_MAP)) {
        return NULL;
    }
    struct registry_proxy *proxy = xarena_alloc(r->a, sizeof(*proxy));
    proxy->http = proxy_url(r, "proxy.http_proxy", text_at(r, "proxy", section, "http_proxy"));
    proxy->https = proxy_url(r, "proxy.https_proxy", text_at(r, "proxy", section, "https_proxy"));
    const struct val *exempt = val_get(section, "no_proxy");
    if (proxy->http[0] == '\0' && proxy->https[0] == '\0' &&
        (val_first(exempt) != NULL || val_slice(exempt, "").len > 0)) {
        fail(r, "proxy", "no_proxy needs http_proxy or https_proxy");
    }
    if (!val_is(exempt, VAL_LIST)) {
        proxy->exempt = scalar(r, "proxy.no_proxy", exempt);
        return proxy;
    }
    struct bytes joined = {0};
    VAL_EACH (item, collection(r, "proxy.no_proxy", exempt, VAL_LIST)) {
        bytes_printf(&joined, "%s%s", joined.len > 0 ? "," : "", scalar(r, "proxy.no_proxy", item));
    }
    proxy->exempt = plain_text(r, "proxy.no_proxy", slice_str(str_take_bytes(r->a, &joined)));
    return proxy;
}

/* The message for a YAML syntax error. Some of the parser's messages quote a part of the document,
 * which may be a password, so those are replaced. */
static const char *syntax_error(struct arena *a, const char *error)
{
    if (strstr(error, "unknown anchor") != NULL) {
        return "a value begins with *, so it needs quotes";
    }
    if (strstr(error, "cannot decode") != NULL || strstr(error, "invalid map key") != NULL) {
        return "a value or key begins with !!, { or [, so it needs quotes";
    }
    return str_printf(
        a, "%s (\"*\" needs its quotes, and YAML allows no tabs or non-breaking spaces)", error);
}

static const struct val *read_document(struct reader *r, struct slice text)
{
    if (text.len > REGISTRY_FILE_BYTES_MAX) {
        fail(r, "", "larger than 1 MiB");
        return NULL;
    }
    const char *error = NULL;
    struct val *repeated = val_new_list(r->a);
    const struct val *documents = kube_yaml_parse_verbatim(r->a, text, repeated, &error);
    if (documents == NULL) {
        fail(r, "", "%s", syntax_error(r->a, error));
    } else if (repeated->len > 0) {
        const char *finding = val_first(repeated)->string;
        fail(r, "", "%.*s: a key is repeated", (int)strcspn(finding, ":"), finding);
    } else if (documents->len > 1) {
        fail(r, "", "has several documents; join them");
    }
    struct val *document = val_first(documents);
    /* k3d writes an empty `auths`, which is not a known key. */
    const struct val *auths = val_get(document, "auths");
    if (val_is(auths, VAL_MAP) && auths->len == 0) {
        val_remove(document, "auths");
    }
    return fields(r, "", document, STRINGS("mirrors", "configs", "proxy"));
}

const char *registry_file_parse(struct arena *a, struct slice text, struct registry_file *out)
{
    struct reader r = {.a = a};
    struct registry_file file = {0};
    const struct val *document = read_document(&r, text);
    read_mirrors(&r, val_get(document, "mirrors"), &file.mirrors);
    read_configs(&r, val_get(document, "configs"), &file.configs);
    file.proxy = read_proxy(&r, val_get(document, "proxy"));
    if (strlen(registry_credentials_of(a, &file, "")) > REGISTRY_CREDENTIALS_BYTES_MAX) {
        fail(&r, "configs", "the credentials are longer than 64 KiB together");
    }
    if (r.error == NULL) {
        *out = file;
    }
    return r.error;
}

static const char *variable(struct reader *r, const struct env_file *file, const char *name)
{
    const char *value = str_or(env_file_get(file, name), "");
    value = value[0] != '\0' ? value : str_or(env_file_get(file, str_lower(r->a, name)), "");
    return plain_text(r, name, slice_str(value));
}

const char *registry_proxy_parse(struct arena *a, struct slice variables,
                                 struct registry_proxy *out)
{
    struct reader r = {.a = a};
    const struct env_file file = env_file_parse(a, variables);
    const struct registry_proxy proxy = {
        .http = proxy_url(&r, "HTTP_PROXY", variable(&r, &file, "HTTP_PROXY")),
        .https = proxy_url(&r, "HTTPS_PROXY", variable(&r, &file, "HTTPS_PROXY")),
        .exempt = variable(&r, &file, "NO_PROXY"),
    };
    if (r.error == NULL) {
        *out = proxy;
    }
    return str_or(file.problem, r.error);
}
