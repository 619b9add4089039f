/* scheduler.c - the command that runs the scheduler alone. */
#include "tools/pintle-kube/scheduler.h"

#include <inttypes.h>

#include "api/kube/object/json.h"
#include "api/kube/object/yaml.h"

#define BURST_DEFAULT "100" /* upstream's */

/* Fields of the file that a flag of the command line overrides. */
static const struct {
    const char *path;
    const struct flag_key *flag;
} file_flags[] = {
    {"clientConnection.kubeconfig", OPT_KUBECONFIG},
    {"leaderElection.leaseDuration", OPT_LEADER_ELECT_LEASE_DURATION},
    {"leaderElection.renewDeadline", OPT_LEADER_ELECT_RENEW_DEADLINE},
    {"leaderElection.retryPeriod", OPT_LEADER_ELECT_RETRY_PERIOD},
    {"leaderElection.resourceName", OPT_LEADER_ELECT_RESOURCE_NAME},
    {"leaderElection.resourceNamespace", OPT_LEADER_ELECT_RESOURCE_NAMESPACE},
};

static const struct val *read_document(struct program *p, const char *path)
{
    struct err_ctx ec = {{0}};
    struct slice text = {0};
    options_require(str_read_file(p->arena, path, &text, &ec), &ec);
    const char *error = NULL;
    struct val *duplicates = val_new_list(p->arena);
    const struct val *document = kube_yaml_parse_strict(p->arena, text, duplicates, &error);
    if (duplicates->len > 0) {
        error = val_str(val_first(duplicates), "");
    }
    if (error != NULL) {
        options_fail("%s: %s", path, error);
    }
    return document;
}

static const struct scheduler_config *config_of(struct program *p, const struct val *file,
                                                const char *name)
{
    const char *error = NULL;
    const struct scheduler_config *config = scheduler_config_read(p->arena, file, &error);
    if (config == NULL) {
        options_fail("%s: %s", name, error);
    }
    return config;
}

const struct val *scheduler_read_file(struct program *p, const struct flag_key *key)
{
    const char *path = option_text(p->flags, key);
    const struct val *document = path != NULL ? read_document(p, path) : NULL;
    (void)config_of(p, document, str_or(path, key->name));
    return document;
}

void scheduler_use(struct program *p, const struct val *file, struct controller_settings *settings)
{
    settings->scheduler = scheduler_config_measure(
        p->arena, config_of(p, file, "the scheduler's configuration"), p->metrics, clock_real());
}

static void take_rate(struct program *p, const struct val *connection,
                      struct controller_settings *settings)
{
    if (val_has(connection, "qps")) {
        option_default(p->flags, OPT_KUBE_API_QPS,
                       kube_json_text(p->arena, val_at(connection, "qps")));
    }
    int64_t burst = val_int(connection, "burst");
    option_default(p->flags, OPT_KUBE_API_BURST,
                   burst != 0 ? str_printf(p->arena, "%" PRId64, burst) : BURST_DEFAULT);
    control_read_rate(p, settings);
}

static void run(struct program *p)
{
    static const struct controller *const controllers[] = {&scheduler_controller, NULL};
    struct controller_settings *settings = control_settings(p);
    const struct val *document = scheduler_read_file(p, OPT_CONFIG);
    scheduler_use(p, document, settings);
    for (size_t i = 0; i < ARRAY_LEN(file_flags); i++) {
        const char *value = val_str(document, file_flags[i].path);
        if (!str_in(value, STRINGS("", "0s"))) {
            option_default(p->flags, file_flags[i].flag, value);
        }
    }
    take_rate(p, val_at(document, "clientConnection"), settings);
    if (!val_bool_or(document, "leaderElection.leaderElect", true)) {
        option_default(p->flags, OPT_LEADER_ELECT, "false");
    }
    control_run(p, SCHEDULER_NAME,
                (struct runner_config){.controllers = controllers, .settings = settings}, document);
}

static const struct option_group own_options = {
    .flags = scheduler_flags,
    .ignored = "pod-max-in-unschedulable-pods-duration",
    .refused = "write-config-to policy-config-file policy-configmap",
};
static const struct option_group *const groups[] = {&own_options, &control_options,
                                                    &election_options, &listener_options, NULL};

const struct kube_command scheduler_command = {
    .name = "scheduler",
    .summary = "Assign pods to nodes through any API server, as kube-scheduler does.",
    .options = groups,
    .run = run,
};
