/* apiserver.c - start and stop, and the command that serves from a remote store. */
#include "tools/pintle-kube/apiserver.h"

#include <stdlib.h>

#include "api/http/server.h"
#include "api/store/delay.h"
#include "api/store/remote.h"
#include "base/container.h"
#include "tools/pintle-kube/envtest.h"

#define READY_POLL_MS 2u

/* For tests: with "2:300", loop 2 hears of changes 300 ms late, and replies name their loop. */
#define DELAY_VARIABLE "PINTLE_TEST_LOOP_DELAY"

static void create_serve(struct task *task, struct api_loop *l, void *arg)
{
    (void)task;
    struct kube_serve_config *config = arg;
    struct err_ctx ec = {{0}};
    char *rest = NULL;
    unsigned long delayed = strtoul(str_or(getenv(DELAY_VARIABLE), ""), &rest, 10);
    config->names_loop = *rest == ':';
    if (config->names_loop && config->loop_index == delayed) {
        store_delay_watches(l->store, (uint32_t)strtoul(rest + 1, NULL, 10));
    }
    config->loop = l->loop;
    config->tasks = l->tasks;
    config->store = l->store;
    config->further_stores = l->further_stores;
    config->store_metrics.arg = l->port;
    options_require(kube_serve_create(config, &l->serve, &ec), &ec);
    config->primary = config->primary != NULL ? config->primary : l->serve;
    config->loop_index++;
}

struct apiserver apiserver_create(struct api_loops *loops, const struct kube_serve_config *config)
{
    struct kube_serve_config next = *config;
    next.n_loops = loops->n;
    api_loops_each(loops, 0, create_serve, &next);
    return (struct apiserver){.serve = loops->all[0].serve, .loops = loops};
}

void apiserver_open(struct program *p, struct apiserver *server)
{
    options_check(
        kube_authn_await_signer(kube_serve_authn(server->serve), p->task, p->arena, &p->stopping));
    const struct kube_settings settings = apiserver_settings(p);
    struct listener_config port =
        kube_listener_config(p, "apiserver", apiserver_hosts(p, &settings), settings.secure_port);
    struct http_share shares[KUBE_LOOPS_MAX];
    for (unsigned i = 0; i < server->loops->n; i++) {
        const struct api_loop *l = &server->loops->all[i];
        shares[i] = (struct http_share){l->loop, kube_serve_handler(l->serve)};
    }
    port.client_ca_files[1] = option_text(p->flags, OPT_REQUESTHEADER_CLIENT_CA_FILE);
    port.shares = shares;
    port.n_shares = server->loops->n;
    port.vouches = kube_serve_vouches;
    server->listener = kube_listener_open_as(p, &port, kube_serve_handler(server->serve));
    while (!task_await_for(p->task, &p->stopping, READY_POLL_MS)) {
        if (kube_serve_is_ready(server->serve)) {
            log_info(p->log, "API server is ready", F_UINT("loops", server->loops->n),
                     F_UINT("usable-cores", cores_usable()),
                     F_UINT("memory-limit-bytes", memory_usable()));
            break;
        }
    }
}

static void end_watches(struct task *task, struct api_loop *l, void *arg)
{
    (void)task;
    (void)arg;
    kube_serve_end_watches(l->serve);
}

static void destroy_stores(struct api_loop *l)
{
    for (size_t i = 0; i < STORAGE_OVERRIDES_MAX; i++) {
        store_destroy(&l->further_stores[i]);
    }
    store_destroy(&l->store);
}

static void destroy_serve(struct task *task, struct api_loop *l, void *arg)
{
    (void)task;
    (void)arg;
    kube_serve_destroy(&l->serve);
    destroy_stores(l);
}

void apiserver_stop(struct program *p, struct apiserver *server)
{
    kube_serve_withdraw(server->serve);
    task_sleep(p->task, option_duration_ms(p->flags, OPT_SHUTDOWN_DELAY_DURATION));
    api_loops_each(server->loops, 0, end_watches, NULL);
    kube_listener_close(server->listener, option_duration_ms(p->flags, OPT_REQUEST_TIMEOUT));
    api_loops_drain(server->loops);
    api_loops_each(server->loops, 1, destroy_serve, NULL);
    kube_serve_destroy(&server->serve);
}

static const struct option_group store_options = {.flags = apiserver_store_flags};

struct stores {
    struct store_remote_config main;
    const struct storage_overrides *overrides;
};

static void connect_stores(struct task *task, struct api_loop *l, void *arg)
{
    (void)task;
    const struct stores *stores = arg;
    struct store_remote_config config = stores->main;
    struct err_ctx ec = {{0}};
    options_require(store_remote_create(l->loop, &config, &l->store, &ec), &ec);
    for (size_t i = 0; i < stores->overrides->n_stores; i++) {
        config.endpoints = stores->overrides->endpoints[i];
        options_require(store_remote_create(l->loop, &config, &l->further_stores[i], &ec), &ec);
    }
}

static const struct storage_overrides *read_overrides(struct program *p)
{
    struct storage_overrides *overrides = xarena_alloc(p->arena, sizeof(*overrides));
    const char *error = storage_overrides_parse(
        p->arena, option_list(p->flags, OPT_ETCD_SERVERS_OVERRIDES), overrides);
    if (error != NULL) {
        options_fail("--etcd-servers-overrides: %s", error);
    }
    STRINGS_EACH (item, overrides->without_effect) {
        log_warn(p->log,
                 "an override moves nothing; it has to name a built-in resource by the group "
                 "that it is stored in, as in /events",
                 F_STR("override", *item));
    }
    return overrides;
}

static void run(struct program *p)
{
    struct store_remote_config config = {
        .endpoints = option_list(p->flags, OPT_ETCD_SERVERS),
        .ca_file = option_text(p->flags, OPT_ETCD_CAFILE),
        .cert_file = option_text(p->flags, OPT_ETCD_CERTFILE),
        .key_file = option_text(p->flags, OPT_ETCD_KEYFILE),
        .log = p->log,
    };
    if (config.endpoints == NULL) {
        options_fail("--etcd-servers must be specified");
    }
    const struct runner_config work = envtest_controllers(p);
    struct api_loops *loops = xarena_calloc(p->arena, 1, sizeof(*loops));
    for (unsigned i = 0, n = api_loops_wanted(p); i < n; i++) {
        (void)api_loops_add(loops, p, i == 0 ? p->loop : NULL);
    }
    struct stores stores = {config, read_overrides(p)};
    api_loops_each(loops, 0, connect_stores, &stores);
    struct kube_serve_config settings = apiserver_config(p, loops->all[0].store);
    settings.overrides = stores.overrides;
    struct apiserver server = apiserver_create(loops, &settings);
    apiserver_open(p, &server);
    if (work.controllers != NULL) {
        envtest_run(p, work, kube_serve_handler(server.serve));
    }
    task_await(p->task, &p->stopping);
    apiserver_stop(p, &server);
    destroy_stores(&loops->all[0]);
    api_loops_deinit(loops);
}

static const struct option_group *const groups[] = {&store_options, &apiserver_options,
                                                    &listener_options, NULL};

const struct kube_command apiserver_command = {
    .name = "apiserver",
    .summary = "Serve the Kubernetes API from Pintle or etcd, as kube-apiserver does.",
    .options = groups,
    .run = run,
};
