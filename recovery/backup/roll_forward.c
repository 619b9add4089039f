/* roll_forward.c - see roll_forward.h.
 *
 * The snapshot is loaded into a scratch store, and its own log is applied. Then the member's later
 * backups are examined in their order. What happens to one depends on its label (label.h):
 *
 *     the same series    Its snapshot replaces the scratch store, so gaps in the logs before it do
 *                        not matter. If the snapshot is damaged or beyond the wanted revision, its
 *                        log has to continue the scratch store.
 *     another history    It is skipped.
 *     anything else      It is used only if a comparison of hashes shows that the scratch store has
 *                        reached the same state as its snapshot. Otherwise the restore ends here.
 */
#include "recovery/backup/roll_forward.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/files.h"
#include "base/mem.h"
#include "recovery/backup/archive.h"
#include "recovery/backup/catalog.h"
#include "recovery/migrate/replay.h"

#define LATEST INT64_MAX

struct rolling {
    struct engine *engine; /* owned */
    const char *scratch;
    struct logger *log;
    struct catalog catalog;
    struct catalog_entry named; /* the backup that was asked for */
    int64_t wanted, first, reached;
    uint64_t wanted_index; /* 0: the first entry with the wanted revision */
    /* The next four fields describe the log that is being applied. It is applied up to `index_max`,
     * and has joined once one of its entries has continued or matched the store's last one. */
    uint64_t index_max;
    bool has_joined;
    struct err_ctx error; /* why the last file could not be used to its end; empty if it could */
    size_t torn_bytes;
    const struct catalog_entry *last; /* the last backup whose snapshot or log was used */
};

static bool is_there(const struct rolling *r)
{
    return engine_revision(r->engine) == r->wanted &&
           (r->wanted_index == 0 || engine_applied_index(r->engine) == r->wanted_index);
}

/* --- one backup --- */

static enum err apply(void *arg, const struct wal_entry *entry, uint64_t chain)
{
    (void)chain;
    struct rolling *r = arg;
    uint64_t applied = engine_applied_index(r->engine);
    uint64_t term = engine_applied_term(r->engine);
    if (entry->index < applied) {
        return OK;
    }
    if (entry->index > applied + 1) {
        return err_set(&r->error, ERR_CORRUPT, "entry %" PRIu64 " is missing", applied + 1);
    }
    if (entry->index == applied ? entry->term != term : entry->term < term) {
        return err_set(&r->error, ERR_CORRUPT, "entry %" PRIu64 " is of another history",
                       entry->index);
    }
    r->has_joined = true;
    enum err e = entry->index > applied ? replay_entries(r->engine, entry, 1, &r->error) : OK;
    return e == OK && (is_there(r) || entry->index >= r->index_max) ? ERR_END : e;
}

/* Applies a backup's log up to `index_max` or the wanted revision. A damaged or missing log returns
 * OK and leaves its text in r->error, since a later backup may get past it. Other errors end the
 * restore. */
static enum err apply_log(struct rolling *r, const struct catalog_entry *backup, uint64_t index_max)
{
    struct file_path log = backup_file(backup->stem, ARCHIVE_LOG);
    r->index_max = index_max;
    r->has_joined = false;
    r->error.text[0] = '\0';
    enum err e = is_there(r) ? ERR_END : backup_label_match(log.text, &backup->label, &r->error);
    if (e == OK) {
        e = archive_read(log.text, &(struct wal_visitor){.entry = apply, .arg = r}, &r->torn_bytes,
                         &r->error);
    }
    bool had_none = e == ERR_NOT_FOUND && backup != &r->named && !backup->label.has_log;
    if (e == ERR_END || had_none) {
        r->torn_bytes = 0;
        r->error.text[0] = '\0';
    }
    return e == ERR_END || e == ERR_CORRUPT || e == ERR_NOT_FOUND ? OK : e;
}

static void note_progress(struct rolling *r, const struct catalog_entry *backup)
{
    r->reached = engine_revision(r->engine);
    r->last = backup;
}

