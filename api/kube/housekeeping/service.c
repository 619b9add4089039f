/* service.c - the service `kubernetes`, through which pods reach the API servers.
 *
 * Each server keeps the key masterleases/<its address> alive. The endpoints are the addresses in
 * those keys, so a server that dies drops out when its lease expires. Ports are written only by a
 * server's first pass: servers with different ports would otherwise overwrite each other for ever.
 */
#include "api/kube/housekeeping/internal.h"
#include "api/kube/object/meta.h"
#include "api/kube/object/words.h"
#include "base/ip.h"

#define MASTER_LEASE_TTL_S 15
#define MASTER_LEASES_MAX 1000 /* the size of an EndpointSlice; further servers are left out */

/* --- the range of service addresses --- */

/* The ranges are immutable, except that a second IP family can be added. */
static bool merge_ranges(struct arena *a, struct val *current, const struct val *wanted)
{
    const struct val *ranges = val_at(current, "spec.cidrs");
    if (val_count(ranges, "") == 1 &&
        val_equal(val_first(ranges), val_first(val_at(wanted, "spec.cidrs")))) {
        val_carry(a, current, wanted, "spec.cidrs");
    }
    return true;
}

/* The API refuses this change, and a deletion would wait for each Service in the former ranges.
 * Those keep their addresses. */
static struct kube_status *replace_ranges(struct kube_request *r, struct val *current,
                                          const struct val *wanted)
{
    int64_t revision = 0;
    struct stored stored;
    ASSERT(str_to_int(val_str(current, "metadata.resourceVersion"), &revision));
    val_carry(r->arena, current, wanted, "spec.cidrs");
    return storage_put(STORAGE_CALL(r), KUBE_RESOURCE(servicecidrs), current, revision, &stored);
}

struct kube_status *housekeeping_service_cidr(const struct housekeeping_pass *pass)
{
    struct kube_request *r = pass->r;
    struct arena *a = r->arena;
    const struct kube_resource *resource = KUBE_RESOURCE(servicecidrs);
    struct val *wanted = housekeeping_yaml(a, "{metadata: {name: kubernetes}, spec: {cidrs: []}}");
    for (const char *const *text = r->server->settings.service_ranges; *text != NULL; text++) {
        struct cidr range;
        bool valid = cidr_parse(slice_str(*text), &range);
        words_add(a, val_at(wanted, "spec.cidrs"), valid ? cidr_text(a, &range) : *text);
    }
    struct val *current = NULL;
    struct kube_status *failure = housekeeping_ensure(r, resource, wanted, merge_ranges);
    if (failure == NULL) {
        failure = storage_get_tree(STORAGE_CALL(r), resource, "", "kubernetes", &current);
    }
    if (failure != NULL || meta_is_deleting(current)) {
        return failure;
    }
    if (!val_equal(val_at(current, "spec"), val_at(wanted, "spec"))) {
        if (pass->first && pass->config->replaces_service_cidr) {
            return replace_ranges(r, current, wanted);
        }
        if (pass->first) {
            log_msg(r->server->log, LOG_WARN,
                    "--service-cluster-ip-range differs from the ServiceCIDR \"kubernetes\"");
        }
        return NULL;
    }
    if (meta_condition(current, "Ready") != NULL) {
        return NULL;
    }
    struct val *ready = housekeeping_yaml(
        a, "{type: Ready, status: 'True', message: Kubernetes default Service CIDR is ready}");
    return housekeeping_set_condition(r, resource, current, ready, NULL);
}

/* --- the service --- */

static bool merge_service(struct arena *a, struct val *current, const struct val *wanted)
{
    val_carry(a, current, wanted, "spec.type");
    val_carry(a, current, wanted, "spec.ports");
    return true;
}

struct kube_status *housekeeping_service(const struct housekeeping_pass *pass)
{
    struct arena *a = pass->r->arena;
    const struct kube_settings *settings = &pass->r->server->settings;
    struct cidr range;
    if (!cidr_parse(slice_str(settings->service_ranges[0]), &range)) {
        return kube_bad_request(a, "--service-cluster-ip-range is malformed");
    }
    const struct ip first = cidr_address(&range, 1);
    struct val *service =
        housekeeping_yaml(a,
                          "metadata:\n"
                          "  name: kubernetes\n"
                          "  namespace: default\n"
                          "  labels: {component: apiserver, provider: kubernetes}\n"
                          "spec:\n"
                          "  type: ClusterIP\n"
                          "  clusterIP: '%s'\n"
                          "  ipFamilyPolicy: SingleStack\n"
                          "  ports: [{name: https, protocol: TCP, port: 443, targetPort: %d}]\n",
                          ip_text(a, &first), settings->secure_port);
    if (pass->config->service_node_port != 0) {
        val_set_str(a, service, "spec.type", "NodePort");
        val_set_int(a, val_first(val_at(service, "spec.ports")), "nodePort",
                    pass->config->service_node_port);
    }
    return housekeeping_ensure(pass->r, KUBE_RESOURCE(services), service,
                               pass->first ? merge_service : NULL);
}

