/* backup.c - the backup thread's loop, which decides when to save a snapshot.
 *
 * A read barrier before each snapshot confirms that the member is up to date. If the barrier fails,
 * the snapshot is still saved, since it may be the cluster's last copy. It is then labelled as
 * unconfirmed, and counts as a failure.
 */
#include "recovery/backup/backup.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/condition.h"
#include "base/mem.h"
#include "base/thread.h"
#include "raft/member/log_keep.h"
#include "recovery/backup/backup_internal.h"

#define RETRY_MS 30000u
#define BARRIER_TRIES 2u /* a change of leader fails the barrier, so it is tried again */
/* The thread counts as hung after the schedule's interval without progress, within these bounds. */
#define HUNG_TICKS_MIN 10
#define HUNG_TICKS_MAX 60
#define CLEANING_S 5
#define SCHEDULE_BYTES_MAX ((size_t)64 << 20)

void backup_set_error(struct backup *b, const struct err_ctx *ec)
{
    pthread_mutex_lock(&b->lock);
    b->error = ec != NULL ? *ec : (struct err_ctx){0};
    gauge_set(b->failing, ec != NULL);
    pthread_mutex_unlock(&b->lock);
}

void backup_count_failure(struct backup *b, const struct err_ctx *ec)
{
    backup_set_error(b, ec);
    counter_add(b->failures, 1);
}

void backup_report_failure(struct backup *b, const struct err_ctx *ec)
{
    backup_count_failure(b, ec);
    log_error(b->config.log, "scheduled backup failed", F_STR("error", ec->text));
}

/* --- waiting --- */

/* Sleeps for one tick, or until another thread wakes this one. */
static void doze(struct backup *b)
{
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec += BACKUP_TICK_MS / 1000;
    pthread_mutex_lock(&b->lock);
    if (!b->stopping && !b->answered && !b->is_behind) {
        (void)pthread_cond_timedwait(&b->wake, &b->lock, &until);
    }
    pthread_mutex_unlock(&b->lock);
}

bool backup_keep_pace(void *arg)
{
    struct backup *b = arg;
    b->n_steps++;
    backup_archive(b, false);
    return !b->stopping;
}

bool backup_keep_pace_in_catalog(void *arg)
{
    struct backup *b = arg;
    b->is_in_catalog = true;
    bool goes_on = backup_keep_pace(b);
    b->is_in_catalog = false;
    return goes_on;
}

static void announce(struct backup *b, atomic_bool *flag)
{
    pthread_mutex_lock(&b->lock);
    *flag = true;
    pthread_cond_signal(&b->wake);
    pthread_mutex_unlock(&b->lock);
}

static void on_answered(struct member_op *op)
{
    struct backup *b = CONTAINER_OF(op, struct backup, op);
    announce(b, &b->answered);
}

/* The wait does not count as progress, so that backup_tick also reports a member that hangs on its
 * own disk. */
enum err backup_ask_member(struct backup *b, enum member_op_kind kind)
{
    b->op = (struct member_op){.kind = kind, .done = on_answered};
    enum err e = member_submit(b->member, &b->op);
    while (e == OK && !atomic_exchange(&b->answered, false)) {
        doze(b);
        backup_archive(b, false);
        e = b->stopping ? ERR_STOPPED : OK;
    }
    b->n_steps++;
    return e == OK ? b->op.err : e;
}

/* --- when to save a snapshot --- */

/* A read barrier. OK: the member has applied every write that the cluster has acknowledged so
 * far. */
static enum err confirm(struct backup *b, struct err_ctx *ec)
{
    enum err e = ERR_LEADER_CHANGED;
    for (unsigned i = 0; i < BARRIER_TRIES && e == ERR_LEADER_CHANGED; i++) {
        e = backup_ask_member(b, MEMBER_READ_INDEX);
    }
    return e == OK
               ? OK
               : err_set(ec, e, "no quorum has confirmed that this member's data is current: %s",
                         err_text(e));
}

/* The backups that are due and have not been made yet. */
struct debt {
    bool scheduled; /* a confirmed backup for the schedule */
    bool confirmed; /* a confirmed backup of any kind; retried every RETRY_MS */
    bool copy;      /* a snapshot, even if it is unconfirmed */
    int64_t due_s;  /* the time in the schedule at which it fell due; 0: it is not scheduled */
};

/* Whether the promised log needs a new snapshot to begin with, or the newest backup is gone. */
static bool lacks_backup(const struct backup *b)
{
    return (b->config.archives_log && b->log.files[PREVIOUS].file == NULL) || b->watch.is_lost;
}

