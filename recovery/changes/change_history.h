/* change_history.h - what has changed in a running store since a revision or a time.
 *
 * What        Reads the changes from the old revisions that the store still has. Those that a
 *             compaction has removed come from the backups and their archived logs, in a directory
 *             or a bucket.
 * Callers     pintlectl's changes and undo; pintle-kube's undelete.
 * Thread      one. The calls block.
 * Invariants  The store and the backups are only read. Each change is visited once.
 * Manual      docs/undo.md
 */
#ifndef RECOVERY_CHANGES_CHANGE_HISTORY_H
#define RECOVERY_CHANGES_CHANGE_HISTORY_H

#include "api/client/client.h"
#include "base/log.h"

struct change_history; /* opaque */

/* Everything is borrowed until change_history_close. */
struct change_history_config {
    /* Lends a working connection to the store, until the next call of this function. */
    enum err (*connect)(void *arg, struct client **out, struct err_ctx *ec);
    void *connect_arg;
    struct slice prefix; /* of the keys to read; empty: all */
    /* A directory of scheduled backups, one backup's file, or s3://BUCKET/PREFIX. NULL: none. */
    const char *backups;
    const char *const *identity_files; /* for an encrypted bucket; ended by NULL; may be NULL */
    struct logger *log;                /* is told of progress and damage */
};

/* A key's content. A zeroed struct stands for a key that does not exist. */
struct key_value_at {
    struct slice value;
    int64_t create_revision, mod_revision, lease;
};

/* The slices are borrowed for the visit. */
struct key_change {
    struct slice key;
    struct key_value_at before, after;
    int64_t revision;
    uint64_t time_ms; /* Unix time, usually exact to a second; 0: unknown */
};

/* An error of a callback ends the reading, and is returned. */
struct change_history_visitor {
    /* Selects keys within the prefix. Leaving keys out saves memory and time. May be NULL. */
    bool (*wants)(void *arg, struct slice key);
    enum err (*change)(void *arg, const struct key_change *change, struct err_ctx *ec);
    /* Called if the archived logs lack some of the revisions after `after`, up to and including
     * `last`. Their net effect is visited next, as one change for each key, with the revision
     * `last`. One call of change_history_read has at most one gap. */
    enum err (*gap)(void *arg, int64_t after, int64_t last, struct err_ctx *ec);
    void *arg;
    /* Unless 0, only the changes up to this revision are needed, though some later ones may be
     * visited too. It must be at most change_history_live_start. */
    int64_t until;
};

/* Asks the store for its revision. The backups are not opened before they are needed. */
MUST_CHECK enum err change_history_open(const struct change_history_config *config,
                                        struct change_history **out, struct err_ctx *ec);
void change_history_close(struct change_history **p);

/* The store's revision at change_history_open. */
int64_t change_history_present(const struct change_history *p);
/* The revision after which the store itself had every change when change_history_open was called.
 * Earlier changes were compacted, and need the backups. */
int64_t change_history_live_start(const struct change_history *p);
/* The revision of the newest backup before `revision`, for a search that steps back in time.
 * ERR_END: there is none, and the error's text says which revisions are available. */
MUST_CHECK enum err change_history_earlier_start(struct change_history *p, int64_t revision,
                                                 int64_t *out, struct err_ctx *ec);
/* The revision that `text` names: a number, a time in RFC 3339, or an age such as 10m. Errors:
 * ERR_INVALID; ERR_END if the revision at that time is unknown, with a text that says which
 * revisions are available. */
MUST_CHECK enum err change_history_resolve(struct change_history *p, const char *text, int64_t *out,
                                           struct err_ctx *ec);
/* The revisions that "N" or "FIRST-LAST" names. ERR_INVALID. */
MUST_CHECK enum err change_history_parse_span(struct change_history *p, const char *text,
                                              int64_t *first, int64_t *last, struct err_ctx *ec);

/* Visit the changes after revision `after`, in the order of their revisions, at least up to
 * change_history_present or visit->until. ERR_END: neither the store nor the backups reach back that far, and the
 * text says what is available. ERR_COMPACTED: a compaction overtook the reading, and another call
 * may succeed. */
MUST_CHECK enum err change_history_read(struct change_history *p, int64_t after,
                                        const struct change_history_visitor *visit,
                                        struct err_ctx *ec);

#endif
