/* control_process.c - see control_process.h. */
#include "tools/pintle-kube/control_process.h"

#include <signal.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "api/fetch/socket_bridge.h"
#include "api/kube/inspect/inspect.h"
#include "api/kube/jws/jws.h"
#include "base/container.h"
#include "base/files.h"
#include "base/growth_limit.h"
#include "base/pulse_page.h"
#include "cluster/up/act/health.h"
#include "controllers/manager/access/csr.h"
#include "tools/pintle-kube/apiserver.h"
#include "tools/pintle-kube/cluster/bucket.h"
#include "tools/pintle-kube/control_setup.h"
#include "tools/pintle-kube/controller_manager.h"
#include "tools/pintle-kube/node.h"
#include "tools/pintle-kube/program_thread.h"
#include "tools/pintle-kube/scheduler.h"
#include "tools/pintle-kube/server.h"

struct process {
    struct program *main;
    struct control_setup setup;
    struct pulse_page *page;
    struct program_thread thread;
    /* The controllers' thread, from its start. */
    struct growth_limit growth;
    struct runner_config work;
    struct controller_settings *settings;
    bool pauses, has_paused;
};

static bool is_told(const struct process *process, unsigned bit)
{
    return (atomic_load(&process->page->told) & bit) != 0;
}

/* --- the controllers' thread --- */

static bool leads_store(void *process)
{
    return is_told(process, CONTROL_LEADS_STORE);
}

static bool is_sole(void *process)
{
    return is_told(process, CONTROL_IS_SOLE);
}

static void lead(struct task *task, void *arg)
{
    struct process *process = arg;
    struct program *p = &process->thread.program;
    const struct election_config election = {
        .leases = {CONTROLLER_MANAGER_NAME, SCHEDULER_NAME},
        .leads_store = leads_store,
        .is_sole = is_sole,
        .arg = process,
    };
    control_lead(p, task, election, &process->work, &process->pauses);
    process->has_paused = true;
    task_wake(p->task);
}

