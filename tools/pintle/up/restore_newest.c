/* restore_newest.c - the newest users and roles that a restore can find; see restore.h.
 *
 * A place that cannot be read is skipped. Damage after the chosen point may be the very reason for
 * the restore.
 */
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "api/s3/s3.h"
#include "base/clock.h"
#include "base/string_list.h"
#include "recovery/backup/archive.h"
#include "recovery/backup/catalog.h"
#include "recovery/backup/roll_forward.h"
#include "recovery/migrate/layout.h"
#include "recovery/offsite/fetch.h"
#include "tools/pintle/state/keys.h"
#include "tools/pintle/up/restore.h"

#define BUCKETS_OF_AUTH                                                                            \
    (BUCKET_BIT(BUCKET_AUTH) | BUCKET_BIT(BUCKET_AUTH_USERS) | BUCKET_BIT(BUCKET_AUTH_ROLES))

struct search {
    struct host *h;
    const struct restore *r;
    const struct access *memory;
    /* With the operator's certificates, a store may lack the note of the cluster's name. This says
     * that the place which is being read is the cluster's own, so that such a store counts. */
    bool is_own_place;
    const char *const *cas; /* fingerprints that show a store to be of this cluster */
    const char *scratch;
    struct logger *log;
    struct access newest;
};

/* Whether a state has authentication off for another reason than that an administrator has turned it
 * off since the host last saw it on. With Pintle's CAs, every restore turns it on. */
static bool reopens(const struct search *s, const struct access *found)
{
    bool is_revived = false;
    STRINGS_EACH (line, access_revived(s->h->arena, s->memory, found)) {
        is_revived |= str_eq(access_fact_in(*line), FACT_OPEN);
    }
    return is_revived && keys_are_operators(&s->h->cas);
}

static void consider(struct search *s, struct access found)
{
    uint64_t revision = MAX(s->newest.revision, found.revision);
    if (found.order > s->newest.order && !reopens(s, &found)) {
        s->newest = found;
    }
    s->newest.revision = revision;
}

static enum err take_row(void *arg, enum bucket bucket, struct slice key, struct slice value,
                         struct err_ctx *ec)
{
    (void)ec;
    return auth_restore_row(arg, bucket, key, value);
}

/* Considers the store if it is of the restored cluster, and closes it. Returns whether it could be
 * read. */
static bool read_store(struct search *s, enum err opened, struct store_file *file, uint64_t history)
{
    struct arena *a = s->h->arena;
    struct auth *auth = auth_create();
    bool is_read =
        opened == OK && store_file_walk(file, BUCKETS_OF_AUTH, take_row, auth, &s->h->ec) == OK;
    const struct access found = access_of(a, auth, history, 0);
    const char *source = str_or(s->r->draft.history, UNNAMED_HISTORY);
    bool is_related =
        !str_eq(source, UNNAMED_HISTORY) &&
        str_in(source, string_list_with(a, access_notes(a, &found, NOTE_RESTORED_FROM),
                                        host_record_history(a, history)));
    is_related |=
        s->is_own_place && (s->r->has_new_cas || access_notes(a, &found, NOTE_CA)[0] == NULL);
    STRINGS_EACH (ca, access_notes(a, &found, NOTE_CA)) {
        is_related |= str_in(*ca, s->cas);
    }
    if (is_read && is_related) {
        consider(s, found);
    }
    auth_destroy(&auth);
    store_file_close(file);
    files_remove(s->scratch);
    return is_read;
}

static bool read_bucket(struct search *s, const char *url)
{
    const struct offsite_request request = {.url = url,
                                            .identity_files =
                                                flag(&s->h->flags, OPT_IDENTITY)->list,
                                            .history = "latest",
                                            .log = s->log};
    struct offsite_result fetched = {0};
    struct store_file file = {0};
    enum err e = offsite_fetch(&request, s->scratch, &fetched, &s->h->ec);
    e = e == OK ? store_file_open(fetched.store.text, &file, &s->h->ec) : e;
    return read_store(s, e, &file, fetched.history.name);
}

