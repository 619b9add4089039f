/* fuzz_store_check.c - bytes become changes of a sound store file: the check and lookups must
 * answer without crashing or hanging. Every three bytes are an offset and the bits to flip there. */
#include <stdlib.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/vfs.h"
#include "engine/check.h"
#include "engine/lmdb_search.h"
#include "engine/record.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* With a branch page, a long value and free pages. */
static void create_store(const char *dir)
{
    static const uint8_t zeroes[5000];
    struct backend *b = NULL;
    ASSERT(backend_lmdb_open(dir, 1u << 20, true, &b, NULL) == OK);
    ASSERT(b->ops->begin(b, NULL) == OK);
    for (int64_t i = 0; i < 100; i++) {
        uint8_t name[RECORD_KEY_BYTES_MAX];
        uint8_t sum[RECORD_SUM_BYTES];
        struct slice key = slice_of(name, record_key_encode(name, (struct rev){i, 0}, false));
        struct slice value = slice_of(zeroes, i == 0 ? sizeof(zeroes) : 8);
        record_sum_encode(sum, key, value);
        ASSERT(b->ops->put(b, BUCKET_KEY, key, value, slice_of(sum, sizeof(sum)), true, NULL) ==
               OK);
    }
    ASSERT(b->ops->commit(b, NULL) == OK);
    b->ops->close(&b);
}

static void search_from_each_page(struct slice file, uint32_t page_bytes)
{
    const struct lmdb_map map = {file.data, file.len / page_bytes, page_bytes, NULL};
    for (uint64_t root = 0; root <= map.n_pages; root++) {
        for (int64_t i = 0; i < 100; i += 33) {
            uint8_t name[RECORD_KEY_BYTES_MAX];
            struct slice key = slice_of(name, record_key_encode(name, (struct rev){i, 0}, false));
            const struct lmdb_tree tree = {.depth = 2, .root = root};
            struct slice values[3];
            lmdb_search(&map, &tree, &key, 1, values);
            /* The repeated key makes the run step through the following nodes. */
            lmdb_search_run(&map, &tree, (struct slice[]){key, key}, 2, values + 1);
            for (const struct slice *v = values; v < values + ARRAY_LEN(values); v++) {
                ASSERT(v->data == NULL || v->data + v->len <= file.data + file.len);
            }
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const char *parent = getenv("TMPDIR");
    char *dir = xasprintf("%s/pintle-fuzz-XXXXXX", parent != NULL ? parent : "/tmp");
    ASSERT(mkdtemp(dir) != NULL);
    char *path = xasprintf("%s/store.mdb", dir);
    char *lock = xasprintf("%s-lock", path);
    struct bytes file = {0};
    create_store(dir);
    ASSERT(vfs_read_file(vfs_real(), path, 1u << 20, &file, NULL) == OK);
    for (size_t i = 0; i + 3 <= size; i += 3) {
        file.data[((size_t)data[i] << 8 | data[i + 1]) % file.len] ^= data[i + 2];
    }
    for (uint32_t bytes = LMDB_PAGE_BYTES_MIN; bytes <= LMDB_PAGE_BYTES_MAX; bytes *= 2) {
        search_from_each_page(bytes_slice(&file), bytes);
    }
    ASSERT(vfs_write_file(vfs_real(), path, bytes_slice(&file), NULL) == OK);
    enum err e = store_check_file(path, &(struct store_check){0}, NULL);
    ASSERT(e == OK || (e == ERR_CORRUPT && size >= 3));
    ASSERT(unlink(path) == 0 && unlink(lock) == 0 && rmdir(dir) == 0);
    bytes_deinit(&file);
    free(lock);
    free(path);
    free(dir);
    return 0;
}