/* Whether the files of authority/ have changed, and fit together again. Then *access has them. */
static bool read_new_keys(struct program *p, struct access_settings *access)
{
    struct arena *a = xarena_create(0);
    const char *error = NULL; /* the present keys stay until the next look */
    struct slice token_key =
        file_read(a, flag_text(p->flags, OPT_SERVICE_ACCOUNT_PRIVATE_KEY_FILE), &error);
    const struct signer_files signer = {
        file_read(a, flag_text(p->flags, OPT_CLUSTER_SIGNING_CERT_FILE), &error),
        file_read(a, flag_text(p->flags, OPT_CLUSTER_SIGNING_KEY_FILE), &error)};
    struct jws_keys keys = {0};
    struct err_ctx ec = {{0}};
    bool changed = error == NULL &&
                   !(slice_eq(signer.certificate, access->root_ca) &&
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

/* A step that does not return gets no further memory, and leaves the next beat overdue. */
static void beat(struct program *p, struct process *process)
{
    thread_pulse_beat(&process->page->pulse);
    growth_limit_renew(&process->growth);
    log_set_level(p->log, is_told(process, CONTROL_LOGS_DEBUG) ? LOG_DEBUG : LOG_INFO);
}

/* Controllers read their keys once, so they start over when a CA is renewed or replaced. */
static void lead_until_stopped(struct program *p, struct process *process)
{
    while (!p->stopping) {
        struct access_settings access = process->settings->access;
        process->pauses = process->has_paused = false;
        struct task *leader = task_start(p->tasks, lead, process);
        do {
            beat(p, process);
        } while (!task_await_for(p->task, &p->stopping, THREAD_PULSE_PERIOD_MS) &&
                 !(process->setup.follows_keys && read_new_keys(p, &access)));
        process->pauses = true;
        task_wake(leader);
        task_await(p->task, &process->has_paused);
        process->settings->access = access;
    }
}

static void run_controllers(struct program *p, void *arg)
{
    struct process *process = arg;
    int bridges[KUBE_LOOPS_MAX];
    for (unsigned i = 0; i < process->setup.n_bridges; i++) {
        bridges[i] = CONTROL_FIRST_BRIDGE_FD + (int)i;
    }
    struct kube_client client = {.loop = p->loop, .log = p->log, .agent = CONTROLLER_MANAGER_NAME};
    kube_client_connect_through(&client,
                                fetch_socket_client(p->loop, bridges, process->setup.n_bridges));
    process->work.client = &client;
    lead_until_stopped(p, process);
    program_drain_tasks(p);
    kube_client_deinit(&client);
}

/* --- the main thread --- */

static void configure(struct process *process)
{
    struct program *own = &process->thread.program;
    process->settings = control_settings(own);
    controller_manager_configure(own, process->settings);
    scheduler_use(own, process->setup.scheduler_file, process->settings);
    process->work = (struct runner_config){
        .metrics = own->metrics,
        .controllers = controller_manager_select(own, &scheduler_controller),
        .settings = process->settings,
        .use_accounts = process->setup.use_accounts,
        .work = process->page->work,
    };
}

static void serve_metrics(void *arg, struct http_exchange *x, const struct http_request *r)
{
    (void)r;
    const struct process *process = arg;
    struct bytes text = {0};
    metrics_render(process->main->metrics, &text);
    http_respond(x, 200, INSPECT_METRICS_TEXT, NULL, bytes_slice(&text));
    bytes_deinit(&text);
}

static void on_parent_gone(void *process)
{
    program_stop(((struct process *)process)->main);
}

static void give_up(struct loop *loop, struct loop_timer *timer)
{
    (void)loop;
    (void)timer;
    options_fail("the controllers have not stopped within %u seconds", CONTROL_STOP_MS / 1000u);
}

static void run_main_task(struct task *task, void *arg)
{
    struct process *process = arg;
    struct program *p = process->main;
    program_thread_init(&process->thread, p, "controllers");
    configure(process);
    struct fetch_socket_server *parent = fetch_socket_serve(
        p->loop, STDIN_FILENO, (struct http_handler){serve_metrics, process}, on_parent_gone);
    program_thread_start(&process->thread, run_controllers, process);
    task_await(task, &p->stopping);

    struct loop_timer deadline = {.fire = give_up};
    loop_timer_set(p->loop, &deadline, loop_now_ms(p->loop) + CONTROL_STOP_MS);
    program_thread_stop(&process->thread);
    loop_timer_clear(p->loop, &deadline);
    fetch_socket_server_destroy(&parent);
    program_thread_deinit(&process->thread);
    task_yield(task);
    loop_stop(p->loop);
}

/* A terminal signals the parent too, which then stops this process while the API still serves. */
static void prepare(struct program *p)
{
    (void)p;
    (void)signal(SIGINT, SIG_IGN);
    (void)signal(SIGTERM, SIG_IGN);
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL); /* the closed socket tells the same */
    memory_bound_heap_ends();
}

static void host(struct program *p)
{
    struct process process = {.main = p, .page = pulse_page_map(PULSE_PAGE_FD)};
    options_check(process.page == NULL ? CONTROL_REFUSAL : NULL);
    growth_limit_init(&process.growth);
    process.setup = control_setup_read(p);
    if (process.setup.is_protected && prctl(PR_SET_DUMPABLE, 0) != 0) {
        options_check(file_error(p->arena, "protect", "the controllers' memory"));
    }
    *p->gates = process.setup.gates;
    health_keep_crashes(p->arena, &p->host, CONTROL_COMMAND);
    metrics_destroy(&p->metrics); /* the parent has series of the same names about itself */
    p->metrics = metrics_create();
    p->loop = loop_create(0);
    p->tasks = task_pool_create(p->loop);
    program_start_task(p, run_main_task, &process);
    loop_run(p->loop);
    task_pool_destroy(&p->tasks);
    loop_destroy(&p->loop);
    pulse_page_unmap(&process.page);
}

/* Only a command's first group reads files of flags, and the parent has read them. */
static const struct option_group no_files = {0};
static const struct option_group *const groups[] = {&no_files, SERVER_OPTIONS, NULL};

const struct kube_command control_process_command = {
    .name = CONTROL_COMMAND,
    .summary = UNLISTED,
    .options = groups,
    .host = host,
    .prepare = prepare,
    .may_be_brief = true, /* the parent has logged its own start */
};
