/* custom.c - see custom.h. Only listed plugins and options pass, so a new one starts out refused. */
#include "node/dns/custom.h"

#include <fnmatch.h>

#include "api/kube/object/words.h"
#include "node/dns/plugin.h"

#define PLAIN_PORT 53
#define TLS_PORT 853

static const char *const allowed_plugins[] = {
    "autopath", "bufsize",      "cache",      "chaos",       "errors",     "file",
    "forward",  "header",       "kubernetes", "loadbalance", "log",        "loop",
    "rewrite",  "k8s_external", "template",   "hosts",       "node_names", NULL};

/* Examples for CoreDNS often have these. They would open ports, and the node does their work. */
static const char *const idle_plugins[] = {"health", "prometheus", "ready", "reload", NULL};

/* The others name files or servers, start further watches, or hold the server up. */
static const char *const cluster_options[] = {
    "endpoint_pod_names", "fallthrough", "ignore", "namespace_labels",
    "namespaces",         "pods",        "ttl",    NULL};

bool dns_custom_spend(struct dns_host *host, size_t bytes)
{
    host->custom_bytes += bytes;
    return host->custom == NULL || host->custom_bytes <= DNS_CUSTOM_BYTES_MAX;
}

const char *dns_read(struct dns_host *host, struct arena *a, const char *path, bool watched,
                     struct err_ctx *ec)
{
    const struct dns_custom *custom = host->custom;
    if (custom == NULL) {
        return host->read(host, a, path, watched, ec);
    }
    if (custom->resolv_conf != NULL && str_eq(path, DNS_CUSTOM_RESOLV_CONF)) {
        return host->read(host, a, custom->resolv_conf, watched, ec);
    }
    if (str_eq(path, "/etc/hosts")) {
        return ""; /* the plugin `hosts` reads it by default */
    }
    const struct val *file = str_starts(path, DNS_CUSTOM_FOLDER)
                                 ? val_get(custom->files, path + strlen(DNS_CUSTOM_FOLDER))
                                 : NULL;
    struct slice text = val_slice(file, "");
    if (file == NULL) {
        err_set(ec, ERR_NOT_FOUND, "%s is not a key of the ConfigMap below " DNS_CUSTOM_FOLDER,
                path);
    } else if (text.len != strlen(val_str(file, ""))) {
        err_set(ec, ERR_INVALID, "%s is no text: it has a NUL byte", path);
    } else if (!dns_custom_spend(host, text.len)) {
        err_set(ec, ERR_LIMIT, DNS_CUSTOM_TOO_LARGE);
    } else {
        return str_of_slice(a, str_to_utf8(a, text));
    }
    return NULL;
}

struct val *dns_find(struct dns_host *host, struct arena *a, const char *pattern)
{
    if (host->custom == NULL) {
        return host->find(a, pattern);
    }
    struct val *paths = val_new_list(a);
    VAL_EACH (file, str_starts(pattern, DNS_CUSTOM_FOLDER) ? host->custom->files : NULL) {
        if (dns_custom_spend(host, strlen(file->key)) &&
            fnmatch(pattern + strlen(DNS_CUSTOM_FOLDER), file->key, 0) == 0) {
            words_add(a, paths, str_printf(a, DNS_CUSTOM_FOLDER "%s", file->key));
        }
    }
    val_sort_strings(paths);
    return paths;
}

static bool is_allowed_option(const char *plugin, const struct directive *option)
{
    if (str_eq(plugin, "kubernetes")) {
        return str_in(option->words[0], cluster_options) &&
               !(directive_is(option, "pods", 1, 1) && str_eq(option->words[1], "verified"));
    }
    return !str_eq(plugin, "forward") || !directive_is(option, "tls", 1, SIZE_MAX);
}

bool dns_custom_admits(struct dns_setup *s, const struct directive *d)
{
    if (s->host->custom == NULL) {
        return true;
    }
    if (str_in(d->words[0], idle_plugins)) {
        return false;
    }
    const struct directive *refused = str_in(d->words[0], allowed_plugins) ? NULL : d;
    DIRECTIVE_EACH (option, d) {
        refused = refused == NULL && !is_allowed_option(d->words[0], option) ? option : refused;
    }
    if (refused != NULL) {
        dns_setup_fail(s, refused, "not allowed in the ConfigMap, or not with these arguments");
    }
    return refused == NULL;
}

void dns_custom_check_upstream(struct dns_setup *s, const struct directive *d,
                               const struct dns_peer *peer)
{
    const struct dns_custom *custom = s->host->custom;
    if (custom == NULL) {
        return;
    }
    const char *address = ip_text(s->arena, &peer->ip);
    bool is_near = ip_is_link_local(&peer->ip) || custom->host_addresses == NULL ||
                   val_contains(custom->host_addresses, address);
    if (ip_is_loopback(&peer->ip) || ip_is_unspecified(&peer->ip) ||
        str_in(address, custom->addresses) ||
        (is_near && peer->port != PLAIN_PORT && peer->port != TLS_PORT)) {
        dns_setup_fail(s, d, "the ConfigMap must not forward to the host at %s",
                       dns_peer_text(s->arena, peer));
    }
}

bool dns_custom_keeps_cluster_names(struct dns_config *config)
{
    const struct dns_custom *custom = config->host->custom;
    if (custom == NULL || val_first(custom->files) == NULL) {
        return true;
    }
    struct arena *a = xarena_create(0);
    const struct dns_message question = {
        .name = dns_name_parse(a, str_printf(a, "pintle-check.default.svc.%s", custom->domain)),
        .type = DNS_A,
        .class = DNS_CLASS_IN};
    struct dns_call call = {.config = config,
                            .arena = a,
                            .listener = config->sites->listener,
                            .client.ip = {.bytes = {127, 0, 0, 1}, .len = 4},
                            .plugin = ""};
    if (question.name != NULL) {
        (void)dns_answer(&call, dns_message_encode(a, &question, DNS_UDP_BYTES));
    }
    bool keeps = str_eq(call.plugin, dns_kubernetes_plugin.name);
    arena_destroy(&a);
    return keeps;
}
