/* envtest.c - see envtest.h. */
#include "tools/pintle-kube/envtest.h"

#include <stdlib.h>

#include "base/files.h"
#include "controllers/manager/all.h"
#include "tools/pintle-kube/controller_manager.h"

/* The API server puts a finalizer on storage objects, and only these controllers remove it. Without
 * them, a namespace that holds a claim is never deleted. */
static const struct controller *const storage_protection[] = {
    &claim_protection_controller, &volume_protection_controller, &attributes_protection_controller};

/* The first mention of a controller decides, so the variable can turn off those that are added. */
static const struct controller *const *select_controllers(struct program *manager)
{
    if (controller_manager_selects(&namespace_controller,
                                   option_list(manager->flags, OPT_CONTROLLERS))) {
        for (size_t i = 0; i < ARRAY_LEN(storage_protection); i++) {
            option_append(manager->flags, OPT_CONTROLLERS, storage_protection[i]->name);
        }
    }
    return controller_manager_select(manager, NULL);
}

struct runner_config envtest_controllers(struct program *p)
{
    struct arena *a = p->arena;
    const char *names = str_or(getenv(ENVTEST_VARIABLE), "");
    if (names[0] == '\0') {
        return (struct runner_config){0};
    }
    log_warn(p->log, "running controllers without leader election, for tests",
             F_STR(ENVTEST_VARIABLE, names));
    /* envtest leaves its serving certificate there, which Go accepts as a root. */
    const char *authority = path_join(a, flag_text(p->flags, OPT_CERT_DIR), "apiserver.crt");
    char *words[] = {str_printf(a, "--controllers=%s", names),
                     str_printf(a, "--root-ca-file=%s", files_exist(authority) ? authority : ""),
                     str_printf(a, "--service-account-private-key-file=%s",
                                flag_text(p->flags, OPT_SERVICE_ACCOUNT_SIGNING_KEY_FILE)),
                     NULL};
    const struct option_usage usage = {.groups = controller_manager_command.options};
    struct program manager = *p;
    manager.flags = options_parse(a, &usage, words);
    struct controller_settings *settings = control_settings(&manager);
    controller_manager_configure(&manager, settings);
    return (struct runner_config){
        .metrics = p->metrics, .controllers = select_controllers(&manager), .settings = settings};
}

void envtest_run(struct program *p, struct runner_config work, struct http_handler api)
{
    struct kube_client client = {.loop = p->loop, .log = p->log, .agent = CONTROLLER_MANAGER_NAME};
    kube_client_connect_local(&client, api);
    work.client = &client;
    struct runner *runner = runner_start(&work);
    task_await(p->task, &p->stopping);
    runner_stop(&runner);
    kube_client_deinit(&client);
}
