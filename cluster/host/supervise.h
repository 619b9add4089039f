/* supervise.h - one step of the process that keeps a host's server and node running.
 *
 * What        Neither child waits for the other, so pods keep their DNS and Services while the
 *             server restarts. The supervisor also does what a server cannot do while it runs: become
 *             a member, and follow a restore. The shell repeats this:
 *
 *               1. read the state, and reap the children
 *               2. make the calls that supervise_needs names
 *               3. do the plan of supervise_step
 *               4. if that ends with HOST_ASK_MEMBERSHIP, do the plan of supervise_admitted
 *               5. sleep for supervise_pause_ms
 * Callers     cluster/host/act/supervisor.c.
 * Thread      the arena's owner.
 * Invariants  A store is set aside only for a later history that history_choose allows, or after
 *             the cluster has given this host a new member.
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

/* What the process remembers. It is zeroed at its start. */
struct supervision {
    struct child_timer server, node;
    char address[SUPERVISE_ADDRESS_BYTES]; /* that the server was started with */
    uint64_t survey_ms, warn_ms;           /* when the next is due */
    uint64_t warned;        /* a hash of the last warning, which is not repeated before then */
    bool member_is_removed; /* the server has ended for that reason */
    bool is_shut_out;       /* its pods were removed, as a clone's or a former host's */
    bool ready;
    bool failed; /* the server has not got through its first start */
};

struct child_facts {
    bool runs;
    bool has_ended; /* since the last step, and by itself */
    int status;     /* then its exit status, or 128 and the signal */
};

struct supervise_input {
    const struct host_state *state;
    uint64_t now_ms; /* monotonic, and above 0 */
    bool wants_node;
    bool waits;     /* it is not known yet whether the host may act under its name */
    bool only_node; /* the process is a plain server itself */
    struct child_facts server, node;

    /* Of a server. */
    const char *address;                /* that it would take now */
    bool address_is_gone;               /* the one that it was started with */
    const char *peer_url, *member_name; /* that it would have in the store */

    /* As supervise_needs has asked. */
    bool surveyed;
    const struct server_probe *probes; /* of the other servers in the copy */
    size_t n_probes;
    const struct server_probe *own; /* made after those; NULL: none */
};

struct supervise_needs {
    bool survey, own;
};

/* It reads neither the input's addresses nor its probes. */
struct supervise_needs supervise_needs(const struct supervision *s,
                                       const struct supervise_input *in);
struct host_plan supervise_step(struct arena *a, struct supervision *s,
                                const struct supervise_input *in);

struct membership_answer {
    enum call_outcome outcome;
    const char *error;
    const struct store_member *members; /* with the new one */
    size_t n_members;
};

/* `in` is that of the step that has asked. */
struct host_plan supervise_admitted(struct arena *a, struct supervision *s,
                                    const struct supervise_input *in,
                                    const struct membership_answer *answer);
uint64_t supervise_pause_ms(const struct supervision *s, uint64_t now_ms);

#endif
