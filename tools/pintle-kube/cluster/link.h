/* link.h - what ties the command `node` to its cluster.
 *
 * What        The record, which gives defaults to the flags and the list of servers to the clients,
 *             and on a host of `up` the node's certificates. New settings restart the process.
 * Callers     node.c, in this order.
 * Thread      main. These functions end the program with a message when they fail.
 */
#ifndef TOOLS_PINTLE_KUBE_CLUSTER_LINK_H
#define TOOLS_PINTLE_KUBE_CLUSTER_LINK_H

#include "api/task/periodic.h"
#include "controllers/client/client.h"
#include "tools/lib/host/pki.h"
#include "tools/pintle-kube/cluster/home.h"

struct follower;
struct kubelet;

struct node_link {
    struct enrolment host;
    const struct val *record; /* that the process runs by; may be NULL */
    /* From node_link_connect. Without `up` the reader is an administrator. */
    struct kube_client kubelet_client, reader;

    /* Private. */
    struct program *program;
    const char *copy;      /* the node's own: a server's may be stale while that server is down */
    const char *first_url; /* of admin.kubeconfig; may be NULL */
    struct kube_servers servers;
    struct follower *follower;
    const struct kubelet *kubelet;
    struct periodic record_task, renewal_task;
    int64_t published_generation;
    unsigned looks_left;      /* for a record of that generation */
    struct pki_validity life; /* of the certificate that the clients have */
    struct counter *failed_renewals;
    uint64_t pause_ms;
};

/* Read the record, and give its defaults to the flags and to `config`, the kubelet's. */
void node_link_open(struct node_link *link, struct program *p, struct val *config);
/* The label of the cluster's sandboxes; NULL when the directory shows no cluster. */
const char *node_link_cluster(const struct node_link *link);
/* Waits for the first start of a server on this host. false: the program is stopping. */
bool node_link_connect(struct node_link *link, const char *node);
/* Follow the record, and renew the certificates. */
void node_link_follow(struct node_link *link, const struct kubelet *kubelet);
/* After the tasks have returned. */
void node_link_close(struct node_link *link);
/* After a cleanup. */
void node_link_forget(const struct node_link *link);

#endif
