/* store_file.c - reading a store file of either format; see store_file.h. */
#include "recovery/migrate/store_file.h"

#include <inttypes.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/files.h"
#include "base/input_file.h"
#include "engine/check.h"
#include "engine/engine_internal.h"
#include "recovery/migrate/layout.h"
#include "recovery/migrate/unpack.h"

#define SECTOR_BYTES 512u
#define SUM_PIECE_BYTES (128u << 10)
#define HEAD_ROWS_MAX 100000u /* a bound on memory; only removed members can be many */

static const struct {
    size_t offset;
    const char *magic, *what, *command;
} wrappers[] = {
    {0, "\x1f\x8b", "compressed with gzip", "gzip -dc FILE > snapshot.db"},
    {0, "\x28\xb5\x2f\xfd", "compressed with zstd", "zstd -dc FILE > snapshot.db"},
    {0, "\3757zXZ", "compressed with xz", "xz -dc FILE > snapshot.db"},
    {0, "BZh", "compressed with bzip2", "bzip2 -dc FILE > snapshot.db"},
    {0, "\x04\x22\x4d\x18", "compressed with lz4", "lz4 -dc FILE > snapshot.db"},
    {0, "PK\x03\x04", "a compressed zip archive", "unzip FILE"},
    {0, "7z\xbc\xaf", "a compressed 7z archive", "7z x FILE"},
    {257, "ustar", "a tar archive", "tar -xf FILE"},
    {0, "Salted__", "encrypted with OpenSSL", "openssl enc -d"},
    {0, "age-encryption.org", "encrypted with age", "age --decrypt"},
    {0, "-----BEGIN PGP", "encrypted with PGP", "gpg --decrypt"},
    {0, "AAAAAAAAAAAEAAAAAAAAAO3a", "encoded in base64", "base64 -d FILE > snapshot.db"},
};

static enum err read_at(void *arg, uint64_t offset, uint8_t *dst, size_t n, struct err_ctx *ec)
{
    struct vfs_file *file = arg;
    size_t got = 0;
    enum err e = file->ops->pread(file, dst, n, offset, &got, ec);
    return e == OK && got < n ? err_set(ec, ERR_CORRUPT, "the file became shorter") : e;
}

/* The first bytes of the content. Empty if they cannot be read, which a walk then reports. */
static struct slice read_start(const struct store_file *file, uint8_t out[SECTOR_BYTES])
{
    size_t n = (size_t)MIN(file->bolt.size, SECTOR_BYTES);
    return slice_of(out, file->bolt.read_at(file->bolt.arg, 0, out, n, NULL) == OK ? n : 0);
}

static bool has_magic(struct slice start, size_t offset, const char *magic)
{
    return start.len >= offset + strlen(magic) &&
           memcmp(start.data + offset, magic, strlen(magic)) == 0;
}

/* Open file->path. Its content is the file itself, or else what its zstd frames hold. */
static enum err open_content(struct store_file *file, struct err_ctx *ec)
{
    enum err e = file_window_open(&file->window, vfs_real(), file->path, ec);
    if (e != OK) {
        return e;
    }
    uint8_t start[SECTOR_BYTES];
    file->bolt = (struct bolt_source){read_at, file->window.file, file->window.size};
    if (has_magic(read_start(file, start), 0, UNPACK_MAGIC)) {
        e = packed_open(file->path, (struct packed_pace){0}, &file->packed, &file->bolt, ec);
    }
    file->is_lmdb = e == OK && layout_kind_of(read_start(file, start)) == FILE_LMDB;
    file->has_sum = e == OK && file->bolt.size % SECTOR_BYTES == BOLT_TRAILER_BYTES;
    return e;
}

enum err store_file_adopt(struct store_file *file, struct temporary **copy, const char *path,
                          struct err_ctx *ec)
{
    store_file_close(file);
    *file = (struct store_file){.path = xstrdup(path), .copy = *copy};
    *copy = NULL;
    return open_content(file, ec);
}