/* Whether the archived log has used its share of the budget. */
static bool is_log_full(struct backup *b)
{
    const struct open_log *log = &b->log.files[PREVIOUS];
    if (!b->config.archives_log || log->file == NULL || b->config.folder.retention == 0) {
        return false;
    }
    return log->bytes >= backup_room_budget(b).log_bytes;
}

/* Makes one attempt to pay `debt`. Without a quorum it saves one unconfirmed snapshot. A retry that
 * again finds no quorum saves no second one, unless there is no usable backup. */
static void back_up(struct backup *b, struct debt *debt)
{
    struct err_ctx ec = {{0}};
    uint64_t began_ms = wall_ms();
    enum err e = confirm(b, &ec);
    if (e == ERR_STOPPED) {
        return;
    }
    enum backup_kind kind = e != OK           ? BACKUP_UNCONFIRMED
                            : debt->scheduled ? BACKUP_SCHEDULED
                                              : BACKUP_EXTRA;
    debt->confirmed = true;
    if (e != OK) {
        backup_report_failure(b, &ec);
    }
    if (e != OK && !debt->copy && !lacks_backup(b)) {
        return;
    }
    if (!backup_log_settle(b, kind != BACKUP_UNCONFIRMED)) {
        return;
    }
    b->saving.due_s = debt->due_s;
    b->saving.n_requests = b->config.spool != NULL ? spool_n_requests(b->config.spool) : 0;
    e = backup_save(b, kind, began_ms, &ec);
    if (e == OK && kind != BACKUP_UNCONFIRMED) {
        *debt = (struct debt){0};
        b->wants_snapshot = false;
    }
    debt->copy = e != OK;
    if (e != OK && e != ERR_STOPPED) {
        backup_report_failure(b, &ec);
    }
}

/* Whether the attachment is available. A Kubernetes server has none just after its start. */
static bool can_attach(struct backup *b, struct err_ctx *ec)
{
    struct bytes content = {0};
    bool can =
        b->config.attach == NULL || b->config.attach(b->config.attach_arg, &content, ec) == OK;
    bytes_deinit(&content);
    return can;
}

/* Saves an extra snapshot, which begins a new undo log. If there is no quorum or no attachment yet,
 * it does nothing, and the next tick tries again. */
static void begin_undo_log(struct backup *b)
{
    struct err_ctx ec = {{0}};
    if (!can_attach(b, &ec) || confirm(b, &ec) != OK) {
        return;
    }
    b->undo.n_extra++;
    b->undo.saved_ms = now_ms();
    b->undo.is_saving = true;
    enum err e = backup_save(b, BACKUP_EXTRA, wall_ms(), &ec);
    b->undo.is_saving = false;
    if (e != OK && e != ERR_STOPPED) {
        log_warn(b->config.log, "cannot begin an undo log", F_STR("error", ec.text));
    }
}

/* Reads the backup directory at the start. Returns when the next backup is due, which is in the
 * past if the member was down at a scheduled time. */
static int64_t open_folder(struct backup *b, struct debt *debt)
{
    int64_t began_s = retention_began_s(b->config.store_dir);
    b->log.is_busy = true; /* archiving would move the cursor before the log is resumed */
    retention_open(&b->retention, (struct packed_pace){backup_keep_pace_in_catalog, b});
    b->undo.n_extra = backup_undo_trim(b, 0).n_extra;
    b->undo.saved_ms = now_ms();
    b->scrub.pass_ms = now_ms() + b->config.scrub_interval_ms;
    const struct catalog_entry *newest = retention_newest(&b->retention);
    if (newest != NULL && catalog_has_snapshot(newest)) {
        backup_room_sample(b, (uint64_t)newest->file.st_size, false);
        debt->confirmed = newest->label.unconfirmed;
    }
    backup_log_resume(b);
    b->log.is_busy = false;
    backup_archive(b, false);
    backup_watch(b, true);
    int64_t since_s = b->watch.last_success_s != 0 ? b->watch.last_success_s : began_s;
    return backup_schedule_next(&b->schedule, since_s != 0 ? since_s : (int64_t)(wall_ms() / 1000));
}

