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

/* The notes of this subject. All but the first are followed by a random number. */
#define NOTE_SETTLED NOTE_ACCESS "settled/" /* see access_settle */
#define NOTE_MENDED NOTE_ACCESS "mended/"   /* a member has begun to withdraw revived facts */
#define NOTE_CHOSEN NOTE_ACCESS "chosen/"   /* a restore has overruled all earlier withdrawals */
#define NOTE_FOREIGN NOTE_CHOSEN "foreign/" /* it did so with the users of another cluster */

/* A zeroed struct knows nothing. */
struct access {
    uint64_t history, cluster_id; /* of the store; 0: unknown */
    uint64_t revision;            /* the auth revision; in a memory, the highest that was seen */
    uint64_t order;               /* grows with each change of the facts, and with each restore */
    const char *const *facts;     /* sorted */
    size_t n_facts;

    /* The rest is only for a memory. */
    /* "HISTORY ORDER FACT", the oldest first: the state in which the host saw the fact gone. */
    const char *const *withdrawn;
    bool is_live; /* it was read from the running member, whose store cannot have been swapped */
};

uint64_t access_order(uint64_t auth_revision, bool is_enabled);
/* The order of a memory among all states that its host has seen. After an old store was put back,
 * that is above its own order. */
uint64_t access_rank(const struct access *memory);
struct access access_of(struct arena *a, struct auth *auth, uint64_t history, uint64_t cluster_id);
bool access_has(const struct access *access, const char *fact);
/* The facts of `access` that `other` lacks, sorted. */
const char *const *access_beyond(struct arena *a, const struct access *access,
                                 const struct access *other);
/* The values of the notes of one kind, still escaped. */
const char *const *access_notes(struct arena *a, const struct access *access, const char *kind);

/* Whether `store` has a note of this kind that `other` lacks. */
bool access_has_further(struct arena *a, const struct access *store, const struct access *other,
                        const char *kind);
/* The place of the first fact that begins with `prefix`, or NULL. */
const char *const *access_first_fact(const struct access *access, const char *prefix);

/* The lines of memory->withdrawn whose facts the store has to lose. */
const char *const *access_revived(struct arena *a, const struct access *memory,
                                  const struct access *store);
const char *access_fact_in(const char *line);
/* The fact of a note which says that the store accounts for the withdrawals up to `order`: those of
 * `history`, or with a `line`, only that one's. If the store has such a fact, it was granted again. */
const char *access_settle(struct arena *a, uint64_t history, const char *line, uint64_t order);
/* The memory after the host has seen `store`, which has nothing to lose. */
struct access access_follow(struct arena *a, const struct access *memory,
                            const struct access *store);
/* The memory of a host without the file. `revoked` are invited users that it knows to be deleted.
 * `began_closed` says that the cluster had authentication from its founding. */
struct access access_assume(struct arena *a, const struct access *store, const char *const *revoked,
                            bool began_closed);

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
    /* Only a new user can differ in the option no_password, so this deletes one that does. */
    bool replaces_users;
};
/* A password or a permission is replaced by the one that `wanted` has for the same user or range.
 * Both functions ignore FACT_OPEN. */
void access_withdraw(const struct access_editor *e, const char *fact);
void access_grant(const struct access_editor *e, const char *fact);
/* The fact for people, without a password's hash. */
const char *access_fact_text(struct arena *a, const char *fact);

#endif
