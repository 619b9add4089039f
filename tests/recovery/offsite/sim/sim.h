/* sim.h - the world of offsite-sim: clusters that copy their backups to one bucket.
 *
 * What        The uploader, the spool, encryption and the restore are the real ones. The bucket,
 *             consensus and the backup thread are models.
 * Callers     the files of this folder. scenario.c draws the events, and judge.c has the claims.
 * Thread      one. Each job of an uploader is a coroutine.
 * Invariants  Times are true Unix times unless a comment names a clock.
 */
#ifndef TESTS_RECOVERY_OFFSITE_SIM_SIM_H
#define TESTS_RECOVERY_OFFSITE_SIM_SIM_H

#include <inttypes.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "engine/engine.h"
#include "recovery/backup/time_proof.h"
#include "recovery/offsite/uploader.h"
#include "tests/controllers/sim/seeds.h"
#include "tests/sim/random.h"

#define SECOND UINT64_C(1000)
#define MINUTE (60 * SECOND)
#define HOUR (60 * MINUTE)
#define DAY (24 * HOUR)
#define NOTICE_MS (15 * MINUTE + 18 * SECOND) /* within this, what others do must show */

#define ENTRIES_MAX 1024u
#define OBJECTS_MAX 8192u
#define MEMBERS_MAX 3u
#define CLUSTERS_MAX 4u
#define SIM_URL "s3://bucket"

/* --- clusters --- */

/* A new leader commits an empty entry, and a member announces its start. */
enum entry_kind { EMPTY, ANNOUNCEMENT, PUT };

struct entry {
    uint64_t term;
    enum entry_kind kind;
    uint64_t value; /* random, unless the entry is empty */
    int64_t revision;
    uint64_t acknowledged_ms;
    uint64_t lineage; /* a hash of this entry and all before it */
    uint64_t state;   /* a hash of all values so far */
};

struct retention_flags {
    uint64_t count, span_ms, n_days;
};

enum key { NO_KEY, FIRST_KEY, SECOND_KEY };

struct flags {
    struct retention_flags retention;
    enum key key;
    bool unencrypted;
};

struct job {
    struct sim_member *member;
    enum uploader_job kind;
    struct task_stack *stack; /* owned */
    uint64_t wake_ms, step_began_ms;
    bool is_in_step;
};

/* What ends when a member stops. */
struct process {
    struct uploader *uploader; /* owned */
    struct spool *spool;       /* NULL: the member is down */
    struct metrics *metrics;   /* owned */
    char span_text[24];
    uint64_t started_ms, tick_ms;
    bool has_announced, is_killed;
    struct offsite_report report;
    /* Of the backup thread. */
    uint64_t retry_ms, n_requests;
    uint64_t applied_ms; /* of the last entry, by its clock, even if that changed nothing */
    int64_t due_s, owed_s;
    bool has_gap, has_log;
    bool is_checking; /* the store has yet to apply the archive's last entry again */
    bool has_served;  /* at the last tick, so read barriers have succeeded since */
    struct time_point points[ENTRIES_MAX]; /* by index; zeroed for those of an earlier process */
};

/* What a start finds in the backup directory. */
struct archive {
    uint64_t last, mark;            /* of the newest log's last entry; a mark of 0 is unknown */
    struct time_point point;        /* the log's last one */
    struct spool_snapshot snapshot; /* the newest; without its path */
};

struct sim_member {
    struct cluster *cluster;
    char name[4];
    char *dir; /* owned */
    uint64_t id, applied;
    struct flags flags;
    bool is_cut_off;
    struct clock clock;
    int64_t skew_ms;
    uint64_t n_backups;            /* the number in the name of its newest local backup */
    int64_t saved_s;               /* of that backup, by its clock */
    uint64_t log_of[ENTRIES_MAX];  /* by index, the number of the local log that has the entry */
    struct offsite_history folder; /* that it has last reported */
    uint64_t moved_ms;             /* when it came there from another branch */
    struct archive archive;
    struct process run;
    struct job jobs[N_JOBS];
};

struct cluster {
    uint64_t history;
    struct entry log[ENTRIES_MAX]; /* by index */
    uint64_t commit;
    struct sim_member members[MEMBERS_MAX];
    struct sim_member *leader;
    uint32_t first_branch; /* the operator has removed the folders before it */
    bool is_secret;        /* it was restored from a bucket in which everything is encrypted */
    struct engine *engine; /* owned */
    struct bytes snapshot; /* packed, at the engine's index */
};

