/* pod_dns.c - see pod_dns.h. */
#include "tools/pintle-kube/pod_dns.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "api/kube/object/json.h"
#include "api/kube/object/kube_dns.h"
#include "base/broker.h"
#include "base/files.h"
#include "base/hash.h"
#include "base/pulse_page.h"
#include "cluster/system/name_server.h"
#include "cluster/system/sandbox.h"
#include "controllers/client/interfaces.h"
#include "controllers/client/plain_port.h"
#include "controllers/client/relay.h"
#include "node/dns/custom.h"
#include "node/dns/dns.h"
#include "node/kubelet/network/dns_plan.h"
#include "node/kubelet/network/pod_network.h"
#include "node/proxy/check_ports.h"
#include "node/proxy/loopback_relay.h"
#include "tools/pintle-kube/pulse.h"

#define LOOK_MS 2000u
#define REPORT_MS 10000u /* unchanged metrics are sent again, as a sign of life */
#define SWITCH_MS 100u   /* lets the server switch to new files before the node hears of success */
#define ADDRESS_LOOKS 5u /* the node adds the server's addresses after it has started this child */

/* The built-in configuration. The server borrows it. */
struct setup {
    struct arena *arena; /* owned; holds everything */
    bool forwards;
    const char *corefile;
    struct dns_custom custom;
};

struct child {
    struct program *p;
    struct kube_client node;
    struct dns_server *dns;
    struct setup *setup;    /* owned; NULL with --corefile */
    char version[24];       /* of the last files that the node has offered */
    struct err_ctx refusal; /* of those; "" if they are in use */
    struct val *nodes;      /* owned; the last answer that had them; may be NULL */
    bool lacks_nodes;       /* the built-in is off */
};

struct side_port {
    const char *address; /* NULL: it is not served */
    struct http_handler handler;
    const char *warning;
    uint64_t n_quiet, n_failures; /* the warning comes after so many */
    struct http_server *server;
};

/* A change of user clears the signal at the parent's end, so that is set afterwards. */
static void prepare(struct program *p)
{
    options_check(!broker_is_offered() || getenv(NAME_SERVER_TOKEN) == NULL
                      ? "only `pintle-kube node` starts this command; see `pintle-kube dns`"
                      : NULL);
    const char *reason = option_text(p->flags, OPT_AS_ROOT);
    const char *corefile = option_text(p->flags, OPT_COREFILE);
    if (corefile == NULL) { /* a Corefile can refer to any variable */
        sandbox_forget_environment(STRINGS(NAME_SERVER_TOKEN "=", "TZ"));
    }
    if (reason == NULL) {
        options_check(
            dns_user_enter(p->arena, corefile, option_text(p->flags, OPT_RESOLV_CONF), &reason));
    }
    if (reason != NULL) {
        option_default(p->flags, OPT_AS_ROOT, reason);
        log_warn(p->log, "the DNS server stays root", F_STR("reason", reason));
    }
    program_end_with(option_number(p->flags, OPT_END_WITH, 0, INT32_MAX));
}

static bool has_name_servers(struct program *p)
{
    struct arena *a = xarena_create(0);
    const char *unread = NULL; /* no name server is known then either */
    const char *text = file_read_text(a, flag_text(p->flags, OPT_RESOLV_CONF), &unread);
    bool found = strstr(str_printf(a, "\n%s", text), "\nnameserver") != NULL;
    arena_destroy(&a);
    return found;
}

/* It is in the order of k3s's Corefile, so a `forward` of the ConfigMap comes first. */
static const char *built_in_corefile(struct program *p, struct arena *a, bool forwards)
{
    return str_printf(a,
                      ". {\n"
                      "    errors\n"
                      "    kubernetes %s in-addr.arpa ip6.arpa {\n"
                      "        pods insecure\n"
                      "        fallthrough in-addr.arpa ip6.arpa\n"
                      "    }\n"
                      "    node_names\n"
                      "    cache 30\n"
                      "    loadbalance\n"
                      "    import " DNS_CUSTOM_FOLDER "*.override\n"
                      "    %s\n"
                      "}\n"
                      "import " DNS_CUSTOM_FOLDER "*.server\n",
                      flag_text(p->flags, OPT_DOMAIN),
                      forwards ? "forward . " DNS_CUSTOM_RESOLV_CONF : "");
}

