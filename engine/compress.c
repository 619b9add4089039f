/* compress.c - see compress.h. */
#include "engine/compress.h"

#include <pthread.h>
#include <stdlib.h>
#include <zstd.h>

#include "base/assert.h"
#include "base/mem.h"

/* engine/README.md compares the levels, in "Levels and alternatives". */
#define LEVEL 1
/* For each large value, zstd first copies the dictionary's hash table, so that table is small. */
#define HASH_LOG 14
/* Few objects of Kubernetes have this size. Larger values may get a level that looks for matches
 * only at every few bytes, and copies the rest as it is. */
#define LARGE_BYTES (64u << 10)
#define LARGE_LEVEL (-20)
#define SAMPLE_BYTES 128u
/* A value counts as incompressible if its sample has more distinct byte values than this. A sample
 * of 128 random bytes has 101 on average, with a standard deviation of 4. Text and Kubernetes'
 * protobuf have fewer than 70. */
#define DIFFERENT_BYTES_MAX 84u

struct contexts {
    ZSTD_CCtx *compression, *large_compression;
    ZSTD_DCtx *decompression;
};

/* This state is global so that all stores and threads of a process share the prepared dictionary.
 * Each part is made at its first use, so a plain store spends no memory on any. */
static struct {
    pthread_once_t has_key, can_decompress;
    pthread_key_t contexts;
    ZSTD_DDict *decompression;
} zstd_shared = {.has_key = PTHREAD_ONCE_INIT, .can_decompress = PTHREAD_ONCE_INIT};

static void free_contexts(void *arg)
{
    struct contexts *c = arg;
    (void)ZSTD_freeCCtx(c->compression);
    (void)ZSTD_freeCCtx(c->large_compression);
    (void)ZSTD_freeDCtx(c->decompression);
    free(c);
}

static void create_key(void)
{
    ASSERT(pthread_key_create(&zstd_shared.contexts, free_contexts) == 0);
}

static struct contexts *thread_contexts(void)
{
    ASSERT(pthread_once(&zstd_shared.has_key, create_key) == 0);
    struct contexts *c = pthread_getspecific(zstd_shared.contexts);
    if (c == NULL) {
        c = xcalloc(1, sizeof(*c));
        ASSERT(pthread_setspecific(zstd_shared.contexts, c) == 0);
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
    uint8_t is_seen[256] = {0};
    for (size_t run = 0; run < SAMPLE_BYTES / run_bytes; run++) {
        for (size_t i = 0; i < run_bytes; i++) {
            is_seen[value.data[run * stride + i]] = 1;
        }
    }
    /* Counting in a separate loop is faster. In the loop above, each byte's test would have to wait
     * for the memory writes of the bytes before it. */
    uint8_t n_different = 0;
    for (size_t i = 0; i < sizeof(is_seen); i++) {
        n_different += is_seen[i];
    }
    return n_different <= DIFFERENT_BYTES_MAX;
}

static void set_parameter(ZSTD_CCtx *context, ZSTD_cParameter parameter, int value)
{
    ASSERT(!ZSTD_isError(ZSTD_CCtx_setParameter(context, parameter, value)));
}

/* A context takes up to 400 KiB with its own copy of the dictionary. zstd's stable API cannot
 * set the size of the tables in a dictionary that threads share, and few threads compress. */
static ZSTD_CCtx *create_compression(int level)
{
    ZSTD_CCtx *context = ZSTD_createCCtx();
    ASSERT(context != NULL);
    set_parameter(context, ZSTD_c_compressionLevel, level);
    set_parameter(context, ZSTD_c_hashLog, HASH_LOG);
    /* Leave the dictionary's id out of the frame, where it would take two or four bytes. The record
     * already names its dictionary in one byte. */
    set_parameter(context, ZSTD_c_dictIDFlag, 0);
    const struct slice d = compress_dictionary_1;
    ASSERT(!ZSTD_isError(ZSTD_CCtx_loadDictionary(context, d.data, d.len)));
    return context;
}

size_t compress_value(struct slice value, bool favours_speed, uint8_t *out, size_t room)
{
    struct contexts *c = thread_contexts();
    bool is_large = favours_speed && value.len >= LARGE_BYTES;
    ZSTD_CCtx **context = is_large ? &c->large_compression : &c->compression;
    if (*context == NULL) {
        *context = create_compression(is_large ? LARGE_LEVEL : LEVEL);
    }
    size_t n = ZSTD_compress2(*context, out, room, value.data, value.len);
    return ZSTD_isError(n) ? 0 : n;
}

static void prepare_decompression(void)
{
    const struct slice d = compress_dictionary_1;
    zstd_shared.decompression = ZSTD_createDDict(d.data, d.len);
    ASSERT(zstd_shared.decompression != NULL);
}

enum err decompress_length(struct slice frame, size_t *out)
{
    /* zstd reports an error, or a frame without a length, as a huge number, so the one comparison
     * below rejects those too. */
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
        ASSERT(pthread_once(&zstd_shared.can_decompress, prepare_decompression) == 0);
        c->decompression = ZSTD_createDCtx();
        ASSERT(c->decompression != NULL);
    }
    size_t n = ZSTD_decompress_usingDDict(c->decompression, out, n_bytes, frame.data, frame.len,
                                          zstd_shared.decompression);
    return n == n_bytes ? OK : ERR_CORRUPT;
}