/* --- the bucket --- */

enum object_kind { SNAPSHOT = 1, PIECE = 2, POLICY = 4, ANY_KIND = 7 };

/* It stays in the model after its removal. */
struct object {
    struct offsite_name name;
    struct bytes content;
    int64_t modified_s; /* by the bucket's clock */
    bool is_present, is_whole;
    /* For the judge. */
    enum object_kind kind;
    struct offsite_object named;
    const struct sim_member *author;
    uint64_t author_id;
    struct flags flags; /* the author's */
    bool is_encrypted;
    uint64_t saved_ms, stored_ms;
    uint64_t lost_ms; /* when it ceased to be present and whole */
    /* Sets of member_bit. */
    unsigned heeded; /* its remover, and those whose policy that member could see */
    unsigned fools;  /* it is from a copy of their cluster, and they cannot tell */
};

enum trouble_kind {
    NO_TROUBLE,
    REFUSES_ALL,
    REFUSES_LISTINGS,
    REFUSES_UPLOADS,
    CLAIMS_EXISTENCE, /* 412 for a new name */
    DROPS_UPLOADS,    /* and answers 200 */
    CUTS_UPLOADS,
    LOSES_REPLIES,
    IS_SLOW,
    LOCKS_OBJECTS,
    N_TROUBLES
};

struct trouble {
    unsigned of_thousand, kinds;
    const struct sim_member *victim; /* NULL: all */
};

struct sim_bucket {
    struct object *objects[OBJECTS_MAX]; /* owned; by name */
    size_t n;
    struct trouble troubles[N_TROUBLES];
    uint64_t quota_bytes; /* 0: none */
    int64_t skew_ms;
    bool lists_backwards, overwrites;
};

/* --- the world --- */

struct saving {
    uint64_t named_ms, true_ms;
};

struct sim {
    uint64_t seed;
    struct rng rng;
    struct sim_result result;
    bool traces;
    struct arena *arena; /* owned */
    struct logger *log;  /* owned */
    char dir[64];
    uint64_t now_ms;
    uint64_t stirred_ms; /* of the last change, after which polls become ever rarer */
    uint64_t pause_ms;   /* the least time between polls */
    struct job *job;     /* that is running */
    /* Settings of all members. */
    const char *schedule;
    uint64_t interval_ms, survey_ms;
    const char *piece_interval;
    size_t n_members;
    struct cluster clusters[CLUSTERS_MAX];
    size_t n_clusters;
    struct cluster *live;  /* the one that the operator cares about */
    struct cluster *image; /* a copy of its disks that has not run */
    struct sim_bucket bucket;
    struct saving savings[OBJECTS_MAX];
    size_t n_savings;
    /* What has happened. */
    bool is_mild; /* nothing but writes so far */
    bool was_damaged, member_clock_jumped, bucket_clock_jumped;
    uint64_t skew_ms_max; /* the furthest that a member's clock has been from the true time */
};

/* Global, because s3_open has no argument that could lead to it. */
extern struct sim sim;

static inline uint64_t below(uint64_t n)
{
    return rng_below(&sim.rng, n);
}

static inline bool one_in(uint64_t n)
{
    return below(n) == 0;
}

static inline bool is_up(const struct sim_member *m)
{
    return m->run.spool != NULL;
}

static inline unsigned member_bit(const struct sim_member *m)
{
    return 1u << ((m->cluster - sim.clusters) * MEMBERS_MAX + (m - m->cluster->members));
}

static inline bool is_sound(const struct object *o)
{
    return o->is_present && o->is_whole;
}

#define EACH_MEMBER(m, c)                                                                          \
    for (struct sim_member * (m) = (c)->members; (m) < (c)->members + sim.n_members; (m)++)
#define EACH_CLUSTER(c)                                                                            \
    for (struct cluster * (c) = sim.clusters; (c) < sim.clusters + sim.n_clusters; (c)++)

/* events.c */
struct retention_flags events_draw_retention(void);
void events_write(unsigned n);
/* Let the schedule come due `n` times, with writes in between. */
void events_age(unsigned n);
void events_restart_all(struct cluster *c, struct flags flags);
/* Draw one of the events whose bit is set in `allowed`. */
void events_draw(uint64_t allowed);
/* End the faults of the bucket, the network and the machines. */
void events_heal(void);

