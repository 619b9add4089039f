/* api.h - a model of the API server around the real routes and filters of a cluster's servers.
 *
 * What        network.c carries requests, api.c takes them through the chain of filters, and
 *             objects.c keeps objects in the store.
 * Callers     those three files.
 */
#ifndef TESTS_CLUSTER_HOSTS_SIM_API_H
#define TESTS_CLUSTER_HOSTS_SIM_API_H

#include "api/kube/serve/serve.h"
#include "tests/cluster/hosts/sim/sim.h"

struct kube_serve {
    struct kube_server server;
    struct kube_serve_config config;
    struct process *process;
    bool is_ready;
    const char *const *keys; /* encryption configurations, of which the first writes */
    /* As last read while they were a pair. */
    struct slice certificate;
};

/* It lives in its arena, which the later of its two ends destroys. */
struct http_exchange {
    struct kube_request request;
    struct kube_serve *serve;
    struct sim_host *from;
    const struct process *sender;
    struct task *caller; /* NULL: it has given up */
    bool is_local, is_answered;
    struct slice certificate, answer;
};

void api_handle(struct http_exchange *x);
struct kube_status *objects_handle(struct kube_serve *serve, struct kube_request *r);
const char *objects_key(struct arena *a, const struct kube_serve *serve, const char *plural,
                        const char *name);

#endif