/* Reads the backup with the highest revision, and then the end of its archived log. */
static bool read_directory(struct search *s, const char *path)
{
    struct err_ctx *ec = &s->h->ec;
    struct catalog catalog = {.path = path};
    struct catalog_entry *last = NULL;
    bool is_read = catalog_refresh(&catalog, NULL, ec) == OK;
    for (struct catalog_entry *b = catalog.entries; b < catalog.entries + catalog.n; b++) {
        if (b->label.series != 0 && (last == NULL || b->label.revision >= last->label.revision) &&
            catalog_has_snapshot(b)) {
            last = b;
        }
    }
    if (last != NULL) {
        const char *snapshot = str_printf(s->h->arena, "%s" ARCHIVE_SNAPSHOT, last->stem);
        struct store_file file = {0};
        int64_t reached = 0;
        enum err e = store_file_open(snapshot, &file, ec);
        is_read = read_store(s, e == OK ? store_file_check_sum(&file, ec) : e, &file,
                             last->label.history);
        if (is_read && files_exist(backup_file(last->stem, ARCHIVE_LOG).text)) {
            e = store_file_open(snapshot, &file, ec);
            e = e == OK
                    ? roll_forward(&file, snapshot, "latest", 0, s->scratch, s->log, &reached, ec)
                    : e;
            is_read = read_store(s, e, &file, last->label.history);
        }
    }
    catalog_deinit(&catalog);
    return is_read;
}

static void read_backups(struct search *s, const char *place)
{
    bool is_directory = place[0] != '\0' && files_exist(path_join(s->h->arena, place, "."));
    if (s3_is_url(place) ? !read_bucket(s, place) : is_directory && !read_directory(s, place)) {
        printf("Warning: the end of the backups cannot be read, so later changes of the users and "
               "rights may be missing: %s\n",
               s->h->ec.text);
    }
}

/* A host's own backups know no more than its memory. A source that was read to its end knows no
 * more than the draft. */
static void read_later_backups(struct search *s, const char *source, bool is_source_ours)
{
    const struct flag_set *flags = &s->h->flags;
    const char *own = host_setting(s->h, OPT_SNAPSHOT_DIR);
    bool is_own = files_same(source, own);
    bool stops_early = flag(flags, OPT_TO_TIME)->changed || flag(flags, OPT_TO_REVISION)->changed ||
                       flag(flags, OPT_HISTORY)->changed;
    if (s->memory->order == 0 && (stops_early || !is_own)) {
        s->is_own_place |= is_own && is_source_ours;
        read_backups(s, own);
    }
    if (!is_own && stops_early) {
        s->is_own_place = is_source_ours;
        read_backups(s, source);
    }
}

struct access restore_find_newest(struct host *h, const struct restore *r,
                                  const struct access *backup, const struct access *memory)
{
    struct arena *a = h->arena;
    const char *const *noted = access_notes(a, backup, NOTE_CA);
    bool is_operators = keys_are_operators(&h->cas);
    struct search s = {
        .h = h,
        .r = r,
        .memory = memory,
        .is_own_place = is_operators && h->saved != NULL &&
                        str_eq(str_or(h->record.cas.name, h->cas.name), h->cas.name),
        .cas = string_list_concat(a, noted,
                                  string_list_with(a, h->cas.former, keys_fingerprint(a, &h->cas))),
        .scratch = path_join(a, r->draft.scratch, "newest"),
        .log = log_create(STDERR_FILENO, LOG_ERROR, LOG_CONSOLE, clock_real())};
    struct access remembered = *memory;
    remembered.order = access_rank(memory);
    consider(&s, remembered);
    consider(&s, noted[0] != NULL ? *backup : (struct access){.revision = backup->revision});
    if (r->data.kind == DATA_MEMBER) {
        struct member_dirs dirs;
        struct store_file file = {0};
        member_dirs_init(&dirs, h->data_dir, host_setting(h, OPT_WAL_DIR));
        enum err e = store_file_open(files_join(dirs.snap.text, LAYOUT_STORE).text, &file, &h->ec);
        (void)read_store(&s, e, &file, strtoull(r->data.history, NULL, 16));
    }
    /* The users of a source that may be another cluster's count only if the host knows none. */
    bool is_source_ours = is_operators && (!r->is_stranger || s.newest.order == 0);
    if (is_source_ours) {
        consider(&s, *backup);
    }
    if (r->backups != NULL) {
        read_later_backups(&s, r->backups, is_source_ours);
    }
    log_destroy(&s.log);
    return s.newest;
}
