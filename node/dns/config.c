/* config.c - from server blocks to chains of plugins and the sites that lead to them. */
#include "api/kube/object/words.h"
#include "node/dns/custom.h"
#include "node/dns/plugin.h"
#include "node/dns/view.h"

/* In the order of the chain, whatever the order in the file is. */
static const struct dns_plugin *const plugins[] = {
    &dns_root_plugin,    &dns_bind_plugin,         &dns_bufsize_plugin,     &dns_reload_plugin,
    &dns_health_plugin,  &dns_ready_plugin,        &dns_prometheus_plugin,  &dns_errors_plugin,
    &dns_log_plugin,     &dns_chaos_plugin,        &dns_loadbalance_plugin, &dns_cache_plugin,
    &dns_rewrite_plugin, &dns_header_plugin,       &dns_autopath_plugin,    &dns_template_plugin,
    &dns_hosts_plugin,   &dns_k8s_external_plugin, &dns_kubernetes_plugin,  &dns_file_plugin,
    &dns_loop_plugin,    &dns_node_names_plugin,   &dns_forward_plugin,
};

/* They tune or inspect CoreDNS's own process, and change no answer. */
static const char *const ignored[] = {"cancel", "debug", "metadata", "multisocket", "pprof", NULL};

static bool is_known(const char *name)
{
    for (size_t i = 0; i < ARRAY_LEN(plugins); i++) {
        if (str_eq(name, plugins[i]->name)) {
            return true;
        }
    }
    return str_in(name, ignored);
}

static void build_chain(struct dns_setup *s, const struct directive *server)
{
    DIRECTIVE_EACH (d, server) {
        if (!is_known(d->words[0])) {
            dns_setup_fail(s, d, "this plugin is unknown or not supported");
        }
    }
    struct dns_link **tail = &s->block->chain;
    for (size_t i = 0; i < ARRAY_LEN(plugins); i++) {
        DIRECTIVE_EACH (d, server) {
            if (s->error != NULL || !str_eq(d->words[0], plugins[i]->name) ||
                !dns_custom_admits(s, d)) {
                continue;
            }
            struct dns_link link = {.plugin = plugins[i], .state = plugins[i]->setup(s, d)};
            if (++s->n_links > DNS_LINKS_MAX) {
                dns_setup_fail(s, d, "more than %u plugins in one block", DNS_LINKS_MAX);
            }
            if (link.plugin->serve != NULL) {
                *tail = arena_dup(s->arena, &link, sizeof(link));
                tail = &(*tail)->next;
            }
        }
    }
    DIRECTIVE_EACH (d, server) {
        if (str_eq(d->words[0], dns_k8s_external_plugin.name) && s->block->view == NULL) {
            dns_setup_fail(s, d, "it needs the plugin kubernetes in its block");
        }
    }
}

/* The zone of "[dns://]ZONE[:PORT][,]". *port stays without one. */
static const char *split_key(struct dns_setup *s, const struct directive *d, const char *key,
                             uint16_t *port)
{
    key += str_starts(key, "dns://") ? strlen("dns://") : 0;
    char *zone = str_of_slice(s->arena, slice_of(key, strlen(key) - str_ends(key, ",")));
    char *colon = strrchr(zone, ':');
    if (strstr(zone, "://") != NULL) {
        dns_setup_fail(s, d, "only plain DNS is served");
    } else if (colon != NULL && strchr(colon, '/') == NULL) {
        int64_t number = 0;
        if (!str_to_int(colon + 1, &number) || number < 1 || number > UINT16_MAX) {
            dns_setup_fail(s, d, "\"%s\" is no port", colon + 1);
        }
        if (s->host->custom == NULL) {
            *port = (uint16_t)number;
        } else if (number != 53) { /* pods' queries for that port are led to the default one */
            dns_setup_fail(s, d, "the ConfigMap can serve only port 53");
        }
        *colon = '\0';
    }
    return zone;
}

