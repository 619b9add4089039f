/* verify.c - `snapshot verify`: whether the backups in a bucket restore. */
#include <stdlib.h>

#include "base/assert.h"
#include "tools/lib/migrate/migrate.h"
#include "tools/lib/offsite/fetch.h"
#include "tools/pintle/cluster.h"
#include "tools/pintleutl/bucket.h"

const struct flag verify_flags[] = {
    {"history", '\0', FLAG_STRING, NULL, "History to restore, if the bucket holds several"},
    {"identity", '\0', FLAG_REPEATED, NULL,
     "File with age keys that open the bucket's backups; may be repeated"},
    {"to-revision", '\0', FLAG_STRING, NULL, "Restore this revision instead of the latest"},
    {"to-time", '\0', FLAG_STRING, NULL, "Restore the state at this RFC 3339 time"},
    {.name = NULL},
};

/* As `snapshot restore` does, with the log and the store in one directory. */
static enum err found_member(const char *store, const char *dir, struct err_ctx *ec)
{
    struct founders founders = {0};
    struct store_file file = {0};
    enum err e = founders_parse("default=http://localhost:2380", "verify", &founders, ec);
    const struct founding founding = {.cluster_id = founders.cluster_id,
                                      .peers = founders.peers,
                                      .n_peers = founders.n,
                                      .member_id = founders.peers[0].id};
    const struct member_dirs dirs = {files_join(dir, "."), files_join(dir, "wal")};
    e = e == OK ? vfs_real()->ops->mkdir(vfs_real(), dirs.wal.text, ec) : e;
    e = e == OK ? store_file_open(store, &file, ec) : e;
    e = e == OK ? migrate_found(&file, &founding, &dirs, ec) : e;
    store_file_close(&file);
    founders_deinit(&founders);
    return e;
}

static enum err hash_member(const char *dir, struct hash_kv *out, struct err_ctx *ec)
{
    struct engine_config config = {.quota_bytes = INT64_MAX};
    struct engine *engine = NULL;
    enum err e = backend_lmdb_open(dir, BACKEND_MAP_BYTES_DEFAULT, true, &config.backend, ec);
    e = e == OK ? engine_open(&config, &engine, ec) : e;
    e = e == OK ? engine_hash_kv(engine, 0, out, ec) : e;
    engine_close(&engine);
    return e;
}

static enum err verify(struct utl *u, enum utl_format format, const char *dir, struct err_ctx *ec)
{
    struct offsite_result fetched;
    struct hash_kv hash = {0};
    struct file_path scratch = files_join(dir, "fetched");
    enum err e = utl_fetch(u, scratch.text, &fetched, ec);
    e = e == OK ? found_member(fetched.store.text, dir, ec) : e;
    e = e == OK ? hash_member(dir, &hash, ec) : e;
    if (e != OK) {
        return e;
    }
    const struct utl_field fields[] = {
        bucket_history(fetched.history),
        bucket_number("Revision", "revision", "revision", hash.hash_revision),
        bucket_moment("Time", "time", "time", fetched.time_ms),
        bucket_number("Pieces", "pieces", "pieces", (int64_t)fetched.n_pieces),
        bucket_number("Hash", "hash", "hash", hash.hash),
        bucket_number("Compact revision", "compact revision", "compactRevision",
                      hash.compact_revision),
    };
    utl_print(format, fields, ARRAY_LEN(fields));
    return fetched.n_damaged == 0
               ? OK
               : err_set(ec, ERR_CORRUPT,
                         "the restore works, but had to pass over damaged objects");
}

int verify_run(struct utl *u)
{
    enum utl_format format = FORMAT_SIMPLE;
    int code = bucket_read_words(u, &format);
    if (code != 0) {
        return code;
    }
    struct err_ctx why = {{0}};
    const char *parent = getenv("TMPDIR");
    struct file_path dir =
        files_join(parent != NULL && parent[0] != '\0' ? parent : "/tmp", "pintle-verify-XXXXXX");
    if (mkdtemp(dir.text) == NULL) {
        (void)files_fail("create", dir.text, &why);
        return utl_fail(EXIT_ERROR, "%s", why.text);
    }
    enum err e = verify(u, format, dir.text, &why);
    files_remove(dir.text);
    return e == OK ? 0 : utl_fail(EXIT_ERROR, "%s", why.text[0] != '\0' ? why.text : err_text(e));
}
