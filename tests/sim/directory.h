/* directory.h - data directories that an operator takes away, puts back, empties or restores.
 *
 * What        A member runs on one directory, whose parts are fields of its node. Those that it had
 *             before lie on the world's shelf, with what the judges know of them. The operator
 *             never deletes one.
 * Callers     tests/sim.
 * Thread      one.
 */
#ifndef TESTS_SIM_DIRECTORY_H
#define TESTS_SIM_DIRECTORY_H

#include "tests/sim/sim.h"

/* From `disk` on, the fields are those of struct node. */
struct directory {
    struct directory *next;
    uint64_t owner;
    bool outdated;    /* its owner has since voted or acknowledged in its history, on another one */
    struct vfs *disk; /* owned */
    struct backend_mem_disk *store; /* owned */
    struct sim_history *history;
    struct shadow shadow;
    struct wound wound;
    enum raft_doubt doubt_if_empty;
    uint64_t maybe_from, promised_term, vote_term, vote;
    bool booted, forked, asks, existing, invited, maybe_valid, recovery_cut, log_restarted;
};

/* These three stop the member, and put its directory on the shelf. */

/* With `existing`, as with --initial-cluster-state existing. */
void directory_empty(struct node *n, bool existing);
void directory_restore(struct node *n, struct sim_history *start);
/* `d` is on the shelf, and afterwards describes the directory that was taken away. */
void directory_mount(struct node *n, struct directory *d);

/* Before a start on an empty directory: learn from the peers what tools/pintle/heal/past.c would. */
void directory_ask_peers(struct node *n);
/* Mark the member's shelved directories of `h` as outdated. */
void directory_outdate(const struct node *n, const struct sim_history *h);
bool directory_shelf_holds(const struct sim *s, uint64_t owner, uint64_t index, uint64_t hash);
/* An engine for reading a store that is not open; for engine_close. */
struct engine *directory_open_store(struct backend_mem_disk *store);
void directory_deinit_shelf(struct sim *s);

#endif
