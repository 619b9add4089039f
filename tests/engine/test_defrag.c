/* test_defrag.c - a defragmentation in steps, with commits and compactions between them. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "engine_fixture.h"

#define STEP_BYTES 4000u
#define N_KEYS 200u

static void write_some(struct fixture *f, unsigned *seed, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        char key[16];
        char value[6000] = {0};
        (void)snprintf(key, sizeof(key), "key-%u", (unsigned)rand_r(seed) % N_KEYS);
        memset(value, 'v', (unsigned)rand_r(seed) % (i % 10 == 0 ? sizeof(value) : 300));
        (void)(rand_r(seed) % 9 == 0 ? fixture_delete(f, key, "") : fixture_put(f, key, value));
    }
}

static void keep_house(struct fixture *f, unsigned *seed, unsigned n_writes)
{
    write_some(f, seed, n_writes);
    if (rand_r(seed) % 5 == 0) {
        (void)fixture_compact(f, engine_revision(f->e) - 20);
        (void)fixture_grant(f, 1 + rand_r(seed) % 1000, 100);
    }
    fixture_flush(f);
    (void)engine_step(f->e);
}

/* The second engine gets the same entries, and is never defragmented. */
static void the_copy_has_what_was_committed_meanwhile(void **state)
{
    struct fixture f[2];
    unsigned seeds[2] = {1, 1};
    fixture_init(&f[0], *(enum fixture_kind *)*state);
    fixture_init(&f[1], ON_MEMORY);
    unsigned n_copies = 0;
    for (unsigned step = 0; step < 600; step++) {
        for (unsigned i = 0; i < 2; i++) {
            keep_house(&f[i], &seeds[i], step == 0 ? 500 : 3);
        }
        bool done = false;
        assert_int_equal(engine_defrag_step(f[0].e, STEP_BYTES, INT64_MAX, &done, NULL), OK);
        if (done) {
            n_copies++;
            assert_int_equal(fixture_hash(f[0].e), fixture_hash(f[1].e));
        }
    }
    assert_in_range(n_copies, 5, 100);
    fixture_deinit(&f[0]);
    fixture_deinit(&f[1]);
}

static void it_ends_although_each_commit_adds_more_than_a_step(void **state)
{
    struct fixture f;
    unsigned seed = 1;
    fixture_init(&f, *(enum fixture_kind *)*state);
    write_some(&f, &seed, 5000);
    bool done = false;
    for (unsigned step = 0; !done; step++) {
        assert_true(step < 20);
        write_some(&f, &seed, 500);
        fixture_flush(&f);
        assert_int_equal(engine_defrag_step(f.e, STEP_BYTES, INT64_MAX, &done, NULL), OK);
    }
    fixture_deinit(&f);
}

static void the_old_file_reuses_its_pages_meanwhile(void **state)
{
    (void)state;
    struct fixture f;
    unsigned seed = 1;
    fixture_init(&f, ON_LMDB);
    write_some(&f, &seed, 3000);
    fixture_flush(&f);
    int64_t file_bytes = engine_backend_stats(f.e).file_bytes;
    bool done = false;
    assert_int_equal(engine_defrag_step(f.e, STEP_BYTES, INT64_MAX, &done, NULL), OK);
    for (unsigned i = 0; i < 50; i++) {
        assert_int_equal(fixture_compact(&f, engine_revision(f.e)), OK);
        fixture_settle(&f);
        write_some(&f, &seed, 200);
    }
    assert_false(done);
    assert_true(engine_backend_stats(f.e).file_bytes < file_bytes * 5 / 4);
    fixture_deinit(&f);
}

/* Closing the engine writes nothing, so it leaves the store as a kill does. */
static void a_stop_after_any_step_loses_no_commit(void **state)
{
    struct fixture f;
    unsigned seed = 1;
    fixture_init(&f, *(enum fixture_kind *)*state);
    keep_house(&f, &seed, 300);
    bool done = false;
    for (unsigned n_steps = 1; !done; n_steps++) {
        for (unsigned i = 0; i < n_steps && !done; i++) {
            keep_house(&f, &seed, 1);
            assert_int_equal(engine_defrag_step(f.e, STEP_BYTES, INT64_MAX, &done, NULL), OK);
        }
        uint32_t hash = fixture_hash(f.e);
        fixture_reopen(&f);
        assert_int_equal(engine_pending_bytes(f.e), 0);
        assert_int_equal(fixture_hash(f.e), hash);
    }
    fixture_deinit(&f);
}

static void a_copy_that_is_given_up_leaves_no_file(void **state)
{
    (void)state;
    struct fixture f;
    unsigned seed = 1;
    fixture_init(&f, ON_LMDB);
    keep_house(&f, &seed, 300);
    char *path = xasprintf("%s/store.mdb.new", f.dir);
    assert_int_equal(engine_defrag_step(f.e, STEP_BYTES, INT64_MAX, &(bool){false}, NULL), OK);
    assert_int_equal(access(path, F_OK), 0);
    assert_int_equal(fixture_gauge(&f, "etcd_disk_defrag_inflight"), 1);
    engine_defrag_cancel(f.e);
    assert_int_not_equal(access(path, F_OK), 0);
    assert_int_equal(fixture_gauge(&f, "etcd_disk_defrag_inflight"), 0);
    keep_house(&f, &seed, 300);
    assert_int_equal(fixture_defrag(f.e, NULL), OK);
    free(path);
    fixture_deinit(&f);
}

#define ON_BOTH(test)                                                                              \
    cmocka_unit_test_prestate(test, &memory), cmocka_unit_test_prestate(test, &lmdb)

int main(void)
{
    enum fixture_kind memory = ON_MEMORY;
    enum fixture_kind lmdb = ON_LMDB;
    const struct CMUnitTest tests[] = {
        ON_BOTH(the_copy_has_what_was_committed_meanwhile),
        ON_BOTH(it_ends_although_each_commit_adds_more_than_a_step),
        ON_BOTH(a_stop_after_any_step_loses_no_commit),
        cmocka_unit_test(the_old_file_reuses_its_pages_meanwhile),
        cmocka_unit_test(a_copy_that_is_given_up_leaves_no_file),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
