/* kubernetes.c - the plugin `kubernetes`: its options, and records for what a name stands for. */
#include "node/dns/plugins/kubernetes.h"

#include <arpa/inet.h>

#define SOA_TTL_MAX_S 300u
#define STARTUP_DEFAULT_MS 5000u
#define ZONE_BYTES_MAX 200u /* leaves room for the names of the SOA record */
#define SPECIFICATION "\0051.1.0"

struct answer {
    const struct cluster_names *k;
    const struct dns_query *q;
    const char *zone;
    struct slice labels; /* of the name, before the zone */
    struct dns_message *reply;
    struct dict seen;
};

static void add_soa(const struct answer *x, enum dns_section section)
{
    uint8_t server[DNS_NAME_BYTES_MAX];
    size_t server_len = dns_name_encode(x->k->server, server) - 1; /* without the root */
    static const char mailbox[] = "\12hostmaster";
    const char *zone = x->q->request.name + x->labels.len; /* in the question's spelling */
    uint32_t ttl = x->k->ttl < SOA_TTL_MAX_S ? x->k->ttl : SOA_TTL_MAX_S;
    const uint32_t numbers[] = {htonl(x->k->view->serial), htonl(7200), htonl(1800), htonl(86400),
                                htonl(x->k->ttl)};
    uint8_t wire[DNS_NAME_BYTES_MAX];
    size_t len = dns_name_encode(zone, wire);
    size_t data_bytes = server_len + strlen(mailbox) + 2 * len + sizeof(numbers);
    uint8_t *data = xarena_alloc(x->q->arena, data_bytes);
    uint8_t *end = mempcpy(mempcpy(data, server, server_len), wire, len);
    end = mempcpy(mempcpy(end, mailbox, strlen(mailbox)), wire, len);
    memcpy(end, numbers, sizeof(numbers));
    dns_add(x->q->arena, &x->reply->sections[section],
            (struct dns_record){zone, DNS_SOA, DNS_CLASS_IN, ttl, slice_of(data, data_bytes)});
}

static void add_addresses(struct answer *x, const struct cluster_found *found)
{
    struct arena *a = x->q->arena;
    for (const struct cluster_target *t = found->first; t != NULL; t = t->next) {
        struct dns_record record = dns_address_record(a, x->q->request.name, x->k->ttl, &t->ip);
        if (record.type == x->q->request.type &&
            (found->n == 1 || dict_add(&x->seen, record.data))) {
            dns_add(a, &x->reply->sections[DNS_ANSWER], record);
        }
    }
}

/* A record that names a target. SRV and NS records bring the target's address along. */
static void add_pointer(struct answer *x, const struct cluster_target *t, size_t n_targets)
{
    struct arena *a = x->q->arena;
    uint16_t type = x->q->request.type;
    const char *zone = type == DNS_SRV ? x->zone : x->k->primary_zone;
    const char *name = t->service != NULL && !(x->k->is_external && type == DNS_NS)
                           ? cluster_target_name(x->k, a, t, zone)
                           : str_printf(a, "%s%s", x->k->server, zone);
    int port = type == DNS_SRV ? (int)t->port : 0;
    uint8_t numbers[6] = {0}; /* priority, weight, port */
    dns_put16(numbers + 2, n_targets < 100 ? 100 / n_targets : 1);
    dns_put16(numbers + 4, (size_t)port);
    struct dns_record record = {x->q->request.name, type, DNS_CLASS_IN, x->k->ttl,
                                slice_of(numbers, dns_layout_of(type).offset)};
    if (dict_add(&x->seen, slice_str(str_printf(a, "%s %d", name, port)))) {
        dns_add_pointer(a, &x->reply->sections[DNS_ANSWER], record, name);
    }
    if (type != DNS_PTR &&
        dict_add(&x->seen, slice_str(str_printf(a, "%s %s", name, ip_text(a, &t->ip))))) {
        dns_add(a, &x->reply->sections[DNS_ADDITIONAL],
                dns_address_record(a, name, x->k->ttl, &t->ip));
    }
}