static enum err load(struct rolling *r, struct store_file *file)
{
    engine_close(&r->engine);
    files_remove(r->scratch);
    enum err e = store_file_check_sum(file, &r->error);
    file->sum_checked = true;
    e = e == OK ? store_file_read_head(file, &r->error) : e;
    e = e == OK ? vfs_real()->ops->mkdir(vfs_real(), r->scratch, &r->error) : e;
    return e == OK ? replay_open(file, r->scratch, &r->engine, &r->error) : e;
}

/* Replaces the scratch store by a backup's snapshot, which is known to be intact, and applies that
 * backup's log. ERR_END: the snapshot is beyond the wanted revision. */
static enum err begin_again(struct rolling *r, const struct catalog_entry *backup)
{
    struct store_file file;
    struct file_path path = backup_file(backup->stem, ARCHIVE_SNAPSHOT);
    enum err e = store_file_open(path.text, &file, &r->error);
    e = e == OK ? load(r, &file) : e;
    store_file_close(&file);
    if (e != OK) {
        return err_wrap(&r->error, e, "%s", basename(path.text));
    }
    if (engine_revision(r->engine) > r->wanted ||
        (r->wanted_index != 0 && engine_applied_index(r->engine) > r->wanted_index)) {
        return err_set(&r->error, ERR_END, "the archive has a gap up to revision %" PRId64,
                       engine_revision(r->engine));
    }
    log_info(r->log, "going on from a later backup", F_STR("path", path.text));
    e = apply_log(r, backup, UINT64_MAX);
    note_progress(r, backup);
    return e;
}

static bool is_sound(struct rolling *r, struct catalog_entry *backup)
{
    struct err_ctx why = {{0}};
    if (!catalog_check(&r->catalog, backup, &why) && why.text[0] != '\0') {
        log_warn(r->log, "a snapshot in the directory cannot be used",
                 F_STR("path", backup_file(backup->stem, ARCHIVE_SNAPSHOT).text),
                 F_STR("error", why.text));
    }
    return backup->health == BACKUP_SOUND;
}

static enum err follow_series(struct rolling *r, struct catalog_entry *backup)
{
    if (backup->label.revision < r->wanted && is_sound(r, backup)) {
        return begin_again(r, backup);
    }
    struct err_ctx earlier = r->error;
    enum err e = apply_log(r, backup, UINT64_MAX);
    if (e != OK || r->has_joined) {
        note_progress(r, backup);
        return e;
    }
    if (is_sound(r, backup)) {
        return begin_again(r, backup);
    }
    if (earlier.text[0] != '\0') {
        r->error = earlier;
    } else if (engine_applied_index(r->engine) < backup->label.index || r->error.text[0] != '\0') {
        (void)err_set(&r->error, ERR_CORRUPT,
                      "a later snapshot is damaged, and no log leads past it");
    }
    return OK;
}

/* Continues with a backup that is not of the named backup's series, if the scratch store can be
 * brought to the same state as its snapshot. ERR_END: it cannot, so the backup may be of a store
 * that took another course. */
static enum err follow_foreign(struct rolling *r, struct catalog_entry *backup)
{
    bool is_behind = engine_applied_index(r->engine) < backup->label.index;
    enum err e = is_behind ? apply_log(r, backup, backup->label.index) : OK;
    if (e != OK) {
        return e;
    }
    if (is_sound(r, backup) && catalog_is_ancestor(&r->catalog, backup, r->engine)) {
        return begin_again(r, backup);
    }
    return err_set(&r->error, ERR_END,
                   "a later backup cannot be shown to continue them; restore from that backup, or "
                   "name a revision");
}

/* --- the later backups --- */

static bool is_of_series(const struct rolling *r, const struct catalog_entry *backup)
{
    return backup->label.series != 0 && backup->label.series == r->named.label.series;
}

