/* catalog.h - the backups in a folder, and what is known about each.
 *
 * What        A refresh reads only file names and labels. A snapshot is read whole only to verify
 *             it or to compare it with a store, and the result is cached until the file changes.
 * Callers     recovery/backup, recovery/changes and `pintle restore`.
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
/* Whether the store was shown to descend from a snapshot; see catalog_is_ancestor. */
enum backup_descent { BACKUP_UNCOMPARED, BACKUP_ANCESTOR, BACKUP_UNPROVEN };

/* A snapshot with its log. Either file may be missing. */
struct catalog_entry {
    char *stem; /* owned; the path of both files without their suffixes */
    struct backup_name name;
    struct stat file; /* the snapshot; zeroed if it is missing */
    /* The snapshot's label, else the log's. Without either, the series and the sequence are 0, and
     * catalog_check fills in the rest. */
    struct backup_label label;
    enum backup_health health;
    enum backup_descent descent;
    enum err read_error; /* why the snapshot could not be opened or its label read; OK: no error */
    bool is_cut;         /* the snapshot lacks the label that its log has */
    bool is_changed;     /* the snapshot's file has changed since an earlier refresh */
    uint64_t log_damage_at; /* the offset at which a scrub found the log damaged; 0: none */
};

/* Whether the backup has a snapshot that is not known to be unusable. */
static inline bool catalog_has_snapshot(const struct catalog_entry *entry)
{
    return entry->file.st_size > 0 && entry->read_error == OK && !entry->is_cut &&
           entry->health != BACKUP_DAMAGED;
}

/* Set `path` and `pace` in a zeroed struct. */
struct catalog {
    const char *path; /* borrowed */
    struct packed_pace pace;
    /* Owned. Oldest first, by sequence number and then by revision. The time is not used, because
     * clocks can jump. */
    struct catalog_entry *entries;
    size_t n;
};

/* List the backups of the member with that name, or of all members if it is NULL. After an error
 * the catalog is empty. */
MUST_CHECK enum err catalog_refresh(struct catalog *catalog, const char *member,
                                    struct err_ctx *ec);
/* The error of the first backup whose label could not be read. A command that has not found what it
 * needs reports this, since that backup may have it. */
MUST_CHECK enum err catalog_read_error(const struct catalog *catalog, struct err_ctx *ec);
/* Sort again. That is needed after catalog_check has read the revisions of unlabelled snapshots. */
void catalog_sort(struct catalog *catalog);
/* Negative if `a` is older than `b`. */
int catalog_compare(const struct catalog_entry *a, const struct catalog_entry *b);
/* Read the whole snapshot, and return whether it is intact. The answer is cached, so only the first
 * call sets *ec. If the catalog's `pace` cancels the reading, the health stays BACKUP_UNREAD. */
bool catalog_check(const struct catalog *catalog, struct catalog_entry *entry, struct err_ctx *ec);
/* Whether the engine's store descends from the snapshot, which is shown by equal hashes of their
 * keys at the snapshot's revision. It cannot be shown once the store has been compacted beyond that
 * revision, so false means only "not proven". The answer is cached. */
bool catalog_is_ancestor(const struct catalog *catalog, struct catalog_entry *entry,
                         struct engine *engine);
void catalog_deinit(struct catalog *catalog);

struct store_file;
/* Fill in the history, index and revision of a snapshot that has no label, from its content. The
 * caller has called store_file_read_head. */
MUST_CHECK enum err catalog_read_position(struct store_file *file, struct backup_label *out,
                                          struct err_ctx *ec);

#endif
