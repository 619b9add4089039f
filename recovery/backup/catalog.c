/* catalog.c - see catalog.h. */
#include "recovery/backup/catalog.h"

#include <stdlib.h>

#include "base/mem.h"
#include "engine/bolt_store.h"
#include "engine/engine_internal.h"
#include "engine/history_name.h"
#include "recovery/backup/archive.h"
#include "recovery/migrate/store_file.h"

/* --- listing --- */

static bool is_unchanged(const struct stat *a, const struct stat *b)
{
    return a->st_ino == b->st_ino && a->st_size == b->st_size &&
           a->st_ctim.tv_sec == b->st_ctim.tv_sec && a->st_ctim.tv_nsec == b->st_ctim.tv_nsec;
}

static int compare_stems(const void *a, const void *b)
{
    return strcmp(((const struct catalog_entry *)a)->stem, ((const struct catalog_entry *)b)->stem);
}

/* Makes the entry for a backup, and takes ownership of `stem`. If the snapshot has not changed, the
 * entry is copied from `known`, the previous catalog, which is sorted by stems. */
static struct catalog_entry describe(char *stem, struct backup_name name,
                                     const struct catalog *known)
{
    struct catalog_entry entry = {.stem = stem, .name = name};
    struct file_path snapshot = backup_file(stem, ARCHIVE_SNAPSHOT);
    if (stat(snapshot.text, &entry.file) != 0 || !S_ISREG(entry.file.st_mode)) {
        entry.file = (struct stat){0};
    }
    const struct catalog_entry *old =
        known->n == 0 ? NULL
                      : bsearch(&entry, known->entries, known->n, sizeof(entry), compare_stems);
    if (old != NULL && entry.file.st_size > 0 && old->read_error == OK &&
        is_unchanged(&old->file, &entry.file)) {
        entry = *old;
        entry.stem = stem;
        return entry;
    }
    enum err e = backup_label_load(snapshot.text, &entry.label, NULL);
    entry.read_error = e == ERR_NOT_FOUND ? OK : e;
    entry.is_changed = old != NULL;
    entry.is_cut = e != OK && backup_label_read(backup_file(stem, ARCHIVE_LOG).text, &entry.label);
    return entry;
}

/* Each backup must be listed once, although it has two files. So its snapshot stands for it, or its
 * log if it has no snapshot, not even an unfinished one. Returns the length of the stem if `path`
 * is that file, and otherwise 0. */
static size_t leading_stem_length(const char *path)
{
    size_t n = archive_stem_length(path, ARCHIVE_LOG);
    if (n == 0) {
        return archive_stem_length(path, ARCHIVE_SNAPSHOT);
    }
    char *stem = xstrndup(path, n);
    bool alone = !files_exist(backup_file(stem, ARCHIVE_SNAPSHOT).text) &&
                 !files_exist(backup_file(stem, BACKUP_PARTIAL).text);
    free(stem);
    return alone ? n : 0;
}

enum err catalog_refresh(struct catalog *catalog, const char *member, struct err_ctx *ec)
{
    struct catalog known = *catalog;
    if (known.n > 0) {
        qsort(known.entries, known.n, sizeof(*known.entries), compare_stems);
    }
    struct file_names list;
    enum err e = files_list(catalog->path, &list, ec);
    catalog->entries = xcalloc(list.n + 1, sizeof(*catalog->entries));
    catalog->n = 0;
    for (size_t i = 0; e == OK && i < list.n; i++) {
        struct file_path path = files_join(catalog->path, list.names[i]);
        size_t n = leading_stem_length(path.text);
        path.text[n] = '\0';
        struct backup_name name = backup_name_of(path.text);
        if (n > 0 && (member == NULL || strcmp(name.member, member) == 0)) {
            catalog->entries[catalog->n++] = describe(xstrdup(path.text), name, &known);
        }
    }
    files_names_deinit(&list);
    catalog_deinit(&known);
    catalog_sort(catalog);
    return e;
}

enum err catalog_read_error(const struct catalog *catalog, struct err_ctx *ec)
{
    for (size_t i = 0; i < catalog->n; i++) {
        const struct file_path path = backup_file(catalog->entries[i].stem, ARCHIVE_SNAPSHOT);
        /* The label is read again, for the text of the error. */
        enum err e = catalog->entries[i].read_error != OK
                         ? backup_label_load(path.text, &(struct backup_label){0}, ec)
                         : OK;
        if (e != OK && e != ERR_NOT_FOUND) {
            return e;
        }
    }
    return OK;
}

