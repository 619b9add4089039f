/* server.c - the API server as a guest of the store's server.
 *
 * The store owns the loop and the signals. It starts the main task once its member has a quorum,
 * and goes on serving until that task has stopped the API server.
 */
#include "tools/pintle-kube/server.h"

#include <signal.h>

#include "api/http/watchdog.h"
#include "api/store/local.h"
#include "base/ip.h"
#include "tools/cli/flags.h"
#include "tools/pintle-kube/apiserver.h"
#include "tools/pintle-kube/controller_manager.h"
#include "tools/pintle-kube/node.h"
#include "tools/pintle/run.h"

static const struct flag flags[] = {
    {"data-dir", 0, FLAG_STRING, "pintle-kube-data", "home of data, keys and admin.kubeconfig"},
    {"name", 0, FLAG_STRING, "default", "this host's name in --initial-cluster"},
    {"initial-cluster", 0, FLAG_STRING, NULL, "all hosts: a=https://192.0.2.1:2380,b=..."},
    {"initial-cluster-state", 0, FLAG_STRING, "new", "existing joins a running cluster"},
    {"create-authority", 0, FLAG_BOOL, NULL, "only create the keys that all hosts share"},
    {"api-only", 0, FLAG_BOOL, NULL, "run neither controllers nor scheduler"},
    {"scheduler-config", 0, FLAG_STRING, NULL, "a KubeSchedulerConfiguration file"},
    {"controller-manager-port", 0, FLAG_INT, "10257", "its health and metrics; 0 for none"},
    {"scheduler-port", 0, FLAG_INT, "10259", "its health and metrics; 0 for none"},
    {"authorization-always-allow-paths", 0, FLAG_STRINGS, CONTROL_OPEN_PATHS, "on these two ports"},
    {"store-port", 0, FLAG_INT, "2379", "port for etcdctl and pintlectl"},
    {"store-flag", 0, FLAG_STRINGS, NULL, "any flag of pintle, as in --store-flag=--wal-dir=DIR"},

    /* Flags of other commands that have other defaults here. */
    {"bind-address", 0, FLAG_STRING, "127.0.0.1", "all addresses if another one is advertised"},
    {"authorization-mode", 0, FLAG_STRINGS, "Node,RBAC", "Node, RBAC, AlwaysAllow, AlwaysDeny"},
    {"enable-admission-plugins", 0, FLAG_STRINGS, NULL, "beyond NodeRestriction and the defaults"},
    {"enable-bootstrap-token-auth", 0, FLAG_BOOL, "true", "accept bootstrap tokens"},
    {"allow-privileged", 0, FLAG_BOOL, "true", "allow privileged containers"},
    {"service-cluster-ip-range", 0, FLAG_STRING, "10.96.0.0/12", "one CIDR for each IP family"},
    {"controllers", 0, FLAG_STRINGS, "*,bootstrapsigner,tokencleaner", "-NAME leaves one out"},
    {0},
};

struct guest {
    struct program *program;
    const struct plane_member *member;
    struct store_port *port;
    void (*stopped)(void *host);
    void *host;
};

/* As the help says, the flag adds to the default plugins, and NodeRestriction is one of them here. */
static const char *const *admission_plugins(struct program *p,
                                            const struct kube_admit_config *admit)
{
    if (str_in("NodeRestriction", admit->disable) || str_in("NodeRestriction", admit->enable)) {
        return admit->enable;
    }
    const char *given = str_join(p->arena, admit->enable, ",");
    return str_split(
        p->arena, str_printf(p->arena, "NodeRestriction%s%s", given[0] != '\0' ? "," : "", given),
        ',');
}

static struct apiserver start_api(const struct guest *guest, struct store *store)
{
    struct program *p = guest->program;
    struct kube_serve_config config = apiserver_config(p, store);
    config.admit.enable = admission_plugins(p, &config.admit);
    config.store_refusal = store_local_refusal;
    struct apiserver server = apiserver_create(&config);
    const struct http_handler api = kube_serve_handler(server.serve);
    const char *address = plane_service_address(p, api);
    plane_cover_service(p, guest->member, address);
    apiserver_open(p, &server);
    if (address == NULL && !p->stopping) { /* a large store may not have been loaded */
        plane_cover_service(p, guest->member, plane_service_address(p, api));
    }
    return server;
}

