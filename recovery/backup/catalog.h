/* catalog.h - the backups in a folder, and what is known about each.
 *
 * What        A refresh reads only names and labels. A snapshot is read whole when someone asks, and
 *             the result is kept until the file changes.
 * Callers     retention.c; pintleutl's restore to a revision.
 * Thread      one at a time.
 */
#ifndef RECOVERY_BACKUP_CATALOG_H
#define RECOVERY_BACKUP_CATALOG_H

#include <sys/stat.h>

#include "engine/engine.h"
#include "recovery/backup/folder.h"
#include "recovery/backup/label.h"
#include "recovery/migrate/packed.h"

enum backup_health { BACKUP_UNREAD, BACKUP_SOUND, BACKUP_DAMAGED };
enum backup_descent { BACKUP_UNCOMPARED, BACKUP_ANCESTOR, BACKUP_UNPROVEN };

/* A snapshot with its log. Either file may be missing. */
struct catalog_entry {
    char *stem; /* owned; with the folder */
    struct backup_name name;
    struct stat file; /* the snapshot; zeroed if it is missing */
    /* The snapshot's label, else the log's. Without either, the series and the sequence are 0, and
     * catalog_check fills in the rest. */
    struct backup_label label;
    enum backup_health health;
    enum backup_descent descent;
};

/* Set `path` and `pace` in a zeroed struct. */
struct catalog {
    const char *path; /* borrowed */
    struct packed_pace pace;
    /* Owned. Oldest first, by sequence and then by revision: clocks can jump. */
    struct catalog_entry *entries;
    size_t n;
};

/* List the backups of `member`, or with NULL all. After an error the catalog is empty. */
MUST_CHECK enum err catalog_refresh(struct catalog *catalog, const char *member,
                                    struct err_ctx *ec);
/* Restore the order after catalog_check has learned revisions. */
void catalog_sort(struct catalog *catalog);
/* Negative if `a` is older than `b`. */
int catalog_compare(const struct catalog_entry *a, const struct catalog_entry *b);
/* Whether the snapshot is whole. *ec says why not, at the first call only. If the pace ends the
 * reading, the health stays BACKUP_UNREAD. */
bool catalog_check(const struct catalog *catalog, struct catalog_entry *entry, struct err_ctx *ec);
/* Whether the engine's keys had exactly the snapshot's history at the snapshot's revision. That
 * cannot be shown after a later compaction. The answer is kept. */
bool catalog_is_ancestor(const struct catalog *catalog, struct catalog_entry *entry,
                         struct engine *engine);
void catalog_deinit(struct catalog *catalog);

struct store_file;
/* Fill in the history, index and revision of a snapshot without a label. Its head was read. */
MUST_CHECK enum err catalog_read_position(struct store_file *file, struct backup_label *out,
                                          struct err_ctx *ec);

#endif
