/* draft_backups.c - which backup a restore takes, and how far it applies the log; see draft.h. */
#include <inttypes.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/s3/s3.h"
#include "base/clock.h"
#include "base/input_file.h"
#include "base/string_list.h"
#include "base/timestamp.h"
#include "engine/history_name.h"
#include "recovery/backup/archive.h"
#include "recovery/backup/catalog.h"
#include "recovery/backup/restorable.h"
#include "recovery/backup/roll_forward.h"
#include "recovery/migrate/temporary.h"
#include "recovery/offsite/fetch.h"
#include "tools/pintle/up/draft.h"

/* The point to which the operator wants to restore, from the flags. */
struct wish {
    int64_t revision; /* INT64_MAX: the latest */
    uint64_t time_ms; /* UINT64_MAX: any */
    const char *history;
    struct logger *log;
    /* What a directory's backups have made of the time. Its index is 0 without a time. */
    struct restorable_point found;
};

static struct wish read_wish(struct host *h)
{
    struct wish wish = {INT64_MAX, UINT64_MAX, .history = flag_text(&h->flags, OPT_HISTORY)};
    const char *revision = flag_text(&h->flags, OPT_TO_REVISION);
    int64_t time_us = 0;
    if (flag(&h->flags, OPT_TO_REVISION)->changed && flag(&h->flags, OPT_TO_TIME)->changed) {
        host_fail(h, "give either --to-revision or --to-time");
    }
    if (flag(&h->flags, OPT_TO_REVISION)->changed && !str_eq(revision, "latest") &&
        (!str_to_int(revision, &wish.revision) || wish.revision < 1)) {
        host_fail(h, "--to-revision takes a revision or \"latest\"");
    }
    if (flag(&h->flags, OPT_TO_TIME)->changed) {
        if (!timestamp_parse(slice_str(flag_text(&h->flags, OPT_TO_TIME)), TIMESTAMP_SECONDS,
                             &time_us) ||
            time_us < 0) {
            host_fail(h, "--to-time takes a time with its zone, such as 2026-12-25T06:30:00Z");
        }
        wish.time_ms = (uint64_t)time_us / 1000;
    }
    return wish;
}

static void read_bucket(struct host *h, struct draft *d, const char *url, const struct wish *wish)
{
    const struct offsite_request request = {.url = url,
                                            .identity_files = flag(&h->flags, OPT_IDENTITY)->list,
                                            .history = wish->history,
                                            .revision = flag_text(&h->flags, OPT_TO_REVISION),
                                            .time = flag_text(&h->flags, OPT_TO_TIME),
                                            .log = wish->log};
    struct offsite_result fetched;
    host_check(
        h, offsite_fetch(&request, path_join(h->arena, d->scratch, "bucket"), &fetched, &h->ec));
    files_remove(fetched.snapshot.text);
    host_check(h, store_file_open(fetched.store.text, &d->file, &h->ec));
    d->history = host_record_history(h->arena, fetched.history.name);
    d->source = str_printf(h->arena, "the bucket, as of %s", time_text(fetched.time_ms).text);
}

struct last_write {
    int64_t revision;
    uint64_t time_ms; /* by which that revision was written; 0: unknown */
};

static void take_summary(void *arg, const struct frame_summary *summary)
{
    struct last_write *last = arg;
    if (last->time_ms == 0 && summary->revision >= last->revision) {
        last->time_ms = summary->time_ms;
    }
}

static void roll(struct host *h, struct draft *d, const char *path, const struct wish *wish)
{
    int64_t reached = 0;
    const char *wanted =
        wish->revision == INT64_MAX ? "latest" : str_printf(h->arena, "%" PRId64, wish->revision);
    host_check(h, store_file_open(path, &d->file, &h->ec));
    host_check(h, roll_forward(&d->file, path, wanted, wish->found.point.index,
                               path_join(h->arena, d->scratch, "rolled"), wish->log, &reached,
                               &h->ec));
    struct last_write last = {reached, wish->time_ms != UINT64_MAX ? wish->time_ms : 0};
    size_t torn_bytes = 0;
    const char *log = str_printf(h->arena, "%.*s" ARCHIVE_LOG,
                                 (int)archive_stem_length(path, ARCHIVE_SNAPSHOT), path);
    /* Errors are ignored, because roll_forward has just read this log, and has reported any
     * damage. */
    (void)!archive_read_with_summaries(log, &(struct wal_visitor){.arg = &last}, take_summary,
                                       &torn_bytes, NULL);
    d->source = str_printf(h->arena, "%s and the archived log%s%s", path,
                           last.time_ms != 0 ? ", as of " : "",
                           last.time_ms != 0 ? time_text(last.time_ms).text : "");
}

