/* history.h - the lines of a cluster's past, and who follows which.
 *
 * What        Each restore begins a history. Hosts name theirs in each call, and servers of another
 *             one refuse it. A server that is cut off cannot tell whether the others are lost, so a
 *             server gives up a user's writes only if the operator has said so.
 *             See docs/decisions/0058-histories.md.
 * Callers     this folder, the node's cluster client, and the server's routes.
 * Thread      the arena's owner.
 * Invariants  Histories are ordered by epoch, then by id. Each is later than its ancestors, and no
 *             host moves to an earlier one by itself.
 */
#ifndef CLUSTER_RESTORE_HISTORY_H
#define CLUSTER_RESTORE_HISTORY_H

#include "cluster/record/record.h"

#define HISTORY_HEADER "Pintle-History" /* its value is a history's name */
#define HISTORY_ANCESTORS_MAX 32u       /* then the oldest is forgotten */

struct server_probe; /* report.h */

/* The file `served`: what the supervisor remembers of its server. */
struct service_note {
    const struct val *source;
    const char *history; /* the name of the one that the note is about */
    bool is_former;      /* its member was removed, and no leader has said why */
    bool removed;        /* the cluster has put this server out */
    int64_t written_s;   /* the minute of the last user's write, only for `status`; 0: unknown */
    bool rejoins;        /* it has asked for a new member, which has not served yet */
};

extern const struct shape_member service_note_shape[];

/* "EPOCH-ID". It is "EPOCH" before the first restore, and after one by an earlier release. */
const char *history_name(struct arena *a, const struct cluster_record *record);
/* Negative if that of `x` is the earlier one, and 0 if they are the same. */
int history_compare(const struct cluster_record *x, const struct cluster_record *y);
/* Whether a server of `own` serves a call with this header, which is NULL if there is none. */
bool history_accepts(struct arena *a, const struct cluster_record *own, const char *named);
/* Whether the history was restored from data with this digest, and has taken no user's write. */
bool history_holds_only(const struct cluster_record *record, const char *digest);

struct history_start {
    const char *id; /* random */
    const char *by; /* the host's name */
    int64_t now_s;
    bool forced;
    const struct cluster_record *const *replaced; /* further histories, and NULL */
    const char *const *gone;
    const char *digest; /* NULL without a file */
};

/* Give `record` a history that descends from its own and from those that are replaced. */
void history_begin(struct arena *a, struct cluster_record *record,
                   const struct history_start *start);
/* At a server's start: a restore has left its history only in the copy, which may be NULL. */
void history_carry(struct cluster_record *stored, const struct cluster_record *copy);
/* After that, on a host of `up`: why it must not serve the store with this record, or NULL. */
const char *history_check_store(const struct cluster_record *stored,
                                const struct cluster_record *copy);

/* What a host knows. Probes of another cluster do not count. */
struct history_view {
    const struct cluster_record *own;
    const char *server;                /* this host's name; NULL on a worker */
    const struct server_probe *probes; /* of the other servers in `own` */
    size_t n_probes;
};

struct history_choice {
    /* A server with a leader and the latest record that this host may take, which can be of its own
     * history. NULL: there is none. */
    const struct server_probe *best;
    bool moves;    /* `best` is of a later history */
    bool is_split; /* a later history serves, which this host must not follow */
};

/* For servers and workers alike. The node of a server takes the history of its host's copy. */
struct history_choice history_choose(struct arena *a, const struct history_view *view);

/* `note` if it is about the record's history, else an empty one that is. */
struct service_note service_note_for(struct arena *a, const struct service_note *note,
                                     const struct cluster_record *record);

#endif
