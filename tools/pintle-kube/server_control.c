/* server_control.c - controllers and scheduler of `server`, on a thread of their own.
 *
 * They share one cache, and run on the host that leads the store. Every host has the thread and
 * the two ports. A slow step delays other controllers, but no request to the API. The ports have
 * another thread, so that they can tell of such a step.
 */
#include <stdlib.h>

#include "api/fetch/bridge.h"
#include "api/kube/jws/jws.h"
#include "base/files.h"
#include "controllers/manager/access/csr.h"
#include "raft/member/member.h"
#include "tools/pintle-kube/apiserver.h"
#include "tools/pintle-kube/control_port.h"
#include "tools/pintle-kube/controller_manager.h"
#include "tools/pintle-kube/program_thread.h"
#include "tools/pintle-kube/scheduler.h"
#include "tools/pintle-kube/server.h"

/* From so many loops on, the controllers leave the first to the views and periodic tasks that it keeps. */
#define LOOPS_TO_SPARE_FIRST 4u

struct plane_control {
    struct program_thread thread, ports_thread;
    struct api_loops *loops;
    struct fetch_bridge *bridges[KUBE_LOOPS_MAX]; /* owned; one to each of those loops */
    struct fetch_bridge *ports_bridge;            /* owned */
    struct thread_pulse *pulse;
    /* The first thread's, from its start. The other reads only what never changes. */
    struct member *member;
    struct runner_config work;
    struct controller_settings *settings;
    const struct val *scheduler_file;
    bool follows_keys;
    bool pauses, has_paused;
};

static bool leads_store(void *member)
{
    return member_status(member).is_leader;
}

static bool is_sole(void *member)
{
    size_t n = 0;
    free(member_peers(member, &n));
    return n == 1;
}

/* Another program may have the default port, such as a second server on this host. */
static struct kube_listener *open_port(struct program *p, const struct flag_key *key,
                                       struct control_port_config config)
{
    config.port = (int)option_number(p->flags, key, 0, UINT16_MAX);
    config.optional = !option_given(p->flags, key);
    return control_port_open(p, &config);
}

static void lead(struct task *task, void *arg)
{
    struct plane_control *control = arg;
    struct program *p = &control->thread.program;
    const struct election_config election = {
        .leases = {CONTROLLER_MANAGER_NAME, SCHEDULER_NAME},
        .leads_store = leads_store,
        .is_sole = is_sole,
        .arg = control->member,
    };
    control_lead(p, task, election, &control->work, &control->pauses);
    control->has_paused = true;
    task_wake(p->task);
}

/* Whether the files of authority/ have changed, and fit together again. Then *access has them. */
static bool read_new_keys(struct program *p, struct access_settings *access)
{
    struct arena *a = xarena_create(0);
    struct slice token_key =
        file_read_bytes(a, flag_text(p->flags, OPT_SERVICE_ACCOUNT_PRIVATE_KEY_FILE));
    const struct signer_files signer = {
        file_read_bytes(a, flag_text(p->flags, OPT_CLUSTER_SIGNING_CERT_FILE)),
        file_read_bytes(a, flag_text(p->flags, OPT_CLUSTER_SIGNING_KEY_FILE))};
    struct jws_keys keys = {0};
    struct err_ctx ec = {{0}};
    bool changed = !(slice_eq(signer.certificate, access->root_ca) &&
                     slice_eq(token_key, access->token_key)) &&
                   strstr((const char *)signer.certificate.data, "PRIVATE KEY-----") == NULL &&
                   csr_check_authority(&signer) == NULL &&
                   jws_keys_add(&keys, a, token_key, true, &ec) == OK;
    if (changed) {
        access->token_key = slice_str(str_of_slice(p->arena, token_key));
        access->root_ca = slice_str(str_of_slice(p->arena, signer.certificate));
        struct slice key = slice_str(str_of_slice(p->arena, signer.key));
        for (size_t i = 0; i < N_SIGNERS; i++) {
            access->signers[i] = (struct signer_files){access->root_ca, key};
        }
    }
    jws_keys_deinit(&keys);
    arena_destroy(&a);
    return changed;
}

/* Controllers read their keys once, so they start over when a CA is renewed or replaced. */
static void lead_until_stopped(struct program *p, struct plane_control *control)
{
    while (!p->stopping) {
        struct access_settings access = control->settings->access;
        control->pauses = control->has_paused = false;
        struct task *leader = task_start(p->tasks, lead, control);
        do {
            thread_pulse_beat(control->pulse);
        } while (!task_await_for(p->task, &p->stopping, THREAD_PULSE_PERIOD_MS) &&
                 !(control->follows_keys && read_new_keys(p, &access)));
        control->pauses = true;
        task_wake(leader);
        task_await(p->task, &control->has_paused);
        control->settings->access = access;
    }
}

static void run(struct program *p, void *arg)
{
    struct plane_control *control = arg;
    struct kube_client client = {.loop = p->loop, .log = p->log, .agent = CONTROLLER_MANAGER_NAME};
    unsigned first = control->loops->n >= LOOPS_TO_SPARE_FIRST;
    kube_client_connect_through(
        &client, fetch_bridges_client(control->bridges + first, control->loops->n - first));
    control->work.client = &client;
    lead_until_stopped(p, control);
    program_drain_tasks(p);
    kube_client_deinit(&client);
}

