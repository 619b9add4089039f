/* fake_plugins.c - a CSI driver, a device plugin and a DRA driver. */
#include <sys/stat.h>

#include "node/kubelet/device/calls.h"
#include "node/kubelet/volume/csi_calls.h"
#include "tests/node/kubelet/shell/rig.h"

#define REGISTRATION "/pluginregistration.Registration/"

static const struct rpc_field info_fields[] = {
    RPC_ONE(1, "type", STRING),
    RPC_ONE(2, "name", STRING),
    RPC_MANY(4, "supported_versions", STRING),
    {0},
};
static const struct rpc_field verdict_fields[] = {
    RPC_ONE(1, "plugin_registered", BOOL), RPC_ONE(2, "error", STRING), {0}};
static const struct rpc_method get_info = {REGISTRATION "GetInfo", NULL, info_fields};
static const struct rpc_method notify = {REGISTRATION "NotifyRegistrationStatus", verdict_fields,
                                         NULL};

static uint32_t introduce(struct fake *f, const struct val *request, struct val *reply)
{
    (void)request;
    val_assign(reply, val_clone(f->rig->a, val_get(f->state, "info")));
    return 0;
}

static struct fake *create(struct rig *r, const char *name, const char *type, const char *version,
                           const struct fake_method *methods)
{
    struct fake *f = fake_create(r, str_printf(r->a, RIG_REGISTRY "%s", basename(name)), methods);
    val_add(f->state, "info",
            rig_yaml(r, "{type: %s, name: %s, supported_versions: ['%s']}", type, name, version));
    return f;
}

static struct val *set_of(struct fake *f, const char *name)
{
    return val_ensure(f->rig->a, f->state, name, VAL_MAP);
}

/* --- CSI: both sets have the volume's ID for each path --- */

static uint32_t capabilities(struct fake *f, const struct val *request, struct val *reply)
{
    (void)request;
    val_add(reply, "capabilities",
            rig_yaml(f->rig, "[{rpc: {type: %d}}, {rpc: {type: %d}}]", CSI_STAGES, CSI_EXPANDS));
    return 0;
}

static uint32_t node_info(struct fake *f, const struct val *request, struct val *reply)
{
    (void)request;
    val_set_str(f->rig->a, reply, "node_id", "id-1");
    if (val_has(f->state, "node_info")) {
        val_assign(reply, val_clone(f->rig->a, val_get(f->state, "node_info")));
    }
    return 0;
}

static void note(struct fake *f, const char *set, const struct val *request, const char *field)
{
    val_put(f->rig->a, set_of(f, set), val_str(request, field),
            val_clone(f->rig->a, val_get(request, "volume_id")));
}

static uint32_t stage(struct fake *f, const struct val *request, struct val *reply)
{
    (void)reply;
    note(f, "staged", request, "staging_target_path");
    return 0;
}

static uint32_t publish(struct fake *f, const struct val *request, struct val *reply)
{
    (void)reply;
    ASSERT(val_get(set_of(f, "staged"), val_str(request, "staging_target_path")) != NULL);
    (void)mkdir(val_str(request, "target_path"), 0750); /* a repeated call finds it */
    note(f, "published", request, "target_path");
    return 0;
}

static uint32_t unpublish(struct fake *f, const struct val *request, struct val *reply)
{
    (void)reply;
    val_remove(set_of(f, "published"), val_str(request, "target_path"));
    return 0;
}

static uint32_t unstage(struct fake *f, const struct val *request, struct val *reply)
{
    (void)reply;
    ASSERT(val_find(set_of(f, "published"), "", val_str(request, "volume_id")) == NULL);
    val_remove(set_of(f, "staged"), val_str(request, "staging_target_path"));
    return 0;
}

struct fake *fake_csi_driver(struct rig *r, const char *name)
{
    static const struct fake_method methods[] = {
        {&get_info, introduce, false},
        {&notify, NULL, false},
        {&csi_get_capabilities, capabilities, false},
        {&csi_get_info, node_info, false},
        {&csi_stage, stage, false},
        {&csi_publish, publish, false},
        {&csi_expand, NULL, false},
        {&csi_unpublish, unpublish, false},
        {&csi_unstage, unstage, false},
        {0},
    };
    return create(r, name, "CSIPlugin", "1.0.0", methods);
}

/* --- a device plugin --- */

static uint32_t list_devices(struct fake *f, const struct val *request, struct val *reply)
{
    (void)request;
    const char *health = val_has(f->state, "is_ill") ? "Unhealthy" : "Healthy";
    val_add(reply, "devices", rig_yaml(f->rig, "[{ID: d0, health: %s}]", health));
    return 0;
}

static uint32_t allocate(struct fake *f, const struct val *request, struct val *reply)
{
    const char *id = val_str(val_first(val_at(request, "container.devices_ids")), "");
    struct bytes answer = {0};
    ASSERT(rpc_encode(&answer, device_answer, rig_yaml(f->rig, "{envs: {DEVICE: %s}}", id)) ==
           NULL);
    val_add(reply, "container", val_new_slice(f->rig->a, bytes_slice(&answer)));
    bytes_deinit(&answer);
    return 0;
}

struct fake *fake_device_plugin(struct rig *r, const char *resource)
{
    static const struct fake_method methods[] = {
        {&get_info, introduce, false},       {&notify, NULL, false},
        {&device_get_options, NULL, false},  {&device_list_and_watch, list_devices, true},
        {&device_allocate, allocate, false}, {0},
    };
    return create(r, resource, "DevicePlugin", "v1beta1", methods);
}

/* --- DRA --- */

static uint32_t prepare(struct fake *f, const struct val *request, struct val *reply)
{
    const char *uid = val_str(request, "claim.uid");
    val_put(f->rig->a, set_of(f, "prepared"), uid, val_new_bool(f->rig->a, true));
    val_add(reply, "claims",
            rig_yaml(f->rig,
                     "[{key: %s, value: {Devices: [{PoolName: p, DeviceName: d0, "
                     "CDIDeviceIDs: [example.com/card=d0]}]}}]",
                     uid));
    return 0;
}

static uint32_t unprepare(struct fake *f, const struct val *request, struct val *reply)
{
    const char *uid = val_str(request, "claim.uid");
    val_remove(set_of(f, "prepared"), uid);
    val_add(reply, "claims", rig_yaml(f->rig, "[{key: %s}]", uid));
    return 0;
}

static uint32_t report_health(struct fake *f, const struct val *request, struct val *reply)
{
    (void)request;
    if (!val_has(f->state, "health") || val_bool(f->state, "only_v1")) {
        return RPC_UNIMPLEMENTED;
    }
    val_add(reply, "devices", val_clone(f->rig->a, val_get(f->state, "health")));
    return 0;
}

static uint32_t report_health_in_v1(struct fake *f, const struct val *request, struct val *reply)
{
    (void)request;
    if (!val_bool(f->state, "only_v1")) {
        return RPC_UNIMPLEMENTED;
    }
    val_add(reply, "devices", val_clone(f->rig->a, val_get(f->state, "health")));
    return 0;
}

struct fake *fake_dra_driver(struct rig *r, const char *name)
{
    static const struct fake_method methods[] = {
        {&get_info, introduce, false},
        {&notify, NULL, false},
        {&dra_prepare[0], prepare, false},
        {&dra_unprepare[0], unprepare, false},
        {&dra_watch_health[0], report_health_in_v1, true},
        {&dra_watch_health[1], report_health, true},
        {0},
    };
    return create(r, name, "DRAPlugin", "v1.DRAPlugin", methods);
}
