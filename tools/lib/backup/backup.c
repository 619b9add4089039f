/* backup.c - the backup thread.
 *
 * A snapshot's log is opened before the store is flushed, so it has every entry behind the snapshot.
 * Until the snapshot is complete, entries also go to the previous log: a failure leaves no gap.
 */
#include "tools/lib/backup/backup.h"

#include <fcntl.h>
#include <openssl/evp.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/cron.h"
#include "base/mem.h"
#include "raft/member/space.h"
#include "tools/lib/backup/archive.h"
#include "tools/lib/backup/attachment.h"
#include "tools/lib/backup/retention.h"

#define TICK_MS 1000u
#define RETRY_MS 30000u
#define PIECE_BYTES ARCHIVE_PIECE_BYTES
#define GROWTH_SHARE 32u /* the store may grow by one such part between estimate and backup */
#define RECORDS_URGENT_BYTES (ARCHIVE_FRAME_BYTES_MAX / 8) /* written without waiting for a tick */
#define SCHEDULE_BYTES_MAX ((size_t)64 << 20)
#define FREE_BYTES_MIN (2 * SPACE_LOW_BYTES) /* left to the member, which may share the disk */

enum { PREVIOUS, NEWEST, N_LOGS };

struct backup {
    struct backup_config config;
    struct arena *arena; /* of the schedule */
    struct cron schedule;
    struct gauge *last_success;
    struct counter *failures;
    struct member *member; /* NULL: not started */
    pthread_t thread;
    struct member_op flush;
    /* The thread's. */
    FILE *logs[N_LOGS];
    struct retention retention;
    bool lacks_attachment; /* of the newest snapshot */
    /* Shared. Flags are set before `news` is signalled under the lock. */
    atomic_bool stopping, flushed, has_gap;
    pthread_mutex_t lock;
    pthread_cond_t news;
    struct bytes records; /* applied and not yet written */
    uint64_t last_index;
};

static uint64_t wall_ms(void)
{
    return clock_wall_ns(clock_real()) / 1000000u;
}

/* An interval counts from the Unix epoch, so restarts do not postpone a backup. */
static int64_t next_due_s(const struct backup *b, int64_t now_s)
{
    int64_t every_s = b->schedule.every_s;
    return every_s > 0 ? (now_s / every_s + 1) * every_s : cron_next(&b->schedule, now_s);
}

static void report_failure(struct backup *b, const struct err_ctx *ec)
{
    counter_add(b->failures, 1);
    log_error(b->config.log, "scheduled backup failed", F_STR("error", ec->text));
}

/* A disk that does not tell is tried. */
static uint64_t free_bytes(const struct backup *b)
{
    uint64_t room = 0;
    enum err e = vfs_real()->ops->free_bytes(vfs_real(), b->config.folder.path, &room, NULL);
    return e == OK ? room : UINT64_MAX;
}

/* Small syncs: the member's log may share the disk, and would wait behind a large one. */
static enum err write_frame(struct backup *b, FILE *file, struct slice content, struct err_ctx *ec)
{
    const char *folder = b->config.folder.path;
    uint64_t room = free_bytes(b);
    if (room < FREE_BYTES_MIN + content.len) {
        return err_set(ec, ERR_NO_DISK, "only %u MiB are free in %s", (unsigned)(room / SPACE_MIB),
                       folder);
    }
    bool written = archive_write_frame(file, content) && fdatasync(fileno(file)) == 0;
    return written ? OK : files_fail("write in", folder, ec);
}

static enum err write_label(struct backup *b, FILE *file, const struct backup_label *label,
                            struct err_ctx *ec)
{
    bool written = backup_label_write(file, label) && fdatasync(fileno(file)) == 0;
    return written ? OK : files_fail("write in", b->config.folder.path, ec);
}

/* --- the log --- */

void backup_applied(struct backup *b, const struct raft_entry *entry)
{
    if (b == NULL || !b->config.archives_log) {
        return;
    }
    size_t bytes = ARCHIVE_RECORD_HEAD_BYTES + buf_slice(entry->data).len;
    pthread_mutex_lock(&b->lock);
    bool fits = b->records.len + bytes <= ARCHIVE_FRAME_BYTES_MAX;
    if (!fits || entry->index != b->last_index + 1) {
        b->has_gap = true;
    }
    if (fits) {
        archive_add_entry(&b->records,
                          &(struct wal_entry){entry->index, entry->term, entry->type, entry->data});
    }
    b->last_index = entry->index;
    if (b->records.len >= RECORDS_URGENT_BYTES) {
        pthread_cond_signal(&b->news);
    }
    pthread_mutex_unlock(&b->lock);
}

