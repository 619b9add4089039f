/* main.c - the processor time of `usage`: of the whole walk, and of its longest step.
 *
 *     pintle-bench-walk [KEYS]
 *
 * A step holds the engine's lock, so it is the longest that `usage` makes a loop wait. The exit
 * status is 1 if ten million keys would take 3 s, or a step takes 10 ms.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/assert.h"
#include "engine/index.h"
#include "engine/usage.h"

#define KEYS_DEFAULT 10000000
#define WALK_MS_MAX 3000.0
#define STEP_MS_MAX 10.0
#define KEY_BYTES_MAX 64u

/* The key of change i is the head, i / group, and the tail with i, or only the head. */
static const struct shape {
    const char *name, *head, *tail;
    uint64_t group;
} shapes[] = {
    {"namespaces", "/registry/pods/", "/pod-", 100},
    {"a prefix for each key", "users/", "/", 1},
    {"no slashes", "key-", "-", 1},
    {"versions of one key", "/leader", NULL, 1},
};

static double cpu_ms(void)
{
    struct timespec now;
    ASSERT(clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now) == 0);
    return (double)now.tv_sec * 1e3 + (double)now.tv_nsec / 1e6;
}

/* Sizes ascend, so that each prefix displaces a row. */
static struct index *index_of(const struct shape *shape, uint64_t n)
{
    struct index *index = index_create();
    for (uint64_t i = 0; i < n; i++) {
        char key[KEY_BYTES_MAX];
        if (shape->tail != NULL) {
            (void)snprintf(key, sizeof(key), "%s%09" PRIu64 "%s%09" PRIu64, shape->head,
                           i / shape->group, shape->tail, i);
        }
        int64_t revision = (int64_t)i + 2;
        const struct key_version version = {{revision, 0}, revision, 1, (uint32_t)i + 1, false, 0};
        index_put(index, slice_str(shape->tail != NULL ? key : shape->head), &version);
    }
    return index;
}

static bool measure(const struct shape *shape, uint64_t n)
{
    const Pintlepb__UsageRequest query = PINTLEPB__USAGE_REQUEST__INIT;
    struct index *index = index_of(shape, n);
    struct usage *usage = NULL;
    ASSERT(usage_create(&query, &usage, NULL) == OK);
    double total_ms = 0;
    double longest_ms = 0;
    for (bool has_more = true; has_more;) {
        double began_ms = cpu_ms();
        has_more = usage_step(usage, index, USAGE_STEP_WORK);
        double took_ms = cpu_ms() - began_ms;
        total_ms += took_ms;
        longest_ms = took_ms > longest_ms ? took_ms : longest_ms;
    }
    const Pintlepb__UsageCounts *total = usage_finish(usage)->total;
    ASSERT(total->keys + total->old_versions == n);
    (void)printf("%-22s %8.1f ms, longest step %.3f ms\n", shape->name, total_ms, longest_ms);
    usage_destroy(&usage);
    index_destroy(&index);
    return total_ms / (double)n < WALK_MS_MAX / KEYS_DEFAULT && longest_ms < STEP_MS_MAX;
}

int main(int argc, char **argv)
{
    uint64_t n = argc > 1 ? strtoull(argv[1], NULL, 10) : KEYS_DEFAULT;
    if (argc > 2 || n == 0 || n >= UINT32_MAX) {
        (void)fputs("usage: pintle-bench-walk [KEYS]\n", stderr);
        return 2;
    }
    bool passed = true;
    for (size_t i = 0; i < ARRAY_LEN(shapes); i++) {
        passed = measure(&shapes[i], n) && passed;
    }
    return passed ? 0 : 1;
}
