/* csi_drivers.c - a duty compares the sockets with the records whenever the directory changes. */
#include "controllers/kubelet/volume/csi_drivers.h"

#include <stdlib.h>
#include <sys/stat.h>
#include <uv.h>

#include "api/kube/object/json.h"
#include "base/mem.h"
#include "controllers/frame/action.h"
#include "controllers/kubelet/cluster/node_object.h"
#include "controllers/kubelet/host/duty.h"
#include "controllers/kubelet/volume/csi_calls.h"
#include "controllers/kubelet/volume/internal.h"

#define CALL_TIMEOUT_MS 120000u
#define GREETING_TIMEOUT_MS 10000u /* a mute socket holds up the others for so long */
#define RETRY_FIRST_MS 100u
#define LOOK_PERIOD_MS 60000u /* in case inotify is not available */
#define NODE_IDS "csi.volume.kubernetes.io/nodeid"

struct call {
    struct rpc_channel *channel;
    LIST_ENTRY(call) link;
};

struct records {
    struct csi_driver *items; /* oldest first */
    size_t n;
};

struct csi_drivers {
    struct kubelet *kubelet;
    struct records records;
    struct arena *arena; /* owned: for `records` */
    bool published, stopped;
    struct node_duty duty;
    uint64_t pause_ms;
    uv_fs_event_t watch;
    LIST_HEAD(calls, call) calls;
};

struct rpc_result csi_call(struct csi_drivers *drivers, struct task *task, struct arena *a,
                           const char *socket, const struct rpc_method *method,
                           const struct val *fields)
{
    struct val *request = val_new_map(a);
    for (const struct rpc_field *f = method->request; f != NULL && f->name != NULL; f++) {
        val_carry(a, request, fields, f->name);
    }
    uint64_t timeout_ms = method == &plugin_get_info ? GREETING_TIMEOUT_MS : CALL_TIMEOUT_MS;
    struct call call = {.channel = rpc_channel_create(task_loop(task), socket, timeout_ms)};
    if (drivers->stopped) {
        rpc_channel_stop(call.channel);
    }
    LIST_INSERT_HEAD(&drivers->calls, &call, link);
    struct rpc_result result = rpc_call(call.channel, task, a, method, request);
    LIST_REMOVE(&call, link);
    rpc_channel_destroy(&call.channel);
    return result;
}

static struct csi_driver copy_of(struct arena *a, struct csi_driver record)
{
    record.socket = str_copy(a, record.socket);
    record.name = str_copy(a, record.name);
    record.endpoint = str_copy(a, record.endpoint);
    record.node = val_copy(a, record.node);
    return record;
}

/* During an upgrade two sockets may have one name. The newer one counts. */
static const struct csi_driver *record_named(struct records records, const char *name)
{
    for (size_t i = records.n; i > 0; i--) {
        if (str_eq(records.items[i - 1].name, name) && records.items[i - 1].node != NULL) {
            return &records.items[i - 1];
        }
    }
    return NULL;
}

const struct csi_driver *csi_driver_named(const struct csi_drivers *drivers, struct arena *a,
                                          const char *name)
{
    const struct csi_driver *record = record_named(drivers->records, name);
    if (record == NULL) {
        return NULL;
    }
    struct csi_driver copy = copy_of(a, *record);
    return arena_dup(a, &copy, sizeof(copy));
}

static bool speaks_csi_1(const struct val *info)
{
    VAL_EACH (version, val_get(info, "supported_versions")) {
        if (str_starts(version->string + (version->string[0] == 'v'), "1.")) {
            return val_str_is(info, "type", "CSIPlugin");
        }
    }
    return false;
}

static const char *ask_driver(struct csi_drivers *d, struct task *task, struct arena *a,
                              struct csi_driver *record)
{
    const char *endpoint = record->endpoint;
    if (endpoint[0] != '/' && !str_starts(endpoint, "unix://")) {
        return "the endpoint is no path of a socket";
    }
    struct rpc_result result = csi_call(d, task, a, endpoint, &csi_get_capabilities, NULL);
    record->abilities = csi_abilities_of(result.reply);
    if (result.error == NULL) {
        result = csi_call(d, task, a, endpoint, &csi_get_info, NULL);
    }
    if (result.error == NULL && val_str_is(result.reply, "node_id", "")) {
        return "the driver gives no node_id";
    }
    record->node = result.reply;
    return result.error;
}

