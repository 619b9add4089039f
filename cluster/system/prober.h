/* prober.h - the sockets behind cluster/failover/failover.h.
 *
 * What        Keeps an idle TCP connection to each target, and reads from the kernel when its last
 *             keepalive was answered. When that is overdue it connects anew. It never sends a byte.
 *             Nothing waits on the sockets: each pass looks at them before anything is judged.
 * Callers     server/failover.c, and tests.
 * Thread      one. Nothing here suspends.
 */
#ifndef CLUSTER_SYSTEM_PROBER_H
#define CLUSTER_SYSTEM_PROBER_H

#include <poll.h>

#include "api/srv/resolve.h"
#include "cluster/failover/failover.h"

/* Over these, targets take turns, and a silence takes longer to show. */
#define PROBER_PENDING_MAX 2048u
#define PROBER_PASS_PROBES_MAX 128u
#define PROBER_PASS_MS 50u /* the least time between two passes */

struct probed {
    struct failover_target target;
    /* Private. */
    struct host_address address; /* with a length of 0 it is not probed */
    bool is_connected;
    int fd;
    char name[];
};

/* It starts zeroed. */
struct prober {
    struct dict targets; /* struct probed, by name */
    uint64_t n_probes;
    /* Private. */
    struct pollfd sockets[PROBER_PENDING_MAX];
    struct {
        struct probed *to;
        uint64_t sent_ms;
    } pending[PROBER_PENDING_MAX];
    size_t n_pending;
    uint32_t turn;
};

/* A missing target is added, without an address. */
struct probed *prober_target(struct prober *p, const char *name);
/* Text that is no address, and an address that is not another host's, end the probes. */
void prober_aim(struct prober *p, struct probed *to, const char *address, int64_t port);
void prober_remove(struct prober *p, const char *name);
/* Collect the answers, and send the probes that are due. Returns the time for the next pass. */
uint64_t prober_pass(struct prober *p, uint64_t now_ms);
/* In place of a pass: close all sockets, and forget all answers. */
void prober_rest(struct prober *p);
void prober_deinit(struct prober *p);

#endif
