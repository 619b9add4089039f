/* access_memory.h - what a host remembers of its cluster's users and rights, and what follows from
 * that for a store.
 *
 * What        The facts (engine/auth_facts.h) of a store, their order among the cluster's states,
 *             and the facts that the host has seen withdrawn.
 * Callers     access.c, up/restore_access.c.
 * Thread      the arena's owner. Only access_load and access_save touch a file.
 * Format      docs/data-format.md
 * Source      tools/pintle/up/README.md, "Access never goes back"
 */
#ifndef TOOLS_PINTLE_STATE_ACCESS_MEMORY_H
#define TOOLS_PINTLE_STATE_ACCESS_MEMORY_H

#include "engine/auth_facts.h"
#include "tools/pintle/state/notes.h"

#define STATE_ACCESS "access"        /* the file in the state directory */
#define ACCESS_WITHDRAWN_MAX 100000u /* beyond that, the oldest withdrawals are forgotten */
#define FACT_OF_NOTE "role pintle/"  /* how the fact of each note begins */

/* A zeroed struct knows nothing. */
struct access {
    uint64_t history, cluster_id; /* of the store; 0: unknown */
    uint64_t revision;            /* the auth revision; in a memory, the highest that was seen */
    /* The highest note of the kind NOTE_ACCESS. Withdrawals up to this order are settled: the store
     * has them, or an administrator has overruled them. */
    uint64_t settled;
    uint64_t order;           /* above `settled`; it grows with each change of the facts */
    const char *const *facts; /* sorted */
    size_t n_facts;
    /* Only in a memory: "ORDER FACT", the oldest first. ORDER is when the host saw the fact gone. */
    const char *const *withdrawn;
};

struct access access_of(struct arena *a, struct auth *auth, uint64_t history, uint64_t cluster_id);
bool access_has(const struct access *access, const char *fact);
/* The facts of `access` that `other` lacks, sorted. */
const char *const *access_beyond(struct arena *a, const struct access *access,
                                 const struct access *other);
/* The values of the notes of one kind, still escaped. */
const char *const *access_notes(struct arena *a, const struct access *access, const char *kind);

/* Whether the store may lack changes that the host remembers. */
bool access_is_behind(const struct access *memory, const struct access *store);
/* The facts that the store has to lose, because the host has seen them withdrawn. */
const char *const *access_revived(struct arena *a, const struct access *memory,
                                  const struct access *store);
/* The memory after the host has seen `store`, which is not behind. `revoked` are users that the
 * host's record knows to be deleted. */
struct access access_follow(struct arena *a, const struct access *memory,
                            const struct access *store, const char *const *revoked);

/* An absent or damaged file knows nothing. So does that of a cluster whose CAs are neither `cas`
 * nor their predecessors. */
struct access access_load(struct arena *a, const char *state_dir, const struct authorities *cas);
MUST_CHECK enum err access_save(struct arena *a, const char *state_dir,
                                const struct authorities *cas, const struct access *memory,
                                struct err_ctx *ec);

/* --- access_edit.c --- */

/* Changes a store towards `wanted`, by passing ordinary requests to `apply`. */
struct access_editor {
    struct arena *arena;
    const struct access *wanted;
    void (*apply)(void *arg, Etcdserverpb__InternalRaftRequest request);
    void *arg;
};
/* A password or a permission is replaced by the one that `wanted` has for the same user or range.
 * Both functions ignore FACT_OPEN. */
void access_withdraw(const struct access_editor *e, const char *fact);
void access_grant(const struct access_editor *e, const char *fact);
/* The fact for people, without a password's hash. */
const char *access_fact_text(struct arena *a, const char *fact);

#endif