static void close_file(FILE **file)
{
    if (*file != NULL) {
        (void)fclose(*file); /* synced, or given up */
        *file = NULL;
    }
}

static void write_records(struct backup *b)
{
    pthread_mutex_lock(&b->lock);
    struct bytes records = b->records;
    b->records = (struct bytes){0};
    pthread_mutex_unlock(&b->lock);
    for (size_t i = 0; records.len > 0 && i < N_LOGS; i++) {
        struct err_ctx ec;
        if (b->logs[i] != NULL && write_frame(b, b->logs[i], bytes_slice(&records), &ec) != OK) {
            report_failure(b, &ec);
            close_file(&b->logs[i]);
            b->has_gap = true;
        }
    }
    bytes_deinit(&records);
}

/* Sleeps for a tick unless there is news, then archives. */
static void rest(struct backup *b)
{
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec += TICK_MS / 1000;
    pthread_mutex_lock(&b->lock);
    if (!b->stopping && !b->flushed) {
        (void)pthread_cond_clockwait(&b->news, &b->lock, CLOCK_MONOTONIC, &until);
    }
    pthread_mutex_unlock(&b->lock);
    write_records(b);
}

/* Long reading goes on only while the archive keeps pace and the member runs. */
static bool keep_pace(void *arg)
{
    struct backup *b = arg;
    if (b->logs[PREVIOUS] != NULL) { /* otherwise the entries wait for the next log */
        write_records(b);
    }
    return !b->stopping;
}

static void announce(struct backup *b, atomic_bool *flag)
{
    pthread_mutex_lock(&b->lock);
    *flag = true;
    pthread_cond_signal(&b->news);
    pthread_mutex_unlock(&b->lock);
}

/* --- snapshots --- */

static void on_flushed(struct member_op *op)
{
    struct backup *b = CONTAINER_OF(op, struct backup, flush);
    announce(b, &b->flushed);
}

static enum err flush_store(struct backup *b, struct err_ctx *ec)
{
    b->flush = (struct member_op){.kind = MEMBER_FLUSH, .done = on_flushed};
    enum err e = member_submit(b->member, &b->flush);
    while (e == OK && !atomic_exchange(&b->flushed, false)) {
        rest(b);
        e = b->stopping ? ERR_STOPPED : OK;
    }
    e = e == OK ? b->flush.err : e;
    return e == OK ? OK : err_set(ec, e, "flush the store: %s", err_text(e));
}

/* Compresses the store without writing it. */
static enum err measure_store(struct backup *b, uint64_t *bytes, struct err_ctx *ec)
{
    struct engine_snapshot *snapshot = NULL;
    struct snapshot_info info;
    uint8_t *piece = xalloc(PIECE_BYTES);
    *bytes = 0;
    enum err e = engine_snapshot_open(member_engine(b->member), &snapshot, &info, ec);
    for (size_t n = 1; e == OK && n > 0;) {
        e = keep_pace(b) ? engine_snapshot_read(snapshot, piece, PIECE_BYTES, &n, ec) : ERR_STOPPED;
        *bytes += e == OK ? archive_frame_bytes(slice_of(piece, n)) : 0;
    }
    engine_snapshot_close(&snapshot);
    free(piece);
    return e;
}

/* The store is measured only if it might not fit, since that takes as long as the backup. */
static enum err make_room(struct backup *b, struct err_ctx *ec)
{
    const struct engine *engine = member_engine(b->member);
    const uint64_t margin = FREE_BYTES_MIN + PIECE_BYTES;
    uint64_t bytes = (uint64_t)engine_backend_stats(engine).in_use_bytes;
    if (free_bytes(b) >= margin + 2 * bytes + ENGINE_FLUSH_BYTES) {
        return OK;
    }
    enum err e = flush_store(b, ec);
    e = e == OK ? measure_store(b, &bytes, ec) : e;
    uint64_t needed = margin + bytes + bytes / GROWTH_SHARE;
    uint64_t room = free_bytes(b);
    if (e != OK || room >= needed || retention_make_room(&b->retention, needed - room)) {
        return e;
    }
    return err_set(
        ec, ERR_NO_DISK,
        "only %u MiB are free in %s, and %u MiB are needed to leave %u MiB to the member",
        (unsigned)(room / SPACE_MIB), b->config.folder.path, (unsigned)(needed / SPACE_MIB + 1),
        (unsigned)(FREE_BYTES_MIN / SPACE_MIB));
}

