/* node_checks.h - runs the host checks in a running node, and reports the findings to `up` and in
 * conditions of the Node.
 *
 * What        A *round* is one run of the smoke test and all other checks. There is one at the
 *             start, when `up` asks, after another program has changed the firewall, again after a
 *             failure, and hourly.
 * Callers     the command `node`, on a host that has joined; `up` calls node_checks_ask.
 * Thread      the loop's.
 * Invariants  Between rounds only runtime_watch.h runs. Each round ends by removing all test pods.
 */
#ifndef CLUSTER_CHECKS_ACT_NODE_CHECKS_H
#define CLUSTER_CHECKS_ACT_NODE_CHECKS_H

#include "cluster/checks/act/check_facts.h"
#include "cluster/checks/act/smoke_test.h"
#include "cluster/host/act/host.h"

#define NODE_CHECKS_SOCKET "node/checks.sock" /* in the data directory */
/* If this file exists, a failed check makes `up` fail. Without it, `up` only warns. A host that
 * lacks it, such as an adopted plain `server`, gets the file when it first passes the checks. */
#define NODE_CHECKS_BINDING "node/checks-bind"
#define NODE_CHECKS_ANY_AGE INT64_MAX

/* What it points to is borrowed until node_checks_stop. */
struct node_checks_config {
    const struct host *host;
    struct kubelet *kubelet; /* it has been started */
    struct nft_watch *nft;
    struct check_needs needs;
    struct smoke_test_setup smoke_test; /* its field `rules` is set by node_checks_start */
};

struct node_checks; /* opaque */

/* Call this before the kubelet starts. It loads kernel modules, and checks the cgroups. Returns why
 * the kubelet could not work, or NULL. */
MUST_CHECK const char *node_checks_prepare(struct arena *a, struct task *task,
                                           const struct check_needs *needs);
struct node_checks *node_checks_start(const struct node_checks_config *config);
/* Before the kubelet and the proxy stop. It waits until the test pods are gone. Accepts NULL. */
void node_checks_stop(struct task *task, struct node_checks *checks);
/* After the pool's tasks have returned. Accepts NULL. */
void node_checks_destroy(struct node_checks **checks);
/* Removes leftover test pods, for `node --cleanup`. The kubelet must have been started. */
MUST_CHECK const char *node_checks_clean(struct arena *a, struct task *task, struct kubelet *k);

/* Asks the running node for the findings of a round that began at most `age_ms` ago; it runs a new
 * one if necessary. Returns NULL and sets *error if the node has not answered within
 * `timeout_ms`. */
struct findings *node_checks_ask(struct arena *a, const struct host *host, int64_t age_ms,
                                 uint64_t timeout_ms, const char **error);

#endif
