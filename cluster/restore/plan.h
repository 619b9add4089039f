/* plan.h - the plan of `restore`: this host becomes the only server, in a new history.
 *
 * What        A file is unpacked and checked before anything stops. The former store is set aside.
 *             The revision jumps, so that all watches list again.
 * Callers     cluster/restore/act/restore.c.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_RESTORE_PLAN_H
#define CLUSTER_RESTORE_PLAN_H

#include "cluster/host/action.h"
#include "cluster/status/report.h"

/* What the store in a file holds. */
struct restore_content {
    const char *digest;  /* of its keys and values; NULL: no file has been read */
    const char *cluster; /* the id in its record; NULL: it has none */
    bool has_objects;    /* of Kubernetes */
    bool compresses;     /* its record says so */
};

struct restore_request {
    const char *file; /* as the operator has named it; NULL: this host's store */
    /* What the file holds beside the store. A plain snapshot has no record. */
    const struct cluster_record *record;
    const char *authority; /* the fingerprint of its CA */
    bool has_flags;
    struct restore_content content;

    bool force, copy;
    const char *const *gone; /* the servers whose data the operator gives up */
    const char *name;        /* for a host that has not joined */
    const char *random;      /* 32 hex digits */
    int64_t now_s;
    /* Of the servers in restore_servers, this host's included. */
    const struct server_probe *probes;
    size_t n_probes;
};

/* The record whose servers have to be probed; NULL: none. It ignores the request's probes. */
const struct cluster_record *restore_servers(const struct host_state *state,
                                             const struct restore_request *request);
/* Whether the host runs under `up` afterwards, and so needs a name. */
bool restore_runs_up(const struct host_state *state, const struct restore_request *request);
struct host_plan restore_plan(struct arena *a, const struct host_state *state,
                              const struct restore_request *request);
/* What puts the host back as it was when the action `failed` of that plan has failed. It has a
 * refusal if nothing does. If the service was stopped, the command starts it again. */
struct host_plan restore_undo(const struct host_state *before, const struct host_plan *plan,
                              size_t failed);

#endif
