/* plugins.c - a duty compares the sockets with the records whenever the directory changes. */
#include "controllers/kubelet/host/plugins.h"

#include <stdlib.h>
#include <sys/param.h>
#include <sys/queue.h>
#include <sys/stat.h>
#include <uv.h>

#include "api/kube/object/timestamp.h"
#include "base/mem.h"
#include "controllers/kubelet/host/config.h"
#include "controllers/kubelet/host/duty.h"

#define CALL_TIMEOUT_MS 120000u
#define GREETING_TIMEOUT_MS 10000u /* a mute socket holds up the others for so long */
#define RETRY_FIRST_MS 100u
#define LOOK_PERIOD_MS 60000u /* in case inotify is not available */
#define REGISTRATION "/pluginregistration.Registration/"

static const struct rpc_field plugin_info[] = {
    RPC_ONE(1, "type", STRING),
    RPC_ONE(2, "name", STRING),
    RPC_ONE(3, "endpoint", STRING),
    RPC_MANY(4, "supported_versions", STRING),
    {0},
};

static const struct rpc_field registration[] = {
    RPC_ONE(1, "plugin_registered", BOOL),
    RPC_ONE(2, "error", STRING),
    {0},
};

static const struct rpc_method get_info = {REGISTRATION "GetInfo", NULL, plugin_info};
static const struct rpc_method notify = {REGISTRATION "NotifyRegistrationStatus", registration,
                                         NULL};

struct call {
    struct rpc_channel *channel;
    LIST_ENTRY(call) link;
};

struct node_plugins {
    const struct plugin_kind *const *kinds;
    struct plugin_list records;
    struct arena *arena; /* owned: for `records` */
    bool stopped;
    struct node_duty duty;
    uint64_t pause_ms;
    uv_fs_event_t watch;
    LIST_HEAD(calls, call) calls;
};

struct rpc_result plugin_call(struct kubelet *k, struct task *task, struct arena *a,
                              const char *socket, const struct rpc_method *method,
                              const struct val *request, struct rpc_options options)
{
    struct call call = {.channel = rpc_channel_create(k->loop, socket, CALL_TIMEOUT_MS)};
    if (k->plugins->stopped) {
        rpc_channel_stop(call.channel);
    }
    LIST_INSERT_HEAD(&k->plugins->calls, &call, link);
    struct rpc_result result = rpc_call_with(call.channel, task, a, method, request, options);
    LIST_REMOVE(&call, link);
    rpc_channel_destroy(&call.channel);
    return result;
}

static struct plugin copy_of(struct arena *a, struct plugin record)
{
    record.socket = str_copy(a, record.socket);
    record.name = str_copy(a, record.name);
    record.endpoint = str_copy(a, record.endpoint);
    record.details = val_copy(a, record.details);
    return record;
}

struct plugin_list plugins_of(const struct kubelet *k, struct arena *a,
                              const struct plugin_kind *kind)
{
    struct plugin_list all = k->plugins->records;
    struct plugin_list found = {.items = xarena_calloc(a, all.n + 1, sizeof(*all.items))};
    for (size_t i = 0; i < all.n; i++) {
        if (all.items[i].kind == kind) {
            found.items[found.n++] = copy_of(a, all.items[i]);
        }
    }
    return found;
}

const struct plugin *plugin_named(struct plugin_list plugins, const char *name)
{
    for (size_t i = plugins.n; i > 0; i--) {
        if (str_eq(plugins.items[i - 1].name, name)) {
            return &plugins.items[i - 1];
        }
    }
    return NULL;
}

/* Set the plugin's kind and version, or return why it is refused. */
static const char *classify(const struct plugin_kind *const *kinds, struct arena *a,
                            const struct val *info, struct plugin *plugin)
{
    while (*kinds != NULL && !val_str_is(info, "type", (*kinds)->type)) {
        kinds++;
    }
    if (*kinds == NULL) {
        return str_printf(a, "%s is no known type of plugin", str_quote(a, val_str(info, "type")));
    }
    if (plugin->endpoint[0] != '/' && !str_starts(plugin->endpoint, "unix:///")) {
        return "the endpoint is no path of a socket";
    }
    for (size_t i = 0; (*kinds)->versions[i] != NULL; i++) {
        VAL_EACH (version, val_get(info, "supported_versions")) {
            if (str_starts(version->string, (*kinds)->versions[i])) {
                plugin->kind = *kinds;
                plugin->version = i;
                return NULL;
            }
        }
    }
    return str_printf(a, "the plugin's version has to begin with %s",
                      str_join(a, (*kinds)->versions, " or "));
}