static void *run(void *arg)
{
    struct backup *b = arg;
    struct debt debt = {0};
    int64_t due_s = open_folder(b, &debt);
    uint64_t retry_ms = 0; /* also the earliest time of the next extra snapshot */
    while (!b->stopping) {
        int64_t now_s = (int64_t)(wall_ms() / 1000);
        bool due = now_s >= due_s;
        debt = due ? (struct debt){.scheduled = true, .copy = true, .due_s = due_s} : debt;
        due_s = backup_schedule_next(&b->schedule, now_s);
        if (atomic_exchange(&b->is_requested, false)) {
            due = debt.copy = true;
        }
        /* A full log does not wait for the pause after a snapshot, unless that one has failed. */
        due = due || (!debt.confirmed && is_log_full(b));
        if (b->config.spool != NULL) {
            debt.confirmed = debt.confirmed || spool_is_asked(b->config.spool);
            spool_sweep(b->config.spool, now_ms());
        }
        /* A frame that is still pending waits for room, which only a new snapshot can make. */
        bool wants =
            debt.confirmed || b->wants_snapshot || lacks_backup(b) || b->log.pending.len > 0;
        if (due || (wants && now_ms() >= retry_ms)) {
            back_up(b, &debt);
            b->watch.has_tried = b->watch.report.n_backups == 0;
            retry_ms = now_ms() + RETRY_MS;
        }
        if (backup_undo_tend(b) && !debt.confirmed) {
            begin_undo_log(b);
        }
        backup_scrub(b);
        doze(b);
        backup_archive(b, false);
        backup_watch(b, false);
        b->n_steps++;
    }
    backup_archive(b, true);
    backup_log_close(b, PREVIOUS);
    backup_scrub_close(b);
    return NULL;
}

/* --- lifecycle --- */

static const char *read_schedule(struct backup *b)
{
    const char *error = backup_schedule_parse(b->arena, b->config.schedule, &b->schedule);
    bool never = error == NULL &&
                 backup_schedule_next(&b->schedule, (int64_t)(wall_ms() / 1000)) == CRON_NEVER;
    return never ? "that day never comes" : error;
}

/* A copy of the folder's description, for a thread that may outlive the backup. */
struct cleaning {
    struct file_path path;
    char member[NAME_MAX + 1];
};

static void *run_cleaning(void *arg)
{
    struct cleaning *c = arg;
    backup_drop_unfinished(&(struct backup_folder){.path = c->path.text, .member = c->member});
    free(c);
    return NULL;
}

/* The member may need the disk space of an unfinished backup to start. But the backup disk may
 * hang, so the start waits for only CLEANING_S. */
static void drop_unfinished_early(const struct backup_folder *folder)
{
    struct cleaning *c = xalloc(sizeof(*c));
    (void)snprintf(c->path.text, sizeof(c->path.text), "%s", folder->path);
    (void)snprintf(c->member, sizeof(c->member), "%s", folder->member);
    pthread_t thread;
    thread_start(&thread, "backup-cleaning", run_cleaning, c);
    struct timespec until;
    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += CLEANING_S;
    if (pthread_timedjoin_np(thread, NULL, &until) != 0) {
        ASSERT(pthread_detach(thread) == 0);
    }
}

enum err backup_create(const struct backup_config *config, struct backup **out, struct err_ctx *ec)
{
    if (config->schedule[0] == '\0') {
        return config->archives_log
                   ? err_set(ec, ERR_INVALID, "--snapshot-archive-log needs --snapshot-schedule")
                   : OK;
    }
    if (strchr(config->folder.member, '/') != NULL) {
        return err_set(ec, ERR_INVALID, "--snapshot-schedule needs a --name without a slash");
    }
    struct backup *b = xalloc(sizeof(*b));
    *b = (struct backup){
        .config = *config,
        .arena = arena_create(0, SCHEDULE_BYTES_MAX),
        .last_success =
            metrics_gauge(config->metrics, "pintle_backup_last_success_timestamp_seconds",
                          "When the last confirmed snapshot was begun; 0: there is none.", NULL),
        .failing =
            metrics_gauge(config->metrics, "pintle_backup_failing",
                          "1 from a failure of a backup until the next confirmed snapshot.", NULL),
        .failures = metrics_counter(
            config->metrics, "pintle_backup_failures_total",
            "Snapshots and archive writes that failed, hung or were not confirmed.", NULL),
        .lock = PTHREAD_MUTEX_INITIALIZER,
    };
    condition_init(&b->wake);
    const char *error = read_schedule(b);
    if (error != NULL) {
        enum err e = err_set(ec, ERR_INVALID, BACKUP_SCHEDULE_USAGE ": %s", error);
        backup_destroy(&b);
        return e;
    }
    drop_unfinished_early(&config->folder);
    *out = b;
    return OK;
}

