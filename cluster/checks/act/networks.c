/* networks.c - see check_facts.h. */
#include "base/linked.h"
#include "cluster/checks/act/check_facts.h"
#include "cluster/record/endpoint.h"
#include "node/kubelet/host/address.h"

struct network_use *networks_of_host(struct arena *a)
{
    static const enum network_use_kind kinds[] = {[HOST_USE_VITAL] = NETWORK_VITAL,
                                                  [HOST_USE_SUBNET] = NETWORK_SUBNET,
                                                  [HOST_USE_OTHER] = NETWORK_OTHER};
    struct network_use *uses = NULL;
    struct network_use **end = &uses;
    LINKED_EACH (use, host_uses(a)) {
        LINKED_APPEND(ours, a, end);
        *ours = (struct network_use){NULL, kinds[use->kind], use->range, use->text};
    }
    return uses;
}

static void add_host(struct arena *a, struct network_use **uses, const char *name,
                     const char *address)
{
    struct ip ip;
    if (ip_parse(slice_str(address), &ip)) {
        struct network_use *use = xarena_alloc(a, sizeof(*use));
        *use = (struct network_use){*uses,
                                    NETWORK_HOST,
                                    {ip, ip.len * 8u},
                                    str_printf(a, "the host %s at %s", name, address)};
        *uses = use;
    }
}

struct network_use *networks_of_cluster(struct arena *a, const struct cluster_record *record,
                                        const struct val *nodes)
{
    struct network_use *uses = NULL;
    for (size_t i = 0; record != NULL && i < record->n_servers; i++) {
        add_host(a, &uses, record->servers[i].name, cluster_host_of(a, record->servers[i].url));
    }
    VAL_EACH (node, val_at(nodes, "items")) {
        VAL_EACH (item, val_at(node, "status.addresses")) {
            add_host(a, &uses, val_str(node, "metadata.name"), val_str(item, "address"));
        }
    }
    return uses;
}
