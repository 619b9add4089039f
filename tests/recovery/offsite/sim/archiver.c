/* archiver.c - a model of the thread in recovery/backup/backup.c, which writes real files. */
#include <unistd.h>

#include "recovery/backup/archive.h"
#include "recovery/backup/label.h"
#include "tests/recovery/offsite/sim/sim.h"

#define RETRY_MS (30 * SECOND)
#define LOGS_LOADED 2u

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

void archiver_start(struct sim_member *m)
{
    for (uint64_t i = LOGS_LOADED; i-- > 0;) {
        spool_load(m->run.spool, path_of(m, m->n_backups - i, ARCHIVE_LOG).text, m->applied,
                   (struct packed_pace){0}, clock_now_ms(&m->clock));
    }
    forget_logs(m, LOGS_LOADED);
    for (uint64_t i = 0; i <= m->cluster->commit; i++) {
        if (spool_last(m->run.spool) < i) {
            m->log_of[i] = 0; /* its frame ends beyond the store */
        }
    }
    m->run.archived = m->applied;
    m->run.has_gap = true;
    m->run.due_s = due_after(m->saved_s != 0 ? m->saved_s : (int64_t)(member_wall_ms(m) / SECOND));
}

void archiver_flush(struct sim_member *m)
{
    struct process *p = &m->run;
    if (!p->has_log || p->archived >= m->applied) {
        return;
    }
    const struct entry *log = m->cluster->log;
    struct frame_summary summary = {.first = p->archived + 1,
                                    .last = m->applied,
                                    .revision = log[m->applied].revision,
                                    .time_ms = member_wall_ms(m) + 1,
                                    .mark_before =
                                        p->summary.last == p->archived ? p->summary.mark : 0};
    struct bytes records = {0};
    for (uint64_t i = summary.first; i <= summary.last; i++) {
        struct wal_entry entry = {i, log[i].term, 0, cluster_entry_data(&log[i])};
        m->log_of[i] = m->n_backups;
        archive_add_entry(&records, &entry);
        summary.mark = backup_mark(i, entry.term, buf_slice(entry.data));
        buf_unref(&entry.data);
    }
    struct bytes packed = {0};
    frame_summary_pack(&summary, (struct slice){0}, bytes_slice(&records), &packed);
    struct file_path path = path_of(m, m->n_backups, ARCHIVE_LOG);
    spool_add(p->spool, path.text, append(path.text, bytes_slice(&packed)), &summary,
              clock_now_ms(&m->clock));
    p->summary = summary;
    p->archived = summary.last;
    bytes_deinit(&packed);
    bytes_deinit(&records);
}

static void begin_backup(struct sim_member *m)
{
    static const uint8_t label[BACKUP_LABEL_BYTES] = {0}; /* the spool skips it */
    (void)append(path_of(m, ++m->n_backups, ARCHIVE_LOG).text, slice_of(label, sizeof(label)));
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
    archiver_flush(m);
    spool_sweep(p->spool, clock_now_ms(&m->clock));
    bool is_due = p->owed_s != 0 || spool_n_requests(p->spool) > p->n_requests;
    bool is_wanted = (p->has_gap || spool_is_asked(p->spool)) && sim.now_ms >= p->retry_ms;
    if ((is_due || is_wanted) && cluster_serves(m)) {
        save(m);
    }
}