static enum err open_unpacked(const char *path, struct store_file *file, struct err_ctx *ec)
{
    struct temporary *copy = NULL;
    struct file_path copy_path;
    enum err e = unpack_store(path, &copy, &copy_path, ec);
    e = e == OK ? store_file_adopt(file, &copy, copy_path.text, ec) : e;
    temporary_close(&copy);
    return e;
}

enum err store_file_open(const char *path, struct store_file *file, struct err_ctx *ec)
{
    *file = (struct store_file){.path = xstrdup(path)};
    struct vfs *vfs = vfs_real();
    struct vfs_stat st;
    if (vfs->ops->stat(vfs, path, &st, NULL) == OK && st.is_dir) {
        return err_set(ec, ERR_INVALID,
                       "read %s: is a directory; name a snapshot or member/snap/db", path);
    }
    enum err e = input_file_refuse_pipe(path, ec);
    if (e != OK) {
        return e;
    }
    e = open_content(file, ec);
    bool is_zstd = file->packed != NULL;
    if (is_zstd && (e == ERR_UNSUPPORTED || file->is_lmdb)) {
        e = open_unpacked(path, file, ec);
    }
    if (e != OK) {
        return is_zstd ? err_wrap(ec, e, "%s is compressed with zstd and cannot be used", path) : e;
    }
    uint8_t bytes[SECTOR_BYTES];
    struct slice start = read_start(file, bytes);
    for (size_t i = 0; i < ARRAY_LEN(wrappers); i++) {
        if (has_magic(start, wrappers[i].offset, wrappers[i].magic)) {
            return err_set(ec, ERR_INVALID, "the file is %s; unpack %s first (%s)",
                           wrappers[i].what, path, wrappers[i].command);
        }
    }
    return OK;
}

void store_file_close(struct store_file *file)
{
    file_window_close(&file->window);
    packed_close(&file->packed);
    temporary_close(&file->copy);
    free(file->path);
    store_head_deinit(&file->head);
    *file = (struct store_file){0};
}

static enum err add_to_head(void *arg, enum bucket bucket, struct slice key, struct slice value,
                            struct err_ctx *ec)
{
    struct store_head *head = arg;
    if (head->n == HEAD_ROWS_MAX) {
        return err_set(ec, ERR_LIMIT, "bucket %s has too many rows", bucket_name(bucket));
    }
    store_head_put(head, bucket, key, value);
    return OK;
}

enum err store_file_read_head(struct store_file *file, struct err_ctx *ec)
{
    struct store_head *head = &file->head;
    enum err e = store_file_walk(file, BUCKETS_OF_HEAD, add_to_head, head, ec);
    if (e != OK) {
        return e;
    }
    const struct slice versions[] = {store_head_get(head, BUCKET_META, ROW_STORAGE_VERSION),
                                     store_head_get(head, BUCKET_CLUSTER, ROW_CLUSTER_VERSION)};
    for (size_t i = 0; i < ARRAY_LEN(versions); i++) {
        if (etcd_minor_of(versions[i]) > ETCD_MINOR_NEWEST) {
            return err_set(ec, ERR_UNSUPPORTED,
                           "version \"%.*s\" is not supported: downgrade etcd to 3.%u first",
                           (int)versions[i].len, (const char *)versions[i].data, ETCD_MINOR_NEWEST);
        }
    }
    if (store_head_number(head, BUCKET_PINTLE, ROW_FORMAT) > FORMAT_COMPRESSED) {
        return err_set(ec, ERR_UNSUPPORTED, "a newer release of Pintle wrote this store");
    }
    return OK;
}

static enum err add_savings(void *arg, enum bucket bucket, struct slice key, struct slice value,
                            struct err_ctx *ec)
{
    (void)bucket;
    (void)ec;
    struct store_sizes *sizes = arg;
    if (slice_eq(key, slice_str(ROW_SAVINGS))) {
        sizes->is_compressed = true;
        sizes->plain_bytes = sizes->file_bytes + format_decode_savings(value).space_bytes;
    }
    return OK;
}

