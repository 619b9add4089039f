/* restore.h - what the parts of `pintle restore` and `pintle recover` share.
 *
 * What        A struct restore lasts for one run of either command, from its plan to the new store.
 * Callers     restore*.c.
 * Thread      main.
 * Errors      as in host.h.
 */
#ifndef TOOLS_PINTLE_UP_RESTORE_H
#define TOOLS_PINTLE_UP_RESTORE_H

#include "tools/pintle/state/access_memory.h"
#include "tools/pintle/up/draft.h"

struct restore {
    const char *command; /* the command and the arguments that choose its source */
    struct host_record invitation;
    bool has_invitation;
    bool has_new_cas; /* or, with the operator's certificates, a new name */
    bool is_foreign; /* the source is a snapshot that `up` did not make, and the CAs are Pintle's */
    /* With the operator's certificates: the source has no name, and lists no known member. */
    bool is_stranger;
    const char *const *member_ids; /* in hex, of all lists that restore_add_members has seen */
    const char *const *peer_urls;  /* those in `old` that stand for a client URL on loopback */
    struct local_data data;
    const char *const *peer_notes; /* of the kind NOTE_GONE_PEER, for the members in `old` */
    struct draft draft;
    const char *backups; /* where the source was read from; NULL for `recover` */
    struct access backup_access, other_access; /* the two states that the plan compares */
    struct old_member *old;
    uint64_t began_ms;     /* when `pintle restore` was started; 0 for `pintle recover` */
    struct given_up taken; /* the source's history, and how far the draft has it */
    bool may_lack_writes;  /* the source is a store under repair, whose position proves nothing */
    bool is_copy; /* --copy: the new cluster takes nothing but the data from the original */
};

/* --- restore_copy.c --- */

/* Forget all of the invitation. Returns the URL of its bucket, or "". */
const char *restore_begin_copy(struct host *h, struct restore *r);
/* Fail if the copy would replace a member, or write where other backups are kept, or if the clients
 * of its original could take it for a member. */
void restore_check_copy(struct host *h, const struct restore *r);

/* --- restore_operators.c --- */

/* Returns true if the host has or brings the operator's certificates and no invitation. It has then
 * set h->cas. */
bool restore_choose_name(struct host *h, struct restore *r);
/* A host that knows no name of its cluster takes the one in `noted`, the notes of the kind NOTE_CA. */
void restore_take_name(struct host *h, struct restore *r, const char *const *noted);
/* Set r->is_stranger, and give the open draft a history if it has none. */
void restore_place_source(struct host *h, struct restore *r);
/* With `is_on`, turn the draft's authentication on again, or fail. No user is added. */
void restore_keep_switch(struct host *h, struct restore *r, bool is_on);
/* Warn if the restored cluster will not take h->admin for an administrator. */
void restore_check_admin(struct host *h, const struct restore *r);

/* --- restore_old.c --- */

void restore_add_old(struct host *h, struct restore *r, const char *name, const char *url);
void restore_add_members(struct host *h, struct restore *r, const struct known_member *members);
bool restore_knows_member(struct host *h, const struct restore *r, uint64_t id);
/* The client URLs of the old members. */
const char *const *restore_old_urls(struct host *h, const struct restore *r);
void restore_print_old(struct host *h, struct restore *r);
/* Returns the notes by which the cluster `next` tells the old ones that it has replaced them. */
const char *const *restore_succeed(struct host *h, struct restore *r,
                                   const struct host_record *next);
/* With --apply, the command listens at the host's client port from before it checks the old members
 * until its member starts. Of two commands that run at once, at least one then finds the other. */
void restore_refuse_unless_gone(struct host *h, struct restore *r);

/* --- restore_newest.c --- */

/* The newest state among the backup, the host's memory, its store and the end of the backups. Its
 * `revision` is the highest of them all. Its `order` is 0 if none is of this cluster. */
struct access restore_find_newest(struct host *h, const struct restore *r,
                                  const struct access *backup, const struct access *memory);

/* --- shared.c --- */

/* Compute h->settings and h->shared from the newest note of the draft, the host and the invitation. */
void restore_choose_shared(struct host *h, const struct restore *r);
void restore_print_shared(struct host *h);

/* --- restore_access.c --- */

/* Gives the draft the newest users, roles and notes. With --backup-access, or from a snapshot that
 * `up` did not make, it keeps its own users and roles, and gets only the notes. */
void restore_keep_access(struct host *h, struct restore *r);
void restore_print_users(struct host *h, const struct restore *r);
void restore_check_cas(struct host *h, struct restore *r, const char *const *noted);
void restore_choose_cas(struct host *h, struct restore *r);

#endif
