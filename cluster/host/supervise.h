/* supervise.h - the decisions of the supervisor, which keeps a host's server and node running.
 *
 * What        Neither child waits for the other, so pods keep their DNS and Services while the
 *             server restarts. The supervisor also does what a server cannot do while it runs: get
 *             a new member of the store, and follow a restore on another server. For that it makes
 *             a survey, which asks each other server for its status report. This file does no I/O.
 *             Its caller repeats these steps:
 *
 *               1. read the state, and reap the children
 *               2. make the calls that supervise_needs names
 *               3. do the plan of supervise_step
 *               4. if that ends with HOST_ASK_MEMBERSHIP, do the plan of supervise_admitted
 *               5. sleep for supervise_pause_ms
 * Callers     cluster/host/act/supervisor.c.
 * Thread      the arena's owner.
 * Invariants  A store is set aside only to move to a later history that history_choose allows, or
 *             after the cluster has given this host a new member.
 */
#ifndef CLUSTER_HOST_SUPERVISE_H
#define CLUSTER_HOST_SUPERVISE_H

#include "cluster/host/action.h"
#include "cluster/status/report.h"

#define SUPERVISE_SURVEY_MS 3000u
#define SUPERVISE_ADDRESS_BYTES 256u

struct child_timer {
    uint64_t started_ms; /* 0: never */
    uint64_t due_ms, pause_ms;
};

/* What the supervisor remembers between steps. It is zeroed when the process starts. */
struct supervision {
    struct child_timer server, node;
    char address[SUPERVISE_ADDRESS_BYTES]; /* the address that the server was started with */
    uint64_t survey_ms, warn_ms;           /* when the next survey and warning are due */
    uint64_t warned;        /* a hash of the last warning, which is not repeated before warn_ms */
    bool member_is_removed; /* the server has exited because its member was removed */
    bool is_shut_out;       /* the host is a clone or was removed, and its pods have been stopped */
    bool ready;
    bool failed; /* the server has not got through its first start */
};

struct child_facts {
    bool runs;
    bool has_ended; /* it has ended by itself since the last step */
    int status;     /* if so, its exit status, or 128 plus the signal's number */
};

struct supervise_input {
    const struct host_state *state;
    uint64_t now_ms; /* monotonic, and above 0 */
    bool wants_node;
    bool waits;     /* the cluster has not said yet whether the host may use its name */
    bool only_node; /* this process is a plain `server`, and supervises only a node */
    struct child_facts server, node;

    /* These are set only on a server. */
    const char *address;                /* the address that it would use now */
    bool address_is_gone;               /* the host no longer has the address of its start */
    const char *peer_url, *member_name; /* what it would have as a member of the store */

    /* The results of the calls that supervise_needs has asked for. */
    bool surveyed;
    const struct server_probe *probes; /* of the other servers in this host's copy of the record */
    size_t n_probes;
    const struct server_probe *own;        /* of this host's server, made after those; or NULL */
    const struct store_position *position; /* of the store, if supervise_needs_position; or NULL */
};

struct supervise_needs {
    bool survey, own;
};

/* Which calls the next step needs: a survey of the other servers, a probe of this host's own, or
 * both. The addresses and probes in `in` need not be set yet. */
struct supervise_needs supervise_needs(const struct supervision *s,
                                       const struct supervise_input *in);
/* Whether the stopped server would follow a recovery after this survey, so that the caller has to
 * read how far its store has come. */
bool supervise_needs_position(struct arena *a, const struct supervise_input *in);
struct host_plan supervise_step(struct arena *a, struct supervision *s,
                                const struct supervise_input *in);

struct membership_answer {
    enum call_outcome outcome;
    const char *error;
    const struct store_member *members; /* all members of the store, including the new one */
    size_t n_members;
};

/* The plan that follows the answer to HOST_ASK_MEMBERSHIP. `in` is the input of the step that
 * planned that action. */
struct host_plan supervise_admitted(struct arena *a, struct supervision *s,
                                    const struct supervise_input *in,
                                    const struct membership_answer *answer);
uint64_t supervise_pause_ms(const struct supervision *s, uint64_t now_ms);

#endif
