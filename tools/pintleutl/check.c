/* check.c - `check`: what is damaged, where, and what can be saved. It changes nothing. */
#include <inttypes.h>

#include "base/size.h"
#include "engine/bolt_store.h"
#include "engine/check.h"
#include "engine/engine_internal.h"
#include "recovery/backup/archive.h"
#include "recovery/backup/folder.h"
#include "recovery/backup/label.h"
#include "recovery/migrate/contents.h"
#include "recovery/migrate/layout.h"
#include "recovery/migrate/own_member.h"
#include "tools/pintleutl/utl.h"
#include "wal/read.h"

/* Prints the beginning of the line about one store or log, which the caller ends with what could be
 * read. Returns whether `e` is OK. */
static bool verdict(const char *part, const char *path, enum err e, const struct err_ctx *why)
{
    printf("%s %s: ", part, path);
    if (e != OK) {
        printf("FAILED: %s\n  readable before the fault: ",
               why->text[0] != '\0' ? why->text : err_text(e));
    } else {
        printf("sound: ");
    }
    return e == OK;
}

/* --- stores --- */

/* The state of a walk over all records. It also builds the index of the keys, because a member does
 * not start on a store whose index cannot be built. */
struct records {
    struct index *keys; /* owned */
    struct rev last;
    uint64_t n;
};

static enum err take_record(void *arg, enum bucket bucket, struct slice key, struct slice value,
                            struct err_ctx *ec)
{
    struct records *records = arg;
    if (bucket != BUCKET_KEY) {
        return OK;
    }
    enum err e = bolt_store_index_record(records->keys, &records->last, key, value, ec);
    records->n += e == OK;
    return e;
}

static enum err walk_records(struct store_file *file, uint64_t *n_records, struct err_ctx *ec)
{
    struct records records = {.keys = index_create()};
    index_restore_begin(records.keys);
    enum err e = store_file_walk(file, BUCKETS_OF_ETCD, take_record, &records, ec);
    index_restore_end(records.keys);
    index_destroy(&records.keys);
    *n_records = records.n;
    return e;
}

static void print_form(const struct store_file *file, struct store_sizes sizes)
{
    if (sizes.is_compressed) {
        printf("  format %u, with compressed values: the file has %s, and the plain size is %s\n",
               FORMAT_COMPRESSED, SIZE_TEXT(sizes.file_bytes), SIZE_TEXT(sizes.plain_bytes));
    } else if (file->is_lmdb) {
        printf("  format 3 or earlier, with plain values: the file has %s\n",
               SIZE_TEXT(sizes.file_bytes));
    } else if (file->packed != NULL) {
        printf("  compressed with zstd: the plain size is %s\n", SIZE_TEXT(sizes.plain_bytes));
    }
}

static bool check_store(const char *path)
{
    struct err_ctx why = {{0}};
    struct store_file file;
    uint64_t n_records = 0;
    enum err e = store_file_open(path, &file, &why);
    if (e == ERR_NO_DISK) {
        printf("snapshot %s: not checked: $TMPDIR has no room for a copy of it\n", path);
        store_file_close(&file);
        return false;
    }
    e = e == OK ? walk_records(&file, &n_records, &why) : e;
    e = e == OK ? store_file_read_head(&file, &why) : e;
    e = e == OK && file.is_lmdb ? store_check_file(file.path, &(struct store_check){0}, &why) : e;
    if (e == OK && file.has_sum && store_file_check_sum(&file, &why) != OK) {
        e = err_set(&why, ERR_CORRUPT, "the SHA-256 does not match, so any value may be altered");
    }
    struct store_sizes sizes = {0};
    e = e == OK ? store_file_read_sizes(&file, &sizes, &why) : e;
    bool sound = verdict(file.has_sum ? "snapshot" : "store", path, e, &why);
    printf("%" PRIu64 " records, up to revision %" PRId64 "\n", n_records, file.revision);
    if (sound) {
        print_form(&file, sizes);
    }
    if (!sound && n_records > 0) {
        printf("  `dump store --bucket key --values` prints them\n");
    } else if (sound && !file.is_lmdb && !file.has_sum) {
        printf("  the file has no checksum, so only its structure was checked\n");
    }
    store_file_close(&file);
    return sound;
}

/* --- logs --- */

struct log_span {
    uint64_t first, last;
};

static enum err note_entry(void *arg, const struct wal_entry *entry, uint64_t chain)
{
    (void)chain;
    struct log_span *span = arg;
    span->first = span->first == 0 ? entry->index : span->first;
    span->last = entry->index;
    return OK;
}

static enum err check_archived(const char *path, const struct wal_visitor *visit,
                               size_t *torn_bytes, struct err_ctx *ec)
{
    struct file_path stem = backup_file(path, "");
    stem.text[archive_stem_length(stem.text, ARCHIVE_LOG)] = '\0';
    struct backup_label label = {0};
    (void)backup_label_read(backup_file(stem.text, ARCHIVE_SNAPSHOT).text, &label);
    enum err e = backup_label_match(path, &label, ec);
    return e == OK ? archive_read(path, visit, torn_bytes, ec) : e;
}

