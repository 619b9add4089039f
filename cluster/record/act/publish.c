/* publish.c - creates and repairs the API objects that the cluster itself needs: the record's
 * ConfigMap, the roles of nodes and servers, and the objects of built-ins. */
#include "api/kube/identity/identity.h"
#include "api/kube/object/built_ins.h"
#include "api/kube/object/json.h"
#include "api/kube/object/kube_dns.h"
#include "api/kube/object/well_known.h"
#include "api/kube/object/yaml.h"
#include "api/kube/request/reduced_pod.h"
#include "cluster/server/internal.h"
#include "controllers/frame/action.h"
#include "controllers/frame/meta.h"
#include "node/kubelet/network/dns_service.h"

#define REPAIR_MS 30000u
#define REVIEW_MS 2000u /* for a new binding to reach all servers, since a kubelet may ask any */
#define REVIEWS "/apis/authorization.k8s.io/v1/subjectaccessreviews"
#define ROLE_NAME "pintle:host"
#define STORING_NODES "/api/v1/nodes?labelSelector=" LOCAL_STORAGE "%3Dtrue"

/* The role for what the service proxy, the DNS server and the pod network read. The kubelet gets
 * its rights from the node authorizer instead. */
static const char role_yaml[] =
    "- {verbs: &read [get, list, watch], apiGroups: [''], resources: [namespaces, nodes, "
    "services]}\n"
    "- {verbs: *read, apiGroups: [discovery.k8s.io], resources: [endpointslices]}\n"
    "- {verbs: *read, apiGroups: [networking.k8s.io], resources: [networkpolicies, "
    "servicecidrs]}\n";
static const char whole_pods_yaml[] = "- {verbs: *read, apiGroups: [''], resources: [pods]}\n";
static const char reduced_pods_yaml[] =
    "- {verbs: *read, apiGroups: [''], resources: [pods/" REDUCED_PODS "]}\n";
/* These rules hold in one namespace each, because a team may have objects of the same names. */
static const char settings_yaml[] =
    "- {verbs: [get, list, watch], apiGroups: [''], resources: [configmaps],\n"
    "   resourceNames: [" RECORD_CONFIG_MAP ", " KUBE_DNS_CUSTOM "]}\n";
static const char leases_yaml[] =
    "- {verbs: [list], apiGroups: [coordination.k8s.io], resources: [leases]}\n";
static const char binding_yaml[] =
    "roleRef: {apiGroup: rbac.authorization.k8s.io}\n"
    "subjects: [{apiGroup: rbac.authorization.k8s.io, kind: Group, name: '" KUBE_JOINED_HOSTS
    "'}]\n";

static const char kubelet_binding_yaml[] =
    "metadata: {name: 'pintle:apiserver-kubelet-client'}\n"
    "roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole,\n"
    "          name: 'system:kubelet-api-admin'}\n"
    "subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: " CERTIFICATES_KUBELET_USER
    "}]\n";
static const char review_yaml[] =
    "spec: {user: " CERTIFICATES_KUBELET_USER ", groups: ['system:authenticated'],\n"
    "       resourceAttributes: {version: v1, resource: nodes}}\n";

const char *server_ensure(struct server_pass *s, const struct kube_resource *resource,
                          struct val *wanted, const char *key)
{
    struct arena *a = s->arena;
    const char *namespace = meta_namespace(wanted);
    const char *path = kube_path_of(a, resource, namespace, meta_name(wanted));
    struct api_reply found = server_call(s, "GET", path, NULL);
    if (found.code == 404) {
        return server_call(s, "POST", kube_path_of(a, resource, namespace, ""), wanted).error;
    }
    if (found.object != NULL && meta_label(wanted, BUILT_IN_LABEL) != NULL &&
        meta_label(found.object, BUILT_IN_LABEL) == NULL) {
        return str_printf(a, "%s lacks the label " BUILT_IN_LABEL ", so it is left alone", path);
    }
    if (found.object == NULL || key == NULL ||
        val_equal(val_get(found.object, key), val_get(wanted, key))) {
        return found.error;
    }
    val_put(a, found.object, key, val_remove(wanted, key));
    return server_call(s, "PUT", path, found.object).error;
}

