/* record.h - what a cluster is, whatever the flags of one start say.
 *
 * What        A JSON object in the store, of which each host keeps a copy. Workers and readers of
 *             the ConfigMap see all of it, so it holds no secret.
 * Callers     this folder, and the act folders.
 * Thread      the arena's owner.
 * Invariants  Members that this release does not know are kept (shape.h). Earlier releases keep ours
 *             too, also while they change those that they know.
 */
#ifndef CLUSTER_RECORD_RECORD_H
#define CLUSTER_RECORD_RECORD_H

#include "cluster/record/shape.h"

#define RECORD_KEY "/pintle/cluster" /* in the store */
/* Nodes follow the record in this ConfigMap of kube-system. */
#define RECORD_CONFIG_MAP "pintle-cluster"
#define RECORD_CONFIG_KEY "record"

/* Built-ins that are on unless the record says otherwise. Earlier releases always ran them. */
#define RECORD_STANDARD STRINGS("kube-proxy", "pod-network")

#define RECORD_SERVERS_MAX 32u /* with stale entries; a record with more counts as damaged */
#define CLUSTER_SERVERS_MAX 9u /* that can join; then a join is refused */

struct server_entry {
    const struct val *source;
    const char *name;
    const char *url;    /* of its API; "" unless other hosts can reach it */
    const char *member; /* the id of its store member */
    const char *version;
    const char *node_uid;    /* of the Node that the leader has last seen; may be "" */
    const char *node_ranges; /* the cluster's pod ranges at that time */
    bool enrolled;           /* it runs under `up` */
    bool runs_no_node;       /* so a Node of its name says nothing about it */
    bool leaving;
};

/* The last restore (history.h). An earlier release keeps this when it restores, so it describes the
 * record's history only while the two epochs are equal. */
struct cluster_history {
    const struct val *source;
    int64_t epoch;
    const char *id;
    const char *by; /* the host that has restored */
    int64_t time_s; /* by its clock; servers of 0.4 decide by this and the next */
    bool forced;
    const char *const *ancestors; /* names of histories, the oldest first */
    const char *const *overruled; /* those of them that a restore with --force has replaced */
    const char *const *gone;      /* the servers that --gone has named */
    const char *digest;           /* of the data in the restored file; "": there was no file */
    bool unwritten;               /* no user has written since that file was restored */
    const char *copy_of;          /* the id of the cluster that `restore --copy` has copied */
};

/* The files that the servers share (fileset.h). Version 0: each server has its own. */
struct record_files {
    const struct val *source;
    int64_t version;
    const char *digest;
    const char *restarting; /* the server that has the turn, or "" */
    int64_t restarting_for; /* the version for which it has taken the turn */
};

/* How far the last rotation of the keys has come. See rotation.h. */
struct rotation_progress {
    const struct val *source;
    const char *id; /* "": there was none */
    int64_t serial;
    const char *phase;
    const char *const *parts;
    const char *const *former_cas; /* fingerprints, by which a host knows an earlier token */
    const char *node_step;         /* the last that all servers have taken, so that nodes can */
    const char *const *left_behind;
    const char *waits_for, *reason; /* a host, and why; the reason may stand alone */
    bool finished;
};

struct cluster_record {
    const struct val *source;
    const char *id;        /* never changes; the label of the cluster's sandboxes */
    int64_t founded_s;     /* since 1970 */
    int64_t founded_minor; /* 37 for Kubernetes 1.37; 0 if it was an earlier one, or not ours */
    int64_t generation;    /* rises with each change */

    int64_t epoch; /* the time of the last restore; it only rises */
    struct cluster_history history;
    bool restored;    /* only in a copy: its epoch has yet to reach the store */
    const char *peer; /* only in a copy: a URL from `up --peer`, or "" */

    bool service_ranges_changed;  /* since the founding; the ServiceCIDR then follows the record */
    const char *service_ranges;   /* with commas, as the next two */
    const char *pod_ranges;       /* "": the cluster has no nodes */
    const char *names;            /* in the API's certificate */
    const char *domain;           /* of Services */
    const char *endpoint;         /* "https://NAME:PORT", or ""; see endpoint.h */
    const char *const *features;  /* the built-ins that are on, apart from RECORD_STANDARD */
    const char *const *disabled;  /* those of RECORD_STANDARD that are off */
    bool loops_follow_cores;      /* the default of --api-loops; clusters from before it have one */
    const char *backup_retention; /* in a bucket, such as "7d"; "": only a count of backups */

    struct record_files files;

    struct rotation_progress rotation;

    struct server_entry servers[RECORD_SERVERS_MAX];
    size_t n_servers;
};

extern const struct shape_member record_shape[], rotation_progress_shape[];

/* NULL unless it is a record. The result borrows `tree`. */
struct cluster_record *record_decode(struct arena *a, const struct val *tree);
struct cluster_record *record_parse(struct arena *a, struct slice json);
struct val *record_encode(struct arena *a, const struct cluster_record *record);
/* A copy that shares nothing with `record`. NULL gives NULL. */
struct cluster_record *record_copy(struct arena *a, const struct cluster_record *record);

/* The functions below take NULL for a record without servers, and with RECORD_STANDARD alone. */
bool record_has(const struct cluster_record *record, const char *feature);
/* All built-ins that are on, sorted. The list ends with NULL. */
const char *const *record_built_ins(struct arena *a, const struct cluster_record *record);
/* Switch the built-ins of `on` on, and then those of `off` off. */
void record_switch(struct arena *a, struct cluster_record *record, const char *const *on,
                   const char *const *off);
/* Whether `x` is a later state of the cluster of `y`. */
bool record_is_newer(const struct cluster_record *x, const struct cluster_record *y);
/* Whether a program that has started with one of them runs as the other one says. */
bool record_same_settings(const struct cluster_record *x, const struct cluster_record *y);
/* NULL when there is none. As with strchr, the result is as writable as the argument was. */
struct server_entry *record_server(const struct cluster_record *record, const char *name);
struct server_entry *record_server_of(const struct cluster_record *record, const char *member);
/* `urls`, which may be NULL, and then `url` unless that is empty or among them. Never NULL. */
const char *const *urls_with(struct arena *a, const char *const *urls, const char *url);
/* `first`, which may be NULL, and the URLs of the servers. The list ends with NULL. */
const char *const *record_urls(struct arena *a, const struct cluster_record *record,
                               const char *first);

/* An entry with empty strings; NULL when the record is full. */
struct server_entry *record_add_server(struct arena *a, struct cluster_record *record);
/* Later entries move up. */
void record_drop_server(struct cluster_record *record, const struct server_entry *server);

#endif