static bool may_share_history(const struct backup_label *a, const struct backup_label *b)
{
    if (a->series != 0 && a->series == b->series) {
        return true; /* a forced start renames the history, and continues the series */
    }
    return a->history == b->history || (a->history == 0 && (b->named_late || b->series == 0)) ||
           (b->history == 0 && (a->named_late || a->series == 0));
}

/* Whether `backup` was made after `named`. If both have labels, their sequence numbers decide.
 * Otherwise the revision and then the index do. If those are equal, or unknown because the backup
 * is unreadable, the time in the file name decides. */
static bool is_later(const struct catalog_entry *named, const struct catalog_entry *backup)
{
    const struct backup_label *a = &named->label;
    const struct backup_label *b = &backup->label;
    if (a->series != 0 && b->series != 0) {
        return b->sequence > a->sequence;
    }
    if (b->revision == 0 || (b->revision == a->revision && b->index == a->index)) {
        return strcmp(basename(backup->stem), basename(named->stem)) > 0;
    }
    return b->revision != a->revision ? b->revision > a->revision : b->index > a->index;
}

static bool is_of_member(const struct rolling *r, const struct catalog_entry *backup)
{
    return is_of_series(r, backup) || (backup->name.member[0] != '\0' &&
                                       strcmp(backup->name.member, r->named.name.member) == 0);
}

static bool lies_ahead(const struct rolling *r, const struct catalog_entry *backup)
{
    return is_of_member(r, backup) && is_later(&r->named, backup) &&
           may_share_history(&r->named.label, &backup->label);
}

static enum err survey(struct rolling *r)
{
    struct catalog *c = &r->catalog;
    enum err e = catalog_refresh(c, NULL, &r->error);
    for (size_t i = 0; i < c->n; i++) {
        struct catalog_entry *backup = &c->entries[i];
        if (backup->label.series == 0 && is_of_member(r, backup)) {
            (void)is_sound(r, backup);
        }
        if (r->named.label.series == 0 &&
            strcmp(basename(backup->stem), basename(r->named.stem)) == 0) {
            r->named.label.history = backup->label.history;
        }
    }
    catalog_sort(c);
    return e;
}

/* The place in the catalog at which to begin: the series' last intact snapshot before the wanted
 * revision, since that makes all earlier backups needless. 0 if there is none. */
static size_t first_needed(struct rolling *r)
{
    for (size_t i = r->catalog.n; i-- > 0;) {
        struct catalog_entry *backup = &r->catalog.entries[i];
        if (is_of_series(r, backup) && lies_ahead(r, backup) &&
            backup->label.revision < r->wanted && is_sound(r, backup)) {
            return i;
        }
    }
    return 0;
}

static enum err follow_later(struct rolling *r)
{
    enum err e = survey(r);
    for (size_t i = e == OK ? first_needed(r) : 0; e == OK && i < r->catalog.n && !is_there(r);
         i++) {
        struct catalog_entry *backup = &r->catalog.entries[i];
        if (lies_ahead(r, backup)) {
            e = is_of_series(r, backup) ? follow_series(r, backup) : follow_foreign(r, backup);
        }
    }
    return e;
}

/* --- reporting --- */

/* Warns of the backups that may hold more than was restored. Returns the last of them that is of
 * the same member and may be of the same history; NULL: there is none. */
static const struct catalog_entry *tell_unused(const struct rolling *r)
{
    const struct catalog_entry *found = NULL;
    for (size_t i = 0; i < r->catalog.n; i++) {
        const struct catalog_entry *backup = &r->catalog.entries[i];
        bool is_own = is_of_member(r, backup);
        bool is_kin = may_share_history(&r->named.label, &backup->label);
        const char *what = NULL;
        if (lies_ahead(r, backup) && backup != r->last && is_later(r->last, backup)) {
            what = "a later backup was not used";
            found = backup;
        } else if (is_own && !is_kin && is_later(&r->named, backup)) {
            what = "a backup of another history was not used";
        } else if (!is_own && backup->label.history != 0 && is_kin &&
                   backup->label.revision > r->reached) {
            what = "another member's backup has later revisions";
        }
        if (what != NULL) {
            log_warn(r->log, what, F_STR("path", backup_file(backup->stem, ARCHIVE_SNAPSHOT).text),
                     F_INT("revision", backup->label.revision));
        }
    }
    return found;
}

