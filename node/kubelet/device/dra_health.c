/* dra_health.c - what DRA drivers say about their devices.
 *
 * A report counts until it is too old or its stream ends. A driver need not have that stream. */
#include <sys/param.h>

#include "base/utf8.h"
#include "node/kubelet/device/internal.h"

#define REPORT_LIFE_S 30        /* unless the driver names another time */
#define REPORTS_MAX 16384u      /* of one driver; over: further devices count as unknown */
#define MESSAGE_BYTES_MAX 1024u /* the API's limit */

struct report {
    uint64_t until_ms;
    struct val *verdict; /* owned: "health", and perhaps "message" */
};

struct health_watch {
    struct kubelet *k;
    struct arena *arena;  /* owned; not NULL while a task reads the stream and needs this struct */
    const char *endpoint; /* in `arena` */
    int64_t made_us;      /* of the driver's socket */
    bool is_unsupported;  /* by the driver behind that socket */
    struct dict reports;  /* owned, by pool/device */
    char driver[];
};

static struct slice key_of(struct arena *a, const struct val *device)
{
    return slice_str(
        str_printf(a, "%s/%s", val_str(device, "PoolName"), val_str(device, "DeviceName")));
}

/* The API server would refuse the pod's whole status for a longer one. */
static const char *message_of(struct arena *a, const struct val *device)
{
    struct slice text = val_slice(device, "message");
    size_t len = 0;
    while (len < text.len) {
        uint32_t code = 0;
        size_t n = utf8_first(slice_of(text.data + len, text.len - len), &code);
        if (n == 0 || len + n > MESSAGE_BYTES_MAX) {
            break;
        }
        len += n;
    }
    return str_of_slice(a, slice_of(text.data, len));
}

/* Returns whether there were any. */
static bool forget_reports(struct health_watch *w, uint64_t due_ms)
{
    size_t n = w->reports.n;
    for (size_t i = n; i > 0; i--) { /* a removal moves the last entry */
        struct report *report = w->reports.entries[i - 1].value;
        if (report->until_ms <= due_ms) {
            dict_remove(&w->reports, w->reports.entries[i - 1].key);
            free(report->verdict);
            free(report);
        }
    }
    return w->reports.n < n;
}

static void on_reports(void *arg, struct arena *a, const struct val *reply)
{
    struct health_watch *w = arg;
    bool changed = false;
    VAL_EACH (device, val_get(reply, "devices")) {
        struct slice key = key_of(a, val_get(device, "device"));
        if (w->reports.n >= REPORTS_MAX && dict_get(&w->reports, key) == NULL) {
            continue;
        }
        struct report *report = dict_ensure(&w->reports, key, sizeof(*report));
        int64_t life_s = MIN(val_int(device, "timeout_seconds"), INT32_MAX);
        report->until_ms =
            loop_now_ms(w->k->loop) + 1000 * (uint64_t)(life_s > 0 ? life_s : REPORT_LIFE_S);
        struct val *verdict = val_new_map(a);
        const char *health = val_str(device, "health");
        val_set_str(a, verdict, "health", health[0] != '\0' ? health : "Unknown");
        val_add_nonempty(a, verdict, "message", message_of(a, device));
        if (!val_equal(verdict, report->verdict)) {
            devices_keep(&report->verdict, verdict);
            changed = true;
        }
    }
    if (changed) {
        devices_wake_pods(w->k, a, NULL);
    }
}

static void watch_driver(struct task *task, void *arg)
{
    struct health_watch *w = arg;
    const struct rpc_options stream = {.timeout_ms = RPC_NO_TIMEOUT, .each = on_reports, .arg = w};
    w->is_unsupported = true;
    for (size_t i = 0; w->is_unsupported && i < DRA_N_HEALTH_VERSIONS; i++) {
        w->is_unsupported =
            plugin_call(w->k, task, w->arena, w->endpoint, &dra_watch_health[i], NULL, stream)
                .code == RPC_UNIMPLEMENTED;
    }
    if (forget_reports(w, UINT64_MAX) && !w->k->devices->stopped) {
        devices_wake_pods(w->k, w->arena, NULL);
    }
    arena_destroy(&w->arena);
}

void dra_health_review(struct kubelet *k, struct arena *a, struct plugin_list drivers)
{
    struct dict *watches = &k->devices->health_watches;
    bool expired = false;
    for (size_t i = watches->n; i > 0; i--) { /* a removal moves the last entry */
        struct health_watch *w = watches->entries[i - 1].value;
        expired |= forget_reports(w, loop_now_ms(k->loop));
        if (w->arena == NULL && plugin_named(drivers, w->driver) == NULL) {
            dict_deinit(&w->reports);
            free(dict_remove(watches, slice_str(w->driver)));
        }
    }
    if (expired) {
        devices_wake_pods(k, a, NULL);
    }
    for (size_t i = 0; i < drivers.n; i++) {
        const struct plugin *driver = plugin_named(drivers, drivers.items[i].name);
        struct health_watch *w =
            dict_ensure(watches, slice_str(driver->name), offsetof(struct health_watch, driver));
        if (w->arena == NULL && (!w->is_unsupported || w->made_us != driver->made_us)) {
            w->k = k;
            w->made_us = driver->made_us;
            w->arena = xarena_create(0);
            w->endpoint = str_copy(w->arena, driver->endpoint);
            task_start(k->tasks, watch_driver, w);
        }
    }
}

const struct val *dra_health_of(const struct kubelet *k, struct arena *a, const struct val *device)
{
    const struct health_watch *w =
        dict_get(&k->devices->health_watches, val_slice(device, "driver_name"));
    const struct report *report = w != NULL ? dict_get(&w->reports, key_of(a, device)) : NULL;
    return report != NULL ? report->verdict : NULL;
}

void dra_health_destroy(struct kubelet *k)
{
    DICT_EACH_VALUE (struct health_watch, w, &k->devices->health_watches) {
        dict_deinit(&w->reports);
        free(w);
    }
    dict_deinit(&k->devices->health_watches);
}
