/* other_lmdb.c - a preloaded library with which test_lmdb_library.py imitates other builds of LMDB.
 *
 * PINTLE_TEST_LMDB_MAJOR   The version is this and ".0.1".
 * PINTLE_TEST_LMDB_PATCH   The version is "0.9." and this.
 * PINTLE_TEST_LMDB_OPEN    mdb_env_open fails with this code.
 * PINTLE_TEST_LMDB_BUCKET  mdb_dbi_open fails with this code.
 */
#include <dlfcn.h>
#include <lmdb.h>
#include <stdlib.h>

#define NEXT(function) ((__typeof__(&(function)))dlsym(RTLD_NEXT, #function))

static int setting(const char *name)
{
    const char *text = getenv(name);
    return text != NULL ? (int)strtol(text, NULL, 10) : 0;
}

char *mdb_version(int *major, int *minor, int *patch)
{
    char *text = NEXT(mdb_version)(major, minor, patch);
    if (setting("PINTLE_TEST_LMDB_MAJOR") != 0) {
        *major = setting("PINTLE_TEST_LMDB_MAJOR");
        *minor = 0;
        *patch = 1;
    }
    if (setting("PINTLE_TEST_LMDB_PATCH") != 0) {
        *patch = setting("PINTLE_TEST_LMDB_PATCH");
    }
    return text;
}

int mdb_env_open(MDB_env *env, const char *path, unsigned flags, mdb_mode_t mode)
{
    int code = setting("PINTLE_TEST_LMDB_OPEN");
    return code != 0 ? code : NEXT(mdb_env_open)(env, path, flags, mode);
}

int mdb_dbi_open(MDB_txn *txn, const char *name, unsigned flags, MDB_dbi *dbi)
{
    int code = setting("PINTLE_TEST_LMDB_BUCKET");
    return code != 0 ? code : NEXT(mdb_dbi_open)(txn, name, flags, dbi);
}
