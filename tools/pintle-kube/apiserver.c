/* apiserver.c - start and stop, and the command that serves from a remote store. */
#include "tools/pintle-kube/apiserver.h"

#include "api/http/server.h"
#include "api/store/remote.h"
#include "tools/cli/flags.h"

#define READY_POLL_MS 2u

struct apiserver apiserver_create(const struct kube_serve_config *config)
{
    struct apiserver server = {0};
    struct err_ctx ec = {{0}};
    options_require(kube_serve_create(config, &server.serve, &ec), &ec);
    return server;
}

void apiserver_open(struct program *p, struct apiserver *server)
{
    const struct kube_settings settings = apiserver_settings(p);
    const struct listener_config port =
        kube_listener_config(p, "apiserver", apiserver_hosts(p, &settings), settings.secure_port);
    server->listener = kube_listener_open_as(p, &port, kube_serve_handler(server->serve));
    http_server_vouch(kube_listener_server(server->listener), kube_serve_vouches);
    while (!task_await_for(p->task, &p->stopping, READY_POLL_MS)) {
        if (kube_serve_is_ready(server->serve)) {
            log_msg(p->log, LOG_INFO, "API server is ready");
            break;
        }
    }
}

void apiserver_stop(struct program *p, struct apiserver *server)
{
    kube_serve_withdraw(server->serve);
    task_sleep(p->task, option_duration_ms(p->flags, "shutdown-delay-duration"));
    kube_serve_end_watches(server->serve);
    kube_listener_close(server->listener, option_duration_ms(p->flags, "request-timeout"));
    program_drain_tasks(p);
    kube_serve_destroy(&server->serve);
}

static const struct flag store_flags[] = {
    {"etcd-servers", 0, FLAG_STRINGS, NULL, "URLs of the store's members: Pintle or etcd"},
    {"etcd-cafile", 0, FLAG_STRING, NULL, "CA bundle that verifies the store"},
    {"etcd-certfile", 0, FLAG_STRING, NULL, "client certificate to present to the store"},
    {"etcd-keyfile", 0, FLAG_STRING, NULL, "private key of --etcd-certfile"},
    {0},
};

static const struct option_group store_options = {.flags = store_flags,
                                                  .refused = "etcd-servers-overrides"};

static void run(struct program *p)
{
    struct store_remote_config config = {
        .endpoints = option_list(p->flags, "etcd-servers"),
        .ca_file = option_text(p->flags, "etcd-cafile"),
        .cert_file = option_text(p->flags, "etcd-certfile"),
        .key_file = option_text(p->flags, "etcd-keyfile"),
        .log = p->log,
    };
    if (config.endpoints == NULL) {
        options_fail("--etcd-servers must be specified");
    }
    struct store *store = NULL;
    struct err_ctx ec = {{0}};
    options_require(store_remote_create(p->loop, &config, &store, &ec), &ec);
    const struct kube_serve_config settings = apiserver_config(p, store);
    struct apiserver server = apiserver_create(&settings);
    apiserver_open(p, &server);
    task_await(p->task, &p->stopping);
    apiserver_stop(p, &server);
    store_destroy(&store);
}

static const struct option_group *const groups[] = {&store_options, &apiserver_options,
                                                    &listener_options, NULL};

const struct kube_command apiserver_command = {
    .name = "apiserver",
    .summary = "Serve the Kubernetes API from Pintle or etcd, as kube-apiserver does.",
    .options = groups,
    .run = run,
};
