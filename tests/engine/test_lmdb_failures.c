/* test_lmdb_failures.c - each call of LMDB and of the system fails in turn, in a store's whole life.
 *
 * No handle may be left open, and the store must keep each commit that it confirmed.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

#include "engine/backend_lmdb_internal.h"
#include "engine/check.h"
#include "engine/install.h"
#include "engine_fixture.h"
#include "wrap.h"

#define MAP_BYTES (1u << 24)
#define LARGE_BYTES (1u << 20) /* after so much, a copy begins its next transaction */

static unsigned fail_in;
static bool is_measuring; /* the next transaction only counts the free pages after a commit */
static bool is_excused;   /* the call that failed need not succeed */
static int n_handles;
static char trace[64]; /* 's' for the sync of a file, 'r' for a rename, 'd' for a folder's sync */

static bool fails(void)
{
    if (fail_in == 0 || --fail_in > 0) {
        return false;
    }
    errno = EIO;
    return true;
}

static int opened(int rc)
{
    n_handles += rc == MDB_SUCCESS;
    return rc;
}

static int traced(char letter)
{
    trace[strlen(trace)] = letter;
    return 0;
}

WRAP(mdb_env_create, int, MDB_env **env)
{
    return fails() ? EIO : opened(REAL(mdb_env_create)(env));
}

WRAP(mdb_env_open, int, MDB_env *env, const char *path, unsigned flags, mdb_mode_t mode)
{
    flags |= MDB_NOSYNC; /* test_power.c tests the syncs of commits */
    return fails() ? EIO : REAL(mdb_env_open)(env, path, flags, mode);
}

WRAP(mdb_env_set_flags, int, MDB_env *env, unsigned flags, int on)
{
    on |= flags == MDB_NOSYNC;
    return fails() ? EIO : REAL(mdb_env_set_flags)(env, flags, on);
}

WRAP(mdb_env_sync, int, MDB_env *env, int force)
{
    assert_true(env != NULL && force);
    return fails() ? EIO : traced('s');
}

WRAP(mdb_txn_begin, int, MDB_env *env, MDB_txn *parent, unsigned flags, MDB_txn **txn)
{
    bool failed = fails();
    is_excused = is_excused || (failed && is_measuring);
    is_measuring = false;
    return failed ? EIO : opened(REAL(mdb_txn_begin)(env, parent, flags, txn));
}

WRAP(mdb_txn_renew, int, MDB_txn *txn)
{
    return fails() ? EIO : REAL(mdb_txn_renew)(txn);
}

WRAP(mdb_dbi_open, int, MDB_txn *txn, const char *name, unsigned flags, MDB_dbi *dbi)
{
    return fails() ? EIO : REAL(mdb_dbi_open)(txn, name, flags, dbi);
}

WRAP(mdb_put, int, MDB_txn *txn, MDB_dbi dbi, MDB_val *key, MDB_val *value, unsigned flags)
{
    return fails() ? EIO : REAL(mdb_put)(txn, dbi, key, value, flags);
}

WRAP(mdb_del, int, MDB_txn *txn, MDB_dbi dbi, MDB_val *key, MDB_val *value)
{
    return fails() ? EIO : REAL(mdb_del)(txn, dbi, key, value);
}

WRAP(mdb_cursor_open, int, MDB_txn *txn, MDB_dbi dbi, MDB_cursor **cursor)
{
    return fails() ? EIO : opened(REAL(mdb_cursor_open)(txn, dbi, cursor));
}

WRAP(mdb_cursor_get, int, MDB_cursor *cursor, MDB_val *key, MDB_val *value, MDB_cursor_op op)
{
    return fails() ? EIO : REAL(mdb_cursor_get)(cursor, key, value, op);
}

WRAP(mdb_env_close, void, MDB_env *env)
{
    n_handles--;
    REAL(mdb_env_close)(env);
}

WRAP(mdb_txn_abort, void, MDB_txn *txn)
{
    n_handles--;
    REAL(mdb_txn_abort)(txn);
}

WRAP(mdb_cursor_close, void, MDB_cursor *cursor)
{
    n_handles--;
    REAL(mdb_cursor_close)(cursor);
}

WRAP(posix_fallocate, int, int fd, off_t at, off_t bytes)
{
    return fails() ? EIO : REAL(posix_fallocate)(fd, at, bytes);
}

WRAP(flock, int, int fd, int how)
{
    return fails() ? -1 : REAL(flock)(fd, how);
}

