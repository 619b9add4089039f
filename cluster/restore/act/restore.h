/* restore.h - carries out `restore`: reads the backup, asks the servers, and executes the plan of
 * cluster/restore/plan.h.
 *
 * What        The backup's keys are first unpacked into a temporary folder. A lock on that folder
 *             keeps a second restore out.
 * Callers     the command `restore`.
 * Thread      the main task.
 */
#ifndef CLUSTER_RESTORE_ACT_RESTORE_H
#define CLUSTER_RESTORE_ACT_RESTORE_H

#include "cluster/host/act/execute.h"
#include "cluster/restore/plan.h"
#include "recovery/offsite/fetch.h"

/* The caller sets the first group, and zeroes the rest. */
struct restore_job {
    const char *snapshot; /* the path of the file with the attachment; NULL: this host's store */
    struct host_payload payload;          /* the caller sets the store's file */
    struct restore_request request;       /* the caller sets file, gone and the flags */
    const struct offsite_request *bucket; /* the download that has brought the file; else NULL */

    struct host_state state;
    const struct val *attachment; /* NULL: the file has none */
    const struct val *later_keys; /* the latest in the other backups that were found; else NULL */
    struct val *notices;          /* a list of sentences for the operator */
    bool has_stopped; /* the restore has failed, and has done nothing but stop the service */
};

/* Read the host's state and the backup's attachment. It changes nothing. */
MUST_CHECK const char *restore_open(struct arena *a, const struct host *host,
                                    struct restore_job *job);
/* If restore_runs_up is true, the caller has to set request.name first. An error says in which
 * state the host was left. After a success the service is stopped, and the directory stays locked
 * until the process ends. */
MUST_CHECK const char *restore_apply(struct arena *a, const struct host *host,
                                     struct restore_job *job);

/* later.c, for restore.c: add the revocations and keys of later backups to the job. */
void restore_find_later(struct arena *a, const struct host *host, struct restore_job *job);

#endif