/* `files` may be NULL. */
static struct setup *setup_create(const struct child *c, const struct val *files)
{
    struct program *p = c->p;
    static const char *const ipv4[] = {POD_NETWORK_DNS, NULL};
    static const char *const both[] = {POD_NETWORK_DNS, POD_NETWORK_DNS6, NULL};
    struct arena *a = xarena_create(0);
    struct setup *setup = xarena_alloc(a, sizeof(*setup));
    bool forwards = has_name_servers(p);
    *setup = (struct setup){.arena = a,
                            .forwards = forwards,
                            .corefile = built_in_corefile(p, a, forwards),
                            .custom = {.files = val_copy(a, files),
                                       .nodes = val_get(c->nodes, "nodes"),
                                       .resolv_conf = option_text(p->flags, OPT_RESOLV_CONF),
                                       .addresses = option_on(p->flags, OPT_IPV6) ? both : ipv4,
                                       .host_addresses = interface_addresses(a, NULL),
                                       .domain = flag_text(p->flags, OPT_DOMAIN)}};
    return setup;
}

static void setup_destroy(struct setup **setup)
{
    struct arena *a = *setup != NULL ? (*setup)->arena : NULL;
    *setup = NULL;
    arena_destroy(&a);
}

/* Tell the node how the last files went. Returns its answer if that has other files, or NULL. */
static const struct val *ask_for_files(struct child *c, struct arena *a)
{
    struct val *report = val_new_map(a);
    val_set_str(a, report, "tried", c->version);
    val_set_str(a, report, "error", c->refusal.text);
    const struct kube_call call = {.method = "POST",
                                   .path = DNS_CUSTOM_PATH,
                                   .body = kube_json_encode(a, report, NULL),
                                   .timeout_ms = LOOK_MS};
    struct val *answer = NULL;
    if (kube_client_wait(&c->node, c->p->task, &call, a, &answer) != 200 ||
        val_str_is(answer, "version", c->version)) {
        return NULL;
    }
    (void)snprintf(c->version, sizeof(c->version), "%s", val_str(answer, "version"));
    c->refusal.text[0] = '\0';
    return answer;
}

static void follow_nodes(struct child *c)
{
    if (c->lacks_nodes) {
        return;
    }
    struct arena *a = xarena_create(0);
    const struct kube_call call = {
        .path = str_printf(a, NAME_SERVER_NODES_PATH "?%" PRId64, val_int(c->nodes, "revision")),
        .timeout_ms = LOOK_MS};
    struct val *answer = NULL;
    c->lacks_nodes = kube_client_wait(&c->node, c->p->task, &call, a, &answer) == 403;
    if (val_get(answer, "nodes") != NULL) {
        free(c->nodes);
        c->nodes = val_freeze(answer);
    }
    if (c->setup != NULL) {
        c->setup->custom.nodes = val_get(c->nodes, "nodes");
    }
    arena_destroy(&a);
}

static enum err replace_setup(struct child *c, const struct val *files, struct err_ctx *ec)
{
    struct setup *next = setup_create(c, files);
    enum err e = dns_server_replace(c->dns, next->corefile, &next->custom, ec);
    setup_destroy(e == OK ? &c->setup : &next);
    c->setup = e == OK ? next : c->setup;
    return e;
}

/* A host may boot before DHCP has answered. Once it forwards, the name server follows the file.
 * Returns whether the node has yet to hear of new files. */
