/* record.h - the cluster record: the identity, settings and servers of a cluster, which outlast the
 * flags of any one start.
 *
 * What        It is a JSON object in the store, and each host keeps a copy on disk. Workers and
 *             readers of its ConfigMap see all of it, so it holds no secret. See
 *             cluster/README.md, "The record".
 * Callers     this folder, and the act folders.
 * Thread      the arena's owner.
 * Invariants  JSON fields that this release does not know are preserved (shape.h). Earlier releases
 *             preserve ours too, even while they change the fields that they know.
 */
#ifndef CLUSTER_RECORD_RECORD_H
#define CLUSTER_RECORD_RECORD_H

#include "cluster/record/shape.h"

#define RECORD_KEY "/pintle/cluster" /* its key in the store */
/* The record is also published in this ConfigMap of kube-system. Nodes watch it, and poll a server
 * when it changes. */
#define RECORD_CONFIG_MAP "pintle-cluster"
#define RECORD_CONFIG_KEY "record"

/* Built-ins that are on unless the record says otherwise. Stored records do not list them. */
#define RECORD_STANDARD STRINGS("kube-proxy", "pod-network")

#define RECORD_LOG_ARCHIVE "log-archive"

#define RECORD_SERVERS_MAX 32u /* including stale entries; a record with more counts as damaged */
#define CLUSTER_SERVERS_MAX 9u /* with this many servers, no further one can join */

struct server_entry {
    const struct val *source;
    const char *name;
    const char *url;    /* of its API; "" unless other hosts can reach it */
    const char *member; /* the id of its store member */
    const char *version;
    const char *node_uid;    /* of its Node, as the leader last saw it; may be "" */
    const char *node_ranges; /* the cluster's pod ranges when the leader first saw that Node */
    bool enrolled;           /* it runs under `up` */
    bool runs_no_node;       /* it runs no node, so a Node with its name says nothing about it */
    bool leaving;
};

#define RECORD_TAKEN_MAX 8u /* beyond this many recoveries in a row, the oldest is forgotten */

/* How far a stopped store has come, with its whole log applied. */
struct store_position {
    const struct val *source;
    const char *history;
    int64_t term;       /* of the last entry of its log */
    int64_t revision;   /* of its last key */
    int64_t written;    /* no later revision has a write that history_counts_write counts */
    const char *digest; /* of the last such write */
};

/* Describes the last restore (see cluster/restore/history.h). A stored record may have a later
 * epoch than this struct, which is therefore valid only while its `epoch` equals the record's. */
struct cluster_history {
    const struct val *source;
    int64_t epoch;
    const char *id;
    const char *by; /* the host on which the restore ran */
    int64_t time_s; /* by that host's clock */
    bool forced;
    const char *const *ancestors; /* the names of earlier histories, the oldest first */
    const char *const *overruled; /* those ancestors that a restore with --force has replaced */
    const char *const *gone;      /* the servers that --gone has named */
    const char *digest;           /* of the data in the restored file; "": there was no file */
    bool unwritten;               /* no user has written since that file was restored */
    const char *copy_of;          /* the id of the cluster that `restore --copy` has copied */
    /* The epoch of the last restore with --backup-access. Earlier histories revoke nothing. */
    int64_t access_epoch;
    /* What this recovery, and those just before it, have taken of earlier histories. */
    struct store_position taken[RECORD_TAKEN_MAX];
    size_t n_taken;
};

/* Names the current set of files that the servers share (cluster/settings/fileset.h). Version 0
 * means that they share none. */
struct record_files {
    const struct val *source;
    int64_t version;
    const char *digest;
    const char *restarting; /* the server that holds the restart lock, or "" */
    int64_t restarting_for; /* the version for which it has taken that lock */
};

/* How far the last rotation of the keys has come. See cluster/keys/rotation.h. */
struct rotation_progress {
    const struct val *source;
    const char *id; /* "": there has been no rotation */
    int64_t serial;
    const char *phase;
    const char *const *parts;
    /* Fingerprints of the replaced CAs, by which a host recognizes a join token from before a
     * rotation as one of its own cluster. */
    const char *const *former_cas;
    /* The last step that all servers have taken; nodes take it next. */
    const char *node_step;
    const char *const *left_behind;
    /* The host that holds the rotation up, and why. There may be a reason without a host. */
    const char *waits_for, *reason;
    bool finished;
};

