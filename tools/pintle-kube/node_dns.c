/* node_dns.c - see node_dns.h. */
#include "tools/pintle-kube/node_dns.h"

#include "node/kubelet/network/name_rules.h"

struct dns_settings node_dns_settings(struct program *p, const struct cluster_record *record,
                                      const char *const *ranges, struct val *config)
{
    bool is_default = !val_has(config, "clusterDNS");
    if (is_default) {
        val_append_str(p->arena, config, "clusterDNS", name_rules_fixed_address(ranges));
    }
    const struct val *servers = val_get(config, "clusterDNS");
    return (struct dns_settings){
        .has_service = record == NULL || record_has(record, "kube-dns"),
        .is_usual = record_has(record, "dns-service"),
        .has_proxy = record_has(record, "kube-proxy"),
        .is_default = is_default,
        .is_used =
            val_contains(servers, POD_NETWORK_DNS) || val_contains(servers, POD_NETWORK_DNS6),
    };
}

struct name_server *node_dns_start(struct kubelet *k, struct name_server_config *config,
                                   struct pod_network_config *network)
{
    name_rules_prepare(network, k);
    /* With another network there is no endpoint to scrape, and no rule that guards the port. */
    config->serves_metrics = network->dns.is_usual && network->cni_dir != NULL;
    config->custom =
        dns_custom_start(k, config->client, network->dns.is_usual && config->corefile == NULL);
    struct name_server *server = NULL;
    options_check(name_server_start(config, &server));
    network->dns_port = config->port;
    return server;
}
