/* test_resident.c - which pages are taken to be in memory, and which are requested from the disk.
 *
 * The linker sends the engine's calls here, so the page cache and the clock are the test's.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#include "engine/backend_lmdb_internal.h"
#include "engine/lmdb_search.h"
#include "engine/resident.h"
#include "engine/store.h"
#include "engine_fixture.h"
#include "tests/shapes/random.h"
#include "wrap.h"

#define N_PAGES 4096u
#define PAGE_BYTES ((size_t)getpagesize())

static const uint8_t *map;
static unsigned char in_memory[N_PAGES];
static unsigned n_questions, n_requests;
static bool is_mincore_refused;
static struct timespec coarse_time = {1, 0};

WRAP(mincore, int, void *at, size_t bytes, unsigned char *out)
{
    size_t page = ((uintptr_t)at - (uintptr_t)map) / PAGE_BYTES;
    n_questions++;
    if (is_mincore_refused) {
        errno = EPERM;
        return -1;
    }
    for (size_t i = 0; i < bytes / PAGE_BYTES; i++) {
        out[i] = page < N_PAGES && in_memory[page + i];
    }
    return page < N_PAGES ? 0 : -1;
}

WRAP(madvise, int, void *at, size_t bytes, int advice)
{
    if (advice != MADV_WILLNEED) {
        return REAL(madvise)(at, bytes, advice); /* the runtime of coverage calls it too */
    }
    n_requests++;
    memset(&in_memory[((uintptr_t)at - (uintptr_t)map) / PAGE_BYTES], 1, bytes / PAGE_BYTES);
    return 0;
}

WRAP(clock_gettime, int, clockid_t clock, struct timespec *out)
{
    *out = coarse_time;
    return clock == CLOCK_MONOTONIC_COARSE ? 0 : REAL(clock_gettime)(clock, out);
}

static void set_all_pages(bool is_in_memory)
{
    memset(in_memory, is_in_memory, sizeof(in_memory));
    coarse_time.tv_sec++;
}

static size_t count_pages(void)
{
    size_t n = 0;
    for (size_t i = 0; i < N_PAGES; i++) {
        n += in_memory[i];
    }
    return n;
}

static bool admits_page(struct resident *r, size_t page)
{
    struct gate gate = gate_open(r, false);
    return gate_admits(&gate, page * PAGE_BYTES, PAGE_BYTES);
}

static void a_gate_admits_just_the_pages_in_memory(void **state)
{
    (void)state;
    struct random random = {random_run_seed()};
    struct resident *r = resident_create(map = in_memory);
    for (int i = 0; i < 3000; i++) {
        size_t missing = random_below(&random, 100);
        size_t first = random_below(&random, 100);
        size_t n = 1 + random_below(&random, i % 2 == 0 ? 2 : 70);
        bool has_all = missing < first || missing >= first + n;
        set_all_pages(true);
        in_memory[missing] = 0;
        assert_int_equal(admits_page(r, first), first != missing);
        struct gate gate = gate_open(r, false);
        assert_int_equal(gate_admits(&gate, first * PAGE_BYTES, n * PAGE_BYTES), has_all);
        assert_int_equal(gate.refused, !has_all);
        set_all_pages(false);
        gate = gate_open(r, true);
        assert_true(gate_admits(&gate, first * PAGE_BYTES, n * PAGE_BYTES));
        assert_null(memchr(&in_memory[first], 0, n));
        assert_int_equal(count_pages(), n);
    }
    free(r);
}

static void answers_are_kept_until_a_sample_shows_a_loss(void **state)
{
    (void)state;
    struct resident *r = resident_create(map = in_memory);
    set_all_pages(true);
    n_questions = 0;
    assert_true(admits_page(r, 40) && admits_page(r, 41) && admits_page(r, 70) &&
                admits_page(r, 0));
    struct gate gate = gate_open(r, false);
    assert_true(gate_admits(&gate, 0, 90 * PAGE_BYTES));
    assert_int_equal(n_questions, 3);
    in_memory[40] = 0;
    coarse_time.tv_nsec++;
    assert_true(admits_page(r, 40) && admits_page(r, 40));
    assert_int_equal(n_questions, 4);
    in_memory[71] = 0; /* of the last answer that was not about the first group */
    for (int i = 0; i < 2; i++) {
        coarse_time.tv_nsec++;
        (void)gate_open(r, false);
    }
    assert_int_equal(n_questions, 5);
    assert_false(admits_page(r, 40));
    free(r);
}