static struct archiver_state state_of(const struct engine *engine)
{
    return (struct archiver_state){engine_applied_index(engine), engine_applied_term(engine),
                                   engine_revision(engine), false, false};
}

void backup_attach(struct backup *b, struct member *member)
{
    if (b == NULL) {
        return;
    }
    b->member = member;
    b->opened_index = engine_applied_index(member_engine(member));
    if (b->config.archives_log || b->config.keeps_undo_log) {
        b->archiver = archiver_create(vfs_real(), b->config.wal_dir,
                                      state_of(member_engine(member)), wall_ms() + 1);
        member_keep_log(member, LOG_KEEP_ALL); /* until the thread knows where the archive ends */
    }
}

void backup_start(struct backup *b)
{
    if (b != NULL && !b->is_started) {
        struct engine *engine = member_engine(b->member);
        b->is_started = true;
        b->retention = (struct retention){.folder = &b->config.folder,
                                          .store_dir = b->config.store_dir,
                                          .log = b->config.log,
                                          .engine = engine,
                                          .start_index = engine_applied_index(engine),
                                          .start_revision = engine_revision(engine),
                                          .expects_attachment = b->config.attach != NULL,
                                          .member_id = member_id(b->member)};
        thread_start(&b->thread, "backup", run, b);
    }
}

/* Ticks are counted, not seconds, so a process that was paused does not seem hung. */
void backup_tick(struct backup *b)
{
    uint64_t n_steps = b->n_steps;
    b->n_idle_ticks = n_steps == b->n_steps_seen ? b->n_idle_ticks + 1 : 0;
    b->n_steps_seen = n_steps;
    int64_t every_s = b->schedule.every_s;
    int64_t limit = every_s == 0 || every_s > HUNG_TICKS_MAX ? HUNG_TICKS_MAX
                    : every_s < HUNG_TICKS_MIN               ? HUNG_TICKS_MIN
                                                             : every_s;
    if (b->n_idle_ticks > 0 && b->n_idle_ticks % limit == 0) {
        struct err_ctx ec;
        (void)err_set(&ec, ERR_TIMEOUT,
                      "it has hung for %" PRId64 " seconds: check the disks of %s and of the store",
                      b->n_idle_ticks * BACKUP_TICK_MS / 1000, b->config.folder.path);
        backup_report_failure(b, &ec);
        b->wants_snapshot = true;
        pthread_mutex_lock(&b->lock);
        b->report.is_known = false;
        pthread_mutex_unlock(&b->lock);
    }
}

struct err_ctx backup_error(struct backup *b)
{
    pthread_mutex_lock(&b->lock);
    const struct err_ctx error = b->error;
    pthread_mutex_unlock(&b->lock);
    return error;
}

struct backup_report backup_report(struct backup *b)
{
    pthread_mutex_lock(&b->lock);
    struct backup_report report = b->report;
    pthread_mutex_unlock(&b->lock);
    report.directory = b->config.folder.path;
    return report;
}

void backup_applied(struct backup *b, const struct raft_entry *entry, int64_t revision,
                    bool was_current)
{
    if (b == NULL || b->archiver == NULL) {
        return;
    }
    const struct archiver_state state = {entry->index, entry->term, revision, was_current,
                                         member_entry_is_inert(entry)};
    if (archiver_applied(b->archiver, state, buf_slice(entry->data).len, wall_ms() + 1)) {
        announce(b, &b->is_behind);
    }
}

void backup_confirmed(struct backup *b, uint64_t age_ms)
{
    if (b != NULL && b->archiver != NULL) {
        /* A snapshot from the leader changes the store without an entry. */
        (void)archiver_applied(b->archiver, state_of(member_engine(b->member)), 0, wall_ms() + 1);
        archiver_confirmed(b->archiver, wall_ms() - age_ms);
    }
}

void backup_request(struct backup *b)
{
    if (b != NULL && b->config.spool != NULL) {
        spool_request(b->config.spool);
        announce(b, &b->is_requested);
    }
}

void backup_stop(struct backup *b)
{
    if (b != NULL && b->is_started) {
        announce(b, &b->stopping);
        ASSERT(pthread_join(b->thread, NULL) == 0);
    }
}

void backup_destroy(struct backup **b)
{
    if (*b != NULL) {
        retention_close(&(*b)->retention);
        archiver_destroy(&(*b)->archiver);
        time_proof_deinit(&(*b)->watch.restorable.proof);
        arena_destroy(&(*b)->arena);
        free(*b);
        *b = NULL;
    }
}