/* world.c */
void world_open(uint64_t seed);
void world_close(void);
/* Note a change in the digest and the trace. */
void world_note(const char *format, ...) PRINTF_LIKE(1, 2);
void world_violate(const char *claim, const char *format, ...) PRINTF_LIKE(2, 3);
void world_pass(uint64_t ms);
/* Suspend all machines for that long, which costs no steps. */
void world_skip(uint64_t ms);

/* cluster.c */
/* Its members are down. It begins with the log of `origin` up to `index`, and with its flags. */
struct cluster *cluster_add(const struct cluster *origin, uint64_t index);
/* An image of all disks. */
struct cluster *cluster_copy(const struct cluster *origin, bool with_backups);
void cluster_close(struct cluster *c);
bool cluster_serves(const struct sim_member *m);
/* Elect a leader if there is none that works, or if `is_forced`. */
void cluster_elect(struct cluster *c, bool is_forced);
/* Without a leader, nothing happens. */
void cluster_commit(struct cluster *c, enum entry_kind kind);
struct buf *cluster_entry_data(const struct entry *entry);
uint64_t cluster_hash(uint64_t so_far, uint64_t value);
struct slice cluster_snapshot(struct cluster *c);

/* member.c */
uint64_t member_wall_ms(const struct sim_member *m);
void member_boot(struct sim_member *m);
void member_halt(struct sim_member *m, bool is_clean);
void member_each_second(struct sim_member *m);
void job_resume(struct job *job);
/* Suspend the running job. */
void job_wait(uint64_t ms);

/* archiver.c */
void archiver_start(struct sim_member *m);
/* The member applies all committed entries. */
void archiver_catch_up(struct sim_member *m);
/* A snapshot from the leader takes the member past entries that it cannot archive. */
void archiver_skip_ahead(struct sim_member *m);
void archiver_flush(struct sim_member *m);
void archiver_tick(struct sim_member *m);

/* bucket.c */
/* Takes `content`. */
struct object *bucket_store(const struct sim_member *author, const char *name,
                            struct bytes *content);
void bucket_remove(struct object *o);
void bucket_cut(struct object *o);
uint64_t bucket_bytes(void);

/* restore.c */
const char *restore_recipient(enum key key);
/* The real restore must give the cluster's state at that revision. */
void restore_check(const struct cluster *c, struct offsite_history folder, int64_t revision,
                   bool as_latest);
/* The real restore must give the cluster's state at that time, within the tolerance. Unless the time
 * `is_reported`, it may refuse. */
void restore_check_time(const struct cluster *c, struct offsite_history folder, uint64_t time_ms,
                        bool is_reported);

/* truth.c */
struct snapshot_count {
    uint64_t n_scheduled, n_others;
    int64_t due_s;
};
/* Whether the count of the retention keeps the snapshot. Call it for each one, newest first. */
bool truth_count_keeps(struct snapshot_count *count, const struct object *snapshot,
                       uint64_t retention);
#define SNAPSHOTS_MAX 512u
/* What a folder can restore of one cluster. */
struct truth {
    bool restores[ENTRIES_MAX + 1];                /* by revision */
    const struct object *snapshots[SNAPSHOTS_MAX]; /* oldest first */
    size_t n_snapshots;
    bool has_last_entry;
};
/* Whether the cluster has committed all that the object holds. */
bool truth_is_own(const struct cluster *c, const struct object *o);
bool truth_seems_own(const struct sim_member *m, const struct object *o);
/* Harm that others have done since `known_ms` is left out. */
void truth_find(const struct sim_member *m, struct offsite_history folder, uint64_t known_ms,
                struct truth *out);
/* The oldest revision from which on the retention keeps every one. */
int64_t truth_promised_from(const struct truth *t, const struct retention_flags *r);
bool truth_promises_snapshot(const struct truth *t, const struct retention_flags *r,
                             const struct object *snapshot);
uint64_t truth_span_ms(const struct retention_flags *r);

/* judge.c */
bool judge_is_fooled(const struct sim_member *m);
void judge_upload(const struct sim_member *m, const struct object *o);
void judge_removal(const struct sim_member *m, struct object *o);
void judge_report(struct sim_member *m);
void judge_reports(void);
/* Restore one of the points that the member reports. */
void judge_sample(struct sim_member *m);
/* These return what is still amiss, or NULL. */
const char *judge_currency(struct cluster *c);
/* Snapshots that were stored after `by_ms` need not have expired others yet. */
const char *judge_size(const struct cluster *c, uint64_t by_ms);

#endif
