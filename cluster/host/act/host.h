/* host.h - one host of a cluster, as a process on it sees it.
 *
 * What        This folder reads and writes the data directory, calls servers and runs children. It
 *             does what cluster decides. It reads no flag and never ends the process.
 * Callers     tools/pintle-kube.
 * Thread      the loop's, in a task. `config` does not change once a second thread runs.
 * Errors      In this folder, a MUST_CHECK function that returns a text returns NULL, or the fault.
 */
#ifndef CLUSTER_HOST_ACT_HOST_H
#define CLUSTER_HOST_ACT_HOST_H

#include "api/task/task.h"
#include "base/log.h"
#include "base/text.h"
#include "cluster/record/requested.h"

/* What the flags say. tools/pintle-kube/cluster/config.c fills it. */
struct host_config {
    const char *data_dir; /* not empty */
    struct requested_settings requested;
    bool runs_node;
    const char *const *node_flags; /* words for the command `node`; may be NULL */
    const char *const *log_flags;  /* the same for its log */
    const char *gates_flag;        /* --feature-gates, which the node gets too; or NULL */
    const char *member_name;       /* in the store; NULL: the host's */
    const char *api_prefix;        /* of the API's keys in the store */
    int64_t secure_port, peer_port;
    /* Of --advertise-address, --bind-address and --initial-cluster, in this order. May be NULL. */
    const char *const *addresses;
};

struct host {
    struct host_config config;
    struct arena *arena; /* lives as long as the process */
    struct logger *log;
    struct loop *loop;
    struct task_pool *tasks;
    struct task *task;    /* the main task */
    const bool *stopping; /* the main task is woken when it turns true */
    /* Stop, and start the process over with the same arguments. */
    void (*restart)(struct host *host, const char *reason);
};

#endif