static void without_mincore_each_gate_requests_a_page_once_a_second(void **state)
{
    (void)state;
    for (int waits = 0; waits <= 1; waits++) {
        struct resident *r = resident_create(map = in_memory);
        is_mincore_refused = true;
        for (int second = 0; second < 2; second++) {
            set_all_pages(false);
            n_requests = 0;
            for (size_t i = 0; i < 10; i++) {
                struct gate gate = gate_open(r, waits);
                assert_true(gate_admits(&gate, (40 + i % 2 * 5) * PAGE_BYTES, 2 * PAGE_BYTES));
                assert_false(gate.refused);
            }
            assert_true(in_memory[40] && in_memory[41] && in_memory[45] && in_memory[46]);
            assert_int_equal(count_pages(), 4);
            assert_int_equal(n_requests, 2);
        }
        assert_true(gate_open(r, false).waits); /* so runs of records keep their read-ahead */
        is_mincore_refused = false;
        set_all_pages(false);
        assert_true(admits_page(r, 40));
        assert_false(admits_page(r, 41));
        free(r);
    }
}

static void fill(struct fixture *f, unsigned n_keys, size_t value_bytes)
{
    char *value = memset(xcalloc(value_bytes + 1, 1), 'v', value_bytes);
    fixture_init(f, ON_LMDB);
    for (unsigned i = 0; i < n_keys; i++) {
        char key[16];
        (void)snprintf(key, sizeof(key), "k%04u", i);
        (void)fixture_put(f, key, value);
    }
    fixture_flush(f);
    free(value);
}

static struct backend_read *begin_read(struct fixture *f)
{
    struct backend_read *read = NULL;
    assert_int_equal(f->backend->ops->read_begin(f->backend, &read, NULL), OK);
    map = read->env->map;
    return read;
}

static bool find(struct backend_read *read, size_t n, unsigned how)
{
    uint8_t bytes[BACKEND_FIND_MAX][RECORD_KEY_BYTES_MAX];
    struct slice keys[BACKEND_FIND_MAX] = {{0}};
    struct slice values[BACKEND_FIND_MAX] = {{0}};
    for (size_t i = 0; i < n; i++) {
        keys[i] = slice_of(
            bytes[i], record_key_encode(bytes[i], (struct rev){50 + 3 * (int64_t)i, 0}, false));
    }
    bool found = lmdb_find_records(read, keys, n, how, values);
    for (size_t i = 0; found && i < n; i++) {
        assert_int_equal(record_check(keys[i], values[i], &values[i]), OK);
        const uint8_t *last = values[i].data + values[i].len;
        assert_true((how & FIND_AHEAD) != 0 || in_memory[(size_t)(last - map) / PAGE_BYTES]);
    }
    return found;
}

static void a_lookup_needs_each_page_that_it_requests(void **state)
{
    (void)state;
    for (unsigned variant = 0; variant < 8; variant++) {
        struct fixture f;
        fill(&f, 200, (variant & 1) != 0 ? PAGE_BYTES : PAGE_BYTES / 16);
        unsigned how = (variant & 2) != 0 ? FIND_NEIGHBOURS : 0;
        size_t n = (variant & 4) != 0 ? BACKEND_FIND_MAX : 1;
        struct backend_read *read = begin_read(&f);
        set_all_pages(false);
        assert_false(find(read, n, how | FIND_NO_WAIT));
        assert_true(find(read, n, how | FIND_AHEAD));
        assert_int_equal(count_pages(),
                         1); /* the list of buckets; the kernel reads the rest ahead */
        set_all_pages(false);
        assert_true(find(read, n, how));
        assert_true(n > 1 || count_pages() == read->tree.depth + 2 * (variant & 1));
        for (size_t page = 0; page < N_PAGES; page++) {
            if (in_memory[page]) {
                in_memory[page] = 0;
                coarse_time.tv_sec++;
                assert_false(find(read, n, how | FIND_NO_WAIT));
                in_memory[page] = 1;
            }
        }
        assert_true(find(read, n, how | FIND_NO_WAIT));
        f.backend->ops->read_end(&read);
        fixture_deinit(&f);
    }
}

