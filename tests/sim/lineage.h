/* lineage.h - which history each directory is of, by the simulator's own books.
 *
 * What        A directory begins at a start: empty, or restored from a backup. It is bound to a
 *             history when it applies the entry behind the founding ones, or installs a snapshot.
 *             The first directory to apply such an entry begins a history. Entries are compared as
 *             opaque bytes; the names and stamps of the product are never read.
 * Invariants  A bound directory stays in its history, and takes entries only on top of that
 *             history's start. Only an empty one may take any snapshot. A restored one does not
 *             return to peers that have seen its member run. What a client was told of stays whole
 *             in some directory. A report of another history needs a mistake.
 * Callers     tests/sim. In a world without mistakes every directory is of the one history.
 * Thread      one.
 */
#ifndef TESTS_SIM_LINEAGE_H
#define TESTS_SIM_LINEAGE_H

#include "tests/sim/sim.h"

void lineage_init(struct sim *s);
void lineage_deinit(struct sim *s);

/* The start that a restore of `source` up to entry `index` makes. The world owns it. */
struct sim_history *lineage_add_restored(struct sim *s, struct sim_history *source, uint64_t index);

/* A new history with the entries of `from` up to `index` (branches.h). The world owns it. */
struct sim_history *lineage_add_branch(struct sim *s, const struct sim_history *from,
                                       uint64_t index);
/* The member's directory is of `h` from now on. */
void lineage_bind(struct node *n, struct sim_history *h);

bool lineage_is_start(const struct sim_history *h);
bool lineage_is_bound(const struct node *n);
/* `h`, or if that is a start, the history whose first entry `log` holds without having applied it. */
struct sim_history *lineage_resolve(const struct sim *s, struct sim_history *h,
                                    const struct shadow *log);
struct sim_history *lineage_of(const struct node *n);

/* The member has applied this entry, which may bind it. False: there is nothing to compare with. */
bool lineage_applies(struct node *n, uint64_t index, uint64_t hash);
/* A snapshot of `h` has replaced the member's store. */
void lineage_installed(struct node *n, struct sim_history *h);
/* The engine has switched to that store, or was closed. */
void lineage_arrived(struct node *n);
/* The member has started. Damage may have taken all that bound it. */
void lineage_opened(struct node *n);
/* After each turn. */
void lineage_observe(struct node *n);
/* The member gives a vote. Before the judge compares it with the earlier ones. */
void lineage_votes(struct node *n, uint64_t to);
/* The member gives a vote or an acknowledgement, which its other directories do not know of. */
void lineage_promised(struct node *n, uint64_t to);

/* Some history has removed it. The links pass that on without a look at the history. */
bool lineage_removed_anywhere(const struct node *n);
/* The member fails. True, and noted: as a sole voter that another history's leader has reached. */
bool lineage_forks(struct node *n);

/* At the end: stop all members, and find each history's acknowledged entries on some disk. */
void lineage_judge_kept(struct sim *s);

#endif
