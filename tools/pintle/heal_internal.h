/* heal_internal.h - what the files of heal.h share.
 *
 * What        The struct, the names of its files in member/snap, and calls between the parts.
 * Callers     tools/pintle/heal*.c.
 * Thread      see the groups of fields.
 */
#ifndef TOOLS_PINTLE_HEAL_INTERNAL_H
#define TOOLS_PINTLE_HEAL_INTERNAL_H

#include "api/etcd/question_history.h"
#include "base/assert.h"
#include "base/mem.h"
#include "recovery/migrate/layout.h"
#include "tools/pintle/remote.h"
#include "tools/pintle/server.h"

#define HEAL_EVIDENCE LAYOUT_STORE ".damaged"  /* the last damaged store */
#define HEAL_REBUILDING "REBUILDING"           /* protects that file until the member is ready */
#define HEAL_KEPT LAYOUT_STORE ".kept-"        /* and a number: a sound store that was replaced */
#define HEAL_RESYNCED LAYOUT_STORE ".resynced" /* becomes the store at the next start */
#define HEAL_COPY_DIR "resync"                 /* where that file is built */
/* Without its store a member knows only its flags. These exist when --initial-cluster misleads. */
#define HEAL_PEERS "PEERS"
#define HEAL_ALONE "ALONE"

#define HEAL_DIGEST_PATH REMOTE_DIGEST_PATH
#define HEAL_RESYNC_PATH "/pintle/resync"

struct heal {
    struct server *server;
    void (*serve)(struct server *s);
    uint64_t digest_interval_ms; /* 0: off */
    uint64_t scrub_interval_ms;  /* 0: off */
    uint64_t scrub_bytes_per_s;
    bool scrub_has_limit; /* that rate is the user's; else a large store is read faster */
    bool flags_name_peers;
    int dir; /* member/snap */

    /* Main thread. */
    pid_t checker; /* 0: no check is under way */
    int checker_pipe;
    bool is_unchecked; /* the check was left out, because a saved index is expected to load */
    pthread_t threads[3];
    size_t n_threads;

    /* Guarded by `lock`, a leaf. */
    pthread_mutex_t lock;
    pthread_cond_t changed;
    bool stopping;
    size_t n_unanswered;

    /* The comparing thread. Other threads may still use what it has posted when it has ended. */
    bool aside;               /* clients are not let in */
    bool diverged;            /* LAYOUT_DIVERGED exists */
    int64_t doubted_revision; /* agreement below it confirms nothing */
    struct peer_question questions[ENGINE_CONF_MAX];
    struct question_type question_type;
    struct loop_item admit, give_up, initial_done;
    enum { INITIAL_AGREES, INITIAL_DIFFERS, INITIAL_NEEDS_HASHES } initial;
    struct member_op alarm, flush;

    /* Any thread. */
    _Atomic uint64_t offer_until_ms; /* a peer differs, and may fetch records until then */
    _Atomic bool answering;          /* a question of a resync */
    _Atomic bool beyond_repair;      /* was reported */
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

/* Damage has shown while running: restart, or only report it if nothing could repair it. */
void heal_damage(struct heal *h, enum repair_subject subject, const char *what);

/* --- heal_keep.c --- */

/* Rename the file `name`, if it exists, to a new HEAL_KEPT, and log its path. */
void heal_keep_sound(struct heal *h, const char *name);
/* Rename the store to HEAL_EVIDENCE. Only a damaged file is replaced. */
void heal_keep_damaged(struct heal *h, const char *reason);
/* Log the path of each kept store. */
void heal_report_kept(struct heal *h);
/* Make everything that is applied durable in the store. Comparing thread. After ERR_STOPPED it
 * must not be called again. */
MUST_CHECK enum err heal_commit_store(struct heal *h, struct err_ctx *ec);
/* ERR_NO_DISK: a second store would fill the disk. */
MUST_CHECK enum err heal_check_room(struct heal *h, struct err_ctx *ec);

/* --- heal_crash.c --- */

/* Begin or cease to restart in place after the report of a crash. */
void heal_catch_crashes(bool on);
/* The store is sound. If a crash has caused this restart, the process ends by its signal. */
void heal_resume_crash(const struct restart *restart, struct logger *log);

/* --- heal_peer.c --- */

/* Prepare h->questions[i]. */
void heal_question(struct heal *h, size_t i, uint64_t member, const char *path, struct slice body,
                   uint32_t timeout_ms);
/* Ask the first `n` questions and wait. false: the server is stopping; leave them alone. */
bool heal_ask(struct heal *h, size_t n);
/* Wait for h->n_unanswered calls of heal_answered, on any thread. false: the server is stopping. */
bool heal_wait(struct heal *h);
void heal_answered(struct heal *h);

/* --- heal_resync.c --- */

/* Build HEAL_RESYNCED with the help of `source`, and restart on it. Returns only a failure.
 * ERR_LOCKED: the source is not ready yet; ERR_STOPPED. */
enum err heal_resync(struct heal *h, uint64_t source, struct err_ctx *ec);
/* Remove an unfinished copy. */
void heal_discard_copy(struct heal *h);

/* --- the threads; the argument is the struct heal --- */

void *heal_scrub_main(void *arg);
void *heal_compare_main(void *arg);
/* Sets h->initial, and posts h->initial_done. It ends before the comparing thread begins. */
void *heal_initial_main(void *arg);

#endif