/* A snapshot without its attachment is better than none, so only a failed write is an error. */
static enum err attach(struct backup *b, FILE *file, struct err_ctx *ec)
{
    if (b->config.attach == NULL) {
        return OK;
    }
    struct bytes content = {0};
    enum err e = b->config.attach(b->config.attach_arg, &content, ec);
    bool has_content = e == OK;
    e = has_content ? attachment_write(file, bytes_slice(&content), ec) : e;
    bytes_deinit(&content);
    b->lacks_attachment = !has_content || e == ERR_LIMIT;
    if (!b->lacks_attachment) {
        return e;
    }
    counter_add(b->failures, 1);
    log_error(b->config.log, "scheduled backup holds only the store", F_STR("error", ec->text));
    return OK;
}

/* The store as `snapshot save` delivers it, with the SHA-256 at its end, and then the label. */
static enum err copy_store(struct backup *b, FILE *file, struct backup_label label,
                           struct err_ctx *ec)
{
    struct engine_snapshot *snapshot = NULL;
    struct snapshot_info info = {0};
    uint8_t *piece = xalloc(PIECE_BYTES);
    EVP_MD_CTX *sum = EVP_MD_CTX_new();
    ASSERT(sum != NULL && EVP_DigestInit_ex(sum, EVP_sha256(), NULL) == 1);
    enum err e = engine_snapshot_open(member_engine(b->member), &snapshot, &info, ec);
    label.index = info.index;
    label.revision = engine_revision(member_engine(b->member));
    for (unsigned sum_bytes = 0; e == OK && sum_bytes == 0;) {
        size_t n = 0;
        e = b->stopping ? ERR_STOPPED : engine_snapshot_read(snapshot, piece, PIECE_BYTES, &n, ec);
        ASSERT((n > 0 ? EVP_DigestUpdate(sum, piece, n)
                      : EVP_DigestFinal_ex(sum, piece, &sum_bytes)) == 1);
        e = e == OK ? write_frame(b, file, slice_of(piece, n + sum_bytes), ec) : e;
        write_records(b);
    }
    engine_snapshot_close(&snapshot);
    EVP_MD_CTX_free(sum);
    free(piece);
    e = e == OK ? attach(b, file, ec) : e;
    return e == OK ? write_label(b, file, &label, ec) : e;
}

static enum err create_file(const char *path, FILE **out, struct err_ctx *ec)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    *out = fd < 0 ? NULL : fdopen(fd, "w");
    return *out == NULL ? files_fail("create", path, ec) : OK;
}

static enum err write_backup(struct backup *b, const char *stem, struct err_ctx *ec)
{
    struct file_path partial = backup_file(stem, BACKUP_PARTIAL);
    struct file_path log = backup_file(stem, ARCHIVE_LOG);
    FILE *file = NULL;
    enum err e = create_file(partial.text, &file, ec);
    if (e != OK) {
        return e;
    }
    (void)flock(fileno(file), LOCK_EX); /* where locks fail, nobody can test them either */
    struct backup_label label = retention_next_label(&b->retention);
    label.has_log = b->config.archives_log;
    if (label.has_log) {
        e = create_file(log.text, &b->logs[NEWEST], ec);
        e = e == OK ? write_label(b, b->logs[NEWEST], &label, ec) : e;
    }
    e = e == OK ? flush_store(b, ec) : e;
    e = e == OK ? copy_store(b, file, label, ec) : e;
    e = e == OK ? files_move(partial.text, backup_file(stem, ARCHIVE_SNAPSHOT).text, ec) : e;
    close_file(&file);
    if (e != OK) {
        close_file(&b->logs[NEWEST]);
        files_remove(log.text);
        files_remove(partial.text);
        return e;
    }
    close_file(&b->logs[PREVIOUS]);
    b->logs[PREVIOUS] = b->logs[NEWEST];
    b->logs[NEWEST] = NULL;
    return OK;
}