enum err store_file_read_sizes(struct store_file *file, struct store_sizes *out, struct err_ctx *ec)
{
    int64_t size = (int64_t)file->bolt.size;
    *out = (struct store_sizes){.file_bytes = size, .plain_bytes = size};
    return file->is_lmdb ? store_file_walk(file, BUCKET_BIT(BUCKET_PINTLE), add_savings, out, ec)
                         : OK;
}

struct store_sizes store_sizes_at(const char *path)
{
    struct store_file file;
    struct store_sizes sizes = {0};
    struct err_ctx ignored = {{0}};
    /* Once the row `savings` was read, the sizes are known, even if the walk then meets damage
     * elsewhere in the file. */
    if (store_file_open(path, &file, &ignored) != OK ||
        (store_file_read_sizes(&file, &sizes, &ignored) != OK && !sizes.is_compressed)) {
        sizes = (struct store_sizes){0};
    }
    store_file_close(&file);
    return sizes;
}

int64_t store_sizes_db_size(struct store_sizes sizes)
{
    return backend_db_size((struct backend_stats){
        .file_bytes = sizes.file_bytes,
        .in_use_bytes = sizes.file_bytes,
        .saved_bytes = sizes.plain_bytes - sizes.file_bytes,
    });
}

struct walk {
    struct store_file *file;
    enum bucket bucket;
    store_row_visitor *visit;
    void *arg;
    struct err_ctx *ec;
    struct rev last;
};

/* Makes the checks that the engine makes on each record when it opens a store, so that a converted
 * store does not fail only at its first start. */
static enum err check_record(struct walk *w, struct slice key, struct slice value)
{
    struct rev rev;
    bool tombstone;
    if (record_key_decode(key, &rev, &tombstone) != OK) {
        return err_set(w->ec, ERR_CORRUPT, "bucket key: a key that is no revision");
    }
    struct kv_view kv;
    const char *reason = NULL;
    if (record_view(value, tombstone, &kv) != OK) {
        reason = "does not decode";
    } else if (rev.sub > INDEX_SUB_MAX || rev_cmp(rev, w->last) <= 0 ||
               (!tombstone && value.len > 0 && (kv.mod_revision != rev.main || kv.version <= 0))) {
        reason = "fields do not fit the revision";
    }
    if (reason != NULL) {
        return err_set(w->ec, ERR_CORRUPT, "bucket key: revision %" PRId64 "_%" PRId64 ": %s",
                       rev.main, rev.sub, reason);
    }
    w->last = rev;
    w->file->revision = rev.main;
    return OK;
}

static enum err visit_row(void *arg, enum bucket bucket, struct slice key, struct slice value)
{
    struct walk *w = arg;
    enum err e = bucket == BUCKET_KEY ? check_record(w, key, value) : OK;
    return e == OK ? w->visit(w->arg, bucket, key, value, w->ec) : e;
}

/* The bucket of etcd with that name; N_BUCKETS: there is none. */
static enum bucket bucket_named(struct slice name)
{
    for (enum bucket b = 0; b < BUCKET_PINTLE; b++) {
        if (slice_eq(name, slice_str(bucket_name(b)))) {
            return b;
        }
    }
    return N_BUCKETS;
}

static enum err walk_bbolt_bucket(struct walk *w, struct bolt_reader *reader)
{
    struct slice key;
    struct slice value;
    enum err e = OK;
    while (e == OK && (e = bolt_next(reader, &key, &value, w->ec)) == OK) {
        e = w->bucket == N_BUCKETS ? OK : visit_row(w, w->bucket, key, value);
    }
    return e == ERR_END ? OK : e;
}

