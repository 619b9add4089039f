/* history.h - the lineages of a cluster, called histories, and which one a host follows.
 *
 * What        Each restore begins a new history, much as it begins a new timeline in PostgreSQL.
 *             Hosts name their history in each call, and servers of another one refuse the call. A
 *             server that is cut off cannot tell whether the others are lost, so it gives up a
 *             user's writes for a later history only if the operator has said so. See
 *             cluster/README.md, "Restores".
 * Callers     this folder, the node's cluster client, and the server's routes.
 * Thread      the arena's owner.
 * Invariants  Histories are ordered by epoch, then by id. Each is later than its ancestors, and no
 *             host moves to an earlier one by itself.
 */
#ifndef CLUSTER_RESTORE_HISTORY_H
#define CLUSTER_RESTORE_HISTORY_H

#include "cluster/record/record.h"

#define HISTORY_HEADER "Pintle-History" /* the HTTP header with a history's name */
#define HISTORY_ANCESTORS_MAX 32u       /* beyond this many, the oldest is forgotten */

struct server_probe; /* report.h */

/* The file `served`: what the supervisor remembers of its server. */
struct service_note {
    const struct val *source;
    const char *history; /* the name of the history that the note is about */
    bool is_former;      /* the server's member was removed, and no leader has said why */
    bool removed;        /* the cluster has removed this server */
    /* The minute of the last write by a user, which only `status` reads; 0: unknown. */
    int64_t written_s;
    bool rejoins; /* it needs a new member, and that one has not had a leader yet */
    /* Where its store stood when it was last compared with a recovery; zeroed: it never was. */
    struct store_position position;
};

extern const struct shape_member service_note_shape[];

/* The name of the record's history, "EPOCH-ID". It is just "EPOCH" before the first restore, and if
 * the stored record does not describe its last restore. */
const char *history_name(struct arena *a, const struct cluster_record *record);
/* Negative if the history of `x` is earlier than that of `y`, 0 if they are the same, and positive
 * otherwise. */
int history_compare(const struct cluster_record *x, const struct cluster_record *y);
/* Whether a server with the record `own` accepts a call whose HISTORY_HEADER is `named`. That is
 * NULL if the call has no such header. */
bool history_accepts(struct arena *a, const struct cluster_record *own, const char *named);
/* Whether the history was restored from data with this digest, and has taken no user's write. */
bool history_holds_only(const struct cluster_record *record, const char *digest);

struct history_start {
    const char *id; /* random */
    const char *by; /* the name of the restoring host */
    int64_t now_s;
    bool forced;
    /* The records of other histories that the new one replaces. The list ends with NULL. */
    const struct cluster_record *const *replaced;
    const char *const *gone;
    const char *digest; /* of the restored data; NULL without a file */
    bool backup_access;
};

/* Give `record` a new history, which descends from its present one and from those in
 * start->replaced. */
void history_begin(struct arena *a, struct cluster_record *record,
                   const struct history_start *start);
/* Note in the record of a recovery that it began from a store at this position. */
void history_take(struct cluster_record *record, struct store_position position);
/* Whether a change of this key of the store may be a user's write. Those of Nodes, Leases, Events,
 * endpoints and the cluster's own keys are none, because a cluster makes them whenever a host is
 * lost. */
bool history_counts_write(struct slice key);
/* A restore writes its new history only into the host's copy of the record. At the server's next
 * start, this carries it over into the record from the store. `copy` may be NULL. */
void history_carry(struct cluster_record *stored, const struct cluster_record *copy);
/* Call it after history_carry, on a host under `up`. Returns NULL, or why the host must not serve a
 * store with this record. */
const char *history_check_store(const struct cluster_record *stored,
                                const struct cluster_record *copy);

/* What a host knows when it chooses. Probes that have reached another cluster are ignored. */
struct history_view {
    const struct cluster_record *own;
    const char *server;                /* this host's name; NULL on a worker */
    const struct server_probe *probes; /* of the other servers in `own` */
    size_t n_probes;
    const struct service_note *note; /* of this server; NULL on a worker */
};

struct history_choice {
    /* Of the servers that have a leader, and whose history this host may use, the one with the
     * newest record. It may be of the host's own history. NULL: there is none. */
    const struct server_probe *best;
    bool moves;    /* `best` is of a later history */
    bool is_split; /* a later history is in service, but this host must not follow it */
};

/* Decide which history this host should be in. The supervisor of a server calls it, and so does the
 * node of a worker. The node of a server does not choose, but follows its host's copy of the
 * record. */
struct history_choice history_choose(struct arena *a, const struct history_view *view);

/* What the server with this record and note has, and the restore in `later` lacks without the
 * operator having given it up: "writes" or "keys". NULL if there is nothing. */
const char *history_lacks(struct arena *a, const struct cluster_record *own,
                          const struct service_note *note, const struct cluster_record *later);

/* Returns `note` if it is about the record's history, and otherwise an empty note for that
 * history. */
struct service_note service_note_for(struct arena *a, const struct service_note *note,
                                     const struct cluster_record *record);

#endif