static bool back_up(struct backup *b, bool extra)
{
    struct err_ctx ec = {{0}};
    const char *folder = b->config.folder.path;
    enum err e = mkdir(folder, 0700) == 0 ? files_sync_parent(folder, &ec) : OK;
    e = e == OK ? make_room(b, &ec) : e;
    struct file_path stem = backup_stem(&b->config.folder, wall_ms(), extra);
    bool had_gap = atomic_exchange(&b->has_gap, false);
    e = e == OK ? write_backup(b, stem.text, &ec) : e;
    if (e == OK && !b->lacks_attachment) {
        gauge_set(b->last_success, (double)wall_ms() / 1e3);
    }
    if (e == OK) {
        retention_prune(&b->retention, stem.text);
        struct file_path path = backup_file(stem.text, ARCHIVE_SNAPSHOT);
        log_info(b->config.log, "saved scheduled backup", F_STR("path", path.text));
        return true;
    }
    if (e != ERR_STOPPED) {
        report_failure(b, &ec);
    }
    if (had_gap) {
        b->has_gap = true;
    }
    return false;
}

static void *run(void *arg)
{
    struct backup *b = arg;
    int64_t due_s = INT64_MAX;
    uint64_t retry_ms = 0; /* also the earliest time of the next extra snapshot */
    bool failed = false;
    retention_open(&b->retention, (struct packed_pace){keep_pace, b});
    for (; !b->stopping; rest(b)) {
        int64_t now_s = (int64_t)(wall_ms() / 1000);
        bool due = now_s >= due_s;
        due_s = next_due_s(b, now_s);
        if (due || ((failed || b->has_gap) && clock_now_ms(clock_real()) >= retry_ms)) {
            failed = !back_up(b, !due);
            retry_ms = clock_now_ms(clock_real()) + RETRY_MS;
        }
    }
    write_records(b);
    close_file(&b->logs[PREVIOUS]);
    return NULL;
}

/* --- life --- */

static const char *read_schedule(struct backup *b)
{
    int64_t every_ns = 0;
    if (go_duration_parse(b->config.schedule, &every_ns) == OK) {
        b->schedule.every_s = every_ns / 1000000000;
        return b->schedule.every_s > 0 ? NULL : "it is shorter than a second";
    }
    const char *fault = cron_parse(b->arena, b->config.schedule, NULL, &b->schedule);
    bool never = fault == NULL && next_due_s(b, (int64_t)(wall_ms() / 1000)) == CRON_NEVER;
    return never ? "that day never comes" : fault;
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
                          "When the last snapshot was saved; 0: none since the start.", NULL),
        .failures = metrics_counter(config->metrics, "pintle_backup_failures_total",
                                    "Snapshots and archive writes that failed.", NULL),
        .has_gap = config->archives_log,
        .lock = PTHREAD_MUTEX_INITIALIZER,
        .news = PTHREAD_COND_INITIALIZER,
    };
    const char *fault = read_schedule(b);
    if (fault != NULL) {
        enum err e = err_set(
            ec, ERR_INVALID,
            "--snapshot-schedule takes a duration such as 6h or a cron expression: %s", fault);
        backup_destroy(&b);
        return e;
    }
    backup_drop_unfinished(&config->folder); /* the member may need their room to start */
    *out = b;
    return OK;
}

void backup_start(struct backup *b, struct member *member)
{
    if (b != NULL) {
        struct engine *engine = member_engine(member);
        b->member = member;
        b->retention = (struct retention){.folder = &b->config.folder,
                                          .store_dir = b->config.store_dir,
                                          .log = b->config.log,
                                          .engine = engine,
                                          .start_index = engine_applied_index(engine),
                                          .start_revision = engine_revision(engine),
                                          .expects_attachment = b->config.attach != NULL};
        ASSERT(pthread_create(&b->thread, NULL, run, b) == 0);
        (void)pthread_setname_np(b->thread, "backup");
    }
}

void backup_stop(struct backup *b)
{
    if (b != NULL && b->member != NULL) {
        announce(b, &b->stopping);
        ASSERT(pthread_join(b->thread, NULL) == 0);
    }
}

void backup_destroy(struct backup **b)
{
    if (*b != NULL) {
        retention_close(&(*b)->retention);
        bytes_deinit(&(*b)->records);
        arena_destroy(&(*b)->arena);
        free(*b);
        *b = NULL;
    }
}
