/* draft.h - prepares the store of a new cluster offline, before any member serves it.
 *
 * What        A draft is a scratch store with an engine. For `up` it begins empty, for `restore` as
 *             a backup, and for `recover` as a copy of the host's own store. Its users and roles
 *             are changed by applying the same log entries as in a running cluster. So
 *             authentication is on, and revoked users are gone, before any client can connect.
 * Callers     up.c, restore.c.
 * Thread      main.
 * Errors      as in host.h.
 */
#ifndef TOOLS_PINTLE_UP_DRAFT_H
#define TOOLS_PINTLE_UP_DRAFT_H

#include "engine/auth.h"
#include "recovery/migrate/store_file.h"
#include "tools/pintle/up/host.h"

/* Stands for the history of a backup that was made while a member of etcd remained. */
#define UNNAMED_HISTORY "0000000000000000"

struct draft {
    const char *scratch;      /* a directory that is removed when the process ends */
    const char *store_dir;    /* inside `scratch`; holds the engine's store */
    struct store_file file;   /* the source from which that store is made */
    struct engine *engine;    /* owned; from draft_open on */
    const char *history;      /* name of the source's history; NULL: unknown */
    int64_t highest_revision; /* among all backups in the source's directory */
    const char *source;       /* for people, such as "the backups in DIR" */
};

/* Make the scratch directory: in the data directory, or for a dry run in $TMPDIR or /var/tmp. */
void draft_begin(struct host *h, struct draft *d);
/* Fill d->file from a directory of backups, a snapshot or a bucket, at the point that --to-revision
 * or --to-time asks for. Defined in draft_backups.c. */
void draft_read_backups(struct host *h, struct draft *d, const char *source);
/* Open an engine on a copy of d->file, or on an empty store if there is no such file. */
void draft_open(struct host *h, struct draft *d);
/* Applies a request as the next log entry, in the name of root. The request's own result is
 * ignored. A refusal, such as for adding a user that exists already, means that the store is in the
 * wanted state. */
void draft_apply(struct host *h, struct draft *d, Etcdserverpb__InternalRaftRequest request);
/* Raise the auth revision, and turn authentication off for the time being, so that even the user
 * root can be replaced. */
void draft_open_access(struct host *h, struct draft *d, uint64_t auth_revision);
/* Give the role root to the user root, and to `administrator` unless that is NULL, and turn
 * authentication on. A new user gets no password, so it can log in only with a certificate. */
void draft_enable_auth(struct host *h, struct draft *d, const char *administrator);

struct draft_edits {
    /* Client URLs of the old members. They replace the notes of the kind NOTE_GONE that the source
     * had. */
    const char *const *gone;
    const char *const *notes; /* further notes to add, as the whole names of their roles */
    /* The source's history is given up only as far as `notes` say. An undone restore has given up
     * more of it. */
    bool is_recovery;
    bool is_copy; /* the source's notes are deleted, and its history is not noted */
};
/* Write the notes, and build in h->swap.next the store and log of the only member of the cluster
 * `next`. With CAs of its own, that gets the user root and authentication. The store's revision is
 * raised to `revision`, unless that is 0. The draft is dropped afterwards. */
void draft_finish(struct host *h, struct draft *d, const struct draft_edits *edits,
                  const struct host_record *next, int64_t revision);
/* Give the draft up, and remove its files. */
void draft_drop(struct draft *d);
/* Returns a copy of h->record in which this host is the only member of a new cluster, with random
 * ids. */
struct host_record draft_new_record(struct host *h);

#endif
