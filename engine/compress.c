/* compress.c - see compress.h. */
#include "engine/compress.h"

#include <pthread.h>
#include <stdlib.h>
#include <zstd.h>

#include "base/assert.h"
#include "base/mem.h"

#define LEVEL 3
#define SAMPLE_BYTES 128u
/* So many random bytes have 101 different values on average, with a deviation of 4. Text and
 * Kubernetes' protobuf have fewer than 70. */
#define DIFFERENT_BYTES_MAX 84u

struct contexts {
    ZSTD_CCtx *compression;
    ZSTD_DCtx *decompression;
};

/* Each part is made at its first use, so a plain store spends no memory on any. */
static struct {
    pthread_once_t has_key, can_compress, can_decompress;
    pthread_key_t contexts;
    ZSTD_CDict *compression;
    ZSTD_DDict *decompression;
} shared = {.has_key = PTHREAD_ONCE_INIT,
            .can_compress = PTHREAD_ONCE_INIT,
            .can_decompress = PTHREAD_ONCE_INIT};

static void free_contexts(void *arg)
{
    struct contexts *c = arg;
    (void)ZSTD_freeCCtx(c->compression);
    (void)ZSTD_freeDCtx(c->decompression);
    free(c);
}

static void create_key(void)
{
    ASSERT(pthread_key_create(&shared.contexts, free_contexts) == 0);
}

static struct contexts *thread_contexts(void)
{
    ASSERT(pthread_once(&shared.has_key, create_key) == 0);
    struct contexts *c = pthread_getspecific(shared.contexts);
    if (c == NULL) {
        c = xcalloc(1, sizeof(*c));
        ASSERT(pthread_setspecific(shared.contexts, c) == 0);
    }
    return c;
}

bool compress_is_promising(struct slice value)
{
    if (value.len < COMPRESS_BYTES_MIN) {
        return false;
    }
    /* The sample is taken in runs of eight bytes, so that it touches few cache lines. */
    const size_t run_bytes = 8;
    size_t stride = (value.len - run_bytes) / (SAMPLE_BYTES / run_bytes - 1);
    bool is_seen[256] = {false};
    unsigned n_different = 0;
    for (size_t i = 0; i < SAMPLE_BYTES; i++) {
        uint8_t byte = value.data[i / run_bytes * stride + i % run_bytes];
        n_different += !is_seen[byte];
        is_seen[byte] = true;
    }
    return n_different <= DIFFERENT_BYTES_MAX;
}

static void prepare_compression(void)
{
    const struct slice d = compress_dictionary_1;
    shared.compression = ZSTD_createCDict(d.data, d.len, LEVEL);
    ASSERT(shared.compression != NULL);
}

static ZSTD_CCtx *compression_context(void)
{
    struct contexts *c = thread_contexts();
    if (c->compression == NULL) {
        ASSERT(pthread_once(&shared.can_compress, prepare_compression) == 0);
        c->compression = ZSTD_createCCtx();
        ASSERT(c->compression != NULL);
        ASSERT(!ZSTD_isError(ZSTD_CCtx_refCDict(c->compression, shared.compression)));
        /* The record names its dictionary in one byte, where zstd would take four. */
        ASSERT(!ZSTD_isError(ZSTD_CCtx_setParameter(c->compression, ZSTD_c_dictIDFlag, 0)));
    }
    return c->compression;
}

size_t compress_value(struct slice value, uint8_t *out, size_t room)
{
    size_t n = ZSTD_compress2(compression_context(), out, room, value.data, value.len);
    return ZSTD_isError(n) ? 0 : n;
}

static void prepare_decompression(void)
{
    const struct slice d = compress_dictionary_1;
    shared.decompression = ZSTD_createDDict(d.data, d.len);
    ASSERT(shared.decompression != NULL);
}

enum err decompress_length(struct slice frame, size_t *out)
{
    /* zstd reports an error, or a frame without a length, as a huge number. */
    unsigned long long n_bytes = ZSTD_getFrameContentSize(frame.data, frame.len);
    *out = (size_t)n_bytes;
    return n_bytes <= COMPRESS_BYTES_MAX ? OK : ERR_CORRUPT;
}

enum err decompress_value(unsigned dictionary, struct slice frame, uint8_t *out, size_t n_bytes)
{
    if (dictionary != COMPRESS_DICTIONARY) {
        return ERR_CORRUPT;
    }
    struct contexts *c = thread_contexts();
    if (c->decompression == NULL) {
        ASSERT(pthread_once(&shared.can_decompress, prepare_decompression) == 0);
        c->decompression = ZSTD_createDCtx();
        ASSERT(c->decompression != NULL);
    }
    size_t n = ZSTD_decompress_usingDDict(c->decompression, out, n_bytes, frame.data, frame.len,
                                          shared.decompression);
    return n == n_bytes ? OK : ERR_CORRUPT;
}
