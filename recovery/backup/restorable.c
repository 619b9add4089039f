/* restorable.c - see restorable.h. */
#include "recovery/backup/restorable.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/mem.h"
#include "recovery/backup/archive.h"

/* A backup's name has the second in which the backup began. A snapshot of 0.7 or earlier is taken to
 * show the state of this much later. */
#define NAME_LAG_MS 2000u

bool restorable_add_snapshot(struct restorable *r, uint64_t index, int64_t revision)
{
    if (index <= r->last_index) {
        return false;
    }
    r->first_index = r->last_index = index;
    r->first_revision = r->last_revision = revision;
    return true;
}

/* A state before the stretch's snapshot cannot be restored, but its confirmation holds for the later
 * ones too. */
static void add_point(struct restorable *r, struct time_point point)
{
    if (point.index < r->first_index) {
        time_proof_confirm(&r->proof, point.index, point.confirmed_ms);
    } else if (point.index <= r->last_index) {
        time_proof_add(&r->proof, point);
    }
}

bool restorable_add_frame(struct restorable *r, const struct log_frame *frame, bool is_unbroken)
{
    const struct frame_summary *summary = &frame->summary;
    if (r->last_index == 0 || summary->first > r->last_index + 1) {
        return false;
    }
    r->proof.is_inferred = !frame->has_times;
    if (!frame->has_times && is_unbroken && summary->last > r->last_index) {
        time_proof_confirm(&r->proof, r->last_index, summary->time_ms - 1);
    }
    r->last_index = MAX(r->last_index, summary->last);
    r->last_revision = MAX(r->last_revision, summary->revision);
    if (!frame->has_times) {
        add_point(r, (struct time_point){summary->last, summary->revision, summary->time_ms, 0});
    }
    struct time_point point;
    for (struct slice rest = frame->points; log_frame_take_point(&rest, &point);) {
        add_point(r, point);
    }
    return true;
}

/* Whether nothing was applied while a snapshot of 0.7 or earlier was being saved. Otherwise its label
 * may have a later revision than its last entry. */
static bool was_idle(const struct catalog_entry *backup)
{
    struct log_walk walk = log_walk_open(backup_file(backup->stem, ARCHIVE_LOG).text);
    struct log_frame frame;
    bool has_next = true;
    do {
        has_next = log_walk_next(&walk, &frame);
    } while (has_next && frame.summary.last <= backup->label.index);
    log_walk_close(&walk);
    return !has_next ||
           frame.summary.time_ms > (uint64_t)backup->file.st_mtim.tv_sec * 1000 +
                                       (uint64_t)backup->file.st_mtim.tv_nsec / 1000000;
}

static void add_snapshot_file(struct restorable *r, const struct catalog_entry *backup)
{
    const struct backup_label *label = &backup->label;
    bool begins = restorable_add_snapshot(r, label->index, label->revision);
    uint64_t began_ms = (uint64_t)backup->name.time_s * 1000;
    r->proof.is_inferred = !label->has_times;
    if (!label->has_times && begins && was_idle(backup)) {
        began_ms += NAME_LAG_MS;
        time_proof_add(&r->proof, (struct time_point){label->index, label->revision, began_ms, 0});
    }
    if (!label->unconfirmed) {
        time_proof_confirm(&r->proof, label->index, began_ms);
    }
}

void restorable_add_backup(struct restorable *r, const struct catalog_entry *backup,
                           struct packed_pace pace)
{
    if (catalog_has_snapshot(backup)) {
        add_snapshot_file(r, backup);
    }
    const struct file_path path = backup_file(backup->stem, ARCHIVE_LOG);
    if (backup_label_match(path.text, &backup->label, NULL) != OK) {
        return;
    }
    struct log_walk walk = log_walk_open(path.text);
    walk.size = backup->log_damage_at != 0 ? MIN(walk.size, backup->log_damage_at) : walk.size;
    /* The first frame of each process of 0.7 has no `mark_before`. */
    struct log_frame frame;
    for (bool goes_on = true; goes_on && log_walk_next(&walk, &frame);) {
        goes_on = restorable_add_frame(r, &frame, frame.summary.mark_before != 0) &&
                  (pace.go_on == NULL || pace.go_on(pace.arg));
    }
    log_walk_close(&walk);
}

/* Whether `a` has the better answer, or else comes nearer to the wanted time. */
static bool is_better(const struct time_proof *a, const struct time_proof *b)
{
    return a->answer.index != 0 || b->answer.index != 0
               ? a->answer.revision >= b->answer.revision
               : time_proof_distance_ms(a) <= time_proof_distance_ms(b);
}

enum err restorable_find(const struct catalog *catalog,
                         bool (*is_wanted)(void *arg, const struct catalog_entry *backup),
                         void *arg, uint64_t time_ms, struct restorable_point *out,
                         struct err_ctx *ec)
{
    const struct time_proof empty = {clock_wall_ns(clock_real()) / 1000000u, .wanted_ms = time_ms};
    struct time_proof best = empty;
    bool *is_done = xcalloc(catalog->n + 1, sizeof(*is_done));
    for (size_t first = 0; first < catalog->n; first++) {
        uint64_t series = catalog->entries[first].label.series;
        if (is_done[first] || series == 0) {
            continue;
        }
        struct restorable r = {.proof = empty};
        for (size_t i = first; i < catalog->n; i++) {
            const struct catalog_entry *backup = &catalog->entries[i];
            is_done[i] = is_done[i] || backup->label.series == series;
            if (backup->label.series == series && is_wanted(arg, backup)) {
                restorable_add_backup(&r, backup, catalog->pace);
            }
        }
        if (is_better(&r.proof, &best)) {
            time_proof_deinit(&best);
            best = r.proof;
            *out = (struct restorable_point){best.answer, series, best.is_answer_inferred};
        } else {
            time_proof_deinit(&r.proof);
        }
    }
    free(is_done);
    enum err e = time_proof_conclude(&best, "the backups", ec);
    time_proof_deinit(&best);
    return err_wrap(ec, e, "%s", catalog->path);
}
