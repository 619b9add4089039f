/* host.h - the context of a process that acts on one host of a cluster.
 *
 * What        The act folders of cluster do the I/O for the decisions in the folders above them:
 *             they read and write the data directory, call servers and run children. They parse no
 *             flags, and never end the process.
 * Callers     tools/pintle-kube.
 * Thread      the loop's, in a task. `config` does not change once a second thread runs.
 * Errors      In the act folders, a MUST_CHECK function that returns a string returns NULL, or the
 *             error.
 */
#ifndef CLUSTER_HOST_ACT_HOST_H
#define CLUSTER_HOST_ACT_HOST_H

#include "api/task/task.h"
#include "base/log.h"
#include "base/text.h"
#include "cluster/record/bucket_setting.h"
#include "cluster/record/requested.h"

/* What the flags say. tools/pintle-kube/cluster/config.c fills it. */
struct host_config {
    const char *data_dir; /* not empty */
    struct requested_settings requested;
    struct bucket_flags bucket;
    bool runs_node;
    const char *const *node_flags; /* arguments for the command `node`; may be NULL */
    const char *const *log_flags;  /* the logging flags, which the node gets too; may be NULL */
    const char *gates_flag;        /* --feature-gates, which the node gets too; or NULL */
    const char *member_name;       /* the name of the store's member; NULL: the host's name */
    const char *api_prefix;        /* the prefix of the API's keys in the store */
    int64_t secure_port, peer_port;
    /* The addresses that --advertise-address, --bind-address and --initial-cluster set, in this
     * order. May be NULL. */
    const char *const *addresses;
};

struct host {
    struct host_config config;
    struct arena *arena; /* lives as long as the process */
    struct logger *log;
    struct loop *loop;
    struct task_pool *tasks;
    struct task *task;    /* the main task */
    const bool *stopping; /* turns true at shutdown, which also wakes the main task */
    /* Stop, and start the process over with the same arguments. */
    void (*restart)(struct host *host, const char *reason);
};

#endif
