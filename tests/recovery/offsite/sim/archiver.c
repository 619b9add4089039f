/* archiver.c - a model of the backup thread in recovery/backup, which writes real files. */
#include <sys/param.h>
#include <unistd.h>

#include "recovery/backup/archive.h"
#include "recovery/backup/label.h"
#include "recovery/backup/log_frame.h"
#include "tests/recovery/offsite/sim/sim.h"

#define RETRY_MS (30 * SECOND)
#define LOGS_LOADED 2u
#define FUTURE_S 60 /* a backup that is dated further ahead counts as none */

static struct file_path path_of(const struct sim_member *m, uint64_t number, const char *suffix)
{
    struct file_path path;
    (void)snprintf(path.text, sizeof(path.text), "%s/%" PRIu64 "%s", m->dir, number, suffix);
    return path;
}

/* Returns the offset of `data`. */
static uint64_t append(const char *path, struct slice data)
{
    FILE *file = fopen(path, "ae");
    ASSERT(file != NULL);
    uint64_t offset = (uint64_t)ftello(file);
    ASSERT(fwrite(data.data, 1, data.len, file) == data.len);
    ASSERT(fclose(file) == 0);
    return offset;
}

static int64_t due_after(int64_t time_s)
{
    int64_t every_s = (int64_t)(sim.interval_ms / SECOND);
    return (time_s / every_s + 1) * every_s;
}

static void forget_logs(struct sim_member *m, uint64_t n_kept)
{
    for (uint64_t i = 0; i <= m->cluster->commit; i++) {
        if (m->log_of[i] + n_kept <= m->n_backups) {
            m->log_of[i] = 0;
        }
    }
}

static void load_spool(struct sim_member *m)
{
    for (uint64_t i = LOGS_LOADED; i-- > 0;) {
        spool_load(m->run.spool, path_of(m, m->n_backups - i, ARCHIVE_LOG).text, m->applied,
                   (struct packed_pace){0}, clock_now_ms(&m->clock));
    }
    forget_logs(m, LOGS_LOADED);
}

static void note_point(struct sim_member *m, uint64_t confirmed_ms)
{
    uint64_t now_ms = m->run.applied_ms = member_wall_ms(m) + 1;
    m->run.points[m->applied] =
        (struct time_point){m->applied, m->cluster->log[m->applied].revision, now_ms,
                            confirmed_ms <= now_ms ? confirmed_ms : 0};
}

/* The store has the archive's last entry, so the rest of the archive is its own too. */
static void end_check(struct sim_member *m)
{
    struct spool_snapshot offer = m->archive.snapshot;
    offer.path = path_of(m, m->n_backups, ARCHIVE_SNAPSHOT);
    offer.due_s = offer.due_s != 0 ? m->saved_s : 0;
    offer.n_requests = 0;
    m->run.is_checking = false;
    load_spool(m);
    spool_offer(m->run.spool, &offer);
}

void archiver_start(struct sim_member *m)
{
    struct process *p = &m->run;
    m->applied = MAX(m->applied, m->archive.snapshot.index); /* the store was flushed for it */
    load_spool(m);
    note_point(m, 0);
    if (m->archive.point.index == m->applied && m->applied != 0) {
        p->points[m->applied].applied_ms = m->archive.point.applied_ms;
    }
    if (m->saved_s > (int64_t)(member_wall_ms(m) / SECOND) + FUTURE_S) {
        m->archive.snapshot.index = 0;
    }
    p->has_log = p->is_checking = m->archive.snapshot.index != 0;
    p->has_gap = !p->has_log;
    p->due_s = due_after(m->saved_s != 0 ? m->saved_s : (int64_t)(member_wall_ms(m) / SECOND));
    archiver_flush(m);
}

/* The last read barrier began within a second before the member fell behind, or else before now. */
static void confirm(struct sim_member *m)
{
    const struct cluster *c = m->cluster;
    uint64_t current_ms =
        m->applied < c->commit ? c->log[m->applied + 1].acknowledged_ms : sim.now_ms;
    if (m->run.has_served && cluster_serves(m)) {
        m->run.points[m->applied].confirmed_ms =
            current_ms + (uint64_t)m->skew_ms - 1 - below(sim.n_members > 1 ? SECOND : 1);
    }
}

void archiver_catch_up(struct sim_member *m)
{
    confirm(m);
    while (m->applied < m->cluster->commit) {
        uint64_t confirmed_ms = m->run.points[m->applied++].confirmed_ms;
        note_point(m, confirmed_ms);
        struct time_point *point = &m->run.points[m->applied];
        if (m->cluster->log[m->applied].kind != PUT) {
            point->applied_ms = point[-1].applied_ms;
        }
    }
}