static enum err conclude(struct rolling *r, enum err e)
{
    if (e == OK && is_there(r)) {
        return OK;
    }
    const struct catalog_entry *beyond = tell_unused(r);
    if (r->torn_bytes > 0) {
        log_warn(r->log,
                 "the archived log is cut short, as after a crash; later writes may be missing",
                 F_STR("path", backup_file(r->last->stem, ARCHIVE_LOG).text),
                 F_UINT("ignored-bytes", r->torn_bytes), F_INT("stopped-at-revision", r->reached));
    }
    bool is_end = e == OK && r->error.text[0] == '\0';
    if (is_end && r->wanted == LATEST) {
        return OK;
    }
    if (is_end) {
        (void)err_set(&r->error, ERR_INVALID,
                      "the archive ends there; use a later snapshot, if you have one");
    }
    char *more = beyond == NULL
                     ? xstrdup("")
                     : xasprintf(", short of %s" ARCHIVE_SNAPSHOT, basename(beyond->stem));
    e = err_wrap(&r->error, e == OK || e == ERR_END ? ERR_INVALID : e,
                 "the snapshot and the archive reach revisions %" PRId64 " to %" PRId64 "%s",
                 r->first, r->reached, more);
    free(more);
    return e;
}

static enum err roll(struct rolling *r)
{
    r->first = engine_revision(r->engine);
    if (r->first > r->wanted) {
        return err_set(&r->error, ERR_INVALID,
                       "the snapshot is at revision %" PRId64 " already; use an earlier one",
                       r->first);
    }
    struct backup_label *label = &r->named.label;
    if (!backup_label_read(backup_file(r->named.stem, ARCHIVE_SNAPSHOT).text, label)) {
        label->index = engine_applied_index(r->engine);
        label->revision = r->first;
    }
    enum err e = apply_log(r, &r->named, UINT64_MAX);
    note_progress(r, &r->named);
    return conclude(r, e == OK && !is_there(r) ? follow_later(r) : e);
}

enum err roll_forward(struct store_file *file, const char *path, const char *wanted, uint64_t index,
                      const char *scratch, struct logger *log, int64_t *reached, struct err_ctx *ec)
{
    char *end = NULL;
    struct rolling r = {
        .wanted = strtoll(wanted, &end, 10), .wanted_index = index, .scratch = scratch, .log = log};
    if (strcmp(wanted, "latest") == 0) {
        r.wanted = LATEST;
    } else if (*end != '\0' || r.wanted <= 0 || r.wanted == LATEST) {
        return err_set(ec, ERR_INVALID, "--to-revision takes a revision or \"latest\"");
    }
    size_t stem = archive_stem_length(path, ARCHIVE_SNAPSHOT);
    if (stem == 0 || !file->has_sum) {
        return err_set(ec, ERR_INVALID,
                       "--to-revision needs a whole scheduled snapshot, NAME" ARCHIVE_SNAPSHOT
                       ", with NAME" ARCHIVE_LOG " beside it");
    }
    char *folder = path_parent(path);
    r.catalog.path = folder;
    r.named.stem = xstrndup(path, stem);
    r.named.name = backup_name_of(r.named.stem);
    enum err e = load(&r, file);
    store_file_close(file);
    e = e == OK ? roll(&r) : e;
    e = e == OK ? OK : err_set(ec, e, "%s", r.error.text);
    *reached = r.reached;
    catalog_deinit(&r.catalog);
    free(r.named.stem);
    free(folder);
    return replay_close(&r.engine, e, scratch, file, ec);
}
