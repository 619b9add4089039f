/* server.c - start, reload and stop. One task, the keeper, watches the files. */
#include <malloc.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/process.h"
#include "node/dns/internal.h"

#define FILES_CHECK_MS 2000u
#define STEP_MS 10u /* while waiting for the first lists, or for tasks to end */
#define BATCH_SCRATCH_BYTES 65536u

static const char *corefile_name(const struct dns_server *server)
{
    return server->options.corefile_text != NULL ? "Corefile" : server->options.corefile_path;
}

static const char *read_corefile(struct dns_server *server, struct arena *a, struct err_ctx *ec)
{
    const char *text = server->options.corefile_text;
    return text != NULL ? text
                        : server->host.read(&server->host, a, corefile_name(server), false, ec);
}

/* Returns the configuration with its ports open, or NULL. */
static struct dns_config *load(struct dns_server *server, struct err_ctx *ec)
{
    struct arena *a = xarena_create(0);
    const char *text = read_corefile(server, a, ec);
    uint16_t port = server->options.port != 0 ? server->options.port : 53;
    struct dns_config *config =
        text != NULL ? dns_config_load(&server->host, corefile_name(server), text, port, ec) : NULL;
    arena_destroy(&a);
    if (config != NULL && dns_ports_open(server, config, ec) != OK) {
        dns_config_unref(&config);
    }
    return config;
}

static bool corefile_changed(struct dns_server *server)
{
    struct arena *a = xarena_create(0);
    struct err_ctx ec = {{0}};
    const char *text = read_corefile(server, a, &ec);
    const struct directive *root =
        text != NULL ? corefile_parse(a, &server->host, corefile_name(server), text, &ec) : NULL;
    bool changed = root == NULL || corefile_hash(root) != server->config->hash;
    arena_destroy(&a);
    return changed;
}

static bool forwards_to_itself(struct task *task, struct dns_config *config,
                               const struct dns_site *site)
{
    struct dns_message probe = {
        .flags = DNS_RD, .name = site->block->loop_probe, .type = DNS_HINFO, .class = DNS_CLASS_IN};
    if (probe.name == NULL || site->block->n_probes_seen > 0) {
        return false;
    }
    uint8_t wire[DNS_UDP_BYTES];
    struct dns_call call = {.config = config,
                            .arena = xarena_create(0),
                            .listener = site->listener,
                            .client.ip = {.bytes = {127, 0, 0, 1}, .len = 4},
                            .task = task};
    size_t len = dns_message_write(&probe, wire, sizeof(wire));
    (void)dns_answer(&call, slice_of(wire, len));
    arena_destroy(&call.arena);
    return site->block->n_probes_seen > DNS_PROBES_SEEN_MAX;
}

static void look_for_loops(struct task *task, void *arg)
{
    struct dns_server *server = arg;
    struct dns_config *config = dns_config_ref(server->config);
    for (const struct dns_site *site = config->sites; site != NULL; site = site->next) {
        if (forwards_to_itself(task, config, site)) {
            log_error(server->options.log, "loop detected: an upstream leads back to this server",
                      F_STR("zone", site->zone));
            if (server->options.found_loop != NULL) {
                server->options.found_loop(server->options.arg);
            }
        }
    }
    dns_config_unref(&config);
    server->n_background--;
}

/* Takes the reference. Until the clusters are listed, the old configuration answers, or at the
 * start the questions wait in the sockets. */
static void switch_to(struct task *task, struct dns_server *server, struct dns_config *config)
{
    uint64_t end_ms = loop_now_ms(server->loop) + config->startup_ms;
    while (!dns_config_is_ready(config) && loop_now_ms(server->loop) < end_ms &&
           !server->stopping) {
        task_await_for(task, &server->stopping, STEP_MS);
    }
    dns_config_unref(&server->config);
    server->config = config;
    dns_ports_serve(server);
    server->n_background++;
    task_start(server->options.tasks, look_for_loops, server);
    malloc_trim(0); /* the first lists were the largest things in memory */
}

