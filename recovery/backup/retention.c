/* retention.c - see retention.h.
 *
 * A history's name is not enough to tell whose a backup is. A cluster with etcd members has none,
 * and a store that is reset to an earlier image of its disk keeps its name. So a member records the
 * id of its series of backups (label.h) in a file beside its store. It begins a new series when the
 * folder has a backup of the old one that is ahead of the store.
 */
#include "recovery/backup/retention.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/random.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/mem.h"
#include "engine/history_name.h"
#include "recovery/backup/archive.h"
#include "recovery/backup/attachment.h"
#include "recovery/backup/budget.h"

#define SERIES_FILE "BACKUP-SERIES"
#define SERIES_TEXT_BYTES 18u
#define FUTURE_S 60 /* a backup that is dated further ahead is from a wrong clock */

/* --- the series --- */

static uint64_t noted_series(const struct retention *r)
{
    struct bytes text = {0};
    bool found = r->store_dir != NULL &&
                 vfs_read_file(vfs_real(), files_join(r->store_dir, SERIES_FILE).text,
                               SERIES_TEXT_BYTES, &text, NULL) == OK;
    bytes_add(&text, "", 1);
    uint64_t series = found ? strtoull((const char *)text.data, NULL, 16) : 0;
    bytes_deinit(&text);
    return series;
}

static void note_series(const struct retention *r)
{
    char text[SERIES_TEXT_BYTES];
    (void)snprintf(text, sizeof(text), "%016" PRIx64 "\n", r->series);
    struct err_ctx ec = {{0}};
    if (r->store_dir != NULL &&
        vfs_write_file(vfs_real(), files_join(r->store_dir, SERIES_FILE).text, slice_str(text),
                       &ec) != OK) {
        log_warn(r->log, "failed to note the series of backups", F_STR("error", ec.text));
    }
}

int64_t retention_began_s(const char *store_dir)
{
    struct stat note;
    bool found = store_dir != NULL && stat(files_join(store_dir, SERIES_FILE).text, &note) == 0;
    return found ? note.st_mtime : 0;
}

static bool is_ahead(const struct retention *r, const struct backup_label *label)
{
    return label->index > r->start_index || label->revision > r->start_revision;
}

/* Whether a backup can be of the store's history. A history that began with a founding or a restore
 * has its name before the first backup. So a backup without a name fits only a history that has
 * none, or got it later. */
static bool fits_history(const struct retention *r, const struct backup_label *label)
{
    struct history own = engine_history_name(r->engine);
    return label->history == own.name ||
           (label->history == 0 && own.origin == HISTORY_ORIGIN_UNKNOWN);
}

/* Whether --force-new-cluster derived the store's history from the backup's. A forced start changes
 * the history's name but keeps the data, so the series of backups goes on. */
static bool was_forced_from(const struct retention *r, const struct backup_label *label)
{
    struct history own = engine_history_name(r->engine);
    return history_is_forced(own.name) &&
           own.origin == history_forced(label->history, r->member_id, 0).origin;
}

static bool continues_series(const struct retention *r)
{
    const struct backup_label *newest = NULL;
    for (size_t i = 0; i < r->catalog.n; i++) {
        const struct backup_label *label = &r->catalog.entries[i].label;
        if (label->series == r->series && is_ahead(r, label)) {
            return false;
        }
        newest = label->series == r->series ? label : newest;
    }
    return newest == NULL || fits_history(r, newest) || was_forced_from(r, newest);
}

void retention_new_series(struct retention *r)
{
    do {
        ASSERT(getrandom(&r->series, sizeof(r->series), 0) == sizeof(r->series));
    } while (r->series == 0);
    note_series(r);
}

/* Takes the series that is recorded beside the store. A member that lost its data directory and
 * rejoined has no record, and takes the newest series of its history in the folder. If the store
 * does not continue that series, a new one begins. */
static void choose_series(struct retention *r)
{
    const struct catalog *c = &r->catalog;
    uint64_t noted = noted_series(r);
    r->series = noted;
    for (size_t i = c->n; r->series == 0 && i-- > 0;) {
        const struct backup_label *label = &c->entries[i].label;
        r->series = label->history != 0 && fits_history(r, label) ? label->series : 0;
    }
    if (r->series == 0 || !continues_series(r)) {
        retention_new_series(r);
    } else if (r->series != noted) {
        note_series(r);
    }
}

/* --- classifying backups --- */

