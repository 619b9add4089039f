/* requested.h - applies the flags of one start to the cluster record.
 *
 * What        The flags of the first start fill in the record. After that, the record supplies the
 *             value of each flag that is not given. A change that would break something needs
 *             --change-cluster.
 * Callers     the server at its start, and `up` before it stops anything.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_RECORD_REQUESTED_H
#define CLUSTER_RECORD_REQUESTED_H

#include "cluster/record/record.h"

#define RECORD_BUILT_INS                                                                           \
    "kube-dns,kube-proxy,load-balancer,local-storage,metrics,network-policy,pod-network,vxlan"
#define RECORD_COMPRESSION "compress-values"
#define RECORD_FEATURES                                                                            \
    RECORD_BUILT_INS ",dns-service,firewall,kubelet-verification,local-path,node-names,"           \
                     "quick-failover,small-hosts,volume-undo," RECORD_LOG_ARCHIVE                  \
                     "," RECORD_COMPRESSION
#define RECORD_SERVICE_RANGE "10.96.0.0/12" /* the default of `server`; `up` chooses its own */
#define RECORD_POD_RANGE "10.244.0.0/16"
#define RECORD_DOMAIN "cluster.local"
#define RECORD_BACKUP_RETENTION "7d" /* for a new cluster under `up` */

/* NULL stands for a flag that is not given. */
struct requested_settings {
    const char *service_ranges, *pod_ranges; /* with commas */
    const char *domain;
    const char *const *names; /* --tls-san */
    const char *endpoint;     /* "" removes it */
    int64_t secure_port;      /* for an endpoint without a port */
    const char *backup_retention;
    const char *const *enable, *const *disable;
    const char *const *unset; /* the flags that --unset names; only cluster-wide ones matter here */
    bool replaces;            /* --change-cluster */
    bool has_nodes;           /* --node, --expect-nodes, or a host of `up` */
};

struct record_seed {
    const char *id;
    int64_t now_s;
    bool is_new;   /* the store has no data yet, so the defaults for new clusters apply */
    bool under_up; /* the host runs under `up` */
    bool schedules_backups;
};

/* A first record for a cluster that has none. It is complete only after requested_apply. */
struct cluster_record *requested_seed(struct arena *a, const struct requested_settings *requested,
                                      struct record_seed seed);
/* Change `record` as requested, and return NULL. Or leave it alone, and return the refusal. */
MUST_CHECK const char *requested_apply(struct arena *a, const struct requested_settings *requested,
                                       struct cluster_record *record);
/* The same for the record's `backup_retention` alone, which the store needs before it opens. */
MUST_CHECK const char *requested_apply_retention(struct arena *a,
                                                 const struct requested_settings *requested,
                                                 const char **retention);
/* Whether the cluster lacks RECORD_LOG_ARCHIVE only because `up` has not founded it, or did so before
 * that built-in existed. Its servers under `up` keep the log all the same, which changes no setting
 * for the other hosts. */
bool requested_implies_log(const struct cluster_record *record);
/* Whether a server keeps the undo log once the flags are applied, judging by the host's copy of the
 * record, which may be NULL. */
bool requested_archive_log(const struct requested_settings *requested,
                           const struct cluster_record *copy, bool founds_cluster, bool under_up);

/* Whether a server's store compresses its values. `by_record` is the record's setting. The last
 * --compress-values among the values of the server's --store-flag overrides it. */
bool requested_compression(bool by_record, const char *const *store_flags);

#endif
