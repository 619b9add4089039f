/* diagnose_internal.h - the state and helpers that the rules of diagnose.h share.
 *
 * What        The rows are complete before any rule runs. A rule reads them, and adds faults.
 * Callers     diagnose*.c.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_STATUS_DIAGNOSE_INTERNAL_H
#define CLUSTER_STATUS_DIAGNOSE_INTERNAL_H

#include "cluster/status/diagnose.h"

#define DIAGNOSE_JOURNAL "`journalctl -eu pintle-kube-host`"
/* The largest tolerated clock skew; tokens are accepted up to 60 s early. */
#define DIAGNOSE_CLOCK_MAX_S 30

struct diagnoser {
    struct arena *arena;
    const struct cluster_facts *facts;
    const char *own;                    /* this host's name */
    const struct server_probe *serving; /* as diagnose_serving */
    const char *serving_name;           /* of that server; NULL without one */
    /* The report whose list of store members is used; may be NULL. */
    const struct server_report *members;
    /* This host's disk or one of its files has failed. Further faults of this host may be effects of
     * that, and their fixes would fail or do harm, so they are left out. */
    bool hides_own;
    struct diagnosis out;
    size_t faults_max;
};

/* The lists of names are copied. */
void diagnosis_add(struct diagnoser *d, struct fault fault);
#define ADD_FAULT(d, ...) diagnosis_add(d, (struct fault){__VA_ARGS__})
/* A fault whose whole fix is to do `act` on its host. */
void diagnosis_add_act(struct diagnoser *d, enum fault_kind kind, const char *host,
                       const char *text, const char *act);
/* Adds a fault whose first step is FIX_ACT, and appends `error` to its text. If the host has
 * reported no error, the step says how to search the host's journal for
 * `logged`. */
void diagnosis_add_failure(struct diagnoser *d, struct fault fault, const char *error,
                           const char *logged);
/* Adds a warning. A `host` of "" stands for the whole cluster. */
void diagnosis_warn(struct diagnoser *d, const char *host, const char *text, const char *fix);
/* Whether a fault of this kind has been added for `host`, or for any host if that is NULL. */
bool diagnosis_has(const struct diagnoser *d, enum fault_kind kind, const char *host);
/* Returns the names of the servers that pass `test`. The list ends with NULL. */
const char *const *diagnosis_servers(const struct diagnoser *d,
                                     bool (*test)(const struct diagnoser *d,
                                                  const struct host_row *row));
bool diagnosis_is_own(const struct diagnoser *d, const struct host_row *row);
/* Whether no server has a leader, and this host is waiting to become a member of the store, for the
 * first time or again. Only a leader can add a member, so this host cannot help to elect one. */
bool diagnosis_needs_leader(const struct diagnoser *d);
/* Whether the operator has named the host in --gone and its server, if it has one, is silent or
 * down. This host's own server also counts while diagnosis_needs_leader holds. */
bool diagnosis_is_gone(const struct diagnoser *d, const struct host_row *row);
/* The fix for a host that is lost for good. With a quorum, that is to remove it. Without one, it is
 * to run `status --gone` again with the host's name added. */
struct fix diagnosis_if_gone(const struct diagnoser *d, const char *name);

/* The rules, in the order in which they run. diagnose_own_host returns false if this host is
 * outside the cluster, or may be. The other rules are then skipped. */
bool diagnose_own_host(struct diagnoser *d);
void diagnose_histories(struct diagnoser *d);
void diagnose_server(struct diagnoser *d, const struct host_row *row); /* needs row->report */
void diagnose_quorum(struct diagnoser *d);
void diagnose_bucket(struct diagnoser *d);
void diagnose_settings(struct diagnoser *d);
void diagnose_endpoint(struct diagnoser *d);
void diagnose_nodes(struct diagnoser *d);
void diagnose_services(struct diagnoser *d);
void diagnose_apis(struct diagnoser *d);
void diagnose_rotation(struct diagnoser *d);
void diagnose_dns(struct diagnoser *d);

/* diagnose_host.c, for any host. */
void diagnose_health(struct diagnoser *d, const char *name, const struct host_health *health);
void diagnose_clock(struct diagnoser *d, const char *name, const char *other, int64_t ahead_s);
void diagnose_expiry(struct diagnoser *d, const char *name, const char *what, int64_t until_s,
                     int64_t now_s, const char *error);
/* diagnose_exits.c. `now_s` is by that host's clock. */
void diagnose_exits(struct diagnoser *d, const char *name, const struct host_health *health,
                    int64_t now_s);
void diagnose_exits_of_node(struct diagnoser *d, const struct host_row *row);
/* In diagnose_history.c. Returns the newest record among this host's copy and the reports, of the
 * history that this host is in or would follow. Returns NULL if the host has no copy. */
const struct cluster_record *diagnose_record(struct arena *a, const struct cluster_facts *facts);

#endif
