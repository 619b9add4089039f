/* mock_custom.h - a confined Corefile like the node's, in the world of mock_host.h.
 *
 * What        The cluster's domain is "c". The host has the address 198.51.100.1, and its one file
 *             is both its resolv.conf and a hosts file.
 * Callers     test_custom.c, and the fuzz harness of the ConfigMap.
 * Thread      any one.
 */
#ifndef TESTS_NODE_DNS_MOCK_CUSTOM_H
#define TESTS_NODE_DNS_MOCK_CUSTOM_H

#include "node/dns/custom.h"
#include "tests/node/dns/mock_host.h"

#define MOCK_CUSTOM_ADDRESS "192.0.2.53"

static inline struct dns_config *mock_custom_load(struct mock_host *m, const struct val *files,
                                                  struct err_ctx *ec)
{
    static const char *const addresses[] = {MOCK_CUSTOM_ADDRESS, NULL};
    const struct dns_custom custom = {
        .files = files,
        .resolv_conf = "file",
        .addresses = addresses,
        .host_addresses = kube_yaml_parse(m->arena, slice_str("[198.51.100.1]"), NULL),
        .domain = "c"};
    m->host.custom = arena_dup(m->arena, &custom, sizeof(custom));
    m->file = "nameserver 127.0.0.53\n192.0.2.66 db.corp\n";
    m->listener = MOCK_CUSTOM_ADDRESS ":10053";
    return dns_config_load(&m->host, "C",
                           ". {\nkubernetes c\nimport /etc/coredns/custom/*.override\n"
                           "forward . " DNS_CUSTOM_RESOLV_CONF "\n}\n"
                           "import /etc/coredns/custom/*.server\n",
                           10053, ec);
}

/* It listens nowhere else. */
static inline void mock_custom_check(const struct dns_config *config)
{
    for (const struct dns_site *site = config->sites; site != NULL; site = site->next) {
        ASSERT(str_eq(site->listener, MOCK_CUSTOM_ADDRESS ":10053"));
        for (size_t kind = 0; kind < DNS_HTTP_KINDS; kind++) {
            ASSERT(site->block->http[kind] == NULL);
        }
    }
}

#endif