static void a_snapshot_requests_only_leaves_that_lie_far_apart(void **state)
{
    (void)state;
    for (int is_sparse = 0; is_sparse <= 1; is_sparse++) {
        struct fixture f;
        struct engine_snapshot *snapshot = NULL;
        struct snapshot_info info;
        fill(&f, (unsigned)PAGE_BYTES / 16, is_sparse ? PAGE_BYTES / 2 : 10);
        struct backend_read *read = begin_read(&f);
        assert_true(find(read, 1, 0));
        set_all_pages(false);
        assert_int_equal(engine_snapshot_open(f.e, &snapshot, &info, NULL), OK);
        assert_int_equal(count_pages(), is_sparse ? read->tree.n_leaves : 0);
        engine_snapshot_close(&snapshot);
        f.backend->ops->read_end(&read);
        fixture_deinit(&f);
    }
}

/* The engine requests the pages of a few or of scattered records, and leaves runs to read-ahead. */
static void only_a_run_of_records_is_read_ahead(void **state)
{
    (void)state;
    static const struct {
        int64_t previous, n, stride;
        bool ahead;
    } fetches[] = {{0, 1, 1, false},  {0, 15, 1, false}, {0, 16, 1, true},
                   {0, 16, -3, true}, {0, 16, 4, false}, {96, 1, 1, true},
                   {95, 1, 1, false}, {99, 2, 3, true},  {99, 2, 4, false}};
    static struct fetch fetch;
    struct fixture f;
    fill(&f, 200, 100);
    struct backend_read *read = begin_read(&f);
    assert_true(find(read, 1, 0));
    f.backend->ops->read_end(&read);
    for (size_t i = 0; i < ARRAY_LEN(fetches); i++) {
        set_all_pages(false);
        fetch_init(&fetch, f.e);
        fetch.previous += fetches[i].previous;
        for (int64_t k = 0; k < fetches[i].n; k++) {
            fetch_add(&fetch, (struct rev){100 + k * fetches[i].stride, 0});
        }
        assert_int_equal(fetch_hold(&fetch, NULL), OK);
        assert_int_equal(fetch_read(&fetch, NULL), OK);
        fetch_release(&fetch);
        assert_int_equal(count_pages() == 0, fetches[i].ahead);
    }
    fixture_deinit(&f);
}

/* A search from the root would hide a wrong step, so here the root's keys all point to the left. */
static void a_run_steps_from_leaf_to_leaf(void **state)
{
    (void)state;
    struct fixture f;
    fill(&f, 100, PAGE_BYTES / 16);
    struct backend_read *read = begin_read(&f);
    assert_true(find(read, 1, 0));
    assert_int_equal(read->tree.depth, 2);
    struct lmdb_map copy = read->map;
    size_t size = copy.n_pages * copy.page_bytes;
    uint8_t *pages = memcpy(xalloc(size), copy.data, size);
    copy.data = pages;
    uint8_t *root = pages + read->tree.root * copy.page_bytes;
    for (size_t i = 1; i < read->tree.n_leaves; i++) {
        root[lmdb_node_offset(root, i) + sizeof(struct lmdb_node_head)] = UINT8_MAX;
    }
    uint8_t bytes[BACKEND_FIND_MAX][RECORD_KEY_BYTES_MAX];
    struct slice keys[BACKEND_FIND_MAX];
    struct slice values[BACKEND_FIND_MAX];
    for (int i = 0; i < (int)BACKEND_FIND_MAX; i++) {
        keys[i] =
            slice_of(bytes[i], record_key_encode(bytes[i], (struct rev){2 + 3 * i, 0}, false));
    }
    lmdb_search_run(&copy, &read->tree, keys, BACKEND_FIND_MAX, values);
    for (size_t i = 0; i < BACKEND_FIND_MAX; i++) {
        assert_int_equal(record_check(keys[i], values[i], &values[i]), OK);
    }
    free(pages);
    f.backend->ops->read_end(&read);
    fixture_deinit(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_gate_admits_just_the_pages_in_memory),
        cmocka_unit_test(answers_are_kept_until_a_sample_shows_a_loss),
        cmocka_unit_test(without_mincore_each_gate_requests_a_page_once_a_second),
        cmocka_unit_test(a_lookup_needs_each_page_that_it_requests),
        cmocka_unit_test(a_snapshot_requests_only_leaves_that_lie_far_apart),
        cmocka_unit_test(only_a_run_of_records_is_read_ahead),
        cmocka_unit_test(a_run_steps_from_leaf_to_leaf),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
