/* controller_manager.c - choose the controllers, and the command that runs them. */
#include "tools/pintle-kube/controller_manager.h"

#include "controllers/manager/all.h"
#include "node/simulated/simulated.h"

#define ADDRESS_OF(name) &name##_controller,

/* The simulated nodes run the kubelet's pod code, which the controllers' library does not link. */
static const struct controller *const all_controllers[] = {&simulated_nodes_controller,
                                                           ALL_CONTROLLERS(ADDRESS_OF) NULL};

/* Upstream knows these too. They belong to clouds, or to features that Pintle does not have. */
static const char *const absent_controllers[] = {
    "cloud-node-lifecycle",
    "cloud-node-lifecycle-controller",
    "node-route-controller",
    "podgroup-protection-controller",
    "resourcepoolstatusrequest-controller",
    "route",
    "selinux-warning-controller",
    "service",
    "service-lb-controller",
    "storage-version-gc",
    "storageversion-garbage-collector-controller",
    NULL,
};

static bool is_named(const struct controller *controller, const char *item)
{
    return str_in(item + (item[0] == '-'), STRINGS(controller->name, controller->alias));
}

bool controller_manager_selects(const struct controller *controller, const char *const *items)
{
    for (const char *const *item = items; item != NULL && *item != NULL; item++) {
        if (is_named(controller, *item)) {
            return (*item)[0] != '-';
        }
    }
    return str_in("*", items) && !controller->off_by_default;
}

/* Turning off an unknown controller is only logged: manifests do that for cloud controllers. */
static void check_item(struct program *p, const char *item)
{
    if (str_in(item, absent_controllers)) {
        log_warn(p->log, "--controllers names a controller that Pintle lacks", F_STR("name", item));
        return;
    }
    struct bytes known = {0};
    bool found = str_eq(item, "*");
    for (const struct controller *const *c = all_controllers; *c != NULL; c++) {
        found = found || is_named(*c, item);
        bytes_printf(&known, "\n  %s", (*c)->name);
    }
    const char *names = str_take_bytes(p->arena, &known);
    if (!found && item[0] != '-') {
        options_fail("\"%s\" is not in the list of known controllers:%s", item, names);
    }
    if (!found) {
        log_warn(p->log, "--controllers turns off an unknown controller", F_STR("name", item + 1));
    }
}

const struct controller *const *controller_manager_select(struct program *p,
                                                          const struct controller *extra)
{
    const char *const *items = option_list(p->flags, OPT_CONTROLLERS);
    for (const char *const *item = items; item != NULL && *item != NULL; item++) {
        check_item(p, *item);
    }
    size_t n_all = 0;
    while (all_controllers[n_all] != NULL) {
        n_all++;
    }
    const struct controller **selected = xarena_calloc(p->arena, n_all + 2, sizeof(*selected));
    size_t n = 0;
    for (size_t i = 0; i < n_all; i++) {
        if (controller_manager_selects(all_controllers[i], items)) {
            selected[n++] = all_controllers[i];
        }
    }
    selected[n] = extra;
    return selected;
}

static struct slice authority_of_kubeconfig(struct program *p)
{
    struct kubeconfig config;
    struct err_ctx ec = {{0}};
    options_require(kubeconfig_load(p->arena, option_text(p->flags, OPT_KUBECONFIG),
                                    option_text(p->flags, OPT_MASTER), &config, &ec),
                    &ec);
    return config.tls.ca_pem;
}

static void run(struct program *p)
{
    struct controller_settings *settings = control_settings(p);
    controller_manager_configure(p, settings);
    if (settings->access.root_ca.len == 0) {
        settings->access.root_ca = authority_of_kubeconfig(p);
    }
    struct runner_config work = {
        .controllers = controller_manager_select(p, NULL),
        .settings = settings,
        .use_accounts = option_on(p->flags, OPT_USE_SERVICE_ACCOUNT_CREDENTIALS),
    };
    control_run(p, CONTROLLER_MANAGER_NAME, work, NULL);
}

static const struct option_group own_options = {.flags = controller_manager_flags};
static const struct option_group *const groups[] = {&own_options,      &controller_options,
                                                    &control_options,  &election_options,
                                                    &listener_options, NULL};

const struct kube_command controller_manager_command = {
    .name = "controller-manager",
    .summary = "Run the controllers against any API server, as kube-controller-manager does.",
    .options = groups,
    .run = run,
};
