/* backup_watch.c - how the backup thread finds out what its directory can restore now (report.h).
 *
 * Every few seconds it lists the directory, which the kernel answers from memory. Only if a file has
 * changed does it walk the logs again. Frames that it writes itself are added as they are written.
 */
#include <sys/param.h>

#include "base/hash.h"
#include "recovery/backup/archive.h"
#include "recovery/backup/backup_internal.h"
#include "recovery/backup/span_cache.h"

#define WATCH_MS 3000u
#define WATCH_MS_PER_BACKUP 10u /* slows the listings down if all backups are kept */

/* Whether the open log's path still names it, with all that was written. */
static bool is_in_place(const struct open_log *log)
{
    struct stat opened, named;
    return fstat(fileno(log->file), &opened) == 0 && stat(log->path.text, &named) == 0 &&
           opened.st_dev == named.st_dev && opened.st_ino == named.st_ino &&
           (uint64_t)named.st_size >= log->bytes;
}

/* Stands for the first `n` backups of the catalog. */
static uint64_t signature_of(struct backup *b, size_t n)
{
    const struct open_log *open = &b->log.files[PREVIOUS];
    const struct catalog *catalog = &b->retention.catalog;
    uint64_t signature = b->retention.series;
    for (const struct catalog_entry *e = catalog->entries; e < catalog->entries + n; e++) {
        const struct file_path path = backup_file(e->stem, ARCHIVE_LOG);
        struct stat log = {0};
        if (open->file == NULL || strcmp(path.text, open->path.text) != 0) {
            (void)stat(path.text, &log); /* a missing log has a signature too */
        }
        const uint64_t facts[] = {
            signature,  e->label.sequence,     e->log_damage_at, retention_is_usable(e),
            log.st_ino, (uint64_t)log.st_size, log.st_mode,      (uint64_t)log.st_mtime};
        signature = hash64(facts, sizeof(facts));
    }
    return signature;
}

/* Whether a proof has to be made again, because the clock has moved past evidence that lay in the
 * future, or back behind evidence that did not. */
static bool is_outdated(const struct time_proof *proof)
{
    return proof->covered_ms > wall_ms() + TIME_PROOF_SKEW_MS ||
           (proof->ignored_ms != 0 && proof->ignored_ms <= wall_ms());
}

static bool count_step(void *arg)
{
    struct backup *b = arg;
    b->n_steps++;
    return !b->stopping;
}

/* Walks the logs of the series. The archive goes on meanwhile, except during the newest log, which is
 * the one that it adds to. */
static void walk_logs(struct backup *b)
{
    struct retention *r = &b->retention;
    const struct catalog_entry *newest = retention_newest(r);
    size_t n_older = newest != NULL ? (size_t)(newest - r->catalog.entries) : 0;
    uint64_t signature = signature_of(b, n_older);
    struct restorable found = {0};
    if (n_older > 0 &&
        (!span_cache_load(b->config.store_dir, signature, &found) || is_outdated(&found.proof))) {
        time_proof_deinit(&found.proof);
        found = (struct restorable){.proof.now_ms = wall_ms()};
        for (struct catalog_entry *e = r->catalog.entries; e < newest; e++) {
            if (e->label.series == newest->label.series && retention_owns(r, e)) {
                restorable_add_backup(&found, e, r->catalog.pace);
            }
        }
        if (!b->stopping) {
            span_cache_save(b->config.store_dir, signature, &found);
        }
    }
    found.proof.now_ms = wall_ms();
    if (newest != NULL) {
        restorable_add_backup(&found, newest, (struct packed_pace){count_step, b});
    }
    time_proof_deinit(&b->watch.restorable.proof);
    b->watch.restorable = found;
}

static void survey(struct backup *b)
{
    struct watch_state *w = &b->watch;
    struct retention *r = &b->retention;
    w->report = (struct backup_report){0};
    w->last_success_s = 0;
    uint64_t usable_sequence = 0;
    for (size_t i = 0; i < r->catalog.n; i++, b->n_steps++) {
        struct catalog_entry *entry = &r->catalog.entries[i];
        if (!retention_owns(r, entry)) {
            continue;
        }
        w->sequence = MAX(w->sequence, entry->label.sequence);
        if (retention_is_usable(entry)) {
            w->report.oldest_s =
                w->report.n_backups++ == 0 ? entry->name.time_s : w->report.oldest_s;
            w->report.newest_s = entry->name.time_s;
            w->last_success_s =
                retention_is_complete(r, entry) ? entry->name.time_s : w->last_success_s;
            usable_sequence = entry->label.sequence;
        }
    }
    /* The undo log's rules may remove their own extra snapshots. */
    w->is_lost = usable_sequence < w->sequence && (!logs_for_undo(b) || w->report.n_backups == 0);
    gauge_set(b->last_success, (double)w->last_success_s);
}

