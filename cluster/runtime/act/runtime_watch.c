/* runtime_watch.c - see runtime_watch.h. */
#include "cluster/runtime/act/runtime_watch.h"

#include <stdlib.h>

#include "api/kube/object/meta.h"
#include "base/files.h"
#include "base/mem.h"
#include "base/string_list.h"
#include "cluster/checks/checks.h"
#include "cluster/runtime/act/runtime.h"
#include "cluster/runtime/toml.h"
#include "node/kubelet/cluster/events.h"
#include "node/kubelet/host/config.h"
#include "node/kubelet/run/pods.h"

#define REASON "WrongRuntime"
#define LOOK_MS 5000u
/* The most pods that the Node's condition names. Further ones get only their events. */
#define PODS_NAMED_MAX 3u

static struct runtime_use_facts read_sockets(struct arena *a, const struct kubelet *k)
{
    const char *socket =
        runtime_socket_of(val_str(k->settings->config, "containerRuntimeEndpoint"));
    struct runtime_use_facts use = {.socket = socket, .is_own = str_eq(socket, RUNTIME_SOCKET)};
    STRINGS_EACH (other, checks_runtime_sockets) {
        if (files_same(*other, socket)) {
            use.aliases = string_list_with(a, use.aliases, *other);
        }
    }
    return use;
}

/* Adds the runtime's settings to `use`. A file that cannot be read is left out, and causes no
 * warning. */
static struct runtime_use_facts with_settings(struct arena *a, struct runtime_use_facts use)
{
    use.drop_in_names = file_list(a, RUNTIME_DROP_INS, NULL);
    struct val *running = val_new_map(a);
    struct slice text;
    if (!use.is_own || str_read_file(a, RUNTIME_CONFIG, &text, NULL) != OK ||
        toml_merge(a, running, text) != NULL) {
        return use;
    }
    use.running = running;
    STRINGS_EACH (folder, runtime_config_read(a, running).registries) {
        use.registries = string_list_concat(a, use.registries, runtime_registries_in(a, *folder));
    }
    struct val *drop_ins = val_new_map(a);
    use.drop_ins = drop_ins;
    use.drop_in_error = runtime_add_drop_ins(a, drop_ins);
    use.system_files = runtime_system_files(a);
    use.system_registries = runtime_system_registries(a, use.system_files);
    return use;
}

static const char *warning_of(struct arena *a, const struct runtime_watch *w,
                              struct runtime_use_facts use)
{
    const struct check_facts facts = {.skipped = w->skipped, .runtime_use = use};
    return findings_message(a, checks_run(a, &facts), FINDING_WARNING);
}

/* Gives each affected pod one event, and returns the lines for the Node's condition. A finished pod
 * gets its event too, because a Job may start and end between two passes. */
static const char *const *look_at_pods(struct arena *a, struct runtime_watch *w,
                                       struct runtime_use_facts use)
{
    const struct pod_views pods = pods_list(w->kubelet, a);
    const char *const *lines = NULL;
    struct bytes told = {0};
    for (const struct pod_view *pod = pods.items; pod < pods.items + pods.n; pod++) {
        use.pod = pod->object;
        const char *text = warning_of(a, w, use);
        if (text == NULL) {
            continue;
        }
        const char *uid = str_printf(a, "<%s>", meta_uid(pod->object));
        bytes_add_str(&told, uid);
        if (strstr(str_or(w->told, ""), uid) == NULL) {
            pod_event(w->kubelet, pod->object, NULL, "Warning", REASON, "%s", text);
        }
        if (pod->active && string_list_count(lines) < PODS_NAMED_MAX) {
            lines = string_list_with(a, lines, text);
        }
    }
    free(w->told);
    w->told = xstrdup(str_take_bytes(a, &told));
    return lines;
}

static uint64_t look(void *arg, struct task *task, struct arena *a)
{
    (void)task;
    struct runtime_watch *w = arg;
    const struct runtime_use_facts sockets = read_sockets(a, w->kubelet);
    const char *const *lines = look_at_pods(a, w, sockets);
    const char *settings = warning_of(a, w, with_settings(a, sockets));
    lines = settings != NULL ? string_list_with(a, lines, settings) : lines;
    /* With nothing to report or withdraw, leave the condition alone. The rounds of node_checks.c
     * write the same condition, and clear any lines of an earlier process. */
    if (lines != NULL || w->has_warned) {
        node_problem_update(&w->warning, lines != NULL ? str_join(a, lines, "\n") : NULL);
    }
    w->has_warned = lines != NULL;
    return LOOK_MS;
}

void runtime_watch_start(struct runtime_watch *watch, struct kubelet *k, const char *const *skipped)
{
    *watch = (struct runtime_watch){.kubelet = k, .skipped = skipped};
    node_problem_start(&watch->warning, k, FINDINGS_WARNING_CONDITION, REASON);
    periodic_start(&watch->periodic, k->tasks, look, watch);
}

void runtime_watch_deinit(struct runtime_watch *watch)
{
    node_problem_deinit(&watch->warning);
    free(watch->told);
}
