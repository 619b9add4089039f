/* plan.h - the plan of `restore`: this host becomes the only server, in a new history.
 *
 * What        A file is unpacked and checked before anything is stopped. The former store is set
 *             aside, and not deleted. The revision jumps far ahead, so that all watchers have to
 *             list again.
 * Callers     cluster/restore/act/restore.c.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_RESTORE_PLAN_H
#define CLUSTER_RESTORE_PLAN_H

#include "cluster/host/action.h"
#include "cluster/keys/revocations.h"
#include "cluster/status/report.h"

/* What the store in a file holds. */
struct restore_content {
    const char *digest;              /* of its keys and values; NULL: no file has been read */
    const char *cluster;             /* the id in its record; NULL if it has no record */
    bool has_objects;                /* it has Kubernetes objects */
    bool compresses;                 /* its record has RECORD_COMPRESSION */
    struct revocations *revocations; /* NULL without a record, or if they are damaged */
    struct store_position position;
};

struct restore_request {
    const char *file; /* as the operator has named it; NULL: restore from this host's store */
    /* The next three come from the backup's attachment. A plain snapshot has none, and `record` is
     * then NULL. */
    const struct cluster_record *record;
    const char *authority; /* the fingerprint of its CA */
    bool has_flags;
    struct restore_content content;
    /* Of the other backups that were found, the record with the latest bucket; may be NULL. */
    const struct cluster_record *later;

    bool force, copy;
    bool backup_access;      /* give back what was revoked since the backup */
    const char *const *gone; /* the servers whose data the operator gives up */
    const char *name;        /* the name to take, on a host that has not joined */
    const char *random;      /* 32 hex digits */
    int64_t now_s;
    /* The probes of the servers in restore_servers, including this host's own. */
    const struct server_probe *probes;
    size_t n_probes;
};

/* The record whose servers the caller has to probe before restore_plan; NULL if none need be. It
 * does not read the request's probes. */
const struct cluster_record *restore_servers(const struct host_state *state,
                                             const struct restore_request *request);
/* Whether the host runs under `up` afterwards, and so needs a name. */
bool restore_runs_up(const struct host_state *state, const struct restore_request *request);
struct host_plan restore_plan(struct arena *a, const struct host_state *state,
                              const struct restore_request *request);
/* The plan that puts the host back as it was, after the action with the index `failed` in `plan`
 * has failed. It has a refusal if the restore has gone too far for that. If the service was
 * stopped, the command starts it again. */
struct host_plan restore_undo(const struct host_state *before, const struct host_plan *plan,
                              size_t failed);

#endif