static void look(struct backup *b)
{
    struct watch_state *w = &b->watch;
    retention_refresh(&b->retention);
    backup_room_count(b);
    const struct open_log *log = &b->log.files[PREVIOUS];
    const struct catalog_entry *newest = retention_newest(&b->retention);
    if (log->file != NULL &&
        (!is_in_place(log) || (newest != NULL && newest->log_damage_at != 0))) {
        log_warn(b->config.log, "the archived log has vanished or is damaged",
                 F_STR("path", log->path.text));
        backup_log_close(b, PREVIOUS);
    }
    uint64_t signature = signature_of(b, b->retention.catalog.n);
    if (signature != w->signature || is_outdated(&w->restorable.proof)) {
        w->signature = signature;
        walk_logs(b);
        survey(b);
    }
    w->due_ms = now_ms() + WATCH_MS + WATCH_MS_PER_BACKUP * b->retention.catalog.n;
}

static void add_spans(struct backup_report *report, const struct time_proof *proof)
{
    struct time_span *end = report->spans + BACKUP_REPORT_SPANS_MAX;
    for (size_t i = proof->n_spans; i-- > 0;) {
        struct time_span span = proof->spans[i];
        if (!time_span_round(&span)) {
            continue;
        }
        if (report->n_spans < BACKUP_REPORT_SPANS_MAX) {
            *(end - ++report->n_spans) = span;
        } else {
            report->n_earlier_spans++;
        }
    }
    memmove(report->spans, end - report->n_spans, report->n_spans * sizeof(*end));
}

/* A disk that is too small for the quota is a fault only if that costs backups, since a small store
 * may never need more than the least budget. It does if the retention's snapshots exceed the budget,
 * or a snapshot has no room beside its successor. It also does once archived logs fill the budget.
 * Removing the oldest log leaves about half of it filled, so the fault lasts from a third on. An
 * undo log and its extra snapshots promise nothing, and do not count. */
static uint64_t missing_bytes(const struct backup *b, struct budget budget)
{
    uint64_t room = MIN(budget.bytes, budget.disk_bytes);
    uint64_t retention = b->config.folder.retention;
    uint64_t n_wanted = MAX(retention != 0 ? retention : b->watch.report.n_backups + 1, 2);
    bool costs_snapshots = room / MAX(backup_room_expected(b), 1) < n_wanted;
    bool costs_logs = b->config.archives_log && backup_room_held(b) >= room / 3;
    return costs_snapshots || costs_logs ? budget.missing_bytes : 0;
}

void backup_watch(struct backup *b, bool is_urgent)
{
    struct watch_state *w = &b->watch;
    /* The budget shrinks when something else fills the disk. A failure is the next write's. */
    (void)!backup_room_make(b, 0, true, NULL);
    if (is_urgent || now_ms() >= w->due_ms) {
        look(b);
    }
    const struct budget budget = backup_room_budget(b);
    struct backup_report report = w->report;
    report.is_known = true;
    w->has_tried = w->has_tried && report.n_backups == 0;
    report.is_none_usable = w->has_tried;
    report.complete_s = w->last_success_s;
    if (report.n_backups > 0 && b->config.archives_log) {
        report.first_revision = w->restorable.first_revision;
        report.last_revision = w->restorable.last_revision;
        add_spans(&report, &w->restorable.proof);
    }
    report.held_bytes = backup_room_held(b);
    report.budget_bytes = MIN(budget.bytes, budget.disk_bytes);
    report.missing_bytes = missing_bytes(b, budget);
    report.shares_disk = b->room.is_shared;
    report.lacks_undo_log = b->undo.is_absent;
    report.undo_missing_bytes = b->undo.is_absent ? b->undo.missing_bytes : 0;
    pthread_mutex_lock(&b->lock);
    b->report = report;
    pthread_mutex_unlock(&b->lock);
}
