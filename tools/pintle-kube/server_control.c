/* server_control.c - controllers and scheduler of `server`, on a thread of their own.
 *
 * They share one cache, and run on the host that leads the store. Every host has the thread and
 * the two ports. A slow step delays other controllers, but no request to the API.
 */
#include "api/fetch/bridge.h"
#include "raft/member/member.h"
#include "tools/cli/flags.h"
#include "tools/pintle-kube/apiserver.h"
#include "tools/pintle-kube/control_port.h"
#include "tools/pintle-kube/controller_manager.h"
#include "tools/pintle-kube/program_thread.h"
#include "tools/pintle-kube/scheduler.h"
#include "tools/pintle-kube/server.h"

struct plane_control {
    struct program_thread thread;
    struct fetch_bridge *bridge; /* owned */
    /* The thread's, from its start. */
    struct member *member;
    struct runner_config work;
    const struct val *scheduler_file;
};

static bool leads_store(void *member)
{
    return member_status(member).is_leader;
}

/* Another program may have the default port, such as a second server on this host. */
static struct kube_listener *open_port(struct program *p, const char *flag,
                                       struct control_port_config config)
{
    config.port = (int)option_number(p->flags, flag, 0, UINT16_MAX);
    config.optional = !option_given(p->flags, flag);
    return control_port_open(p, &config);
}

static void run(struct program *p, void *arg)
{
    struct plane_control *control = arg;
    struct kube_client client = {.loop = p->loop, .log = p->log, .agent = CONTROLLER_MANAGER_NAME};
    kube_client_connect_through(&client, fetch_bridge_client(control->bridge));
    control->work.client = &client;
    struct kube_listener *ports[] = {
        open_port(p, "controller-manager-port",
                  (struct control_port_config){.name = CONTROLLER_MANAGER_NAME,
                                               .client = &client,
                                               .controllers = control->work.controllers}),
        open_port(p, "scheduler-port",
                  (struct control_port_config){.name = SCHEDULER_NAME,
                                               .client = &client,
                                               .scheduler_file = control->scheduler_file}),
    };
    const struct election_config election = {
        .leases = {CONTROLLER_MANAGER_NAME, SCHEDULER_NAME},
        .leads_store = leads_store,
        .arg = control->member,
    };
    control_lead(p, election, &control->work);
    for (size_t i = 0; i < ARRAY_LEN(ports); i++) {
        control_port_close(ports[i]);
    }
    program_drain_tasks(p);
    kube_client_deinit(&client);
}

void plane_control_check(struct program *p)
{
    if (!option_on(p->flags, "api-only")) {
        controller_manager_configure(p, control_settings(p));
    }
}

struct plane_control *plane_control_start(struct program *p, struct member *member,
                                          struct http_handler api)
{
    if (option_on(p->flags, "api-only")) {
        return NULL;
    }
    struct plane_control *control = xarena_calloc(p->arena, 1, sizeof(*control));
    program_thread_init(&control->thread, p, "controllers");
    struct program *own = &control->thread.program;
    struct controller_settings *settings = control_settings(own);
    controller_manager_configure(own, settings);
    control->scheduler_file = scheduler_configure(own, "scheduler-config", settings);
    control->member = member;
    control->work = (struct runner_config){
        .metrics = p->metrics,
        .controllers = controller_manager_select(own, &scheduler_controller),
        .settings = settings,
        .use_accounts = str_in("RBAC", apiserver_authorization_modes(p)),
    };
    control->bridge = fetch_bridge_create(p->loop, api, own->loop);
    program_thread_start(&control->thread, run, control);
    return control;
}

void plane_control_stop(struct plane_control *control)
{
    if (control != NULL) {
        program_thread_stop(&control->thread);
        fetch_bridge_destroy(&control->bridge);
        program_thread_deinit(&control->thread);
    }
}