static void run_ports(struct program *p, void *arg)
{
    struct plane_control *control = arg;
    struct kube_client client = {.loop = p->loop, .log = p->log, .agent = CONTROLLER_MANAGER_NAME};
    kube_client_connect_through(&client, fetch_bridge_client(control->ports_bridge));
    struct kube_listener *ports[] = {
        open_port(p, OPT_CONTROLLER_MANAGER_PORT,
                  (struct control_port_config){.name = CONTROLLER_MANAGER_NAME,
                                               .client = &client,
                                               .pulse = control->pulse,
                                               .controllers = control->work.controllers}),
        open_port(p, OPT_SCHEDULER_PORT,
                  (struct control_port_config){.name = SCHEDULER_NAME,
                                               .client = &client,
                                               .pulse = control->pulse,
                                               .scheduler_file = control->scheduler_file}),
    };
    task_await(p->task, &p->stopping);
    for (size_t i = 0; i < ARRAY_LEN(ports); i++) {
        control_port_close(ports[i]);
    }
    program_drain_tasks(p);
    kube_client_deinit(&client);
}

void plane_control_check(struct program *p)
{
    if (!option_on(p->flags, OPT_API_ONLY)) {
        struct controller_settings *settings = control_settings(p);
        controller_manager_configure(p, settings);
        (void)controller_manager_select(p, NULL);
        if (option_given(p->flags, OPT_CHECK)) { /* it registers metrics, which can be done once */
            (void)scheduler_configure(p, OPT_SCHEDULER_CONFIG, settings);
        }
    }
}

/* A server that was killed has left long Leases, for which separate programs would wait. */
static void shorten_leases(struct program *p, struct http_handler api)
{
    const struct election_config election = {
        .namespace = flag_text(p->flags, OPT_LEADER_ELECT_RESOURCE_NAMESPACE),
        .leases = {CONTROLLER_MANAGER_NAME, SCHEDULER_NAME},
        .lease_ms = option_duration_ms(p->flags, OPT_LEADER_ELECT_LEASE_DURATION),
    };
    struct kube_client client = {.loop = p->loop, .log = p->log, .agent = CONTROLLER_MANAGER_NAME};
    kube_client_connect_local(&client, api);
    election_shorten(p->task, &election, &client);
    kube_client_deinit(&client);
}

static double stall_seconds(void *pulse)
{
    return (double)thread_pulse_late_ms(pulse) / 1000;
}

static void create_bridge(struct task *task, struct api_loop *l, void *arg)
{
    (void)task;
    struct plane_control *control = arg;
    control->bridges[l - control->loops->all] =
        fetch_bridge_create(l->loop, kube_serve_handler(l->serve), control->thread.program.loop);
}

static void destroy_bridge(struct task *task, struct api_loop *l, void *arg)
{
    (void)task;
    struct plane_control *control = arg;
    fetch_bridge_destroy(&control->bridges[l - control->loops->all]);
}

struct plane_control *plane_control_start(struct program *p, struct member *member,
                                          struct api_loops *loops, struct thread_pulse *pulse)
{
    const struct http_handler api = kube_serve_handler(loops->all[0].serve);
    if (option_on(p->flags, OPT_API_ONLY)) {
        if (is_sole(member)) {
            shorten_leases(p, api);
        }
        return NULL;
    }
    struct plane_control *control = xarena_calloc(p->arena, 1, sizeof(*control));
    program_thread_init(&control->thread, p, "controllers");
    struct program *own = &control->thread.program;
    struct controller_settings *settings = control_settings(own);
    controller_manager_configure(own, settings);
    control->scheduler_file = scheduler_configure(own, OPT_SCHEDULER_CONFIG, settings);
    control->member = member;
    control->settings = settings;
    control->follows_keys = plane_own_key_flag(p) == NULL;
    control->work = (struct runner_config){
        .metrics = p->metrics,
        .controllers = controller_manager_select(own, &scheduler_controller),
        .settings = settings,
        .use_accounts = str_in("RBAC", apiserver_authorization_modes(p)),
    };
    control->loops = loops;
    api_loops_each(loops, 0, create_bridge, control);
    control->pulse = pulse;
    metrics_callback(p->metrics, "pintle_controllers_stalled_seconds",
                     "How long the thread of controllers and scheduler has been overdue.", NULL, 0,
                     stall_seconds, pulse);
    program_thread_init(&control->ports_thread, p, "control-ports");
    control->ports_bridge = fetch_bridge_create(p->loop, api, control->ports_thread.program.loop);
    program_thread_start(&control->thread, run, control);
    program_thread_start(&control->ports_thread, run_ports, control);
    return control;
}

void plane_control_stop(struct plane_control *control)
{
    if (control != NULL) {
        program_thread_stop(&control->thread);
        api_loops_each(control->loops, 0, destroy_bridge, control);
        program_thread_stop(&control->ports_thread);
        fetch_bridge_destroy(&control->ports_bridge);
        program_thread_deinit(&control->ports_thread);
        program_thread_deinit(&control->thread);
    }
}