/* Fill the record of a socket. Returns false when it is worth another try. */
static bool greet(struct kubelet *k, struct task *task, struct arena *a, struct plugin *plugin)
{
    const struct rpc_options brief = {.timeout_ms = GREETING_TIMEOUT_MS};
    const char *socket = plugin->socket;
    const struct val *info = plugin_call(k, task, a, socket, &get_info, NULL, brief).reply;
    if (info == NULL) {
        return false;
    }
    plugin->name = val_str(info, "name");
    plugin->endpoint = val_str_is(info, "endpoint", "") ? socket : val_str(info, "endpoint");
    const char *fault = classify(k->plugins->kinds, a, info, plugin);
    if (fault == NULL && plugin->kind->greet != NULL) {
        fault = plugin->kind->greet(k, task, a, plugin);
    }
    struct val *verdict = val_new_map(a);
    val_set_bool(a, verdict, "plugin_registered", fault == NULL);
    val_add_nonempty(a, verdict, "error", fault);
    bool told = plugin_call(k, task, a, socket, &notify, verdict, brief).error == NULL;
    LOG_AT(k->log, fault == NULL ? LOG_INFO : LOG_WARN, "a plugin asked to be registered",
           F_STR("name", plugin->name), F_STR("result", fault == NULL ? "ok" : fault));
    return told && (fault == NULL || plugin->kind == NULL);
}

static int oldest_first(const void *left, const void *right)
{
    const struct plugin *x = left;
    const struct plugin *y = right;
    return x->made_us != y->made_us ? (x->made_us > y->made_us ? 1 : -1)
                                    : strcmp(x->socket, y->socket);
}

static const char *registry(const struct kubelet *k, struct arena *a)
{
    return host_join(a, k->settings->root_dir, "plugins_registry");
}

static bool recall(struct plugin_list known, struct plugin *record)
{
    for (size_t i = 0; i < known.n; i++) {
        if (oldest_first(&known.items[i], record) == 0) {
            *record = known.items[i];
            return true;
        }
    }
    return false;
}

static void replace_records(struct node_plugins *p, struct plugin_list found)
{
    struct arena *arena = xarena_create(0);
    p->records.items = xarena_calloc(arena, found.n + 1, sizeof(*found.items));
    p->records.n = found.n;
    for (size_t i = 0; i < found.n; i++) {
        p->records.items[i] = copy_of(arena, found.items[i]);
    }
    qsort(p->records.items, found.n, sizeof(*found.items), oldest_first);
    arena_destroy(&p->arena);
    p->arena = arena;
}

static uint64_t look(void *arg, struct task *task, struct arena *a)
{
    struct kubelet *k = arg;
    struct node_plugins *p = k->plugins;
    const struct val *names = host_list(a, registry(k, a));
    struct plugin_list found = {.items = xarena_calloc(a, names->len + 1, sizeof(*found.items))};
    bool complete = true;
    bool changed = p->arena == NULL;
    VAL_EACH (name, names) {
        const char *path = host_join(a, registry(k, a), name->string);
        struct stat status;
        if (name->string[0] == '.' || stat(path, &status) != 0 || !S_ISSOCK(status.st_mode)) {
            continue;
        }
        struct plugin record = {.socket = path,
                                .made_us = status.st_mtim.tv_sec * TIMESTAMP_SECOND +
                                           status.st_mtim.tv_nsec / 1000};
        bool known = recall(p->records, &record);
        if (known || greet(k, task, a, &record)) {
            found.items[found.n++] = record;
            changed |= !known;
        } else {
            complete = false;
        }
    }
    changed |= found.n != p->records.n;
    if (changed) {
        replace_records(p, found);
    }
    uint64_t wait_ms =
        complete ? LOOK_PERIOD_MS : node_back_off(&p->pause_ms, RETRY_FIRST_MS, LOOK_PERIOD_MS);
    for (const struct plugin_kind *const *kind = p->kinds; *kind != NULL && !p->stopped; kind++) {
        uint64_t wanted_ms = (*kind)->settle(k, task, a, changed);
        wait_ms = MIN(wait_ms, wanted_ms);
    }
    return wait_ms;
}

static void on_registry_change(uv_fs_event_t *watch, const char *name, int events, int status)
{
    (void)name;
    (void)events;
    (void)status;
    struct node_plugins *p = watch->data;
    p->pause_ms = 0;
    node_duty_wake(&p->duty);
}

void plugins_start(struct kubelet *k, struct arena *a, const struct plugin_kind *const *kinds)
{
    struct node_plugins *p = k->plugins = xcalloc(1, sizeof(*p));
    p->kinds = kinds;
    ASSERT(uv_fs_event_init(loop_uv(k->loop), &p->watch) == 0);
    p->watch.data = p;
    int error = uv_fs_event_start(&p->watch, on_registry_change, registry(k, a), 0);
    if (error != 0) {
        log_warn(k->log, "new plugins are noticed late", F_STR("error", uv_strerror(error)));
    }
    node_duty_start(&p->duty, k->tasks, look, k);
}

void plugins_stop(struct kubelet *k)
{
    struct call *call = NULL;
    k->plugins->stopped = true;
    LIST_FOREACH (call, &k->plugins->calls, link) {
        rpc_channel_stop(call->channel);
    }
}

static void on_closed(uv_handle_t *watch)
{
    free(watch->data);
}

void plugins_destroy(struct kubelet *k)
{
    arena_destroy(&k->plugins->arena);
    uv_close((uv_handle_t *)&k->plugins->watch, on_closed);
    k->plugins = NULL;
}

void plugins_wake(struct kubelet *k)
{
    node_duty_wake(&k->plugins->duty);
}