static bool is_sound(struct retention *r, struct catalog_entry *entry)
{
    struct err_ctx ec = {{0}};
    bool was_unread = entry->health == BACKUP_UNREAD;
    bool sound = catalog_check(&r->catalog, entry, &ec);
    if (was_unread && entry->health == BACKUP_DAMAGED && entry->file.st_size > 0) {
        log_warn(r->log, "a backup is damaged and does not count towards the retention",
                 F_STR("path", backup_file(entry->stem, ARCHIVE_SNAPSHOT).text),
                 F_STR("error", ec.text));
    }
    return sound;
}

static bool lacks_attachment(const struct retention *r, const struct catalog_entry *entry)
{
    if (!r->expects_attachment) {
        return false;
    }
    struct bytes content = {0};
    const struct file_path path = backup_file(entry->stem, ARCHIVE_SNAPSHOT);
    enum err e = attachment_read(path.text, &content, NULL);
    bytes_deinit(&content);
    /* A read error must not demote a complete backup to an extra one, because those are removed
     * sooner. */
    return e == ERR_NOT_FOUND || (e != OK && !files_exist(path.text));
}

static enum backup_kind kind_of(const struct retention *r, const struct catalog_entry *entry)
{
    if (entry->label.unconfirmed) {
        return BACKUP_UNCONFIRMED;
    }
    bool is_partial = entry->name.kind == BACKUP_SCHEDULED && lacks_attachment(r, entry);
    return is_partial ? BACKUP_EXTRA : entry->name.kind;
}

bool retention_is_usable(const struct catalog_entry *entry)
{
    int64_t now_s = (int64_t)(clock_wall_ns(clock_real()) / 1000000000u);
    return catalog_has_snapshot(entry) && entry->name.time_s <= now_s + FUTURE_S;
}

bool retention_is_complete(const struct retention *r, const struct catalog_entry *entry)
{
    return !entry->label.unconfirmed && !lacks_attachment(r, entry);
}

bool retention_owns(struct retention *r, struct catalog_entry *entry)
{
    const struct backup_label *label = &entry->label;
    if (label->series == 0 && !is_sound(r, entry)) {
        return false;
    }
    if (!fits_history(r, label)) {
        return false;
    }
    /* A backup of the store's series that is ahead of the store was written by a clone of this
     * member, and is not the store's own. */
    if (label->series == r->series) {
        return label->index <= engine_applied_index(r->engine) &&
               label->revision <= engine_revision(r->engine);
    }
    /* The log of another series may have writes that the store has lost, even if its snapshot is an
     * ancestor. */
    return label->series == 0 && catalog_is_ancestor(&r->catalog, entry, r->engine);
}

static void warn_of_others(struct retention *r)
{
    size_t n_others = 0;
    const struct catalog_entry *latest = NULL;
    for (size_t i = 0; i < r->catalog.n; i++) {
        struct catalog_entry *entry = &r->catalog.entries[i];
        if (!retention_owns(r, entry) && entry->label.revision > 0) {
            n_others++;
            latest =
                latest == NULL || entry->label.revision >= latest->label.revision ? entry : latest;
        }
    }
    if (latest == NULL || r->has_warned) {
        return;
    }
    r->has_warned = true;
    const char *what =
        latest->label.revision > r->start_revision
            ? "the backup directory holds later revisions than the store; if this is not a "
              "restore, check that the data volume is mounted; these backups are kept"
        : fits_history(r, &latest->label)
            ? "the backup directory holds backups that may be of another history; they are kept "
              "until you remove them"
            : "the backup directory holds backups of another history; they are kept until you "
              "remove them";
    log_warn(r->log, what, F_UINT("backups", n_others),
             F_STR("latest", backup_file(latest->stem, ARCHIVE_SNAPSHOT).text),
             F_INT("backup-revision", latest->label.revision),
             F_HEX("backup-history", latest->label.history),
             F_INT("store-revision", r->start_revision),
             F_HEX("store-history", engine_history_name(r->engine).name));
}

/* A folder that cannot be listed looks empty, so nothing is removed from it. */
static void refresh(struct retention *r)
{
    if (catalog_refresh(&r->catalog, r->folder->member, NULL) == OK && r->catalog.n > 0) {
        uint64_t last = r->catalog.entries[r->catalog.n - 1].label.sequence;
        r->sequence = last > r->sequence ? last : r->sequence;
    }
}

/* Classifies every backup, which reads the unlabelled snapshots and learns their revisions.
 * Afterwards retention_owns answers from the catalog's cache, and the order of the catalog is final. */
static void classify(struct retention *r)
{
    warn_of_others(r);
    catalog_sort(&r->catalog);
}

/* --- removing --- */