/* --- master leases --- */

static struct slice master_key(const struct housekeeping_pass *pass, const char *rest)
{
    const char *prefix = storage_prefix(pass->r->server->storage);
    return slice_str(str_printf(pass->r->arena, "%smasterleases%s", prefix, rest));
}

/* Keep this server's key alive without a write. False: it has to be written. */
static bool renew(const struct housekeeping_pass *pass, const char *address)
{
    struct kube_request *r = pass->r;
    struct store *store = storage_store(r->server->storage);
    int64_t lease = pass->memory->master_lease;
    if (lease == 0 || pass->memory->withdrawn) {
        return false;
    }
    struct housekeeping_store_call wait = {0};
    store_renew(store, lease, housekeeping_store_begin(r, &wait));
    bool is_alive = housekeeping_store_await(r, &wait) == NULL;
    if (is_alive) { /* a server that took this one for dead has deleted the key */
        store_get(store, master_key(pass, str_printf(r->arena, "/%s", address)),
                  housekeeping_store_begin(r, &wait));
        is_alive = housekeeping_store_await(r, &wait) == NULL && wait.call.n_kvs == 1 &&
                   wait.call.kvs->lease == lease;
    }
    store_call_deinit(&wait.call);
    return is_alive;
}

/* Write this server's key, or delete it once shutdown has begun. */
static struct kube_status *announce(const struct housekeeping_pass *pass, const char *address)
{
    struct kube_request *r = pass->r;
    struct store *store = storage_store(r->server->storage);
    struct store_op op = {.key = master_key(pass, str_printf(r->arena, "/%s", address)),
                          .action = pass->memory->withdrawn ? STORE_DELETE : STORE_PUT};
    struct housekeeping_store_call wait = {0};
    struct kube_status *failure = NULL;
    if (op.action == STORE_PUT) {
        struct val *value = housekeeping_yaml(
            r->arena, "{kind: Endpoints, apiVersion: v1, subsets: [addresses: [ip: '%s']]}",
            address);
        op.value = storage_encode(r->arena, KUBE_RESOURCE(endpoints), value);
        store_grant(store, MASTER_LEASE_TTL_S, housekeeping_store_begin(r, &wait));
        failure = housekeeping_store_await(r, &wait);
        op.lease = pass->memory->master_lease = wait.call.lease;
    } else if (pass->memory->withdrawal_began_ms == 0) {
        pass->memory->withdrawal_began_ms = loop_now_ms(task_loop(r->task));
    }
    if (failure == NULL) {
        pass->memory->announced = true;
        store_txn(store, &op, 1, housekeeping_store_begin(r, &wait));
        failure = housekeeping_store_await(r, &wait);
    }
    store_call_deinit(&wait.call);
    return failure;
}

struct kube_status *housekeeping_end_master_lease(const struct housekeeping_pass *pass,
                                                  const char *address)
{
    struct kube_request *r = pass->r;
    struct store_op op = {.key = master_key(pass, str_printf(r->arena, "/%s", address)),
                          .action = STORE_DELETE};
    struct housekeeping_store_call wait = {0};
    store_txn(storage_store(r->server->storage), &op, 1, housekeeping_store_begin(r, &wait));
    struct kube_status *failure = housekeeping_store_await(r, &wait);
    store_call_deinit(&wait.call);
    return failure;
}

