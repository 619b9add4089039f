/* heal_internal.h - what the files of heal.h share.
 *
 * What        The struct, the names of its files in member/snap, and calls between the parts.
 * Callers     heal*.c in this folder.
 * Thread      see the groups of fields.
 */
#ifndef TOOLS_PINTLE_HEAL_HEAL_INTERNAL_H
#define TOOLS_PINTLE_HEAL_HEAL_INTERNAL_H

#include "api/etcd/question_history.h"
#include "base/assert.h"
#include "base/mem.h"
#include "recovery/migrate/layout.h"
#include "tools/pintle/remote.h"
#include "tools/pintle/server.h"

#define HEAL_EVIDENCE LAYOUT_STORE ".damaged" /* the last damaged store */
/* Exists from the moment a damaged store is set aside until the member is ready again. Meanwhile
 * HEAL_EVIDENCE is not replaced. */
#define HEAL_REBUILDING "REBUILDING"
/* Followed by a number, this names an undamaged store that a repair has replaced. */
#define HEAL_KEPT LAYOUT_STORE ".kept-"
#define HEAL_RESYNCED LAYOUT_STORE ".resynced" /* becomes the store at the next start */
#define HEAL_COPY_DIR "resync"                 /* where that file is built */
/* The member list is in the store, so a member whose store is lost can tell only from
 * --initial-cluster whether it has peers to rebuild it from. These files correct the flag when it
 * is out of date. PEERS means that there are other voters although the flag names none, and ALONE
 * the reverse. */
#define HEAL_PEERS "PEERS"
#define HEAL_ALONE "ALONE"

#define HEAL_DIGEST_PATH REMOTE_DIGEST_PATH
#define HEAL_WITH_TABLES "tables" /* as the body, this asks for the tables' digest too */
#define HEAL_RESYNC_PATH "/pintle/resync"

struct heal {
    struct server *server;
    void (*serve)(struct server *s);
    uint64_t digest_interval_ms; /* 0: off */
    uint64_t scrub_interval_ms;  /* 0: off */
    uint64_t scrub_bytes_per_s;
    bool scrub_has_limit; /* the user has set that rate; otherwise a large store is read faster */
    bool checks_first;    /* the InitialCorruptCheck is on */
    bool flags_name_peers;
    int dir; /* member/snap */

    /* Main thread. */
    pid_t checker; /* the child process that checks the store; 0: none */
    int checker_pipe;
    bool is_unchecked; /* the check was skipped, because a saved index is expected to load */
    pthread_t threads[3];
    size_t n_threads;

    /* Guarded by `lock`. No other lock is taken while it is held. */
    pthread_mutex_t lock;
    pthread_cond_t changed;
    bool stopping;
    size_t n_unanswered;

    /* These belong to the comparing thread. They are here and not on its stack, because other
     * threads may still use the items that it has posted after it has ended. */
    bool aside;    /* clients are kept out until a majority confirms the data */
    bool diverged; /* the file LAYOUT_DIVERGED exists */
    /* While clients are kept out, only an agreement at this revision and this applied index, or at
     * later ones, confirms the data. */
    int64_t doubted_revision;
    uint64_t doubted_index;
    struct peer_question questions[ENGINE_CONF_MAX];
    struct question_type question_type;
    struct loop_item admit, give_up, initial_done;
    enum { INITIAL_AGREES, INITIAL_DIFFERS, INITIAL_NEEDS_HASHES } initial;
    struct member_op alarm, flush;

    /* Any thread. */
    /* Until this time, peers may fetch records for a resync. It is set when a peer is seen to
     * differ. */
    _Atomic uint64_t offer_until_ms;
    _Atomic bool answering;     /* a peer's resync request is being answered */
    _Atomic bool beyond_repair; /* damage that cannot be repaired has been reported */
};

/* --- heal.c --- */

/* false: the server is stopping. */
bool heal_sleep(struct heal *h, uint64_t ms);
/* Is there a voter besides this member? */
bool heal_has_peers(const struct heal *h);
/* Bring HEAL_PEERS and HEAL_ALONE up to date. */
void heal_note_peers(struct heal *h);
/* Files in member/snap. Changes are durable on return; a failure restarts the process. */
bool heal_file_exists(const struct heal *h, const char *name);
void heal_file_mark(struct heal *h, const char *name, bool exists);
void heal_file_rename(struct heal *h, const char *from, const char *to);

/* --- heal_store.c --- */

/* Handle damage that was found while the member runs. The process restarts, so that the start can
 * repair it. If neither a peer nor the log could repair it, it is only reported. */
void heal_damage(struct heal *h, enum repair_subject subject, const char *what);

/* --- heal_keep.c --- */

/* Rename the file `name`, if it exists, to a new HEAL_KEPT, and log its path. */
void heal_keep_sound(struct heal *h, const char *name);
/* Rename the store to HEAL_EVIDENCE. An earlier file of that name is overwritten only if it is
 * damaged too. */
void heal_keep_damaged(struct heal *h, const char *reason);
/* Log the path of each kept store. */
void heal_report_kept(struct heal *h);
/* Make everything that is applied durable in the store. Comparing thread. After ERR_STOPPED it
 * must not be called again. */
MUST_CHECK enum err heal_commit_store(struct heal *h, struct err_ctx *ec);
/* Check that the disk has room for a second copy of the store. ERR_NO_DISK: it has not. */
MUST_CHECK enum err heal_check_room(struct heal *h, struct err_ctx *ec);

/* --- heal_crash.c --- */

/* Choose whether a crash restarts the process in place, once the crash report is written. */
void heal_catch_crashes(bool on);
/* Call this when the store has passed its check. If a crash caused this restart, the store was not
 * to blame, so the process now ends by that crash's signal. */
void heal_resume_crash(const struct restart *restart, struct logger *log);

/* --- heal_peer.c --- */

/* Prepare h->questions[i]. */
void heal_question(struct heal *h, size_t i, uint64_t member, const char *path, struct slice body,
                   uint32_t timeout_ms);
/* Send the first `n` of h->questions, and wait for their answers. Returns false if the server is
 * stopping. The questions may then still be in use, and must not be touched. */
bool heal_ask(struct heal *h, size_t n);
/* Wait for h->n_unanswered calls of heal_answered, on any thread. false: the server is stopping. */
bool heal_wait(struct heal *h);
void heal_answered(struct heal *h);

/* --- heal_resync.c --- */

/* Build the corrected store HEAL_RESYNCED with records from the member `source`, and restart the
 * process on it. It returns only after a failure. ERR_LOCKED: the source does not offer its records
 * yet. ERR_STOPPED: the server is stopping. */
enum err heal_resync(struct heal *h, uint64_t source, struct err_ctx *ec);
/* Remove an unfinished copy. */
void heal_discard_copy(struct heal *h);

/* --- the threads; the argument is the struct heal --- */

void *heal_scrub_main(void *arg);
void *heal_compare_main(void *arg);
/* Runs the InitialCorruptCheck with digests. It sets h->initial, posts h->initial_done and ends,
 * before the comparing thread begins. */
void *heal_initial_main(void *arg);

#endif
