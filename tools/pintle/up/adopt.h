/* adopt.h - the parts of `pintle up --adopt`.
 *
 * What        The *old member* is the etcd, or the Pintle that was set up by hand, whose place the
 *             service takes. README.md has the order of the steps, and why each is safe.
 * Callers     the files adopt*.c.
 * Thread      main.
 * Errors      as in host.h.
 */
#ifndef TOOLS_PINTLE_UP_ADOPT_H
#define TOOLS_PINTLE_UP_ADOPT_H

#include "tools/pintle/up/ask.h"

#define ADOPT_COMMAND "sudo pintle up --adopt"
/* A purge of this package deletes /var/lib/etcd and the user etcd. */
#define ADOPT_PACKAGE "etcd-server"

/* What a later command must know of the old member. It is the content of HOST_ADOPTED. */
struct old_unit {
    const char *name;
    bool is_etcd;
    bool holds_package; /* the adoption has put ADOPT_PACKAGE on hold */
    int64_t quota_bytes;
};

/* The old member's process. */
struct old_process {
    pid_t pid;
    const char *unit, *directory; /* the working directory */
    const char *store;            /* the file that it has open */
    const char *const *words, *const *variables;
    const char *const *groups;
    struct file_owner user;
    int64_t started_ms; /* by the wall clock */
};

/* The cluster, as this host's member lists it. */
struct adopt_cluster {
    struct target cluster;
    const struct known_member *self;
    const char *const *etcds;     /* the names of the other members that are not known as Pintle */
    const struct answer *pintles; /* the status of the others; a NULL url ends the list */
    uint64_t successor_id;        /* a ready voter that can lead, Pintle if possible; or 0 */
};

/* --- adopt_cluster.c --- */

/* Fails unless the member answers an administrator, and has a leader. */
struct adopt_cluster adopt_survey(struct host *h);
/* Fails if the cluster could bear the member's stop, but cannot now. With fewer voters it never can. */
void adopt_check_quorum(struct host *h, const struct adopt_cluster *s);
/* Ends the plan. Returns whether to carry it out. */
bool adopt_confirm(struct host *h, const struct adopt_cluster *s, const char *how_long);
/* Wait until no other host is at this step. Then check the quorum again, since the plan may be
 * minutes old, and hand the leadership over. Returns the new survey. */
struct adopt_cluster adopt_prepare_stop(struct host *h, const struct known_member *members);
/* Let the next host go on. It does nothing while this host's member is down. */
void adopt_end_turn(struct host *h);
/* The survey of a running member, or NULL. One that is down costs its cluster nothing more. */
const struct adopt_cluster *adopt_survey_if_up(struct host *h);

/* --- adopt_undo.c --- */

/* For h->on_failure. A member that has served may only be waiting for its peers, so it stays. */
void adopt_undo_after_failure(struct host *h);
/* Carry out --undo. Unless `is_switched`, it only removes what an interrupted command has left. */
void adopt_undo(struct host *h, struct old_unit unit, bool is_switched);

/* --- adopt_process.c --- */

/* Find this host's one running member, or that of --unit. It must be a service of its own. */
struct old_process adopt_find_process(struct host *h);

/* --- adopt_settings.c --- */

/* The settings with which the service does what the process does, as far as clients can tell. */
const char *const *adopt_read_settings(struct host *h, const struct old_process *old);

/* --- adopt_preflight.c --- */

/* Run the preflight on a snapshot of the etcd at `url`, and fail unless it is ready. Returns the
 * quota that the converted store needs, or 0 if `quota_bytes` leaves it room. */
int64_t adopt_preflight(struct host *h, const struct old_process *old, const char *url,
                        int64_t quota_bytes);

/* --- adopt_units.c --- */

/* The drop-in with which HOST_UNIT runs as the old unit did. */
const char *adopt_drop_in(struct host *h, const struct old_process *old);
/* Whether a purge of ADOPT_PACKAGE would delete the data directory. */
bool adopt_is_in_package(const struct host *h);
/* Whether this adoption is the one to hold that package. An operator's own hold must outlast --undo. */
bool adopt_needs_hold(struct host *h);
/* The content of HOST_ADOPTED or HOST_ADOPTING. Its name is NULL if there is no such file. */
struct old_unit adopt_read_unit(struct host *h, const char *path);
/* Write the drop-ins and HOST_ADOPTING. The old member stays the one that a boot would start. */
void adopt_prepare_units(struct host *h, const struct old_process *old, struct old_unit unit);
/* Make the service the one that may start, or else the old unit. In the first case it stops the old
 * member beforehand, so that nothing can start the service beside it. */
void adopt_switch(struct host *h, struct old_unit unit, bool to_service);
/* Units that require the old one are the store's clients, and go on running. */
void adopt_stop_old_unit(struct host *h, struct old_unit unit);
/* `verb` is "enable" or "disable". The change is durable. */
void adopt_set_enabled(struct host *h, const char *verb, const char *unit);
/* After adopt_switch back to the old unit: remove all that the adoption has written, and start that
 * unit. HOST_ADOPTING goes last, so that an interrupted command is recognized. */
void adopt_remove_files(struct host *h, struct old_unit unit);

#endif