static uint64_t log_bytes_of(const struct catalog_entry *entry)
{
    struct stat log;
    return stat(backup_file(entry->stem, ARCHIVE_LOG).text, &log) == 0 ? (uint64_t)log.st_size : 0;
}

static bool promises_no_log(const struct catalog_entry *entry)
{
    return entry->label.series != 0 && !entry->label.has_log;
}

static void remove_backup(const struct catalog_entry *entry)
{
    files_remove(backup_file(entry->stem, ARCHIVE_LOG).text);
    files_remove(backup_file(entry->stem, ARCHIVE_SNAPSHOT).text);
}

void retention_open(struct retention *r, struct packed_pace pace)
{
    r->catalog = (struct catalog){.path = r->folder->path, .pace = pace};
    refresh(r);
    choose_series(r);
    classify(r);
}

void retention_refresh(struct retention *r)
{
    refresh(r);
    classify(r);
}

struct catalog_entry *retention_newest(struct retention *r)
{
    for (size_t i = r->catalog.n; i-- > 0;) {
        struct catalog_entry *entry = &r->catalog.entries[i];
        if (entry->label.series == r->series && retention_owns(r, entry)) {
            return entry;
        }
    }
    return NULL;
}

size_t retention_newest_logs(struct retention *r, struct file_path *out, size_t n_max)
{
    size_t n = 0;
    for (size_t i = r->catalog.n; n < n_max && i-- > 0;) {
        struct catalog_entry *entry = &r->catalog.entries[i];
        if (entry->label.series == r->series && retention_owns(r, entry)) {
            if (promises_no_log(entry)) {
                n_max--;
            } else {
                out[n++] = backup_file(entry->stem, ARCHIVE_LOG);
            }
        }
    }
    return n;
}

struct backup_label retention_next_label(struct retention *r)
{
    refresh(r);
    struct history history = engine_history_name(r->engine);
    return (struct backup_label){.series = r->series,
                                 .sequence = ++r->sequence,
                                 .history = history.name,
                                 .index = engine_applied_index(r->engine),
                                 .revision = engine_revision(r->engine),
                                 .named_late = history.origin == HISTORY_ORIGIN_UNKNOWN,
                                 .has_times = true};
}

/* A backup with an archived log stays until it is older than all scheduled ones that are kept, since
 * removing it would leave a hole in the archive. Other extra and unconfirmed backups each have a
 * count of their own. */
bool retention_prune(struct retention *r, uint64_t read_bytes_max)
{
    backup_drop_unfinished(r->folder);
    uint64_t limit = r->folder->retention;
    retention_refresh(r);
    uint64_t n_kept[BACKUP_KINDS] = {0};
    uint64_t read_bytes = 0;
    for (size_t i = r->catalog.n; limit > 0 && i-- > 0;) {
        struct catalog_entry *entry = &r->catalog.entries[i];
        if (!retention_owns(r, entry)) {
            continue;
        }
        enum backup_kind kind = kind_of(r, entry);
        if (n_kept[BACKUP_SCHEDULED] >= limit || (n_kept[kind] >= limit && !entry->label.has_log)) {
            remove_backup(entry);
        } else if (kind == BACKUP_SCHEDULED || !entry->label.has_log) {
            read_bytes += entry->health == BACKUP_UNREAD ? (uint64_t)entry->file.st_size : 0;
            bool may_count = entry->health != BACKUP_UNREAD || read_bytes <= read_bytes_max;
            n_kept[kind] += may_count && is_sound(r, entry) && retention_is_usable(entry);
        }
    }
    retention_refresh(r);
    return read_bytes <= read_bytes_max;
}

struct retention_sizes retention_sizes(struct retention *r)
{
    struct retention_sizes sizes = {0};
    uint64_t scheduled_bytes = 0; /* of the last own backup */
    for (size_t i = 0; i < r->catalog.n; i++) {
        struct catalog_entry *entry = &r->catalog.entries[i];
        sizes.undo_bytes += promises_no_log(entry) ? log_bytes_of(entry) : 0;
        if (retention_owns(r, entry)) {
            uint64_t bytes = (uint64_t)entry->file.st_size;
            sizes.held_bytes += bytes + (promises_no_log(entry) ? 0 : log_bytes_of(entry));
            sizes.scheduled_bytes += scheduled_bytes;
            scheduled_bytes = entry->name.kind == BACKUP_SCHEDULED ? bytes : 0;
        }
    }
    return sizes;
}

/* Describes each backup of the catalog for budget_choose. The caller frees the list. The newest
 * backup is needed, and so is the newest complete one. With `verifies`, only a sound one counts as
 * complete. */