static bool add_pointers(struct answer *x, struct cluster_found found)
{
    for (const struct cluster_target *t = found.first; t != NULL; t = t->next) {
        if (t->port != 0 || x->q->request.type != DNS_SRV) {
            add_pointer(x, t, found.n);
        }
    }
    return found.exists;
}

/* An alias that leads nowhere is an answer only for addresses outside the cluster. */
static void add_alias(struct answer *x, const char *alias)
{
    const struct dns_query *q = x->q;
    uint16_t type = q->request.type;
    struct dns_records *records = &x->reply->sections[DNS_ANSWER];
    if (type != DNS_A && type != DNS_AAAA && type != DNS_TXT && type != DNS_CNAME) {
        return;
    }
    dns_add_pointer(
        q->arena, records,
        (struct dns_record){.name = q->request.name, .type = DNS_CNAME, .ttl = x->k->ttl}, alias);
    if (type != DNS_CNAME && dns_lookup(q, alias, x->reply)->sections[DNS_ANSWER].n == 0 &&
        (type == DNS_TXT || dns_name_within(alias, x->zone))) {
        records->n = 0;
    }
}

/* Returns whether the name exists. */
static bool add_answers(struct answer *x)
{
    const struct dns_query *q = x->q;
    uint16_t type = q->request.type;
    bool is_apex = x->labels.len == 0;
    struct ip ip;
    if (type == DNS_SOA) {
        if (is_apex) {
            add_soa(x, DNS_ANSWER);
        }
        return true;
    }
    if (type == DNS_NS && is_apex) {
        return add_pointers(x, cluster_find_servers(x->k, q->arena));
    }
    if (type == DNS_PTR && dns_name_to_address(q->name, &ip)) {
        return add_pointers(x, cluster_find_address(x->k, q->arena, &ip));
    }
    if (type == DNS_TXT && !x->k->is_external && slice_eq(x->labels, slice_str("dns-version."))) {
        dns_add(q->arena, &x->reply->sections[DNS_ANSWER],
                (struct dns_record){q->request.name, DNS_TXT, DNS_CLASS_IN, x->k->ttl,
                                    slice_str(SPECIFICATION)});
        return true;
    }
    if (x->k->is_external && slice_eq(x->labels, slice_str(dns_name_parent(x->k->server)))) {
        return true;
    }
    struct cluster_found found =
        slice_eq(x->labels, slice_str(x->k->server))
            ? cluster_find_servers(x->k, q->arena)
            : cluster_find_name(x->k, q->arena, x->labels, type == DNS_SRV);
    if (found.alias != NULL) {
        add_alias(x, found.alias);
    } else if (type == DNS_SRV) {
        add_pointers(x, found);
    } else {
        add_addresses(x, &found);
    }
    return found.exists &&
           !(is_apex && type == DNS_TXT && !x->k->is_external); /* as CoreDNS answers it */
}

struct dns_message *cluster_answer(const struct cluster_names *k, const struct dns_link *link,
                                   const struct dns_query *q)
{
    const char *zone = dns_name_match(q->name, k->zones);
    if (zone == NULL) {
        return dns_next(link, q);
    }
    struct answer x = {.k = k,
                       .q = q,
                       .zone = zone,
                       .labels = slice_of(q->name, strlen(q->name) - strlen(zone)),
                       .reply = dns_reply(q, DNS_NOERROR, DNS_AA),
                       .seen.arena = q->arena};
    if (!add_answers(&x)) {
        if (dns_name_match(q->name, k->fallthrough) != NULL) {
            return dns_next(link, q);
        }
        /* Clients believe NXDOMAIN at once, but ask again after SERVFAIL. */
        x.reply->code = dns_view_is_loaded(k->view) ? DNS_NXDOMAIN : DNS_SERVFAIL;
    }
    if (x.reply->sections[DNS_ANSWER].n == 0) {
        add_soa(&x, DNS_AUTHORITY);
    }
    return x.reply;
}

static struct dns_message *serve(const struct dns_link *link, const struct dns_query *q)
{
    return cluster_answer(link->state, link, q);
}