static bool follow_setup(struct child *c)
{
    struct arena *a = xarena_create(0);
    bool forwarded = c->setup->forwards;
    const struct val *offer = ask_for_files(c, a);
    struct err_ctx ec = {{0}};
    if (offer != NULL && replace_setup(c, val_get(offer, "files"), &ec) != OK) {
        log_warn(c->p->log, "cannot use the ConfigMap " KUBE_DNS_CUSTOM, F_STR("error", ec.text));
        c->refusal = ec;
    } else if (!c->setup->forwards && has_name_servers(c->p)) {
        (void)!replace_setup(c, c->setup->custom.files, &ec); /* the next look tries again */
    }
    if (!forwarded && c->setup->forwards) {
        (void)snprintf(c->version, sizeof(c->version), DNS_CUSTOM_AGAIN);
    }
    arena_destroy(&a);
    return offer != NULL;
}

static enum err start_with(struct child *c, uint16_t port, const struct val *files,
                           struct err_ctx *ec)
{
    struct program *p = c->p;
    struct dns_server_config config = {.tasks = p->tasks,
                                       .log = p->log,
                                       .metrics = p->metrics,
                                       .client = &c->node,
                                       .port = port,
                                       .corefile_path = option_text(p->flags, OPT_COREFILE)};
    if (config.corefile_path == NULL) {
        setup_destroy(&c->setup);
        c->setup = setup_create(c, files);
        config.corefile_text = c->setup->corefile;
        config.custom = &c->setup->custom;
    }
    return dns_server_start(p->task, &config, &c->dns, ec);
}

/* The files are to blame only if the server starts without them. */
static enum err start_at(struct child *c, uint16_t port, const struct val *files,
                         struct err_ctx *ec)
{
    enum err e = start_with(c, port, files, ec);
    if (e != OK && files != NULL) {
        const struct err_ctx refusal = *ec;
        e = start_with(c, port, NULL, ec);
        c->refusal = e == OK ? refusal : c->refusal;
    }
    return e;
}

/* It has the ConfigMap's zones from its first answer on, so no client caches a wrong denial. */
static void start_dns(struct child *c)
{
    struct program *p = c->p;
    struct arena *a = xarena_create(0);
    struct err_ctx ec = {{0}};
    bool is_built_in = option_text(p->flags, OPT_COREFILE) == NULL;
    const struct val *files = is_built_in ? val_get(ask_for_files(c, a), "files") : NULL;
    uint16_t given = (uint16_t)option_number(p->flags, OPT_PORT, 0, UINT16_MAX);
    uint16_t port = given != 0 ? given : NAME_SERVER_PORT;
    enum err e = start_at(c, port, files, &ec);
    if (e != OK && given == 0 && is_built_in) {
        log_warn(p->log, "the DNS server moves to its spare port",
                 F_UINT("port", NAME_SERVER_SPARE_PORT), F_STR("error", ec.text));
        port = NAME_SERVER_SPARE_PORT;
        e = start_at(c, port, files, &ec);
    }
    const struct broker_request report = {
        BROKER_STARTED, e == OK ? str_printf(a, "%u", port) : "",
        slice_str(e == OK ? flag_text(p->flags, OPT_AS_ROOT) : ec.text), -1};
    (void)broker_receive(broker_send(&report), &(struct err_ctx){{0}}); /* the node may be ending */
    arena_destroy(&a);
    options_require(e, &ec);
}

static void serve_metrics(void *metrics, struct http_exchange *x, const struct http_request *r)
{
    if (str_eq(r->path, "/metrics")) {
        plain_port_metrics(x, metrics);
    } else {
        plain_port_text(x, 404, "404 page not found\n");
    }
}

/* The port may be taken, or its address may not be on the host yet. Names are served regardless. */
static void try_port(struct program *p, struct side_port *port)
{
    struct err_ctx ec = {{0}};
    if (port->address != NULL && port->server == NULL &&
        plain_port_open(p->loop, STRINGS(port->address), port->handler, &port->server, &ec) != OK &&
        port->n_failures++ == port->n_quiet) {
        log_warn(p->log, port->warning, F_STR("error", ec.text));
    }
}

/* Nothing that the client has sent reaches the node. */
static void serve_health(void *arg, struct http_exchange *x, const struct http_request *r)
{
    if (str_in(r->path, STRINGS("/healthz", "/livez"))) {
        kube_relay(arg, x, &(struct http_request){.path = r->path, .query = ""});
    } else {
        plain_port_text(x, 404, "404 page not found\n");
    }
}