/* Fill the record of a socket. Returns false when it is worth another try. */
static bool greet(struct csi_drivers *d, struct task *task, struct arena *a,
                  struct csi_driver *record)
{
    const char *socket = record->socket;
    const struct val *info = csi_call(d, task, a, socket, &plugin_get_info, NULL).reply;
    if (info == NULL) {
        return false;
    }
    record->name = val_str(info, "name");
    record->endpoint = val_str_is(info, "endpoint", "") ? socket : val_str(info, "endpoint");
    const char *fault = speaks_csi_1(info) ? ask_driver(d, task, a, record)
                                           : "only plugins for CSI 1 are implemented";
    struct val *verdict = val_new_map(a);
    val_set_bool(a, verdict, "plugin_registered", fault == NULL);
    val_add_nonempty(a, verdict, "error", fault);
    bool told = csi_call(d, task, a, socket, &plugin_notify, verdict).error == NULL;
    LOG_AT(d->kubelet->log, fault == NULL ? LOG_INFO : LOG_WARN, "a plugin asked to be registered",
           F_STR("name", record->name), F_STR("result", fault == NULL ? "ok" : fault));
    return told && (fault == NULL || !speaks_csi_1(info));
}

static int oldest_first(const void *left, const void *right)
{
    const struct csi_driver *x = left;
    const struct csi_driver *y = right;
    return x->made_us != y->made_us ? (x->made_us > y->made_us ? 1 : -1)
                                    : strcmp(x->socket, y->socket);
}

static const char *registry(const struct kubelet *k, struct arena *a)
{
    return host_join(a, k->settings->root_dir, "plugins_registry");
}

static bool recall(struct records known, struct csi_driver *record)
{
    for (size_t i = 0; i < known.n; i++) {
        if (oldest_first(&known.items[i], record) == 0) {
            *record = known.items[i];
            return true;
        }
    }
    return false;
}

static void replace_records(struct csi_drivers *d, struct records found)
{
    struct arena *arena = xarena_create(0);
    d->records = (struct records){xarena_calloc(arena, found.n + 1, sizeof(*found.items)), found.n};
    for (size_t i = 0; i < found.n; i++) {
        d->records.items[i] = copy_of(arena, found.items[i]);
    }
    qsort(d->records.items, found.n, sizeof(*found.items), oldest_first);
    arena_destroy(&d->arena);
    d->arena = arena;
    d->published = false;
    volumes_retry_all(d->kubelet);
}

/* Returns whether every socket has a record. */
static bool read_registry(struct csi_drivers *d, struct task *task, struct arena *a)
{
    const struct val *names = host_list(a, registry(d->kubelet, a));
    struct records found = {.items = xarena_calloc(a, names->len + 1, sizeof(*found.items))};
    bool complete = true;
    bool changed = d->arena == NULL;
    VAL_EACH (name, names) {
        const char *path = host_join(a, registry(d->kubelet, a), name->string);
        struct stat status;
        if (name->string[0] == '.' || stat(path, &status) != 0 || !S_ISSOCK(status.st_mode)) {
            continue;
        }
        struct csi_driver record = {.socket = path,
                                    .made_us = status.st_mtim.tv_sec * TIMESTAMP_SECOND +
                                               status.st_mtim.tv_nsec / 1000};
        bool known = recall(d->records, &record);
        if (known || greet(d, task, a, &record)) {
            found.items[found.n++] = record;
            changed |= !known;
        } else {
            complete = false;
        }
    }
    if (changed || found.n != d->records.n) {
        replace_records(d, found);
    }
    return complete;
}

/* The CSINode's entry for a driver. Its topology goes into the patch of the Node. */
static struct val *describe(struct arena *a, const struct csi_driver *record,
                            struct val *node_patch)
{
    struct val *entry = val_new_map(a);
    val_set_str(a, entry, "name", record->name);
    val_set_str(a, entry, "nodeID", val_str(record->node, "node_id"));
    VAL_EACH (segment, val_at(record->node, "accessible_topology.segments")) {
        val_push(val_ensure(a, entry, "topologyKeys", VAL_LIST), val_new_str(a, segment->key));
        meta_set_label(a, node_patch, segment->key, segment->string);
    }
    val_sort_strings(val_get(entry, "topologyKeys"));
    int64_t n_max = val_int(record->node, "max_volumes_per_node");
    if (n_max > 0) {
        val_set_int(a, entry, "allocatable.count", n_max < INT32_MAX ? n_max : INT32_MAX);
    }
    return entry;
}