/* A snapshot is not read in order, so one that comes through a pipe is copied into $TMPDIR first. */
static void open_piped(struct host *h, struct draft *d, const char *path)
{
    FILE *input = str_eq(path, "-") ? stdin : fopen(path, "re");
    struct temporary *copy = NULL;
    struct file_path copied;
    enum err e =
        input != NULL ? temporary_create(false, &copy, &h->ec) : files_fail("open", path, &h->ec);
    for (char piece[BUFSIZ]; e == OK && !feof(input);) {
        size_t len = fread(piece, 1, sizeof(piece), input);
        e = ferror(input) ? files_fail("read", path, &h->ec) : OK;
        if (temporary_add(copy, slice_of(piece, len)) != OK) {
            break; /* temporary_finish reports it */
        }
    }
    if (input != NULL && input != stdin) {
        (void)fclose(input);
    }
    e = e == OK ? temporary_finish(copy, &copied, &h->ec) : e;
    e = e == OK ? store_file_open(copied.text, &d->file, &h->ec) : e;
    if (e == OK && d->file.copy == NULL) {
        d->file.copy = copy;
    } else {
        temporary_close(&copy);
    }
    host_check(h, e);
}

/* Takes the snapshot as it is, without applying an archived log. */
static void read_plain(struct host *h, struct draft *d, const char *path)
{
    if (str_eq(path, "-") || input_file_refuse_pipe(path, NULL) != OK) {
        open_piped(h, d, path);
    } else {
        host_check(h, store_file_open(path, &d->file, &h->ec));
    }
    if (!d->file.has_sum) {
        host_fail(h, "%s is cut short, or is no snapshot: it does not end with a checksum", path);
    }
    host_check(h, err_wrap(&h->ec, store_file_check_sum(&d->file, &h->ec),
                           "%s is damaged or cut short", path));
    d->file.sum_checked = true;
    host_check(h, store_file_read_head(&d->file, &h->ec));
    d->source = path;
}

static void read_snapshot(struct host *h, struct draft *d, const char *path,
                          const struct wish *wish)
{
    struct backup_label label = {0};
    if (wish->time_ms != UINT64_MAX) {
        host_fail(h, "--to-time needs a directory of backups, or a bucket");
    }
    if (flag(&h->flags, OPT_TO_REVISION)->changed) {
        (void)backup_label_read(path, &label); /* without a label, the history stays unknown */
        roll(h, d, path, wish);
    } else {
        read_plain(h, d, path);
        label.history = store_head_number(&d->file.head, BUCKET_META, ROW_SNAPSHOT_HISTORY);
    }
    d->history = label.history != 0 ? host_record_history(h->arena, label.history) : NULL;
}

/* --- a directory --- */

/* Whether the restore may use this backup. By default a host takes only backups of the histories in
 * its record, which are its cluster's and those that it was restored from. Any backup will do if
 * the operator has named a source or --history=latest, or if the host knows no history. An adopted
 * cluster also has backups from before its history had a name. */
static bool is_eligible(struct host *h, const struct catalog_entry *backup, const struct wish *wish)
{
    const char *history = host_record_history(h->arena, backup->label.history);
    if (wish->history[0] != '\0') {
        return str_eq(wish->history, "latest") || str_eq(wish->history, history);
    }
    return h->flags.n_args > 0 || h->record.histories == NULL ||
           str_in(history, h->record.histories) ||
           (backup->label.history == 0 && host_has_operators_tls(h));
}

struct search {
    struct host *h;
    const struct wish *wish;
};

static bool is_searched(void *arg, const struct catalog_entry *backup)
{
    const struct search *search = arg;
    return is_eligible(search->h, backup, search->wish);
}