WRAP(unlinkat, int, int dir, const char *name, int flags)
{
    return fails() ? -1 : REAL(unlinkat)(dir, name, flags);
}

WRAP(pread, ssize_t, int fd, void *to, size_t bytes, off_t at)
{
    return fails() ? -1 : REAL(pread)(fd, to, bytes, at);
}

WRAP(renameat, int, int from_dir, const char *from, int to_dir, const char *to)
{
    return fails() ? -1 : traced('r') + REAL(renameat)(from_dir, from, to_dir, to);
}

WRAP(fsync, int, int fd)
{
    assert_true(fd >= 0);
    return fails() ? -1 : traced('d');
}

WRAP(mdb_txn_commit, int, MDB_txn *txn)
{
    n_handles--;
    if (fails()) {
        REAL(mdb_txn_abort)(txn);
        return EIO;
    }
    return REAL(mdb_txn_commit)(txn);
}

/* The backend only counts free pages with these lists, and keeps the old count after a failure. */
WRAP(lmdb_free_lists, enum err, struct lmdb_env *env, bool (*each)(void *, const size_t *, size_t),
     void *arg, struct err_ctx *ec)
{
    bool was_armed = fail_in > 0;
    enum err err = REAL(lmdb_free_lists)(env, each, arg, ec);
    assert_int_equal(err, was_armed && fail_in == 0 ? ERR_IO : OK);
    is_excused = is_excused || err != OK;
    return err;
}

static int count_entries(const char *folder)
{
    DIR *dir = opendir(folder);
    int n = 0;
    for (const struct dirent *entry; dir != NULL && (entry = readdir(dir)) != NULL;) {
        n += entry->d_name[0] != '.';
    }
    assert_true(dir != NULL && closedir(dir) == 0);
    return n;
}

struct life {
    char dir[32];
    struct backend *b;
    uint8_t confirmed; /* the number in the last commit that succeeded */
};

static enum err write_number(struct backend *b, uint8_t number, size_t padding_bytes)
{
    static const uint8_t padding[LARGE_BYTES];
    const struct slice none = {0};
    enum err err = b->ops->begin(b, NULL);
    if (err != OK) {
        return err;
    }
    err = b->ops->put(b, BUCKET_META, slice_str("n"), slice_of(&number, 1), none, false, NULL);
    err = err != OK ? err : b->ops->del(b, BUCKET_LEASE, slice_str("l"), NULL);
    err = err != OK ? err
                    : b->ops->put(b, BUCKET_LEASE, slice_str("l"), none,
                                  slice_of(padding, padding_bytes), true, NULL);
    is_measuring = true;
    enum err committed = b->ops->commit(b, NULL);
    is_measuring = false;
    assert_true(err == OK || committed == err);
    if (committed != OK) {
        assert_int_equal(b->ops->begin(b, NULL), committed);
        assert_int_equal(backend_defrag(b, (struct copy_goal){0}, NULL), committed);
    }
    return committed;
}

static enum err read_number(struct backend *b, uint8_t *number)
{
    struct backend_read *read = NULL;
    struct backend_cursor *cursor = NULL;
    struct slice key = {0};
    struct slice value;
    enum err err = b->ops->read_begin(b, &read, NULL);
    err = err != OK ? err : b->ops->cursor_open(read, BUCKET_META, key, &cursor, NULL);
    while (err == OK && (err = b->ops->cursor_next(cursor, &key, &value)) == OK) {
        *number = value.data[0];
    }
    b->ops->cursor_close(&cursor);
    b->ops->read_end(&read);
    assert_true(cursor == NULL && read == NULL);
    return err == ERR_END ? OK : err;
}

static enum err do_open(struct life *l)
{
    if (l->b != NULL) {
        l->b->ops->close(&l->b);
        is_excused = fail_in == 0; /* the sync at the end is a courtesy */
    }
    return backend_lmdb_open(l->dir, MAP_BYTES, false, &l->b, NULL);
}

static enum err do_write(struct life *l)
{
    enum err err = write_number(l->b, l->confirmed + 1, 1);
    l->confirmed = (uint8_t)(l->confirmed + (err == OK));
    return err;
}

static enum err do_read(struct life *l)
{
    uint8_t number = 0;
    enum err err = read_number(l->b, &number);
    assert_true(err != OK || number == l->confirmed);
    return err;
}

