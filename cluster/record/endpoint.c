/* endpoint.c - see endpoint.h. */
#include "cluster/record/endpoint.h"

#include <stdlib.h>

#include "api/kube/object/names.h"
#include "base/ip.h"
#include "base/string_list.h"
#include "base/url.h"

#define SCHEME "https://"

const char *cluster_url_of(struct arena *a, const char *host, int64_t port)
{
    return str_printf(a, SCHEME "%s", str_host_port(a, host, port));
}

const char *cluster_host_of(struct arena *a, const char *url)
{
    return str_of_slice(a, url_split_host(slice_str(url_address(url))).name);
}

int64_t cluster_port_of(struct arena *a, const char *url)
{
    const char *port = str_of_slice(a, url_split_host(slice_str(url_address(url))).port);
    return port[strspn(port, "0123456789")] == '\0' ? strtoll(port, NULL, 10) : 0;
}

/* Whether another host could reach a server at this name or address. */
static bool is_destination(const char *host)
{
    struct ip ip;
    return ip_parse(slice_str(host), &ip)
               ? !ip_is_loopback(&ip) && !ip_is_unspecified(&ip)
               : name_is_valid(NAME_DNS_SUBDOMAIN, host) && !str_eq(host, "localhost") &&
                     host[strspn(host, "0123456789.")] != '\0';
}

const char *endpoint_parse(struct arena *a, const char *text, int64_t default_port)
{
    char *address = str_lower(a, text);
    bool is_url = str_starts(address, SCHEME);
    address += is_url ? strlen(SCHEME) : 0;
    if (is_url && str_ends(address, "/")) {
        address[strlen(address) - 1] = '\0';
    }
    struct ip ip;
    if (ip_parse(slice_str(address), &ip)) { /* an IPv6 address needs no brackets without a port */
        address = str_host_port(a, address, default_port);
    }
    const struct url_host parts = url_split_host(slice_str(address));
    char *name = str_of_slice(a, parts.name);
    if (str_ends(name, ".")) {
        name[strlen(name) - 1] = '\0';
    }
    const char *host = ip_parse(slice_str(name), &ip) ? ip_text(a, &ip) : name;
    int64_t port = parts.has_port ? cluster_port_of(a, address) : default_port;
    bool valid = !parts.malformed && strchr(address, '/') == NULL && is_destination(host) &&
                 port > 0 && port <= UINT16_MAX;
    return valid ? cluster_url_of(a, host, port) : NULL;
}

const char *endpoint_host(struct arena *a, const struct cluster_record *record)
{
    const char *url = record != NULL ? str_or(record->endpoint, "") : "";
    return str_starts(url, SCHEME) ? cluster_host_of(a, url) : NULL;
}

/* A former endpoint stays among the names, since kubeconfigs may still use it. The current one is
 * listed there too, so that it stays in the servers' certificates when it is replaced. */
const char *endpoint_apply(struct arena *a, struct cluster_record *record, const char *text,
                           int64_t default_port)
{
    if (text != NULL) {
        text = str_trim(a, text);
        const char *url = text[0] != '\0' ? endpoint_parse(a, text, default_port) : "";
        if (url == NULL) {
            return str_printf(a,
                              "--endpoint: %s is not NAME or NAME:PORT, with a DNS name or an IP "
                              "address that other hosts can reach",
                              str_quote(a, text));
        }
        record->endpoint = url;
    }
    const char *host = endpoint_host(a, record);
    const char *names = str_or(record->names, "");
    if (host != NULL && !str_in(host, str_split(a, names, ','))) {
        record->names = str_printf(a, "%s%s%s", names, names[0] != '\0' ? "," : "", host);
    }
    return NULL;
}

const char *const *record_search_urls(struct arena *a, const struct cluster_record *record,
                                      const char *first)
{
    const char *const *urls = record_urls(a, record, first);
    const char *endpoint = endpoint_host(a, record);
    urls = urls_with(a, urls, record != NULL ? record->peer : NULL);
    urls = urls_with(a, urls, endpoint != NULL ? record->endpoint : NULL);
    const char *server = record_urls(a, record, NULL)[0];
    size_t end = string_list_count(urls) + ENDPOINT_NAMES_MAX;
    STRINGS_EACH (name, server != NULL ? str_split(a, str_or(record->names, ""), ',') : NULL) {
        if (string_list_count(urls) < end && is_destination(*name) &&
            !str_eq(*name, str_or(endpoint, ""))) {
            urls = urls_with(a, urls, cluster_url_of(a, *name, cluster_port_of(a, server)));
        }
    }
    return urls;
}

const char *record_public_url(struct arena *a, const struct cluster_record *record)
{
    return endpoint_host(a, record) != NULL ? record->endpoint : record_urls(a, record, NULL)[0];
}

bool peer_url_same(struct arena *a, const char *x, const char *y)
{
    return str_eq(cluster_host_of(a, x), cluster_host_of(a, y)) &&
           cluster_port_of(a, x) == cluster_port_of(a, y);
}

static bool is_taken(const struct store_member *members, size_t n, const char *own_id,
                     const char *url)
{
    for (size_t i = 0; i < n; i++) {
        if (str_eq(members[i].peer_url, url) && !str_eq(members[i].id, own_id)) {
            return true;
        }
    }
    return false;
}

/* The store compares URLs as text, so leading zeros in the port give another spelling of the same
 * address. */
const char *peer_url_to_publish(struct arena *a, const struct store_member *members, size_t n,
                                const char *own_id, const char *wanted)
{
    const struct store_member *own = store_member_find(members, n, own_id);
    const char *url = wanted;
    while (is_taken(members, n, own_id, url) && cluster_port_of(a, wanted) != 0) {
        const char *port = strrchr(url, ':') + 1;
        url = str_printf(a, "%.*s0%s", (int)(port - url), url, port);
    }
    return own != NULL && !str_eq(own->peer_url, url) ? url : NULL;
}