static void add_sites(struct dns_setup *s, const struct directive *d, const char *zone,
                      uint16_t port)
{
    VAL_EACH (address, s->block->addresses) {
        struct dns_site site = {
            .next = s->config->sites, .zone = zone, .block = s->block, .address.port = port};
        if (!ip_parse(val_slice(address, ""), &site.address.ip) ||
            ip_is_unspecified(&site.address.ip)) {
            site.address.ip = (struct ip){0};
        }
        site.listener = dns_peer_text(s->arena, &site.address);
        for (const struct dns_site *other = site.next; other != NULL; other = other->next) {
            if (str_eq(other->zone, zone) && str_eq(other->listener, site.listener)) {
                dns_setup_fail(s, d, "the zone %s is already served at %s", zone, site.listener);
            }
        }
        if (++s->n_sites > DNS_SITES_MAX) {
            dns_setup_fail(s, d, "too many zones");
            return;
        }
        s->config->sites = arena_dup(s->arena, &site, sizeof(site));
    }
}

static void add_block(struct dns_setup *s, const struct directive *d, uint16_t default_port)
{
    struct dns_block block = {.next = s->config->blocks, .addresses = val_new_list(s->arena)};
    s->config->blocks = s->block = arena_dup(s->arena, &block, sizeof(block));
    s->root = NULL;
    s->n_links = 0;
    if (d->block == NULL && !d->has_block) {
        dns_setup_fail(s, d, "expected a server block in braces");
    }
    const char **keys = xarena_calloc(s->arena, d->n_args + 2, sizeof(*keys));
    uint16_t *ports = xarena_calloc(s->arena, d->n_args + 1, sizeof(*ports));
    for (size_t i = 0; i <= d->n_args; i++) {
        ports[i] = default_port;
        keys[i] = split_key(s, d, d->words[i], &ports[i]);
    }
    s->block->zones = dns_setup_zones(s, d, keys);
    build_chain(s, d);
    STRINGS_EACH (address, s->host->custom != NULL ? s->host->custom->addresses : NULL) {
        words_add(s->arena, block.addresses, *address);
    }
    if (block.addresses->len == 0) {
        words_add(s->arena, block.addresses, "::");
    }
    for (size_t i = 0; i <= d->n_args && s->error == NULL; i++) {
        for (const char **zone = dns_setup_zones(s, d, STRINGS(keys[i])); *zone != NULL; zone++) {
            add_sites(s, d, *zone, ports[i]);
        }
    }
}

struct dns_config *dns_config_load(struct dns_host *host, const char *path, const char *text,
                                   uint16_t port, struct err_ctx *ec)
{
    struct arena *a = xarena_create(0);
    host->custom_bytes = 0;
    const struct directive *root = corefile_parse(a, host, path, text, ec);
    if (root == NULL) {
        arena_destroy(&a);
        return NULL;
    }
    struct dns_config *config = xarena_alloc(a, sizeof(*config));
    *config =
        (struct dns_config){.arena = a, .host = host, .n_refs = 1, .hash = corefile_hash(root)};
    host->n_configs++;
    struct dns_setup s = {.arena = a, .host = host, .config = config};
    DIRECTIVE_EACH (d, root) {
        add_block(&s, d, port);
    }
    if (s.error == NULL && !dns_custom_spend(host, 0)) {
        s.error = DNS_CUSTOM_TOO_LARGE; /* `hosts` goes on without its file */
    } else if (s.error == NULL && !dns_custom_keeps_cluster_names(config)) {
        s.error = "it would hide the names of Services: limit `hosts`, `file` and `template` to "
                  "a zone, or give them `fallthrough`";
    }
    if (s.error != NULL) {
        err_set(ec, ERR_INVALID, "%s", s.error);
        dns_config_unref(&config);
    }
    return config;
}

struct dns_config *dns_config_ref(struct dns_config *config)
{
    config->n_refs++;
    return config;
}

void dns_config_unref(struct dns_config **config)
{
    struct dns_config *c = *config;
    *config = NULL;
    if (c == NULL || --c->n_refs > 0) {
        return;
    }
    for (const struct dns_block *block = c->blocks; block != NULL; block = block->next) {
        for (const struct dns_link *link = block->chain; link != NULL; link = link->next) {
            if (link->plugin->release != NULL) {
                link->plugin->release(link->state);
            }
        }
    }
    c->host->n_configs--;
    struct arena *a = c->arena;
    arena_destroy(&a);
}

bool dns_config_is_ready(const struct dns_config *config)
{
    for (const struct dns_block *block = config->blocks; block != NULL; block = block->next) {
        if (block->view != NULL && !dns_view_is_loaded(block->view)) {
            return false;
        }
    }
    return true;
}