static void run_main_task(struct task *task, void *arg)
{
    struct guest *guest = arg;
    struct program *p = guest->program;
    plane_check_members(p, guest->member, guest->port->member);
    struct store *store = store_local_create(guest->port);
    store_local_keep_space(store, p->tasks, p->log);
    struct apiserver server = start_api(guest, store);
    struct server_node *node = server_node_start(p);
    struct plane_control *control =
        plane_control_start(p, guest->port->member, kube_serve_handler(server.serve));
    task_await(task, &p->stopping);
    plane_control_stop(control);
    server_node_stop(node);
    apiserver_stop(p, &server);
    store_destroy(&store);
    if (guest->stopped == NULL) { /* a component called program_stop; the store has to follow */
        p->stopping = false;
        (void)raise(SIGTERM);
        task_await(task, &p->stopping);
    }
    guest->stopped(guest->host);
}

static void on_start(void *arg, struct store_port *port)
{
    struct guest *guest = arg;
    struct program *p = guest->program;
    guest->port = port;
    p->loop = port->loop;
    p->tasks = task_pool_create(p->loop);
    loop_watch(p->loop, "apiserver", p->log, p->metrics);
    p->task = task_start(p->tasks, run_main_task, guest);
}

static void on_stop(void *arg, void (*stopped)(void *host), void *host)
{
    struct guest *guest = arg;
    guest->stopped = stopped;
    guest->host = host;
    log_msg(guest->program->log, LOG_INFO, "shutting down");
    program_stop(guest->program);
}

static void on_destroy(void *arg)
{
    struct guest *guest = arg;
    task_pool_destroy(&guest->program->tasks);
}

/* The API stays on the loopback address until a flag names another address. */
static void choose_addresses(struct program *p, const struct plane_member *member)
{
    struct ip ip;
    if (!ip_parse(slice_str(member->host), &ip)) {
        option_default(p->flags, "bind-address", "0.0.0.0");
    } else if (!ip_is_loopback(&ip)) {
        option_default(p->flags, "advertise-address", member->host);
    }
    const char *advertised = option_text(p->flags, "advertise-address");
    if (advertised != NULL && ip_parse(slice_str(advertised), &ip) && !ip_is_loopback(&ip)) {
        option_default(p->flags, "bind-address", str_eq(ip_family(&ip), "IPv4") ? "0.0.0.0" : "::");
    }
}

static void host(struct program *p)
{
    const struct plane_member member = plane_member_of(p);
    bool only_authority = option_on(p->flags, "create-authority");
    int argc = 0;
    char **argv = plane_store_arguments(p, &member, &argc);
    plane_lock(p);
    plane_check_directory(p);
    plane_ensure_authority(p, member.alone || only_authority);
    if (only_authority) {
        log_info(p->log, "copy this folder to every host",
                 F_STR("path", plane_path(p, "authority")));
        return;
    }
    choose_addresses(p, &member);
    server_node_set_defaults(p);
    plane_ensure_credentials(p, &member);
    log_info(p->log, member.alone ? "opening the store" : "waiting for a majority of the hosts",
             F_STR("kubeconfig", plane_path(p, "admin.kubeconfig")));
    /* ETCD_ variables are meant for another program, and could weaken the store's TLS. */
    char *environment[] = {NULL};
    struct guest guest = {.program = p, .member = &member};
    const struct server_guest hooks = {on_start, on_stop, on_destroy, &guest};
    int status = server_main(argc, argv, environment, &hooks).status;
    p->exit_status = status != 0 ? status : p->exit_status;
}

static const struct option_group server_options = {.flags = flags};
static const struct option_group *const groups[] = {&server_options,
                                                    &apiserver_options,
                                                    &listener_options,
                                                    &controller_options,
                                                    &election_options,
                                                    &server_node_options,
                                                    NULL};

const struct kube_command server_command = {
    .name = "server",
    .summary = "Run a control plane with its store in one process.",
    .options = groups,
    .host = host,
};
