/* server.h - the part of `server` that manages the cluster as a whole.
 *
 * What        It keeps the cluster record and its copy on disk, lets hosts join and leave, and
 *             makes the store's members follow the record. The decisions are pure functions
 *             elsewhere in cluster. These files do the I/O for them:
 *
 *               server/server.c                 the record at the start
 *               server/stored.c                 keys in the store, and changes of its members
 *               server/routes.c                 who may call what
 *               members/act/view.c              the input of a decision, and its actions
 *               members/act/membership_pass.c   the periodic pass of the membership controller
 *               members/act/admit_routes.c      joins, members, removals and check-ins
 *               record/act/publish.c            the objects that nodes need, and kubelet access
 *               record/act/monitoring.c         the objects that metrics scrapers need
 *               record/act/cluster_info.c       the object that installers need
 *               keys/act/access_routes.c        people's credentials, and nodes' tunnels
 *               keys/act/revocations_pass.c     keeping revocations across restores
 *               keys/act/rotation_pass.c        replacing the keys
 *               keys/act/rotation_objects.c     the API objects that a rotation changes
 *               failover/act/failover_pass.c    probing the hosts, and tainting silent nodes
 *               restore/act/writes.c            whether and when users have written
 *               status/act/report_route.c       what this server reports about itself
 * Callers     tools/pintle-kube/server.c.
 * Thread      main, in tasks. The filters run on each loop of the API, and pass routes to main.
 */
#ifndef CLUSTER_SERVER_SERVER_H
#define CLUSTER_SERVER_SERVER_H

#include "api/kube/request/deps.h"
#include "api/kube/serve/serve.h"
#include "api/store/port.h"
#include "api/task/periodic.h"
#include "cluster/host/act/host.h"
#include "cluster/keys/act/certificates.h"
#include "cluster/members/membership.h"
#include "controllers/client/client.h"
#include "recovery/backup/report.h"
#include "recovery/offsite/report.h"

/* A node's certificate has a group with this prefix and the fingerprint of its host key. */
#define HOST_KEY_GROUP "pintle:key:"

struct child_watch; /* cluster/host/act/child_watch.h */

/* One loop's cached copy of the list of cluster/keys/access.h. */
struct access_copy {
    struct arena *arena;            /* owned */
    const struct access_list *list; /* NULL before the first read */
    int64_t revision, store_revision;
    uint64_t n_changes; /* host_server.n_access_changes before the read */
    struct kube_deps deps;
    uint64_t read_ms;
};

/* Set the first group, and zero the rest. */
struct host_server {
    struct host *host;
    struct store *store;
    struct store_port *port;
    const char *name; /* this server's name in the record */
    const char *peer_url;
    struct server_certificates *certificates;
    bool under_up, runs_node;
    bool is_alone; /* the flags name no other host */
    /* Called for a store that has data but no record, before this server takes it over. It may set
     * *refusal. Returns NULL, or an error after which it is called again. */
    const char *(*check_takeover)(struct host_server *server, const char **refusal);
    struct {
        const char *schedule;         /* NULL: the default */
        const char *retention;        /* the one that the store was started with */
        bool keeps_undo_log;          /* whether the store was started with the log archive */
        struct bucket_setting bucket; /* likewise; see cluster/record/act/bucket_target.h */
        bool uploads;
    } backups;

    struct cluster_record *settings; /* the record that this server was started with */
    bool owes_record;                /* the store refused `settings` at the start */
    struct offsite_report bucket;    /* the store's latest report on its uploads */
    struct err_ctx backup_error;     /* the error of its latest backup */
    struct backup_report backup_report;
    /* host_server_start has run, so `url` and `api` are set. Any thread may read this flag. */
    _Atomic bool started;
    const char *url;           /* "" unless other hosts can reach this server */
    struct kube_client api;    /* to this server */
    struct kube_client others; /* see server_client */

    _Atomic int64_t written_s; /* the minute of the last user's write on this server; 0: none */
    _Atomic bool is_written;   /* neither the record nor its copy says `unwritten` any more */

    struct access_copy access[KUBE_LOOPS_MAX]; /* each loop has its own */
    _Atomic uint64_t n_access_changes;         /* how often this server has changed that list */
    struct sharing *sharing;                   /* the caller opens and closes it; see sharing.h */
    struct server_failover *failover;          /* owned; NULL without `up`; the caller starts it */
    struct child_watch *controllers;           /* the caller opens and closes it */

    /* Revoked subjects that the store still admitted at the start (cluster/keys/revocations.h). The
     * set does not change once the API serves. They are refused while the flag is set, which may be
     * long if the store is full. */
    struct dict owed;
    _Atomic bool owes_revocations;
    uint64_t revocations_sum; /* of the keys that the last pass has read; 0: it has failed */

    struct periodic membership, rotation, kubelet_rights;
    struct periodic monitoring, revocations;
    unsigned n_monitoring_failures;      /* in a row */
    enum kubelet_rights reviewed_rights; /* the result of the last pass of kubelet_rights */
    struct rotation_memory rotation_memory;
    struct membership_memory memory;
    int64_t published_generation; /* of the record in the ConfigMap; 0: none */
    uint64_t published_ms, outdated_ms, warned_ms;
};

/* Read the record, or create the first one, and apply the settings that the host's flags ask for.
 * Returns NULL, or why the server cannot start. `settings` also stays NULL if the process stops
 * meanwhile. */
MUST_CHECK const char *host_server_open(struct host_server *server);
struct kube_filters host_server_filters(struct host_server *server);
/* Start the periodic tasks, once the API serves. They end with the task pool. */
void host_server_start(struct host_server *server, struct http_handler api, const char *url);
/* Call it after the tasks have returned. */
void host_server_deinit(struct host_server *server);

#endif