/* Where the servers upload their backups. Read it through cluster/record/bucket_setting.h. */
struct bucket_setting {
    const struct val *source;
    const char *url;        /* without the options that belong to a host; "": no uploads */
    const char *recipients; /* public keys, with commas */
    bool unencrypted;

    const char *cluster; /* the id of the cluster for which it was set */
    int64_t serial;      /* rises with each change; 0: it has never been set */
    const char *set_on;  /* the name of the server from whose flags it comes */
    bool is_binding;     /* it overrides the flags of the other servers */
};

struct cluster_record {
    const struct val *source;
    const char *id;    /* never changes; also labels the cluster's pod sandboxes */
    int64_t founded_s; /* seconds since 1970 */
    /* The minor version of Kubernetes at the founding, such as 37. It is 0 if that was an earlier
     * version, or if Pintle took over existing data. */
    int64_t founded_minor;
    int64_t generation; /* rises with each change */

    int64_t epoch; /* the time of the last restore, or 0; it never decreases */
    struct cluster_history history;
    bool restored;    /* only in a host's copy: a restore has not reached the store's record yet */
    const char *peer; /* only in a host's copy: a URL from `up --peer`, or "" */

    /* They were changed after the founding, so the default ServiceCIDR is replaced to match. */
    bool service_ranges_changed;
    const char *service_ranges;  /* comma-separated, like the next two */
    const char *pod_ranges;      /* "": the cluster has no nodes */
    const char *names;           /* further names and addresses for the API's certificate */
    const char *domain;          /* the DNS domain of Services */
    const char *endpoint;        /* "https://NAME:PORT", or ""; see endpoint.h */
    const char *const *features; /* the built-ins that are on, apart from RECORD_STANDARD */
    const char *const *disabled; /* those of RECORD_STANDARD that are off */
    bool declines_log_archive;   /* RECORD_LOG_ARCHIVE has been disabled at some time */
    /* Without it, a server of 0.7 has one API thread. Nothing else reads it, so new records have it
     * until 0.9. */
    bool loops_follow_cores;
    /* How long backups stay in a bucket, such as "7d". With "", only their number is limited. */
    const char *backup_retention;
    struct bucket_setting bucket;

    struct record_files files;

    struct rotation_progress rotation;

    struct server_entry servers[RECORD_SERVERS_MAX];
    size_t n_servers;
};

extern const struct shape_member record_shape[], rotation_progress_shape[], store_position_shape[];

/* Returns NULL unless the input is a valid record. The result borrows `tree`. */
struct cluster_record *record_decode(struct arena *a, const struct val *tree);
struct cluster_record *record_parse(struct arena *a, struct slice json);
struct val *record_encode(struct arena *a, const struct cluster_record *record);
/* A copy that shares nothing with `record`. NULL gives NULL. */
struct cluster_record *record_copy(struct arena *a, const struct cluster_record *record);

/* In the functions below, a NULL record stands for one without servers, and with only the built-ins
 * of RECORD_STANDARD. */
bool record_has(const struct cluster_record *record, const char *feature);
/* All built-ins that are on, sorted. The list ends with NULL. */
const char *const *record_built_ins(struct arena *a, const struct cluster_record *record);
/* Switch the built-ins in `on` on, and then those in `off` off. */
void record_switch(struct arena *a, struct cluster_record *record, const char *const *on,
                   const char *const *off);
/* Whether both are of the same cluster, and `x` has a later history or a later generation. */
bool record_is_newer(const struct cluster_record *x, const struct cluster_record *y);
/* Whether the two agree in history and settings, so that a process that started with one need not
 * restart for the other. */
bool record_same_settings(const struct cluster_record *x, const struct cluster_record *y);
/* Find a server's entry by its name, or by its member's id; NULL when there is none. As with
 * strchr, the result may be written to only if the argument may. */
struct server_entry *record_server(const struct cluster_record *record, const char *name);
struct server_entry *record_server_of(const struct cluster_record *record, const char *member);
/* The list `urls`, which may be NULL, with `url` appended unless that is empty or already there. It
 * never returns NULL. */
const char *const *urls_with(struct arena *a, const char *const *urls, const char *url);
/* `first`, which may be NULL, and the URLs of the servers. The list ends with NULL. */
const char *const *record_urls(struct arena *a, const struct cluster_record *record,
                               const char *first);

/* Append an entry with empty strings, and return it; NULL when the record is full. */
struct server_entry *record_add_server(struct arena *a, struct cluster_record *record);
/* Remove an entry. Later entries move up, so pointers to them go stale. */
void record_drop_server(struct cluster_record *record, const struct server_entry *server);

#endif
