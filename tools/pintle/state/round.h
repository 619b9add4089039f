/* round.h - one check of the promises of `pintle up` against a running member.
 *
 * What        The keeper runs a round before clients are admitted, after each change of the members,
 *             users or roles, and once a second. Each guard looks at the round's facts. It may mend
 *             the record or the cluster, restrict the clients, and report faults. Nothing carries
 *             over to the next round, so a restriction or a fault ends when its guard stops naming it.
 * Callers     keeper.c and the guards in this folder.
 * Thread      the keeper's, or main for the first and the last round.
 * Source      tools/pintle/up/README.md
 */
#ifndef TOOLS_PINTLE_STATE_ROUND_H
#define TOOLS_PINTLE_STATE_ROUND_H

#include "api/etcd/admission.h"
#include "api/http/tls_clients.h"
#include "api/proto/raft_internal.pb-c.h"
#include "engine/auth.h"
#include "raft/member/member.h"
#include "raft/member/transport.h"
#include "tools/pintle/config.h"
#include "tools/pintle/state/record.h"

struct round_fault {
    const char *kind;  /* a constant word, as in the output of `pintlectl status` */
    const char *title; /* without a full stop. Equal titles of several members are shown once. */
    const char *fix;   /* whole sentences */
    bool is_critical;  /* clients fail now */
};

struct round_gauge {
    struct gauge *gauge;
    double value;
    struct round_gauge *next;
};

struct round {
    struct arena *arena; /* lasts for this round */
    const struct keeper *keeper;
    const struct config *config;
    const char *dir; /* the state directory */
    struct member *member;
    const struct member_transport *peers;
    struct engine *engine;
    struct metrics *metrics;
    /* The member has caught up since its start. Until then it replays old states, which say nothing
     * about the cluster of today. */
    bool is_current;
    bool is_running; /* false in the first and the last round, which cannot change the cluster */
    struct auth_names names; /* all users and roles, and so the notes */
    /* Of clients and peers: the open ones, and those that have closed since the last round. */
    struct tls_connection *connections;

    /* The guards change these. */
    struct host_record record; /* saved after the round, if it differs */
    enum admission admits;
    const char *reason; /* for refused clients: the first critical fault, or NULL */
    struct round_gauge *gauges;
};

/* A guard's `state` lasts for the process, and begins as `state_bytes` zeros. */
struct guard {
    size_t state_bytes;
    void (*check)(void *state, struct round *r);
    void (*end)(void *state); /* frees what the state owns; may be NULL */
};

enum program { PROGRAM_UNKNOWN, PROGRAM_ETCD, PROGRAM_PINTLE };
/* What a member has last said that it runs. It is unknown if it was silent since this one's start. */
enum program round_program_of(const struct round *r, uint64_t member_id);
/* In a cluster with the operator's certificates, a silent member may run etcd until the note of the
 * cluster's name shows that all have run Pintle. */
bool round_may_run_etcd(const struct round *r, uint64_t member_id);

void round_restrict(struct round *r, enum admission admits);
/* Sets a gauge after this round. It drops to 0 after the first round that does not set it. `labels`
 * has each name followed by its value. */
void round_export(struct round *r, const char *name, const char *help, const char *const *labels,
                  double value);
/* Reports a fault to `pintlectl status`, the dashboard and the alerts. Every application can read
 * its texts in the metrics, so they must hold no secret. Each new text makes a series that stays
 * until the process ends, so a text must not change with the time or the load. */
void round_report(struct round *r, struct round_fault fault);

/* Applies a change of the users or roles through the log, as the user root, and waits for it. After
 * an error the change may still take effect, so a guard decides again in the next round. */
MUST_CHECK enum err round_apply(struct round *r, Etcdserverpb__InternalRaftRequest request);
/* Adds the note (notes.h) if `is_wanted`, and otherwise deletes it. Nothing is proposed if r->names
 * shows that there is nothing to do. ERR_BUSY means that the cluster is being adopted, and may still
 * go back to etcd. */
MUST_CHECK enum err round_set_note(struct round *r, const char *kind, const char *text,
                                   bool is_wanted);

#endif