struct val *server_object(struct arena *a, const char *yaml)
{
    struct val *object = kube_yaml_parse(a, slice_str(yaml), &(const char *){NULL});
    ASSERT(object != NULL);
    return object;
}

static const char *ensure_name_service(struct server_pass *s)
{
    const struct dns_service_options options = {.is_on = record_has(s->record, "kube-dns"),
                                                .is_usual = record_has(s->record, "dns-service"),
                                                .may_create = s->server->under_up,
                                                .ranges = s->record->service_ranges};
    return dns_service_reconcile(&s->server->api, s->task, s->arena, options);
}

/* Whether the StorageClass is still as the built-in created it. One that a user has changed is
 * never deleted, because switching the built-in on again would bring it back without that
 * change. */
static bool is_untouched(const struct val *class)
{
    return val_str_is(class, "provisioner", LOCAL_STORAGE) &&
           val_str_is(class, "reclaimPolicy", "Delete") && val_count(class, "mountOptions") == 0 &&
           val_count(class, "metadata.labels") == 0 &&
           val_count(class, "metadata.annotations") == 1 &&
           str_eq(str_or(meta_annotation(class, ANNOTATION_DEFAULT_CLASS), ""), "true");
}

/* Whether a PersistentVolume of the class `local` was made by hand, or is unbound. New claims get
 * such a volume through the default class, so that class is still needed. */
static bool has_other_use(const struct val *volumes)
{
    VAL_EACH (volume, val_get(volumes, "items")) {
        if (val_str_is(volume, "spec.storageClassName", "local") &&
            (meta_label(volume, LOCAL_NODE_LABEL) == NULL || !val_has(volume, "spec.claimRef"))) {
            return true;
        }
    }
    return false;
}

/* Deletes the default StorageClass of the built-in `local-storage` while that is off. A node's own
 * flags can run local storage even then, so the class stays while any ready node offers it. */
static const char *withdraw_local_class(struct server_pass *s)
{
    struct arena *a = s->arena;
    if (record_has(s->record, "local-storage")) {
        return NULL;
    }
    const char *path = kube_path_of(a, KUBE_RESOURCE(storageclasses), "", "local");
    const struct api_reply class = server_call(s, "GET", path, NULL);
    if (!is_untouched(class.object)) {
        return class.code == 404 ? NULL : class.error;
    }
    const struct api_reply nodes = server_call(s, "GET", STORING_NODES, NULL);
    bool is_offered = false;
    VAL_EACH (node, val_get(nodes.object, "items")) {
        is_offered = is_offered || meta_condition_is(node, "Ready", "True");
    }
    if (is_offered || nodes.object == NULL) {
        return nodes.error;
    }
    const struct api_reply volumes = server_call(s, "GET", "/api/v1/persistentvolumes", NULL);
    if (volumes.object == NULL || has_other_use(volumes.object)) {
        return volumes.error;
    }
    struct val *options = val_new_map(a);
    val_set_str(a, options, "preconditions.resourceVersion",
                val_str(class.object, "metadata.resourceVersion"));
    const struct api_reply reply = server_call(s, "DELETE", path, options);
    return reply.code == 404 || reply.code == 409 ? NULL : reply.error;
}

/* Gives the joined hosts a role. The namespace "" stands for the whole cluster. */
static const char *grant(struct server_pass *s, const char *namespace, const char *name,
                         const char *rules_yaml)
{
    struct arena *a = s->arena;
    bool is_local = *namespace != '\0';
    const char *head = str_printf(a, "metadata: {namespace: '%s', name: '%s'}\n", namespace, name);
    struct val *role = server_object(a, str_printf(a, "%srules:\n%s", head, rules_yaml));
    struct val *binding = server_object(a, str_printf(a, "%s%s", head, binding_yaml));
    val_set_str(a, binding, "roleRef.kind", is_local ? "Role" : "ClusterRole");
    val_set_str(a, binding, "roleRef.name", name);
    const char *error = server_ensure(
        s, is_local ? KUBE_RESOURCE(roles) : KUBE_RESOURCE(clusterroles), role, "rules");
    const struct kube_resource *bindings =
        is_local ? KUBE_RESOURCE(rolebindings) : KUBE_RESOURCE(clusterrolebindings);
    return error != NULL ? error : server_ensure(s, bindings, binding, "subjects");
}