void cluster_read_zones(struct dns_setup *s, const struct directive *d, struct cluster_names *k)
{
    k->zones = dns_setup_zones(s, d, d->words + 1);
    for (const char **zone = k->zones; *zone != NULL; zone++) {
        if (str_eq(*zone, ".") || strlen(*zone) > ZONE_BYTES_MAX) {
            dns_setup_fail(s, d, "\"%s\" cannot be a cluster's zone", *zone);
        }
        if (k->primary_zone == NULL &&
            dns_name_match(*zone, STRINGS("in-addr.arpa.", "ip6.arpa.")) == NULL) {
            k->primary_zone = *zone;
        }
    }
}

static const char *read_selector(struct dns_setup *s, const struct directive *d,
                                 struct selector *out)
{
    const char *text = str_join(s->arena, d->words + 1, " ");
    const char *error = selector_parse_labels(s->arena, text, out);
    if (error != NULL) {
        dns_setup_fail(s, d, "%s", error);
    }
    return text;
}

static void read_option(struct dns_setup *s, const struct directive *d, struct cluster_names *k)
{
    const char *value = d->words[1];
    if (directive_is(d, "pods", 1, 1) &&
        str_in(value, STRINGS("disabled", "insecure", "verified"))) {
        k->has_pod_names = !str_eq(value, "disabled");
        k->address.wants_pods = str_eq(value, "verified");
    } else if (directive_is(d, "ttl", 1, 1)) {
        k->ttl = dns_setup_number(s, d, 1, CLUSTER_TTL_MAX_S, 0);
    } else if (directive_is(d, "fallthrough", 0, SIZE_MAX)) {
        k->fallthrough = dns_setup_zones_or_all(s, d, 1);
    } else if (directive_is(d, "namespaces", 1, SIZE_MAX) && k->namespaces == NULL) {
        k->namespaces = d->words + 1;
    } else if (directive_is(d, "namespace_labels", 1, SIZE_MAX)) {
        read_selector(s, d, &k->namespace_labels);
    } else if (directive_is(d, "labels", 1, SIZE_MAX)) {
        k->address.labels = read_selector(s, d, &(struct selector){0});
    } else if (directive_is(d, "endpoint_pod_names", 0, 0)) {
        k->endpoint_pod_names = true;
    } else if (directive_is(d, "ignore", 1, 1) && str_eq(value, "empty_service")) {
        k->hides_empty_services = true;
    } else if (directive_is(d, "noendpoints", 0, 0)) {
        k->address.wants_slices = false;
    } else if (directive_is(d, "kubeconfig", 1, 1)) {
        k->address.kubeconfig = value;
    } else if (directive_is(d, "endpoint", 1, 1)) {
        k->address.endpoint = value;
    } else if (directive_is(d, "startup_timeout", 1, 1)) {
        s->config->startup_ms = dns_setup_duration_ms(s, d, 1, 0);
    } else {
        dns_setup_refuse(s, d);
    }
}

static void *setup(struct dns_setup *s, const struct directive *d)
{
    struct cluster_names *k = xarena_alloc(s->arena, sizeof(*k));
    *k = (struct cluster_names){
        .ttl = CLUSTER_TTL_DEFAULT_S, .server = "ns.dns.", .address.wants_slices = true};
    cluster_read_zones(s, d, k);
    s->config->startup_ms = STARTUP_DEFAULT_MS;
    DIRECTIVE_EACH (option, d) {
        read_option(s, option, k);
    }
    if (k->primary_zone == NULL || s->block->view != NULL) {
        dns_setup_fail(s, d, "use it once in a block, and with a zone such as cluster.local");
    }
    struct err_ctx ec = {{0}};
    k->view = s->error == NULL ? s->host->cluster(s->host, &k->address, &ec) : NULL;
    if (k->view == NULL) {
        dns_setup_fail(s, d, "%s", ec.text);
    }
    s->block->view = k->view;
    s->block->cluster_zone = k->address.wants_pods ? k->primary_zone : NULL;
    return k;
}

const struct dns_plugin dns_kubernetes_plugin = {
    .name = "kubernetes", .setup = setup, .serve = serve};
