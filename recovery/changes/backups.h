/* backups.h - lists and opens the backups of the running store, wherever they are.
 *
 * What        The source is a directory, a single file or a bucket. Each is presented as a list of
 *             snapshots with their logs in local files; a bucket's objects are downloaded on
 *             demand. Only backups of the store's own history are listed, and from a directory only
 *             the newest series of one member (backup/label.h).
 * Callers     change_history.c, playback.c.
 * Thread      main, because the janitor (offsite/janitor.h) that removes the downloads requires it.
 */
#ifndef RECOVERY_CHANGES_BACKUPS_H
#define RECOVERY_CHANGES_BACKUPS_H

#include "base/files.h"
#include "recovery/backup/restorable.h"
#include "recovery/changes/change_history.h"
#include "recovery/migrate/store_file.h"
#include "recovery/offsite/download.h"
#include "recovery/offsite/inventory.h"

#define BACKUPS_UNMATCHED                                                                          \
    "this endpoint cannot tell which backups are its own; ask a member of Pintle, not a proxy"

struct change_history_backup {
    int64_t revision;             /* of the snapshot, or a little later */
    uint64_t time_ms;             /* Unix time; 0: unknown */
    const char *snapshot, *log;   /* local files; `log` may be NULL */
    struct offsite_object object; /* set instead of the files if the source is a bucket */
};

/* The caller zeroes the struct and sets `config`, `arena` and `history`. */
struct backups {
    const struct change_history_config *config;
    struct arena *arena;
    uint64_t history; /* the name of the store's history; 0: unknown */

    struct change_history_backup *list; /* oldest first */
    size_t n;
    const char *scratch; /* a private directory, removed when the program ends */
    struct downloader bucket;
    /* For a bucket: the backups whose snapshot and whose log are now in `scratch`, and the last
     * object that was appended to that log. */
    const struct change_history_backup *downloaded, *log_owner;
    struct offsite_object log_end;
    int64_t until; /* unless 0, the download of a log ends once it has reached this revision */
};

/* List the backups. Does nothing the second time, or if the configuration names no backups. */
MUST_CHECK enum err backups_open(struct backups *b, struct err_ctx *ec);
void backups_close(struct backups *b);

/* Open the snapshot of backup `i`, and read its head. The caller closes the file, also after an
 * error. After ERR_CORRUPT or ERR_NOT_FOUND, it is worth trying another backup. */
MUST_CHECK enum err backups_snapshot(struct backups *b, size_t i, struct store_file *file,
                                     struct err_ctx *ec);
/* The paths of the logs from backup `i` on, ended by NULL. They may overlap, or have gaps. The
 * archive lags behind the store by a few seconds, so this waits that long for it to reach
 * `revision`. */
MUST_CHECK enum err backups_logs(struct backups *b, size_t i, int64_t revision, const char ***out,
                                 struct err_ctx *ec);

/* The state at `time_ms`. ERR_END: the backups cannot prove it, and the text names the nearest
 * points that they can. */
MUST_CHECK enum err backups_find_time(struct backups *b, uint64_t time_ms,
                                      struct restorable_point *out, struct err_ctx *ec);

/* The parts for a bucket, in backups_bucket.c. */
MUST_CHECK enum err backups_list_bucket(struct backups *b, struct err_ctx *ec);
MUST_CHECK enum err backups_download_log(struct backups *b, size_t i, int64_t revision,
                                         const char *path, struct err_ctx *ec);

#endif