static bool check_log(const char *path, struct log_span *span)
{
    struct err_ctx why = {{0}};
    const struct wal_visitor visit = {.entry = note_entry, .arg = span};
    size_t torn_bytes = 0;
    enum err e = archive_stem_length(path, ARCHIVE_LOG) > 0
                     ? check_archived(path, &visit, &torn_bytes, &why)
                     : wal_read(vfs_real(), path, true, &visit, &(struct wal_identity){0},
                                &(uint64_t){0}, &why);
    bool sound = verdict("log", path, e, &why);
    if (span->last == 0) {
        printf("no entries\n");
    } else {
        printf("entries %" PRIu64 " to %" PRIu64 "\n", span->first, span->last);
    }
    if (torn_bytes > 0) {
        printf("  the last %zu bytes are no whole frame, as after a crash\n", torn_bytes);
    }
    return sound;
}

/* --- a member --- */

static bool check_pair(const struct member_dirs *dirs)
{
    struct err_ctx why = {{0}};
    struct own_member member;
    enum err e = own_member_open(dirs, &member, &why);
    if (e == OK && member.is_under_repair) {
        e = err_set(&why, ERR_CORRUPT, "a repair is unfinished, so writes may be missing");
    }
    if (e != OK) {
        printf("member: FAILED: %s\n", why.text);
    } else {
        printf("member %" PRIx64 ": sound: the log continues the store at entry %" PRIu64 "\n",
               member.id.member_id, member.applied);
    }
    own_member_close(&member);
    return e == OK;
}

static bool check_member(const struct member_dirs *dirs)
{
    struct file_path store = files_join(dirs->snap.text, LAYOUT_STORE);
    struct contents contents = contents_read(dirs);
    struct err_ctx why = {{0}};
    if (contents_refuse_two(contents, &why) != OK) {
        printf("member: FAILED: %s\n", why.text);
        return false;
    }
    if (contents_are_etcds(contents)) {
        printf("This is a directory of etcd. `dump log` reads and verifies its log.\n");
        return check_store(files_join(dirs->snap.text, LAYOUT_ETCD_STORE).text);
    }
    struct log_span span = {0};
    bool store_sound = check_store(store.text);
    bool log_sound = check_log(dirs->wal.text, &span);
    if (store_sound && log_sound && check_pair(dirs)) {
        return true;
    }
    printf("\nIf a majority of the cluster is healthy, start the member: it repairs itself.\n");
    if (store_sound) {
        printf("Otherwise the store can be saved, without the writes that only the log had:\n"
               "  pintleutl snapshot restore %s --skip-hash-check --data-dir NEW\n",
               store.text);
    } else if (log_sound && span.first == 1) {
        printf("Otherwise start it all the same: the log is complete, and rebuilds the store.\n");
    } else {
        printf("Otherwise `recover` from another member, or restore a backup.\n");
    }
    return false;
}

/* A directory holds scheduled backups, or else a log. */
static bool check_folder(const char *path)
{
    struct file_names all = {0};
    bool has_backups = false, is_sound = true;
    (void)!files_list(path, &all, NULL); /* check_log then names the failure */
    for (size_t i = 0; i < all.n; i++) {
        if (str_ends(all.names[i], ARCHIVE_SNAPSHOT)) {
            has_backups = true;
            is_sound &= check_store(files_join(path, all.names[i]).text);
        }
    }
    files_names_deinit(&all);
    return has_backups ? is_sound : check_log(path, &(struct log_span){0});
}

static int check_directory(const char *path, const char *wal_dir)
{
    struct vfs *vfs = vfs_real();
    struct vfs_file *lock = NULL;
    bool has_lock = vfs->ops->open(vfs, files_join(path, LAYOUT_LOCK).text, 0, &lock, NULL) == OK;
    int status = 0;
    if (has_lock && lock->ops->lock(lock, NULL) == ERR_LOCKED) {
        status = utl_fail(EXIT_LOCKED, "%s is in use; a running member checks its own files", path);
    } else if (files_exist(files_join(path, LAYOUT_MEMBER).text)) {
        struct member_dirs dirs;
        member_dirs_init(&dirs, path, wal_dir);
        status = check_member(&dirs) ? 0 : EXIT_ERROR;
    } else {
        status = check_folder(path) ? 0 : EXIT_ERROR;
    }
    if (has_lock) {
        lock->ops->close(lock);
    }
    return status;
}

int check_files_run(struct utl *u)
{
    const char *path = u->flags.args[0];
    struct err_ctx why = {{0}};
    if (utl_stat(path, &why) != OK) {
        return utl_fail(EXIT_ERROR, "%s", why.text);
    }
    if (files_exist(files_join(path, ".").text)) {
        return check_directory(path, flag_text(&u->flags, OPT_WAL_DIR));
    }
    bool is_log = archive_stem_length(path, ARCHIVE_LOG) > 0;
    return (is_log ? check_log(path, &(struct log_span){0}) : check_store(path)) ? 0 : EXIT_ERROR;
}
