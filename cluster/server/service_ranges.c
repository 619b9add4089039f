/* service_ranges.c - see service_ranges.h. */
#include "cluster/server/service_ranges.h"

#include "api/kube/schema/resource.h"
#include "api/kube/storage/part.h"
#include "cluster/checks/act/check_facts.h"
#include "cluster/record/ranges.h"
#include "cluster/server/server.h"

struct node_list {
    struct arena *arena;
    struct val *list;
};

static bool add_node(void *arg, struct arena *scratch, const struct storage_item *item)
{
    const struct node_list *nodes = arg;
    struct val *node = NULL;
    if (storage_decode_part(scratch, KUBE_RESOURCE(nodes), &item->object,
                            STRINGS("status.addresses"), &node) == NULL) {
        val_append(nodes->arena, nodes->list, "items", val_copy(nodes->arena, node));
    }
    return true;
}

const char *host_server_check_service_range(void *server, struct kube_request *r, const char *range)
{
    struct arena *a = r->arena;
    const struct cluster_record *record = ((const struct host_server *)server)->settings;
    if (record->pod_ranges[0] == '\0') {
        return NULL;
    }
    const char *error = ranges_check_service_cidr(a, record, range, networks_of_host(a));
    if (error != NULL) {
        return error;
    }
    struct node_list nodes = {a, val_new_map(a)};
    struct storage_scan scan = {.resource = KUBE_RESOURCE(nodes), .visit = add_node, .arg = &nodes};
    /* If the scan fails, a bad range may pass. That is tolerable, since each node's proxy still
     * leaves its own host's networks alone. */
    (void)storage_scan(STORAGE_CALL(r), &scan);
    return ranges_check_service_cidr(a, record, range, networks_of_cluster(a, record, nodes.list));
}