static const char *write_csi_node(struct kubelet *k, struct task *task, struct arena *a,
                                  const struct val *entries)
{
    struct node_reply reply = node_read(k, task, a, KUBE_RESOURCE(csinodes), "", k->settings->name);
    struct val *object = reply.code == 404 ? val_new_map(a) : reply.object;
    if (object == NULL) {
        return reply.fault;
    }
    node_object_own(a, k->facts->node, object);
    val_set(a, object, "spec.drivers", val_clone(a, entries));
    reply = node_write(k, task, a, KUBE_RESOURCE(csinodes), object);
    if (reply.code == 422 &&
        entries->len > 0) { /* an entry is immutable: make room for the retry */
        (void)write_csi_node(k, task, a, val_new_list(a));
    }
    return reply.fault;
}

static const char *publish(struct csi_drivers *d, struct task *task, struct arena *a)
{
    struct kubelet *k = d->kubelet;
    struct val *patch = val_new_map(a);
    struct val *ids = val_new_map(a);
    struct val *entries = val_new_list(a);
    for (size_t i = 0; i < d->records.n; i++) {
        const struct csi_driver *record = &d->records.items[i];
        if (record == record_named(d->records, record->name)) {
            val_push(entries, describe(a, record, patch));
            val_add_nonempty(a, ids, record->name, val_str(record->node, "node_id"));
        }
    }
    const char *fault = NULL;
    if (ids->len > 0 || meta_annotation(k->facts->node, NODE_IDS) != NULL) {
        val_add(val_ensure(a, patch, "metadata.annotations", VAL_MAP), NODE_IDS,
                ids->len > 0 ? val_new_str(a, kube_json_text(a, ids)) : val_new(a, VAL_NULL));
        fault = node_call(k, task, a, "PATCH",
                          kube_path_of(a, KUBE_RESOURCE(nodes), "", k->settings->name), patch)
                    .fault;
    }
    return fault != NULL ? fault : write_csi_node(k, task, a, entries);
}

static uint64_t reconcile(void *arg, struct task *task, struct arena *a)
{
    struct csi_drivers *d = arg;
    bool complete = read_registry(d, task, a);
    if (!d->published && !d->stopped && d->kubelet->facts->node_is_known) {
        d->published = true;
        const char *fault = publish(d, task, a);
        if (fault != NULL) {
            log_warn(d->kubelet->log, "cannot update the CSINode", F_STR("error", fault));
            d->published = complete = false;
        }
    }
    return complete ? LOOK_PERIOD_MS : node_back_off(&d->pause_ms, RETRY_FIRST_MS, LOOK_PERIOD_MS);
}

static void on_registry_change(uv_fs_event_t *watch, const char *name, int events, int status)
{
    (void)name;
    (void)events;
    (void)status;
    struct csi_drivers *d = watch->data;
    d->pause_ms = 0;
    node_duty_wake(&d->duty);
}

struct csi_drivers *csi_drivers_start(struct kubelet *k, struct arena *a)
{
    struct csi_drivers *d = xcalloc(1, sizeof(*d));
    d->kubelet = k;
    ASSERT(uv_fs_event_init(loop_uv(k->loop), &d->watch) == 0);
    d->watch.data = d;
    int error = uv_fs_event_start(&d->watch, on_registry_change, registry(k, a), 0);
    if (error != 0) {
        log_warn(k->log, "new CSI drivers are noticed late", F_STR("error", uv_strerror(error)));
    }
    node_duty_start(&d->duty, k->tasks, reconcile, d);
    return d;
}

void csi_drivers_stop(struct csi_drivers *drivers)
{
    struct call *call = NULL;
    drivers->stopped = true;
    LIST_FOREACH (call, &drivers->calls, link) {
        rpc_channel_stop(call->channel);
    }
}

static void on_closed(uv_handle_t *watch)
{
    free(watch->data);
}

void csi_drivers_destroy(struct csi_drivers **drivers)
{
    arena_destroy(&(*drivers)->arena);
    uv_close((uv_handle_t *)&(*drivers)->watch, on_closed);
    *drivers = NULL;
}

void csi_drivers_publish(struct csi_drivers *drivers)
{
    drivers->published = false;
    node_duty_wake(&drivers->duty);
}
