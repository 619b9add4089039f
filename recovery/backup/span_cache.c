/* span_cache.c - see span_cache.h. The file has a checksum, the struct, and then the spans. */
#include "recovery/backup/span_cache.h"

#include "base/hash.h"
#include "base/mem.h"
#include "base/version.h"

#define CACHE_FILE "BACKUP-SPANS"
#define HEAD_BYTES (sizeof(uint64_t) + sizeof(struct restorable))

/* Another build may lay the struct out differently, so the checksum includes the version. */
static uint64_t sum_of(uint64_t signature, struct slice file)
{
    const uint64_t parts[] = {signature, hash64(pintle_version, strlen(pintle_version)),
                              hash64(file.data + sizeof(uint64_t), file.len - sizeof(uint64_t))};
    return hash64(parts, sizeof(parts));
}

void span_cache_save(const char *store_dir, uint64_t signature, const struct restorable *r)
{
    struct restorable head = *r;
    head.proof.spans = NULL;
    struct bytes file = {0};
    bytes_add(&file, &(uint64_t){0}, sizeof(uint64_t));
    bytes_add(&file, &head, sizeof(head));
    bytes_add(&file, r->proof.spans, r->proof.n_spans * sizeof(*r->proof.spans));
    const uint64_t sum = sum_of(signature, bytes_slice(&file));
    memcpy(file.data, &sum, sizeof(sum));
    (void)!vfs_write_file(vfs_real(), files_join(store_dir, CACHE_FILE).text, bytes_slice(&file),
                          NULL);
    bytes_deinit(&file);
}

bool span_cache_load(const char *store_dir, uint64_t signature, struct restorable *out)
{
    struct bytes file = {0};
    bool fits = vfs_read_file(vfs_real(), files_join(store_dir, CACHE_FILE).text,
                              FILE_READ_BYTES_MAX, &file, NULL) == OK &&
                file.len >= HEAD_BYTES &&
                memcmp(file.data, &(uint64_t){sum_of(signature, bytes_slice(&file))},
                       sizeof(uint64_t)) == 0;
    if (fits) {
        memcpy(out, file.data + sizeof(uint64_t), sizeof(*out));
        /* The proof expects room up to the next power of two. */
        out->proof.spans = xalloc(2 * (file.len - HEAD_BYTES) + 1);
        memcpy(out->proof.spans, file.data + HEAD_BYTES, file.len - HEAD_BYTES);
    }
    bytes_deinit(&file);
    return fits;
}
