/* presence.h - whether a host may act under its name.
 *
 * What        Each host of `up` checks in with a server every few seconds, and so learns that it was
 *             removed, or that it is a copy. A copy on another machine knows that by itself. One with
 *             its original's machine id is found by a challenge:
 *
 *               newcomer   checks in from a new address, gets the ticket ++asked, and waits
 *               holder     reads `asked` in its next answer and repeats it: answered = asked
 *               newcomer   is a copy if answered >= ticket; else it takes over after the wait
 *
 * Callers     the act folders: the supervisor has the host's side, and a route the server's.
 * Thread      the arena's owner.
 * Invariants  A host with its holder's machine id is called a copy only if two processes with its
 *             key have run at the same time. Without an answer, a host goes on. No clocks are
 *             compared. A check-in that changes nothing writes nothing.
 */
#ifndef CLUSTER_MEMBERS_PRESENCE_H
#define CLUSTER_MEMBERS_PRESENCE_H

#include "cluster/members/admit.h"

#define PRESENCE_PERIOD_MS 4000u
#define PRESENCE_WAIT_MS 12000u /* a period, and time to pass over silent servers */
#define PRESENCE_COPY_FIX                                                                          \
    "To make it a further host, run `pintle-kube up --join TOKEN --name NAME`. If it is the "      \
    "original on a new machine, run `pintle-kube up --same-host`"

enum standing {
    STANDING_HOLDS,   /* it may run */
    STANDING_WAITS,   /* start nothing yet; what runs may go on */
    STANDING_COPY,    /* stop server, node and pods, and keep the data */
    STANDING_REMOVED, /* the same. A server hears of its removal from the store instead. */
};

/* The file DATADIR_IDENTITY. A host of an earlier release has none, and so an empty one. */
struct identity {
    const struct val *source;
    struct machine machine; /* where this directory was last accepted */
    bool moved;             /* the operator has said that this is the same host */
    bool is_copy;           /* a server has said so */
};

struct check_in {
    const struct val *source;
    const char *name, *key;
    struct machine machine;
    const char *instance; /* random, for each run of the supervisor */
    bool moved;
    bool was_holder;  /* this instance has been accepted before */
    int64_t ticket;   /* of its challenge, or 0 */
    bool has_waited;  /* PRESENCE_WAIT_MS, since it got the ticket */
    int64_t repeated; /* the `asked` of the last answer that accepted it */
};

struct check_in_answer {
    const struct val *source;
    const char *standing; /* "holds", "waits", "copy" or "removed" */
    int64_t asked;        /* with "waits", the ticket; with "holds", an open challenge or 0 */
    const char *address;  /* of the holder */
    int64_t epoch;        /* of the server's record */
};

extern const struct shape_member identity_shape[], check_in_shape[], check_in_answer_shape[];

/* --- the server's side. The answer counts once the plan has succeeded. --- */

/* Whether presence_judge reads the Node. */
bool presence_needs_node(const struct holder *holder);
struct admit_refusal presence_judge(struct arena *a, const struct cluster_view *view,
                                    const struct caller *caller, const struct check_in *request,
                                    const struct name_view *name, struct membership_plan *out,
                                    struct check_in_answer *answer);

/* --- the host's side --- */

/* Times are monotonic. */
struct presence {
    enum standing standing;
    struct identity identity; /* the caller saves it when it has changed */
    struct check_in next;     /* the caller sets name, key and instance once */
    uint64_t ticket_ms;
    uint64_t due_ms; /* of the next check-in; UINT64_MAX: there is none */
};

/* Whether the directory came from another host, by what this one knows without a server. */
bool identity_is_copy(const struct identity *identity, struct machine here);
/* At the supervisor's start. The strings of `here` have to last as long as the presence. */
struct presence presence_begin(const struct identity *identity, struct machine here,
                               bool is_server);
/* Before each check-in. It completes `next`, or finds that this is a copy, which sends none. */
void presence_prepare(struct presence *presence, struct machine here, uint64_t now_ms);
/* `answer` is NULL when no server has given one, and has another epoch after a 421. `epoch` is that
 * of this host's record. */
void presence_hear(struct presence *presence, const struct check_in_answer *answer, int64_t epoch,
                   uint64_t now_ms);

#endif
