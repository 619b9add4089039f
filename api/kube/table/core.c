/* core.c - the tables of nodes, events and the small kinds of core/v1. */
#include "api/kube/object/meta.h"
#include "api/kube/object/words.h"
#include "api/kube/table/column.h"

#define ROLE_PREFIX "node-role.kubernetes.io/"

static const char *node_status(const struct cell *c)
{
    const char *known = meta_condition_is(c->object, "Ready", "True") ? "Ready" : "NotReady";
    return str_printf(c->arena, "%s%s",
                      meta_condition(c->object, "Ready") != NULL ? known : "Unknown",
                      val_bool(c->object, "spec.unschedulable") ? ",SchedulingDisabled" : "");
}

static const char *node_roles(const struct cell *c)
{
    struct val *roles = val_new_list(c->arena);
    words_add(c->arena, roles, val_str(val_get(c->v, "kubernetes.io/role"), ""));
    VAL_EACH (label, c->v) {
        if (str_starts(label->key, ROLE_PREFIX)) {
            words_add(c->arena, roles, label->key + strlen(ROLE_PREFIX));
        }
    }
    return cell_join_set(c->arena, roles);
}

static const char *node_address(const struct cell *c)
{
    return cell_first_of(val_str(val_find(c->v, "type", c->column->argument), "address"), NONE);
}

static const char *node_kernel(const struct cell *c)
{
    const char *version = cell_first_of(val_str(c->v, "kernelVersion"), UNKNOWN);
    const char *architecture = val_str(c->v, "architecture");
    return *architecture != '\0' ? str_printf(c->arena, "%s (%s)", version, architecture) : version;
}

static const struct column nodes[] = {
    NAME_COLUMN,
    {"Status", .text = node_status},
    {"Roles", "metadata.labels", .text = node_roles, .empty = NONE},
    AGE_COLUMN,
    {"Version", .path = "status.nodeInfo.kubeletVersion"},
    {"Internal-IP", "status.addresses", .text = node_address, .argument = "InternalIP", WIDE},
    {"External-IP", "status.addresses", .text = node_address, .argument = "ExternalIP", WIDE},
    {"OS-Image", "status.nodeInfo.osImage", .empty = UNKNOWN, WIDE},
    {"Kernel-Version", "status.nodeInfo", .text = node_kernel, WIDE},
    {"Container-Runtime", "status.nodeInfo.containerRuntimeVersion", .empty = UNKNOWN, WIDE},
    {0},
};

static const char *age_at(const struct cell *c, const char *path)
{
    return timestamp_age(c->arena, timestamp_at(c->object, path), c->now_us);
}

static const char *first_seen(const struct cell *c)
{
    return age_at(c, val_has(c->object, "firstTimestamp") ? "firstTimestamp" : "eventTime");
}

static const char *last_seen(const struct cell *c)
{
    if (val_has(c->object, "series")) {
        return age_at(c, "series.lastObservedTime");
    }
    return val_has(c->object, "lastTimestamp") ? age_at(c, "lastTimestamp") : first_seen(c);
}

static const char *event_object(const struct cell *c)
{
    const char *kind = str_lower(c->arena, val_str(c->v, "kind"));
    const char *name = val_str(c->v, "name");
    return *name != '\0' ? str_printf(c->arena, "%s/%s", kind, name) : kind;
}

static const char *event_source(const struct cell *c)
{
    const char *component =
        cell_first_of(val_str(c->v, "source.component"), val_str(c->v, "reportingComponent"));
    const char *host =
        cell_first_of(val_str(c->v, "source.host"), val_str(c->v, "reportingInstance"));
    return *host != '\0' ? str_printf(c->arena, "%s, %s", component, host) : component;
}

static const char *trimmed(const struct cell *c)
{
    return str_trim(c->arena, val_str(c->v, ""));
}

static struct val *event_count(const struct cell *c)
{
    return val_new_int(c->arena, val_has(c->v, "series") ? val_int(c->v, "series.count")
                                                         : val_int_or(c->v, "count", 1));
}

static const struct column events[] = {
    {"Last Seen", .text = last_seen},
    {"Type", .path = "type"},
    {"Reason", .path = "reason"},
    {"Object", "involvedObject", .text = event_object},
    {"Subobject", "involvedObject.fieldPath", WIDE},
    {"Source", .text = event_source, WIDE},
    {"Message", "message", .text = trimmed},
    {"First Seen", .text = first_seen, WIDE},
    {"Count", .value = event_count, WIDE},
    {"Name", "metadata.name", .format = "name", WIDE},
    {0},
};

static const char *quota_usage(const struct cell *c)
{
    struct dict used = dict_of_members(c->arena, val_at(c->v, "used"));
    struct bytes text = {0};
    VAL_EACH (hard, val_at(c->v, "hard")) {
        if (str_starts(hard->key, "limits.") == str_eq(c->column->name, "Limit")) {
            bytes_printf(&text, "%s%s: %s/%s", text.len > 0 ? ", " : "", hard->key,
                         cell_first_of(val_str(dict_get(&used, val_key(hard)), ""), "0"),
                         val_str(hard, ""));
        }
    }
    return str_take_bytes(c->arena, &text);
}

static const struct column quotas[] = {
    NAME_COLUMN,
    {"Request", "status", .text = quota_usage},
    {"Limit", "status", .text = quota_usage},
    AGE_COLUMN,
    {0},
};

static const char *health_detail(const struct cell *c)
{
    return val_str(val_find(c->v, "type", "Healthy"), c->column->argument);
}

static const char *health(const struct cell *c)
{
    const struct val *condition = val_find(c->v, "type", "Healthy");
    const char *known = val_str_is(condition, "status", "True") ? "Healthy" : "Unhealthy";
    return condition != NULL ? known : "Unknown";
}

static const struct column components[] = {
    NAME_COLUMN,
    {"Status", "conditions", .text = health},
    {"Message", "conditions", .text = health_detail, .argument = "message"},
    {"Error", "conditions", .text = health_detail, .argument = "error"},
    {0},
};

static struct val *key_count(const struct cell *c)
{
    return val_new_int(c->arena,
                       (int64_t)(val_count(c->v, "data") + val_count(c->v, "binaryData")));
}

static const struct column config_maps[] = {
    NAME_COLUMN,
    {"Data", .value = key_count, .reads = "data.#,binaryData.#"},
    AGE_COLUMN,
    {0},
};
static const struct column secrets[] = {
    NAME_COLUMN,
    {"Type", .path = "type"},
    {"Data", "data", .value = cell_number, .reads = "data.#"},
    AGE_COLUMN,
    {0},
};
static const struct column namespaces[] = {
    NAME_COLUMN,
    {"Status", .path = "status.phase"},
    AGE_COLUMN,
    {0},
};
static const struct column accounts[] = {NAME_COLUMN, AGE_COLUMN, {0}};

const struct kube_table kube_core_tables[] = {
    {"", "Node", .columns = nodes},
    {"", "Event", .columns = events},
    {"events.k8s.io", "Event", .columns = events},
    {"", "ResourceQuota", .columns = quotas},
    {"", "ComponentStatus", .columns = components},
    {"", "ConfigMap", .columns = config_maps, .is_outlined = true},
    {"", "Secret", .columns = secrets, .is_outlined = true},
    {"", "Namespace", .columns = namespaces},
    {"", "ServiceAccount", .columns = accounts},
    {0},
};