/* A server of 0.7 cannot reduce pods, so the nodes that call it need the right to whole ones. The
 * workers' releases do not count: they read either form with the same requests, and a worker could
 * get the wider right back by claiming to be old. A server that is joining has no version yet. */
static const char *pods_rule(const struct cluster_record *record)
{
    if (!record_has(record, "network-policy")) {
        return "";
    }
    for (size_t i = 0; i < record->n_servers; i++) {
        const char *version = record->servers[i].version;
        if (*version != '\0' && strverscmp(version, "0.8") < 0) {
            return whole_pods_yaml;
        }
    }
    return reduced_pods_yaml;
}

static const char *ensure_objects(struct server_pass *s)
{
    struct arena *a = s->arena;
    struct val *map =
        server_object(a, "metadata: {namespace: kube-system, name: " RECORD_CONFIG_MAP "}");
    val_put(a, val_ensure(a, map, "data", VAL_MAP), RECORD_CONFIG_KEY,
            val_new_str(a, kube_json_text(a, record_encode(a, s->record))));
    const char *rules = str_printf(a, "%s%s", role_yaml, pods_rule(s->record));
    const char *error = grant(s, "kube-system", ROLE_NAME, settings_yaml);
    error = error != NULL ? error : grant(s, "", ROLE_NAME, rules);
    error = error != NULL ? error : server_ensure(s, KUBE_RESOURCE(configmaps), map, "data");
    error = error != NULL ? error : grant(s, "kube-node-lease", ROLE_NAME "-leases", leases_yaml);
    error = error != NULL ? error : ensure_name_service(s);
    return error != NULL ? error : withdraw_local_class(s);
}

const char *server_publish(struct server_pass *s)
{
    struct host_server *server = s->server;
    uint64_t now_ms = loop_now_ms(server->host->loop);
    int64_t generation = s->record->generation;
    if (s->record->pod_ranges[0] == '\0' ||
        (generation == server->published_generation && now_ms < server->published_ms + REPAIR_MS)) {
        return NULL;
    }
    const char *error = ensure_objects(s);
    server->published_generation = error == NULL ? generation : 0;
    server->published_ms = now_ms;
    return error;
}

/* Asks the API whether the user with which servers call kubelets has the rights for that. The RBAC
 * binding alone does not prove it: RBAC may not be among the authorizers, and one before it may
 * deny the request. */
static enum kubelet_rights review_kubelet_rights(struct server_pass *s)
{
    static const char *const uses[][2] = {
        {"create", "proxy"}, {"get", "proxy"}, {"get", "stats"}, {"get", "metrics"}};
    for (size_t i = 0; i < ARRAY_LEN(uses); i++) {
        struct val *review = server_object(s->arena, review_yaml);
        val_set_str(s->arena, review, "spec.resourceAttributes.verb", uses[i][0]);
        val_set_str(s->arena, review, "spec.resourceAttributes.subresource", uses[i][1]);
        const struct val *answer = server_call(s, "POST", REVIEWS, review).object;
        if (!val_bool(answer, "status.allowed")) {
            return answer != NULL ? KUBELET_RIGHTS_DENIED : KUBELET_RIGHTS_UNKNOWN;
        }
    }
    return KUBELET_RIGHTS_GRANTED;
}

/* A kubelet caches a denial for a while, so the certificate must not lose system:masters before all
 * servers know the binding. A result therefore counts only when two passes in a row agree. */
uint64_t server_run_kubelet_rights(void *arg, struct task *task, struct arena *a)
{
    struct host_server *server = arg;
    struct server_pass s = {.server = server, .task = task, .arena = a};
    const char *error = server_ensure(&s, KUBE_RESOURCE(clusterrolebindings),
                                      server_object(a, kubelet_binding_yaml), "subjects");
    if (error != NULL) { /* The review below shows whether a failure here matters. */
        log_debug(server->host->log, "cannot bind the kubelets' client", F_STR("error", error));
    }
    enum kubelet_rights rights = review_kubelet_rights(&s);
    bool is_settled = rights != KUBELET_RIGHTS_UNKNOWN && rights == server->reviewed_rights;
    server->reviewed_rights = rights;
    if (is_settled) {
        server->certificates->kubelet_rights = rights;
    }
    return is_settled ? REPAIR_MS : REVIEW_MS;
}