static int compare_entries(const void *a, const void *b)
{
    return catalog_compare(a, b);
}

void catalog_sort(struct catalog *catalog)
{
    qsort(catalog->entries, catalog->n, sizeof(*catalog->entries), compare_entries);
}

int catalog_compare(const struct catalog_entry *a, const struct catalog_entry *b)
{
    const uint64_t keys[][2] = {{a->label.sequence, b->label.sequence},
                                {(uint64_t)a->label.revision, (uint64_t)b->label.revision},
                                {a->label.index, b->label.index}};
    for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
        if (keys[i][0] != keys[i][1]) {
            return keys[i][0] < keys[i][1] ? -1 : 1;
        }
    }
    return compare_stems(a, b);
}

void catalog_deinit(struct catalog *catalog)
{
    for (size_t i = 0; i < catalog->n; i++) {
        free(catalog->entries[i].stem);
    }
    free(catalog->entries);
    catalog->entries = NULL;
    catalog->n = 0;
}

/* --- reading a snapshot --- */

static enum err skip_row(void *arg, enum bucket bucket, struct slice key, struct slice value,
                         struct err_ctx *ec)
{
    (void)arg;
    (void)bucket;
    (void)key;
    (void)value;
    (void)ec;
    return OK;
}

enum err catalog_read_position(struct store_file *file, struct backup_label *out,
                               struct err_ctx *ec)
{
    enum err e = store_file_walk(file, BUCKET_BIT(BUCKET_KEY), skip_row, NULL, ec);
    const struct store_head *head = &file->head;
    int64_t compacted = (int64_t)store_head_number(head, BUCKET_META, ROW_SCHEDULED_COMPACT);
    out->history = store_head_number(head, BUCKET_META, ROW_SNAPSHOT_HISTORY);
    out->index = store_head_number(head, BUCKET_META, ROW_CONSISTENT_INDEX);
    out->revision = file->revision > compacted ? file->revision : compacted;
    out->revision = out->revision > 0 ? out->revision : 1;
    return e;
}

bool catalog_check(const struct catalog *catalog, struct catalog_entry *entry, struct err_ctx *ec)
{
    if (entry->health != BACKUP_UNREAD) {
        return entry->health == BACKUP_SOUND;
    }
    struct packed *packed = NULL;
    struct store_file file = {0};
    enum err e = entry->file.st_size == 0
                     ? err_set(ec, ERR_CORRUPT, "it is empty or missing")
                     : packed_open(backup_file(entry->stem, ARCHIVE_SNAPSHOT).text, catalog->pace,
                                   &packed, &file.bolt, ec);
    if (e == OK && file.bolt.size % BOLT_PAGE_BYTES != BOLT_TRAILER_BYTES) {
        e = err_set(ec, ERR_CORRUPT, "it is truncated");
    }
    e = e == OK ? store_file_read_head(&file, ec) : e;
    if (e == OK && entry->label.series == 0) {
        e = catalog_read_position(&file, &entry->label, ec);
    }
    store_file_close(&file);
    packed_close(&packed);
    entry->health = e == OK ? BACKUP_SOUND : e == ERR_STOPPED ? BACKUP_UNREAD : BACKUP_DAMAGED;
    return e == OK;
}

static bool has_same_hash(const struct catalog *catalog, const struct catalog_entry *entry,
                          struct engine *engine)
{
    struct packed *packed = NULL;
    struct bolt_source source;
    struct hash_kv saved = {0};
    struct hash_kv live = {0};
    struct err_ctx ignored = {{0}}; /* any error just means that the descent is not proven */
    enum err e = packed_open(backup_file(entry->stem, ARCHIVE_SNAPSHOT).text, catalog->pace,
                             &packed, &source, &ignored);
    e = e == OK ? bolt_store_hash_kv(&source, 0, &saved, &ignored) : e;
    packed_close(&packed);
    e = e == OK ? engine_hash_kv(engine, saved.hash_revision, &live, &ignored) : e;
    return e == OK && saved.hash == live.hash;
}

bool catalog_is_ancestor(const struct catalog *catalog, struct catalog_entry *entry,
                         struct engine *engine)
{
    if (entry->descent == BACKUP_UNCOMPARED) {
        bool proven = entry->label.revision >= engine_compact_revision(engine) &&
                      entry->label.revision <= engine_revision(engine) &&
                      entry->health != BACKUP_DAMAGED && has_same_hash(catalog, entry, engine);
        entry->descent = proven ? BACKUP_ANCESTOR : BACKUP_UNPROVEN;
    }
    return entry->descent == BACKUP_ANCESTOR;
}
