/* node_renewal.h - the certificates of a node that has joined.
 *
 * What        Asks a server for new ones when they are due, and when the node's addresses change.
 * Callers     the command `node`, in this order.
 * Thread      the loop's.
 */
#ifndef TOOLS_LIB_HOST_NODE_RENEWAL_H
#define TOOLS_LIB_HOST_NODE_RENEWAL_H

#include "tools/lib/host/node_client.h"
#include "tools/lib/host/pki.h"

struct node_facts;

/* Set the first group, and zero the rest. */
struct node_renewal {
    struct node_client *client;
    const struct node_facts *facts; /* the kubelet's */
    struct counter *failures;       /* set it before the first renewal */

    struct pki_validity life; /* of the certificate that the clients have */
    struct periodic periodic;
    uint64_t pause_ms;
};

/* Between node_client_find_servers and node_client_connect: wait until the node has a valid
 * certificate. It returns NULL also when the process is stopping. */
MUST_CHECK const char *node_renewal_await(struct node_client *client);
void node_renewal_start(struct node_renewal *renewal);

#endif
