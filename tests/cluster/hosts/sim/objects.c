/* objects.c - objects as plain JSON in the store, without namespaces, defaults or validation. */
#include "api/kube/identity/identity.h"
#include "api/kube/object/meta.h"
#include "api/kube/object/timestamp.h"
#include "api/kube/patch/patch.h"
#include "api/kube/request/reply.h"
#include "tests/cluster/hosts/sim/api.h"

#define WAIT_MS 3000u
#define NODE_GRACE_MS 25000u

const char *objects_key(struct arena *a, const struct kube_serve *serve, const char *plural,
                        const char *name)
{
    return str_printf(
        a, "%s/%s/%s%s", serve->config.prefix, str_eq(plural, "nodes") ? "minions" : plural,
        str_starts(name, "bootstrap-token-") || str_eq(name, RECORD_CONFIG_MAP) ? "kube-system/"
                                                                                : "",
        name);
}

/* Only one label is understood, with or without a value. Selectors of fields are ignored. */
static bool is_selected(const struct kube_request *r, const struct row *row)
{
    const char *selector = kube_param(r, "labelSelector");
    if (selector == NULL) {
        return true;
    }
    const char *const *parts = str_split(r->arena, selector, '%');
    const char *value =
        meta_label(kube_json_parse(r->arena, slice_str(row->value), NULL), parts[0]);
    return value != NULL && (parts[1] == NULL || str_eq(value, parts[1] + strlen("3D")));
}

/* It stands for the controller that notices a silent node by its own clock. */
static const char *as_listed(const struct kube_request *r, const struct row *row)
{
    if (!str_eq(r->target.plural, "nodes") || sim.now_ms < row->written_ms + NODE_GRACE_MS) {
        return row->value;
    }
    struct val *node = kube_json_parse(r->arena, slice_str(row->value), NULL);
    val_set_str(r->arena, val_first(val_at(node, "status.conditions")), "status", "Unknown");
    return kube_json_text(r->arena, node);
}

static struct kube_status *list(const struct kube_serve *serve, struct kube_request *r,
                                const struct data *data)
{
    const char *prefix = objects_key(r->arena, serve, r->target.plural, "");
    struct bytes items = {0};
    for (size_t i = 0; i < data->n_rows; i++) {
        const struct row *row = data->rows[i];
        if (!str_starts(row->key, prefix)) {
            continue;
        }
        if (row->sealed_by != NULL && !str_in(row->sealed_by, serve->keys)) {
            return kube_fail(r->arena, 500, "StorageReadError", "no key reads %s", row->key);
        }
        if (is_selected(r, row)) {
            bytes_add_str(&items, items.len > 0 ? "," : "");
            bytes_add_str(&items, as_listed(r, row));
        }
    }
    kube_reply_bytes(
        r, 200, "",
        slice_str(str_printf(r->arena, "{\"items\":[%s]}", str_take_bytes(r->arena, &items))));
    return NULL;
}

static void stamp(const struct kube_request *r, struct val *object, int64_t revision)
{
    struct arena *a = r->arena;
    val_set_str(a, object, "metadata.resourceVersion", str_printf(a, "%" PRId64, revision));
    if (!val_has(object, "metadata.uid")) {
        val_set_str(a, object, "metadata.uid", str_printf(a, "%" PRIx64, rng_next(&sim.rng)));
    }
    if (str_eq(r->target.plural, "leases")) {
        val_unset(object, "metadata.managedFields");
        struct val *entry = val_append_map(a, object, "metadata.managedFields");
        val_ensure(a, entry, "fieldsV1.f:spec.f:renewTime", VAL_MAP);
        timestamp_set(a, entry, "time", host_clock_s(sim.process->host) * TIMESTAMP_SECOND,
                      TIMESTAMP_SECONDS);
    }
}

static void store(const struct kube_serve *serve, struct kube_request *r, const char *key,
                  struct val *object)
{
    struct data *data = raft_edit(sim.process->host);
    struct row row = {.key = key, .written_ms = sim.now_ms};
    if (!str_eq(r->method, "DELETE")) {
        stamp(r, object, data->revision + 1);
        row.value = kube_json_text(r->arena, object);
    }
    kube_reply_bytes(r, 200, "", slice_str(str_or(row.value, "{}")));
    if (kube_param(r, "dryRun") != NULL) {
        return;
    }
    if (str_eq(r->target.plural, "secrets")) {
        row.sealed_by = serve->keys[0];
    }
    if (str_starts(meta_name(object), WRITE_NAME)) {
        uint64_t write = UINT64_C(1) << strtol(meta_name(object) + strlen(WRITE_NAME), NULL, 10);
        data->writes |= write;
        data->log->acknowledged |= write;
        sim_trace(sim.process->host, "acknowledges %s", meta_name(object));
    }
    if (kube_user_node(&r->user) != NULL && r->exchange->from->node == r->exchange->sender) {
        judge_node_acts(r->exchange->from, kube_user_node(&r->user), data->log);
    }
    data_put(data, row);
    raft_commit(data);
}

struct kube_status *objects_handle(struct kube_serve *serve, struct kube_request *r)
{
    struct arena *a = r->arena;
    if (!raft_await_leader(WAIT_MS)) {
        return kube_fail(a, 503, "ServiceUnavailable", "no leader");
    }
    const struct data *data = sim.process->host->member->image.data;
    if (str_eq(r->target.verb, "list")) {
        return list(serve, r, data);
    }
    struct val *body = r->body.len > 0 ? kube_json_parse(a, r->body, NULL) : NULL;
    bool creates = str_eq(r->method, "POST");
    const char *key = objects_key(a, serve, r->target.plural, creates ? meta_name(body) : r->name);
    const struct row *row = data_get(data, key);
    if (creates == (row != NULL)) {
        return kube_fail(a, creates ? 409 : 404, "", "%s %s", key,
                         creates ? "exists" : "not found");
    }
    if (!creates && str_eq(r->method, "GET")) {
        kube_reply_bytes(r, 200, "", slice_str(row->value));
        return NULL;
    }
    struct val *object = creates ? body : kube_json_parse(a, slice_str(row->value), NULL);
    if (!str_in(val_str(body, "preconditions.uid"), STRINGS("", meta_uid(object)))) {
        return kube_fail(a, 409, "Conflict", "%s is another object", key);
    }
    if (!creates && body != NULL) {
        kube_patch_merge(a, object, body);
    }
    store(serve, r, key, object);
    return NULL;
}
