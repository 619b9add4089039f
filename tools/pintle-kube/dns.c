/* dns.c - run the name server until a signal, or until it finds a forwarding loop. */
#include "tools/pintle-kube/dns.h"

#include <uv.h>

#include "api/kube/request/server.h"
#include "node/dns/dns.h"

static void on_loop(void *arg)
{
    struct program *p = arg;
    p->exit_status = 1;
    program_stop(p);
}

static void on_reload_signal(uv_signal_t *handle, int number)
{
    (void)number;
    struct dns_server **server = handle->data;
    if (*server != NULL) {
        dns_server_reload(*server);
    }
}

static void run(struct program *p)
{
    struct err_ctx ec = {{0}};
    struct kube_client client = {.loop = p->loop, .log = p->log, .agent = "coredns"};
    struct dns_server_config config = {
        .tasks = p->tasks,
        .log = p->log,
        .metrics = p->metrics,
        .corefile_path =
            flag_text(p->flags, option_given(p->flags, OPT_COREFILE) ? OPT_COREFILE : OPT_CONF),
        .port = (uint16_t)option_number(p->flags, OPT_DNS_DOT_PORT, 1, UINT16_MAX),
        .found_loop = on_loop,
        .arg = p,
    };
    if (option_text(p->flags, OPT_KUBECONFIG) != NULL) {
        struct kubeconfig kubeconfig;
        options_require(kubeconfig_load(p->arena, option_text(p->flags, OPT_KUBECONFIG), NULL,
                                        &kubeconfig, &ec),
                        &ec);
        options_require(kube_client_connect(&client, &kubeconfig, &ec), &ec);
        config.client = &client;
    }
    gauge_set(metrics_gauge(p->metrics, "coredns_build_info", "The version, as a label.",
                            "version=\"" KUBE_BUILD_VERSION "\""),
              1);
    (void)signal(SIGHUP, SIG_IGN);
    struct dns_server *server = NULL;
    uv_signal_t *reload = xarena_calloc(p->arena, 1, sizeof(*reload));
    ASSERT(uv_signal_init(loop_uv(p->loop), reload) == 0);
    reload->data = &server;
    ASSERT(uv_signal_start(reload, on_reload_signal, SIGUSR1) == 0);
    options_require(dns_server_start(p->task, &config, &server, &ec), &ec);
    task_await(p->task, &p->stopping);
    dns_server_stop(p->task, &server);
    uv_close((uv_handle_t *)reload, NULL);
    program_drain_tasks(p);
    kube_client_deinit(&client);
}

static const struct option_group own_options = {
    .flags = dns_flags, .ignored_switches = "quiet", .refused = "pidfile"};
static const struct option_group *const groups[] = {&own_options, NULL};

const struct kube_command dns_command = {
    .name = "dns",
    .summary = "Serve cluster DNS, as CoreDNS does.",
    .options = groups,
    .run = run,
    .single_dash = true,
};