static struct counter *failed_reloads(const struct dns_server *server)
{
    return metrics_counter(server->options.metrics, "coredns_reload_failed_total",
                           "Reloads that failed.", NULL);
}

static void reload(struct task *task, struct dns_server *server)
{
    struct err_ctx ec = {{0}};
    struct dns_config *config = load(server, &ec);
    if (config != NULL) {
        switch_to(task, server, config);
        log_msg(server->options.log, LOG_INFO, "reloaded the Corefile");
    } else {
        counter_add(failed_reloads(server), 1);
        log_error(server->options.log, "cannot reload: the old Corefile stays",
                  F_STR("error", ec.text));
    }
    dns_ports_prune(task, server);
}

static void keep(struct task *task, void *arg)
{
    struct dns_server *server = arg;
    switch_to(task, server, dns_config_ref(server->config));
    uint64_t checked_ms = loop_now_ms(server->loop);
    while (!server->stopping) {
        bool called = task_await_for(task, &server->keeper_called, FILES_CHECK_MS);
        server->keeper_called = false;
        uint64_t period_ms = server->config->reload_ms;
        bool due = period_ms > 0 && loop_now_ms(server->loop) - checked_ms >= period_ms;
        checked_ms = due ? loop_now_ms(server->loop) : checked_ms;
        if (!server->stopping &&
            (called || dns_outside_changed(server) || (due && corefile_changed(server)))) {
            reload(task, server);
        }
        dns_outside_prune(server);
    }
    server->keeper = NULL;
    server->n_background--;
}

enum err dns_server_start(struct task *task, const struct dns_server_config *config,
                          struct dns_server **out, struct err_ctx *ec)
{
    struct dns_server *server = xalloc(sizeof(*server));
    *server = (struct dns_server){
        .options = *config, .loop = task_loop(task), .scratch = xarena_create(BATCH_SCRATCH_BYTES)};
    dns_outside_open(server);
    server->config = load(server, ec);
    if (server->config == NULL) {
        dns_server_stop(task, &server);
        return ERR_INVALID;
    }
    (void)process_connections_max(); /* raises the limit of descriptors */
    counter_add(failed_reloads(server), 0);
    server->n_background++;
    server->keeper = task_start(config->tasks, keep, server);
    *out = server;
    return OK;
}

void dns_server_reload(struct dns_server *server)
{
    server->keeper_called = true;
    if (server->keeper != NULL) {
        task_wake(server->keeper);
    }
}

enum err dns_server_replace(struct dns_server *server, const char *corefile_text,
                            const struct dns_custom *custom, struct err_ctx *ec)
{
    const struct dns_server_config former = server->options;
    server->options.corefile_text = corefile_text;
    server->options.custom = server->host.custom = custom;
    struct dns_config *trial = load(server, ec);
    if (trial == NULL) {
        counter_add(failed_reloads(server), 1);
        server->options = former;
        server->host.custom = former.custom;
        return ERR_INVALID;
    }
    dns_config_unref(&trial);
    dns_server_reload(server);
    return OK;
}

void dns_server_stop(struct task *task, struct dns_server **server)
{
    const bool never = false;
    struct dns_server *s = *server;
    *server = NULL;
    if (s == NULL) {
        return;
    }
    s->draining = true;
    task_await_for(task, &never, s->config != NULL ? s->config->lameduck_ms : 0);
    s->stopping = true;
    dns_server_reload(s);
    dns_sockets_interrupt(s);
    while (s->n_background > 0) {
        task_await_for(task, &never, STEP_MS);
    }
    dns_config_unref(&s->config);
    dns_ports_prune(task, s);
    do {
        task_await_for(task, &never, STEP_MS);
    } while (s->n_waiting + s->n_connections > 0);
    dns_outside_close(s);
    dict_deinit(&s->listeners);
    dict_deinit(&s->http_ports);
    dict_deinit(&s->sleepers);
    arena_destroy(&s->scratch);
    free(s);
}