/* Turns the wanted time into a revision, or fails. */
static void find_time(struct host *h, const struct catalog *catalog, struct wish *wish)
{
    if (restorable_find(catalog, is_searched, &(struct search){h, wish}, wish->time_ms,
                        &wish->found, &h->ec) != OK) {
        const struct err_ctx why = h->ec;
        host_check(h, catalog_read_error(catalog, &h->ec));
        host_fail(h,
                  "%s. Another member's backups may have that time. --to-revision needs no proof "
                  "of a time.",
                  why.text);
    }
    wish->revision = wish->found.point.revision;
    if (wish->found.is_inferred) {
        printf("Note: " TIME_PROOF_INFERRED ".\n");
    }
}

static bool is_in_time(const struct backup_label *label, const struct wish *wish)
{
    return wish->found.point.index == 0
               ? label->revision <= wish->revision
               : label->series == wish->found.series && label->index <= wish->found.point.index;
}

/* Returns the undamaged backup with the highest revision that is not past the wanted revision or
 * time, or NULL. Each restore raises the revision above all earlier ones. So if the directory has
 * several histories, this backup is of the one that was current at that point. */
static const struct catalog_entry *choose(struct host *h, struct catalog *catalog,
                                          const struct wish *wish)
{
    for (;;) {
        struct catalog_entry *best = NULL;
        for (struct catalog_entry *b = catalog->entries; b < catalog->entries + catalog->n; b++) {
            if (b->label.series != 0 && b->health != BACKUP_DAMAGED && is_eligible(h, b, wish) &&
                is_in_time(&b->label, wish) &&
                (best == NULL || b->label.revision >= best->label.revision)) {
                best = b;
            }
        }
        if (best == NULL || catalog_check(catalog, best, &h->ec)) {
            return best;
        }
        best->health = BACKUP_DAMAGED;
        log_warn(wish->log, "a snapshot in the directory cannot be used", F_STR("path", best->stem),
                 F_STR("error", h->ec.text));
    }
}

static void read_directory(struct host *h, struct draft *d, const char *path, struct wish wish)
{
    struct catalog catalog = {.path = path};
    host_check(h, catalog_refresh(&catalog, NULL, &h->ec));
    for (size_t i = 0; i < catalog.n; i++) {
        d->highest_revision = MAX(d->highest_revision, catalog.entries[i].label.revision);
    }
    if (wish.time_ms != UINT64_MAX && catalog.n > 0) {
        find_time(h, &catalog, &wish);
    }
    const struct catalog_entry *chosen = choose(h, &catalog, &wish);
    if (chosen == NULL) {
        host_check(h, catalog_read_error(&catalog, &h->ec));
        host_fail(h,
                  "%s has no sound backup%s of this cluster. Name another directory, a bucket or a "
                  "--history.",
                  path, catalog.n > 0 ? " from before that point" : "");
    }
    const char *snapshot = str_printf(h->arena, "%s" ARCHIVE_SNAPSHOT, chosen->stem);
    if (chosen->label.unconfirmed && wish.time_ms == UINT64_MAX) {
        printf("Warning: no quorum has confirmed this backup, so other members may have later "
               "writes.\n");
    }
    if (chosen->label.has_log || files_exist(backup_file(chosen->stem, ARCHIVE_LOG).text)) {
        roll(h, d, snapshot, &wish);
    } else if (wish.revision != INT64_MAX && wish.revision != chosen->label.revision) {
        host_fail(h, "no log was archived, and the last backup before that has revision %" PRId64,
                  chosen->label.revision);
    } else {
        read_plain(h, d, snapshot);
    }
    d->history =
        chosen->label.history != 0 ? host_record_history(h->arena, chosen->label.history) : NULL;
    catalog_deinit(&catalog);
}

void draft_read_backups(struct host *h, struct draft *d, const char *source)
{
    struct wish wish = read_wish(h);
    struct stat file = {0};
    wish.log = log_create(STDERR_FILENO, LOG_INFO, LOG_CONSOLE, clock_real());
    if (s3_is_url(source)) {
        read_bucket(h, d, source, &wish);
    } else if (!str_eq(source, "-") && stat(source, &file) != 0) {
        host_fail(h, "%s", file_error(h->arena, "read the backups in", source));
    } else if (S_ISDIR(file.st_mode)) {
        read_directory(h, d, source, wish);
    } else {
        read_snapshot(h, d, source, &wish);
    }
    log_destroy(&wish.log);
}
