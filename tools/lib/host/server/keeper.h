/* keeper.h - the part of `server` that looks after the cluster as a whole.
 *
 * What        Keeps the record and its copy, lets hosts join and leave, and makes the store's
 *             members follow the record. See docs/decisions/0044-cluster-record.md.
 *
 *               stored.c    keys in the store, and changes of its members
 *               keeper.c    this server's entry; on the leader, promotions and removals
 *               publish.c   on the leader, the objects that nodes need
 *               routes.c    who may call what; status; removal
 *               admit.c     a host's name and certificates; a server's member
 * Callers     server.c.
 * Thread      main, in tasks.
 * Invariants  Each step can be repeated, and starts from what the store says. No member is removed
 *             for its silence alone.
 */
#ifndef TOOLS_LIB_HOST_SERVER_KEEPER_H
#define TOOLS_LIB_HOST_SERVER_KEEPER_H

#include "api/kube/serve/serve.h"
#include "api/store/port.h"
#include "api/task/periodic.h"
#include "controllers/client/client.h"
#include "tools/pintle-kube/server.h"

#define HOST_KEY_GROUP "pintle:key:" /* and the fingerprint of the host's key */

/* Set the first group, and zero the rest. */
struct keeper {
    struct program *program;
    const struct plane_member *member;
    struct store *store;
    struct store_port *port;

    struct val *settings;      /* the record that this server runs by */
    uint64_t bucket_lag_ms;    /* the age of the oldest write that the bucket lacks */
    bool started;              /* the clients work */
    struct kube_client api;    /* to this server */
    struct kube_client others; /* to any server, as the administrator; from its first use */
    struct periodic periodic;
    const char *url;              /* "" unless other hosts can reach this server */
    int64_t published_generation; /* 0: none */
    uint64_t published_ms, outdated_ms, renewal_ms, warned_ms;
};

/* Read the record, or seed it, and meet the flags. false: the program is stopping. */
bool keeper_open(struct keeper *k);
struct kube_filters keeper_filters(struct keeper *k);
/* When the API serves. The periodic task ends with the task pool. */
void keeper_start(struct keeper *k, struct http_handler api);
/* After the tasks have returned. */
void keeper_deinit(struct keeper *k);

#endif
