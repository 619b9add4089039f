/* backup.h - snapshots that the operator saves, and directories that are restored from them.
 *
 * What        The same files and rows as `snapshot save` and recovery/migrate/found.c, in memory.
 * Callers     tests/sim.
 * Thread      one.
 */
#ifndef TESTS_SIM_BACKUP_H
#define TESTS_SIM_BACKUP_H

#include "tests/sim/sim.h"

/* Save the store of a running member as a new start. False: it has no write that sets it apart from
 * the empty state and from the other backups. */
bool backup_save(struct node *n);

/* Fill the member's empty directory from the backup of `start`. */
void backup_restore(struct node *n, const struct sim_history *start);

#endif