static enum err do_defragment(struct life *l)
{
    enum err err = write_number(l->b, l->confirmed, LARGE_BYTES);
    err = err != OK ? err : backend_defrag(l->b, (struct copy_goal){0}, NULL);
    if (strchr(trace, 'r') == NULL) {
        assert_int_equal(count_entries(l->dir), 2);
    } else if (err != OK) { /* a power cut could bring the old file back */
        assert_int_equal(l->b->ops->begin(l->b, NULL), err);
    }
    return err;
}

static enum err do_install(struct life *l)
{
    struct store_place place = store_place_lmdb(l->dir, MAP_BYTES, false);
    struct backend *staged = NULL;
    enum err err = place.stage(&place, &staged, NULL);
    if (err != OK) {
        return err;
    }
    err = write_number(staged, l->confirmed, 1);
    err = err != OK ? err : place.finish(&place, staged, NULL);
    err = err != OK ? err : place.install(&place, staged, NULL);
    if (err != OK) {
        bool is_placed = strchr(trace, 'r') != NULL;
        assert_true(!is_placed || staged->ops->begin(staged, NULL) == err);
        place.discard(&place, &staged);
        assert_true(is_placed || count_entries(l->dir) == 2);
        return err;
    }
    staged->ops->succeed(staged, l->b);
    l->b->ops->close(&l->b);
    l->b = staged;
    return OK;
}

/* A check that is paced does not read ahead, and so it reads no page a second time. */
static bool go_on(void *arg, size_t n_bytes)
{
    (void)arg;
    return n_bytes > 0;
}

static enum err do_check(struct life *l)
{
    char *path = xasprintf("%s/store.mdb", l->dir);
    enum err err = store_check_file(path, &(struct store_check){.pace = go_on}, NULL);
    free(path);
    return err;
}

/* Returns whether the failure happened. */
static bool live(struct life *l)
{
    static const struct {
        enum err (*run)(struct life *l);
        const char *trace;
    } steps[] = {
        {do_open, "srrd"},       {do_write, ""}, {do_read, ""},  {do_read, ""},
        {do_install, "srrd"},    {do_write, ""}, {do_open, "s"}, {do_check, ""},
        {do_defragment, "srrd"}, {do_read, ""},
    };
    for (size_t i = 0; i < ARRAY_LEN(steps); i++) {
        memset(trace, 0, sizeof(trace));
        is_excused = false;
        enum err err = steps[i].run(l);
        assert_int_equal(err, fail_in == 0 && !is_excused ? ERR_IO : OK);
        if (fail_in == 0) {
            return true;
        }
        assert_string_equal(trace, steps[i].trace);
    }
    fail_in = 0;
    return false;
}

static void a_failed_call_is_reported_and_loses_no_commit(void **state)
{
    (void)state;
    int n_descriptors = count_entries("/proc/self/fd");
    bool struck = true;
    for (unsigned n = 1; struck; n++) {
        struct life l = {.dir = "/tmp/pintle-engine-XXXXXX"};
        assert_non_null(mkdtemp(l.dir));
        fail_in = n;
        struck = live(&l);
        assert_true(struck || n > 200);
        assert_int_equal(do_open(&l), OK);
        assert_int_equal(do_read(&l), OK);
        assert_int_equal(do_check(&l), OK);
        l.b->ops->close(&l.b);
        assert_null(l.b);
        assert_int_equal(n_handles, 0);
        int dir = open(l.dir, O_DIRECTORY);
        assert_false(unlinkat(dir, "store.mdb", 0) || unlinkat(dir, "store.mdb-lock", 0) ||
                     close(dir) || rmdir(l.dir));
        assert_int_equal(count_entries("/proc/self/fd"), n_descriptors);
    }
}

static void the_errors_of_lmdb_keep_their_meaning(void **state)
{
    (void)state;
    assert_int_equal(lmdb_err(MDB_MAP_FULL), ERR_NO_DISK);
    assert_int_equal(lmdb_err(ENOSPC), ERR_NO_DISK);
    assert_int_equal(lmdb_err(MDB_READERS_FULL), ERR_BUSY);
    assert_int_equal(lmdb_err(MDB_BAD_VALSIZE), ERR_LIMIT);
    assert_int_equal(lmdb_err(MDB_PAGE_NOTFOUND), ERR_CORRUPT);
    assert_int_equal(lmdb_err(MDB_VERSION_MISMATCH), ERR_UNSUPPORTED);
    assert_int_equal(lmdb_err(MDB_PANIC), ERR_IO);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_failed_call_is_reported_and_loses_no_commit),
        cmocka_unit_test(the_errors_of_lmdb_keep_their_meaning),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