void archiver_skip_ahead(struct sim_member *m)
{
    archiver_flush(m);
    m->applied = m->cluster->commit;
    note_point(m, 0);
    m->run.has_log = m->run.is_checking = false;
    m->run.has_gap = true;
}

void archiver_flush(struct sim_member *m)
{
    struct process *p = &m->run;
    if (p->is_checking && m->applied >= m->archive.last) {
        end_check(m);
    }
    if (!p->has_log || m->archive.last >= m->applied) {
        return;
    }
    const struct entry *log = m->cluster->log;
    struct frame_summary summary = {.first = m->archive.last + 1,
                                    .last = m->applied,
                                    .revision = log[m->applied].revision,
                                    .time_ms = p->applied_ms,
                                    .mark_before = m->archive.mark};
    struct bytes records = {0};
    for (uint64_t i = summary.first; i <= summary.last; i++) {
        struct wal_entry entry = {i, log[i].term, 0, cluster_entry_data(&log[i])};
        m->log_of[i] = m->n_backups;
        archive_add_entry(&records, &entry);
        summary.mark = backup_mark(i, entry.term, buf_slice(entry.data));
        buf_unref(&entry.data);
    }
    uint64_t known = m->archive.last;
    while (p->points[known].applied_ms == 0) {
        known++;
    }
    struct bytes times = {0};
    struct bytes packed = {0};
    log_frame_pack_times(&p->points[known], summary.last + 1 - known, &times);
    frame_summary_pack(&summary, bytes_slice(&times), bytes_slice(&records), &packed);
    struct file_path path = path_of(m, m->n_backups, ARCHIVE_LOG);
    spool_add(p->spool, path.text, append(path.text, bytes_slice(&packed)), &summary,
              clock_now_ms(&m->clock));
    m->archive.last = summary.last;
    m->archive.mark = summary.mark;
    m->archive.point = p->points[summary.last];
    bytes_deinit(&packed);
    bytes_deinit(&times);
    bytes_deinit(&records);
}

static void begin_backup(struct sim_member *m)
{
    static const uint8_t label[BACKUP_LABEL_BYTES] = {0}; /* the spool skips it */
    (void)append(path_of(m, ++m->n_backups, ARCHIVE_LOG).text, slice_of(label, sizeof(label)));
    if (!m->run.has_log) {
        m->archive = (struct archive){.last = m->applied};
    }
    m->run.has_log = true;
    m->run.has_gap = false;
    if (m->flags.retention.count > 0) {
        forget_logs(m, m->flags.retention.count);
        uint64_t expired = m->n_backups - m->flags.retention.count;
        (void)unlink(path_of(m, expired, ARCHIVE_LOG).text); /* there may be none */
        (void)unlink(path_of(m, expired, ARCHIVE_SNAPSHOT).text);
    }
}

static void save(struct sim_member *m)
{
    struct process *p = &m->run;
    begin_backup(m);
    archiver_flush(m);
    struct slice content = cluster_snapshot(m->cluster);
    const struct spool_snapshot offer = {.path = path_of(m, m->n_backups, ARCHIVE_SNAPSHOT),
                                         .index = m->applied,
                                         .revision = m->cluster->log[m->applied].revision,
                                         .time_ms = member_wall_ms(m) + 1,
                                         .due_s = p->owed_s,
                                         .n_requests = spool_n_requests(p->spool),
                                         .bytes = content.len};
    (void)append(offer.path.text, content);
    spool_offer(p->spool, &offer);
    m->archive.snapshot = offer;
    ASSERT(sim.n_savings < ARRAY_LEN(sim.savings));
    sim.savings[sim.n_savings++] = (struct saving){offer.time_ms, sim.now_ms};
    world_note("%s saves %" PRIu64 ", due %" PRId64, m->name, offer.index, offer.due_s);
    m->saved_s = (int64_t)(offer.time_ms / SECOND);
    p->n_requests = offer.n_requests;
    p->owed_s = 0;
    p->retry_ms = sim.now_ms + RETRY_MS;
}

void archiver_tick(struct sim_member *m)
{
    struct process *p = &m->run;
    int64_t now_s = (int64_t)(member_wall_ms(m) / SECOND);
    if (now_s >= p->due_s) {
        p->owed_s = p->due_s;
    }
    p->due_s = due_after(now_s);
    p->has_served = cluster_serves(m);
    confirm(m);
    archiver_flush(m);
    spool_sweep(p->spool, clock_now_ms(&m->clock));
    bool is_due = p->owed_s != 0 || spool_n_requests(p->spool) > p->n_requests;
    bool is_wanted = (p->has_gap || spool_is_asked(p->spool)) && sim.now_ms >= p->retry_ms;
    if ((is_due || is_wanted) && cluster_serves(m)) {
        save(m);
    }
}
