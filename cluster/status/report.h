/* report.h - the status report that a server gives about itself, and the outcome of a call that
 * asks for it.
 *
 * What        The report is the answer of ROUTE_STATUS. A server can give it without a quorum. It
 *             has only facts; the caller draws the conclusions (diagnose.h). A server of an earlier
 *             release leaves out the fields that it does not know, and they are then read as empty.
 * Callers     this folder decides by it; the act folders and system fill it and ask for it.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_STATUS_REPORT_H
#define CLUSTER_STATUS_REPORT_H

#include "cluster/host/exits.h"
#include "cluster/restore/history.h"
#include "recovery/diagnosis/local_backups.h"

struct store_member {
    const struct val *source;
    const char *id;
    const char *name; /* "" until the member has run */
    const char *peer_url;
    bool learner;
};

/* The server's state in the rollout of shared files (cluster/settings/rollout.h). Sets of files are
 * identified by their digests. */
struct files_report {
    const struct val *source;
    const char *runs;  /* the set that is in effect, or "" */
    const char *holds; /* the record's set, if the server has it; else "" */
    int64_t version;   /* of `runs` */
    bool shares_settings;
    const char *settings; /* a keyed digest of `flags` */
    /* Identifies the key of those digests, which are comparable only if it is equal. */
    const char *key;
    const char *const *flags; /* "NAME=DIGEST" for each setting, with its files */
    const char *encryption;   /* "reading" or "rewriting" while the keys change; else "" */
    bool uploads;             /* only during "reading": the server uploads backups to a bucket */
    bool keys_are_uploaded;   /* likewise: a backup in that bucket has the keys of `runs` */
    const char *refused_edit; /* why a changed file is not in effect; else "" */
    const char *error;        /* why the last step has failed; else "" */
};

/* The state of a host's disks and processes. A string is "" if there is nothing to report. */
struct host_health {
    const struct val *source;
    const char *disk; /* the data directory or store/, whichever has less free space */
    int64_t disk_bytes, disk_free_bytes;
    /* One of those two folders, if /etc/fstab has a volume for it that is not mounted. */
    const char *unmounted;
    /* The error that has ended each process. It is cleared when the process has started again. */
    const char *server_error, *node_error, *supervisor_error;
    const char *server_as_root, *dns_as_root; /* why that process could not give up root */
    struct process_exits exits[EXITS_PROCESSES_MAX];
    size_t n_exits;
};

/* The server's progress in a key rotation; see cluster/keys/rotation.h. */
struct rotation_report {
    const struct val *source;
    bool supported; /* always true; 0.7 reads it, so it is sent until 0.9 */
    const char *step, *obstacle;
};

/* This cannot be raised, because 0.7 refuses a report with more points. */
#define BUCKET_EARLIER_MAX 32u

struct bucket_point {
    const struct val *source;
    int64_t revision; /* 0: there is no such point */
    int64_t time_ms;  /* since 1970 */
};

/* What the server knows of the backups in its bucket. The fields, and the names of faults and of
 * the encryption, are those of the store's own report: see recovery/offsite/report.h. */
struct bucket_report {
    const struct val *source;
    bool uploads; /* false: the server has no bucket */
    bool has_recipients;
    bool is_own; /* its flags override the cluster's bucket or recipients */
    const char *const *faults;
    const char *error; /* why requests to the bucket fail; else "" */

    bool known; /* false: the bucket's content is unknown, and the fields below are empty */
    const char *history, *encryption;
    struct bucket_point from, to, newest_snapshot;
    bool has_time_gaps;
    struct bucket_point earlier[BUCKET_EARLIER_MAX]; /* the oldest of `n_all_earlier` */
    size_t n_earlier;
    int64_t n_all_earlier, n_holes;
};

struct server_report {
    const struct val *source;
    const char *member; /* the id of its store member */
    bool has_leader, leads;
    struct store_member members[RECORD_SERVERS_MAX]; /* as this member knows them */
    size_t n_members;
    struct cluster_record record; /* its copy of the cluster record; without one, the id is "" */
    struct service_note served;
    bool outdated;            /* it has not restarted since the record's settings changed */
    const char *refusal;      /* why the store takes no writes; else "" */
    const char *stalled_work; /* the controller and the object that have stalled; else "" */
    const char *backup_error, *renewal_error; /* why the last attempt has failed; else "" */

    struct files_report files;
    int64_t committed_index; /* the commit index of its Raft log */
    struct host_health health;
    struct rotation_report rotation;
    struct bucket_report bucket;
    struct local_backups backups; /* read it through local_backups_checked */

    /* Times are seconds since 1970 by that server's clock, or 0. */
    int64_t time_s;
    int64_t last_backup_s, second_backup_due_s;
    int64_t backups_since_s; /* since when the default schedule of backups has applied */
    int64_t bucket_lag_s;    /* a duration */
    int64_t certificate_expiry_s, authority_expiry_s;
};

extern const struct shape_member report_shape[], store_member_shape[], files_report_shape[];

/* The reason in a reply with the code 401, if the caller's host has been removed. */
#define REASON_HOST_REMOVED "HostRemoved"

/* How a call to a server has ended. */
enum call_outcome {
    CALL_ANSWERED,
    CALL_SILENT,        /* no route or no answer: the host may be down, or only out of reach */
    CALL_PORT_CLOSED,   /* the host runs, but no server listens */
    CALL_UNTRUSTED,     /* TLS has failed, as with another cluster's server or a wrong clock */
    CALL_UNAUTHORIZED,  /* the server does not take this host's credentials */
    CALL_REMOVED,       /* the cluster has removed or replaced this host */
    CALL_OTHER_HISTORY, /* the server belongs to another history of the cluster */
    CALL_REFUSED,       /* any other answer below 500: nothing was changed */
    CALL_FAILED,        /* an answer from 500 on: a change may or may not have been made */
};

struct server_probe {
    const char *url;
    enum call_outcome outcome;
    const char *error;                  /* "" for CALL_ANSWERED */
    const struct server_report *report; /* only for CALL_ANSWERED, else NULL */
    bool is_unresolved;                 /* CALL_SILENT, because the name has no address */
    bool is_starting;                   /* CALL_FAILED, because its API has not been ready yet */
};

/* Whether the server might be running, and only waiting for a quorum. A server does not open its
 * API port until it has had a quorum, and it may lose the quorum again before its API is ready. */
static inline bool probe_may_await_quorum(const struct server_probe *probe)
{
    return probe->outcome == CALL_PORT_CLOSED || probe->is_starting;
}

/* NULL unless it is a report. The result borrows `tree`. */
struct server_report *report_decode(struct arena *a, const struct val *tree);
/* NULL when there is none. */
const struct store_member *store_member_find(const struct store_member *members, size_t n,
                                             const char *id);
size_t store_voters(const struct store_member *members, size_t n);

#endif