/* Append the addresses of all live servers that are of the same family as `own`. */
static struct kube_status *list_servers(const struct housekeeping_pass *pass, const struct ip *own,
                                        struct val *addresses)
{
    struct kube_request *r = pass->r;
    const struct store_range range = {.key = master_key(pass, "/"),
                                      .end = master_key(pass, "0"), /* follows the slash */
                                      .limit = MASTER_LEASES_MAX,
                                      .keys_only = true};
    struct housekeeping_store_call wait = {0};
    store_range(storage_store(r->server->storage), &range, housekeeping_store_begin(r, &wait));
    struct kube_status *failure = housekeeping_store_await(r, &wait);
    for (size_t i = 0; i < wait.call.n_kvs; i++) {
        const char *slash = strrchr(str_of_slice(r->arena, wait.call.kvs[i].key), '/');
        struct ip ip;
        if (slash != NULL && ip_parse(slice_str(slash + 1), &ip) && ip.len == own->len &&
            !ip_is_loopback(&ip)) {
            words_add(r->arena, addresses, ip_text(r->arena, &ip));
        }
    }
    store_call_deinit(&wait.call);
    return failure;
}

/* --- Endpoints and EndpointSlice --- */

static bool merge_endpoints(struct arena *a, struct val *current, const struct val *wanted)
{
    housekeeping_add_members(a, current, wanted, "metadata.labels");
    val_carry(a, current, wanted, "subsets");
    return true;
}

static bool merge_slice(struct arena *a, struct val *current, const struct val *wanted)
{
    housekeeping_add_members(a, current, wanted, "metadata.labels");
    val_carry(a, current, wanted, "endpoints");
    val_carry(a, current, wanted, "ports");
    return val_str_is(current, "addressType", val_str(wanted, "addressType"));
}

static struct val *endpoint_ports(const struct housekeeping_pass *pass)
{
    struct kube_request *r = pass->r;
    struct val *current = NULL;
    if (!pass->first && storage_get_tree(STORAGE_CALL(r), KUBE_RESOURCE(endpoints), "default",
                                         "kubernetes", &current) == NULL) {
        const struct val *ports = val_at(val_first(val_at(current, "subsets")), "ports");
        if (ports != NULL) {
            return val_clone(r->arena, ports);
        }
    }
    return housekeeping_yaml(r->arena, "[{name: https, port: %d, protocol: TCP}]",
                             r->server->settings.secure_port);
}

static struct kube_status *publish(const struct housekeeping_pass *pass, const char *family,
                                   const struct val *addresses)
{
    struct arena *a = pass->r->arena;
    struct val *endpoints =
        housekeeping_yaml(a, "metadata: {name: kubernetes, namespace: default,"
                             " labels: {endpointslice.kubernetes.io/skip-mirror: 'true'}}");
    struct val *slice = housekeeping_yaml(a, "metadata: {name: kubernetes, namespace: default,"
                                             " labels: {kubernetes.io/service-name: kubernetes}}");
    struct val *subset = val_new_map(a);
    val_set_str(a, slice, "addressType", family);
    VAL_EACH (address, addresses) {
        val_append(a, subset, "addresses", housekeeping_yaml(a, "ip: '%s'", address->string));
        val_append(a, slice, "endpoints",
                   housekeeping_yaml(a, "{addresses: ['%s'], conditions: {ready: true}}",
                                     address->string));
    }
    if (addresses->len > 0) {
        val_set(a, subset, "ports", endpoint_ports(pass));
        val_carry(a, slice, subset, "ports");
        val_append(a, endpoints, "subsets", subset);
    }
    struct kube_status *failure =
        housekeeping_ensure(pass->r, KUBE_RESOURCE(endpoints), endpoints, merge_endpoints);
    return failure != NULL
               ? failure
               : housekeeping_ensure(pass->r, KUBE_RESOURCE(endpointslices), slice, merge_slice);
}

struct kube_status *housekeeping_endpoints(const struct housekeeping_pass *pass)
{
    struct arena *a = pass->r->arena;
    struct ip own;
    /* Endpoints cannot hold an address that means something else inside a pod. */
    bool reachable = ip_parse(slice_str(pass->r->server->settings.advertise_address), &own) &&
                     !ip_is_loopback(&own) && !ip_is_unspecified(&own) && !ip_is_link_local(&own);
    bool withdraws = pass->memory->withdrawn;
    if (!pass->config->endpoints || !reachable || (withdraws && !pass->memory->announced)) {
        return NULL;
    }
    struct val *addresses = val_new_list(a);
    const char *address = ip_text(a, &own);
    struct kube_status *failure = renew(pass, address) ? NULL : announce(pass, address);
    if (failure == NULL) {
        failure = list_servers(pass, &own, addresses);
    }
    if (failure == NULL) {
        failure = publish(pass, ip_family(&own), addresses);
    }
    if (failure == NULL && withdraws) {
        pass->memory->announced = false;
    }
    return failure;
}