static struct budget_backup *weigh(struct retention *r, enum backup_kind next, bool verifies)
{
    struct budget_backup *list = xcalloc(r->catalog.n + 1, sizeof(*list));
    size_t n_own = 0;
    bool has_complete = false;
    for (size_t i = r->catalog.n; i-- > 0;) {
        struct catalog_entry *entry = &r->catalog.entries[i];
        list[i].is_needed = true;
        if (r->folder->retention == 0 || !retention_owns(r, entry)) {
            continue;
        }
        bool is_needed = n_own++ == 0 || (next == BACKUP_UNCONFIRMED && !entry->label.unconfirmed);
        if (!has_complete && catalog_has_snapshot(entry) && retention_is_complete(r, entry)) {
            /* If a stop has cancelled the reading, the backup may be the last sound one. */
            has_complete = !verifies || is_sound(r, entry);
            is_needed = is_needed || entry->health != BACKUP_DAMAGED;
        }
        list[i] = (struct budget_backup){
            .snapshot_bytes = (uint64_t)entry->file.st_size,
            .log_bytes = promises_no_log(entry) ? 0 : log_bytes_of(entry),
            .is_scheduled = entry->name.kind == BACKUP_SCHEDULED && catalog_has_snapshot(entry),
            .is_needed = is_needed};
    }
    return list;
}

struct retention_offer retention_offer(struct retention *r, enum backup_kind next)
{
    struct retention_offer offer = {0};
    struct budget_backup *list = weigh(r, next, false);
    for (const struct budget_backup *b = list; b < list + r->catalog.n; b++) {
        if (!b->is_needed) {
            offer.bytes += b->log_bytes + b->snapshot_bytes;
            offer.bytes_without_scheduled +=
                b->log_bytes + (b->is_scheduled ? 0 : b->snapshot_bytes);
        }
    }
    free(list);
    return offer;
}

void retention_make_room(struct retention *r, uint64_t bytes, enum backup_kind next)
{
    if (bytes == 0 || retention_offer(r, next).bytes == 0) {
        return;
    }
    struct budget_backup *list = weigh(r, next, true);
    (void)budget_choose(list, r->catalog.n, bytes);
    for (size_t i = 0; i < r->catalog.n; i++) {
        const struct catalog_entry *entry = &r->catalog.entries[i];
        if (list[i].loses_snapshot) {
            remove_backup(entry);
            log_info(r->log, "removed a backup early to make room",
                     F_STR("path", backup_file(entry->stem, ARCHIVE_SNAPSHOT).text));
        } else if (list[i].loses_log && list[i].log_bytes > 0) {
            const struct file_path log = backup_file(entry->stem, ARCHIVE_LOG);
            files_remove(log.text);
            log_info(r->log, "removed an archived log early to make room", F_STR("path", log.text));
        }
    }
    free(list);
    retention_refresh(r);
}

struct undo_holdings retention_trim_undo(struct retention *r, struct undo_trim trim)
{
    refresh(r);
    uint64_t bytes = trim.bytes;
    struct undo_holdings held = {0};
    const struct catalog_entry *last_sound = NULL;
    for (size_t i = 0; i < r->catalog.n; i++) {
        struct catalog_entry *entry = &r->catalog.entries[i];
        held.log_bytes += promises_no_log(entry) ? log_bytes_of(entry) : 0;
        if (entry->label.series == r->series && !entry->label.unconfirmed &&
            entry->health != BACKUP_DAMAGED) {
            last_sound = entry;
        }
    }
    for (size_t i = 0; i < r->catalog.n; i++) {
        struct catalog_entry *entry = &r->catalog.entries[i];
        bool is_ours = entry->label.series == r->series && retention_owns(r, entry);
        if (is_ours && entry->name.kind == BACKUP_SCHEDULED) {
            held.n_extra = 0;
        }
        if (!promises_no_log(entry)) {
            continue;
        }
        bool is_extra = is_ours && entry->name.kind == BACKUP_EXTRA;
        held.n_extra += is_extra;
        if (bytes > 0 || held.log_bytes > trim.budget || (is_ours && trim.is_off)) {
            uint64_t freed = log_bytes_of(entry);
            held.log_bytes -= MIN(freed, held.log_bytes);
            files_remove(backup_file(entry->stem, ARCHIVE_LOG).text);
            if (is_extra && entry != last_sound) {
                freed += (uint64_t)entry->file.st_size;
                remove_backup(entry);
            }
            bytes -= MIN(freed, bytes);
        }
    }
    return held;
}

void retention_close(struct retention *r)
{
    catalog_deinit(&r->catalog);
}
