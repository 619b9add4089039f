/* server_node.c - the node as a child of the server. It is started again when it ends. */
#include <limits.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include "api/task/child.h"
#include "api/task/periodic.h"
#include "base/ip.h"
#include "controllers/kubelet/host/address.h"
#include "tools/cli/flags.h"
#include "tools/pintle-kube/node.h"

#define LOOK_MS 2000u
#define STOP_WAIT_MS 15000u /* then the node's process is killed; its pods go on */

static const struct flag flags[] = {
    {"node", 0, FLAG_BOOL, NULL, "also run pods on this host; needs root and containerd"},
    {"node-flag", 0, FLAG_WORDS, NULL, "any flag of `node`, as in --node-flag=--max-pods=200"},
    {"expect-nodes", 0, FLAG_BOOL, NULL, "listen on all addresses and give each node a pod range"},
    {0},
};
const struct option_group server_node_options = {.flags = flags};

struct server_node {
    struct program *program;
    struct periodic periodic;
    char self[PATH_MAX];
    const char **words;
    pid_t pid; /* 0: not running */
};

void server_node_set_defaults(struct program *p)
{
    if (!option_on(p->flags, "node") && !option_on(p->flags, "expect-nodes")) {
        return;
    }
    options_check(option_on(p->flags, "node") && geteuid() != 0 ? "--node needs root" : NULL);
    option_default(p->flags, "allocate-node-cidrs", "true");
    if (option_text(p->flags, "advertise-address") != NULL ||
        option_given(p->flags, "bind-address")) {
        return;
    }
    option_default(p->flags, "bind-address", "0.0.0.0");
    /* A host without a network still is its pods' gateway. */
    const char *services = flag_text(p->flags, "service-cluster-ip-range");
    bool ipv6 = services[strcspn(services, ":,")] == ':';
    STRINGS_EACH (range, str_split(p->arena, flag_text(p->flags, "cluster-cidr"), ',')) {
        struct cidr pods;
        if (cidr_parse(slice_str(*range), &pods) && (pods.ip.len == 16) == ipv6 &&
            !host_is_connected(p->arena, ipv6)) {
            struct ip gateway = cidr_address(&pods, 1);
            option_default(p->flags, "advertise-address", ip_text(p->arena, &gateway));
        }
    }
}

static void spawn(struct server_node *node)
{
    int error = task_spawn(node->self, node->words, -1, -1, &node->pid);
    if (error != 0) {
        node->pid = 0;
        log_error(node->program->log, "cannot start the node", F_STR("error", strerror(error)));
    }
}

static void note_end(struct server_node *node, int status)
{
    node->pid = 0;
    if (status != 0) {
        log_error(node->program->log, "the node's process has failed",
                  F_INT("wait-status", status));
    }
}

static bool is_running(struct server_node *node)
{
    int status = 0;
    if (node->pid != 0 && waitpid(node->pid, &status, WNOHANG) != 0) {
        note_end(node, status);
    }
    return node->pid != 0;
}

static uint64_t supervise(void *arg, struct task *task, struct arena *a)
{
    (void)task;
    (void)a;
    struct server_node *node = arg;
    if (!node->program->stopping && !is_running(node)) {
        spawn(node);
    }
    return LOOK_MS;
}

/* The flag that gives the Node the advertised address, or NULL. That address may be a balancer's. */
static const char *node_ip_flag(struct program *p)
{
    for (const char *const *given = option_list(p->flags, "node-flag");
         given != NULL && *given != NULL; given++) {
        if (str_starts(*given, "--node-ip")) {
            return NULL;
        }
    }
    const char *address = flag_text(p->flags, "advertise-address");
    return option_given(p->flags, "advertise-address") &&
                   host_interface_of(p->arena, address) != NULL
               ? str_printf(p->arena, "--node-ip=%s", address)
               : NULL;
}

struct server_node *server_node_start(struct program *p)
{
    if (!option_on(p->flags, "node")) {
        return NULL;
    }
    struct arena *a = p->arena;
    struct server_node *node = xarena_calloc(a, 1, sizeof(*node));
    node->program = p;
    options_check(readlink("/proc/self/exe", node->self, PATH_MAX - 1) < 0 ? "--node needs /proc"
                                                                           : NULL);
    const char *const fixed[] = {
        "pintle-kube",
        "node",
        str_printf(a, "--end-with=%d", getpid()),
        str_printf(a, "--data-dir=%s", flag_text(p->flags, "data-dir")),
        str_printf(a, "--cluster-cidr=%s", flag_text(p->flags, "cluster-cidr")),
        str_printf(a, "--logging-format=%s", flag_text(p->flags, "logging-format")),
    };
    const struct flag_value *more = flag(p->flags, "node-flag");
    node->words = xarena_calloc(a, ARRAY_LEN(fixed) + more->n_list + 2, sizeof(*node->words));
    const char **end = mempcpy(node->words, fixed, sizeof(fixed));
    for (size_t i = 0; i < more->n_list; i++) {
        *end++ = more->list[i];
    }
    *end = node_ip_flag(p);
    periodic_start(&node->periodic, p->tasks, supervise, node);
    return node;
}

void server_node_stop(struct server_node *node)
{
    if (node != NULL && is_running(node)) {
        (void)kill(node->pid, SIGTERM); /* it is our child */
        note_end(node, task_reap(node->program->task, node->pid, STOP_WAIT_MS));
    }
}