/* A node that hangs must not hold the name server up, so nothing here waits. */
static void send_metrics(struct metrics *metrics, uint64_t now_ms, uint64_t *sent_hash)
{
    struct bytes text = {0};
    metrics_render(metrics, &text);
    uint64_t hash = hash64(text.data, text.len) + now_ms / REPORT_MS;
    if (hash != *sent_hash && poll(&(struct pollfd){STDIN_FILENO, POLLOUT, 0}, 1, 0) == 1) {
        file_close(
            broker_send(&(struct broker_request){BROKER_METRICS, "", bytes_slice(&text), -1}));
        *sent_hash = hash;
    }
    bytes_deinit(&text);
}

static const char *metrics_address(struct program *p, const char *host, bool is_served)
{
    return is_served && option_on(p->flags, OPT_METRICS)
               ? str_host_port(p->arena, host, DNS_METRICS_PORT)
               : NULL;
}

/* The node passes the relay's socket on after the pulse's page, and may lack either of them. */
static struct loopback_relay *start_relay(struct kube_client *node)
{
    for (int fd = PULSE_PAGE_FD; fd <= PULSE_PAGE_FD + 1; fd++) {
        if (loopback_relay_is_listener(fd)) {
            return loopback_relay_start(fd, node);
        }
    }
    return NULL;
}

static void run(struct program *p)
{
    struct err_ctx ec = {{0}};
    struct child c = {.p = p, .node = {.loop = p->loop, .log = p->log, .agent = "coredns"}};
    const struct kubeconfig way = {.server = flag_text(p->flags, OPT_NODE_URL),
                                   .token = getenv(NAME_SERVER_TOKEN)};
    options_require(kube_client_connect(&c.node, &way, &ec), &ec);
    follow_nodes(&c);
    start_dns(&c);
    pulse_start(p);
    const struct http_handler metrics = {serve_metrics, p->metrics};
    struct side_port ports[] = {
        {option_text(p->flags, OPT_HEALTHZ_ADDRESS),
         {serve_health, &c.node},
         .warning = "cannot serve health checks yet"},
        {metrics_address(p, POD_NETWORK_DNS, true), metrics,
         .warning = "cannot serve the DNS server's metrics yet", .n_quiet = ADDRESS_LOOKS},
        {metrics_address(p, POD_NETWORK_DNS6, option_on(p->flags, OPT_IPV6)), metrics,
         .warning = "cannot serve the DNS server's metrics yet", .n_quiet = ADDRESS_LOOKS},
    };
    struct check_ports checks = {.proxy = &c.node};
    struct loopback_relay *relay = start_relay(&c.node);
    uint64_t sent_hash = 0;
    bool has_news = false;
    do {
        for (size_t i = 0; i < ARRAY_LEN(ports); i++) {
            try_port(p, &ports[i]);
        }
        check_ports_update(&checks, p->task, LOOK_MS);
        send_metrics(p->metrics, loop_now_ms(p->loop), &sent_hash);
        follow_nodes(&c);
        has_news = c.setup != NULL && follow_setup(&c);
    } while (!task_await_for(p->task, &p->stopping, has_news ? SWITCH_MS : LOOK_MS));
    for (size_t i = 0; i < ARRAY_LEN(ports); i++) {
        plain_port_close(p->task, &ports[i].server);
    }
    loopback_relay_stop(&relay);
    check_ports_close(&checks, p->task);
    dns_server_stop(p->task, &c.dns);
    program_drain_tasks(p);
    setup_destroy(&c.setup);
    free(c.nodes);
    kube_client_deinit(&c.node);
}

static const struct option_group own_options = {.flags = pod_dns_flags};
static const struct option_group *const groups[] = {&own_options, NULL};

const struct kube_command pod_dns_command = {
    .name = NAME_SERVER_COMMAND,
    .summary = UNLISTED,
    .options = groups,
    .run = run,
    .prepare = prepare,
};
