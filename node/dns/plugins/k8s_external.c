/* k8s_external.c - the plugin `k8s_external`: SERVICE.NAMESPACE.ZONE for external addresses.
 *
 * It borrows the cluster and the choice of namespaces from the block's plugin `kubernetes`.
 */
#include "node/dns/plugins/kubernetes.h"

#define APEX_BYTES_MAX 40u /* with the longest zone, the server's name still fits */

static struct dns_message *serve(const struct dns_link *link, const struct dns_query *q)
{
    const struct dns_link *inside = link;
    while (inside->plugin != &dns_kubernetes_plugin) { /* config.c has checked that it follows */
        inside = inside->next;
    }
    const struct cluster_names *cluster = inside->state;
    struct cluster_names k = *(const struct cluster_names *)link->state;
    k.view = cluster->view;
    k.address = cluster->address;
    k.namespaces = cluster->namespaces;
    k.namespace_labels = cluster->namespace_labels;
    k.endpoint_pod_names = cluster->endpoint_pod_names;
    return cluster_answer(&k, link, q);
}

static void read_option(struct dns_setup *s, const struct directive *d, struct cluster_names *k)
{
    const char *apex = d->n_args == 1 ? dns_name_parse(s->arena, d->words[1]) : NULL;
    if (directive_is(d, "ttl", 1, 1)) {
        k->ttl = dns_setup_number(s, d, 1, CLUSTER_TTL_MAX_S, 0);
    } else if (directive_is(d, "apex", 1, 1) && apex != NULL && !str_eq(apex, ".") &&
               strlen(apex) <= APEX_BYTES_MAX) {
        k->server = str_printf(s->arena, "ns1.%s", apex);
    } else if (directive_is(d, "headless", 0, 0)) {
        k->shows_headless = true;
    } else if (directive_is(d, "fallthrough", 0, SIZE_MAX)) {
        k->fallthrough = dns_setup_zones_or_all(s, d, 1);
    } else {
        dns_setup_refuse(s, d);
    }
}

static void *setup(struct dns_setup *s, const struct directive *d)
{
    struct cluster_names *k = xarena_alloc(s->arena, sizeof(*k));
    *k = (struct cluster_names){
        .ttl = CLUSTER_TTL_DEFAULT_S, .server = "ns1.dns.", .is_external = true};
    cluster_read_zones(s, d, k);
    if (k->primary_zone == NULL) {
        dns_setup_fail(s, d, "it needs a zone such as example.org");
    }
    DIRECTIVE_EACH (option, d) {
        read_option(s, option, k);
    }
    return k;
}

const struct dns_plugin dns_k8s_external_plugin = {
    .name = "k8s_external", .setup = setup, .serve = serve};