static enum err walk_bbolt(struct walk *w, unsigned buckets)
{
    bool whole = (buckets & BUCKETS_OF_ETCD) == BUCKETS_OF_ETCD;
    bool has_meta = false;
    struct bolt_reader *reader = NULL;
    struct bolt_info info;
    struct slice name;
    enum err e = bolt_open(&w->file->bolt, &reader, &info, w->ec);
    while (e == OK && (e = bolt_next_bucket(reader, &name, w->ec)) == OK) {
        w->bucket = bucket_named(name);
        has_meta = has_meta || w->bucket == BUCKET_META;
        if (whole || (BUCKET_BIT(w->bucket) & buckets) != 0) {
            e = walk_bbolt_bucket(w, reader);
        }
    }
    if (e == ERR_END && !has_meta) {
        e = err_set(w->ec, ERR_CORRUPT,
                    "a bbolt file, but no store of etcd: it has no bucket meta");
    } else if (e == ERR_END) {
        e = whole && !w->file->sum_checked ? bolt_check_walked(reader, w->ec) : OK;
    }
    bolt_close(&reader);
    return e;
}

enum err store_file_walk(struct store_file *file, unsigned buckets, store_row_visitor *visit,
                         void *arg, struct err_ctx *ec)
{
    struct walk w = {.file = file, .visit = visit, .arg = arg, .ec = ec};
    struct store_reading reading = {.buckets = buckets, .each = visit_row, .arg = &w};
    return file->is_lmdb ? store_read_file(file->path, &reading, ec) : walk_bbolt(&w, buckets);
}

static enum err digest(const struct bolt_source *source, uint64_t n, uint8_t out[EVP_MAX_MD_SIZE],
                       struct err_ctx *ec)
{
    EVP_MD_CTX *sum = EVP_MD_CTX_new();
    ASSERT(sum != NULL);
    ASSERT(EVP_DigestInit_ex(sum, EVP_sha256(), NULL) == 1);
    uint8_t *piece = xalloc(SUM_PIECE_BYTES);
    enum err e = OK;
    for (uint64_t at = 0; e == OK && at < n; at += SUM_PIECE_BYTES) {
        size_t now = n - at < SUM_PIECE_BYTES ? (size_t)(n - at) : SUM_PIECE_BYTES;
        e = source->read_at(source->arg, at, piece, now, ec);
        ASSERT(e != OK || EVP_DigestUpdate(sum, piece, now) == 1);
    }
    ASSERT(EVP_DigestFinal_ex(sum, out, NULL) == 1);
    EVP_MD_CTX_free(sum);
    free(piece);
    return e;
}

static void add_sum_text(struct bytes *out, const char *title, const uint8_t *sum)
{
    bytes_add_str(out, title);
    for (unsigned i = 0; i < BOLT_TRAILER_BYTES; i++) {
        bytes_printf(out, "%s%u", i == 0 ? "[" : " ", sum[i]);
    }
    bytes_add_str(out, "]");
}

enum err store_file_check_sum(const struct store_file *file, struct err_ctx *ec)
{
    ASSERT(file->has_sum);
    uint8_t stored[BOLT_TRAILER_BYTES];
    uint8_t found[EVP_MAX_MD_SIZE];
    uint64_t n = file->bolt.size - sizeof(stored);
    struct bolt_source source = file->bolt;
    struct packed *reader = file->packed != NULL ? packed_share(file->packed, &source) : NULL;
    enum err e = source.read_at(source.arg, n, stored, sizeof(stored), ec);
    e = e == OK ? digest(&source, n, found, ec) : e;
    packed_close(&reader);
    if (e != OK || memcmp(stored, found, sizeof(stored)) == 0) {
        return e;
    }
    struct bytes text = {0};
    add_sum_text(&text, "expected sha256 ", stored);
    add_sum_text(&text, ", got ", found);
    e = err_set(ec, ERR_CORRUPT, "%.*s", (int)text.len, (const char *)text.data);
    bytes_deinit(&text);
    return e;
}
