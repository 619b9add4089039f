/* presence.h - decides whether a host may act under its name, or was removed, or is a copy.
 *
 * What        Each host under `up` checks in with a server every few seconds, and learns its
 *             standing from the answer. A copy of a disk on a machine with another id and address
 *             can tell that by itself. One that has its original's machine id is found by a
 *             challenge, with the counters `asked` and `answered` of the name's holder:
 *
 *               newcomer   checks in from a new address, gets the ticket ++asked, and waits
 *               holder     reads `asked` in its next answer and repeats it: answered = asked
 *               newcomer   is a copy if answered >= ticket; else it takes over after the wait
 *
 * Callers     the act folders: the supervisor has the host's side, and a route the server's.
 * Thread      the arena's owner.
 * Invariants  A host with the holder's machine id is declared a copy only if two processes with its
 *             key have run at the same time. A host that gets no answer goes on running. No clocks
 *             are compared. A check-in that changes nothing writes nothing.
 */
#ifndef CLUSTER_MEMBERS_PRESENCE_H
#define CLUSTER_MEMBERS_PRESENCE_H

#include "cluster/members/admit.h"

#define PRESENCE_PERIOD_MS 4000u
/* How long a newcomer waits for the holder to answer a challenge: one period, and time for the
 * holder to get past servers that do not answer. */
#define PRESENCE_WAIT_MS 12000u
#define PRESENCE_COPY_FIX                                                                          \
    "To make it a further host, run what `pintle-kube invite` prints, with --name. If it is the "  \
    "original on a new machine, run `pintle-kube up --same-host`"

enum standing {
    STANDING_HOLDS, /* the host holds its name, and may run */
    STANDING_WAITS, /* not decided yet: start nothing, but stop nothing either */
    STANDING_COPY,  /* stop server, node and pods, and keep the data */
    /* The same. Only workers get this; a server learns of its removal from the store. */
    STANDING_REMOVED,
};

/* The content of DATADIR_IDENTITY. A data directory may lack that file, and then all fields are
 * empty. */
struct identity {
    const struct val *source;
    struct machine machine; /* the machine on which this directory was last accepted */
    bool moved;             /* the operator has said with --same-host that this is no copy */
    bool is_copy;           /* a server has said that this is a copy */
};

struct check_in {
    const struct val *source;
    const char *name, *key;
    struct machine machine;
    const char *instance; /* a random id of this run of the supervisor */
    bool moved;
    bool was_holder;  /* this instance has been accepted before */
    int64_t ticket;   /* the number of the challenge that it waits for, or 0 */
    bool has_waited;  /* PRESENCE_WAIT_MS have passed since it got the ticket */
    int64_t repeated; /* answers a challenge: `asked` from the last answer with "holds" */
};

struct check_in_answer {
    const struct val *source;
    const char *standing; /* "holds", "waits", "copy" or "removed" */
    int64_t asked;        /* with "waits", the ticket; with "holds", an open challenge or 0 */
    const char *address;  /* of the holder */
    int64_t epoch;        /* of the server's record */
};

extern const struct shape_member identity_shape[], check_in_shape[], check_in_answer_shape[];

/* --- the server's side. The answer may be sent only once the plan has succeeded. --- */

/* Whether presence_judge needs the host's Node in its `name`. */
bool presence_needs_node(const struct holder *holder);
struct admit_refusal presence_judge(struct arena *a, const struct cluster_view *view,
                                    const struct caller *caller, const struct check_in *request,
                                    const struct name_view *name, struct membership_plan *out,
                                    struct check_in_answer *answer);

/* --- the host's side --- */

/* A host's state between its check-ins. Times are monotonic. */
struct presence {
    enum standing standing;
    struct identity identity; /* the caller saves it when it has changed */
    struct check_in next;     /* the next request; the caller sets name, key and instance once */
    uint64_t ticket_ms;
    uint64_t due_ms; /* of the next check-in; UINT64_MAX: there is none */
};

/* Whether the data directory came from another host, as far as this one can tell without asking a
 * server. */
bool identity_is_copy(const struct identity *identity, struct machine here);
/* At the supervisor's start. The strings of `here` have to last as long as the presence. */
struct presence presence_begin(const struct identity *identity, struct machine here,
                               bool is_server);
/* Call it before each check-in. It completes `next`, or finds that this host is a copy, in which
 * case no check-in is sent. */
void presence_prepare(struct presence *presence, struct machine here, uint64_t now_ms);
/* Take in the result of a check-in. `epoch` is that of this host's record. `answer` is NULL if no
 * server has answered. If the only answers were 421, from another history, it has a different
 * epoch. */
void presence_hear(struct presence *presence, const struct check_in_answer *answer, int64_t epoch,
                   uint64_t now_ms);

#endif
