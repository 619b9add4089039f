/* test_terms.c - the table of terms stays out of hashes, and comes along with a resync. */
#include "engine/resync.h"
#include "engine/terms.h"
#include "tests/engine/install_support.h"

static const struct term_record record = {.term = 1, .first_index = 1, .id = 0xab};

static enum err ask(void *source, struct slice question, struct bytes *answer, struct err_ctx *ec)
{
    return engine_resync_answer(source, question, answer, ec);
}

static size_t count_stored(struct engine *e)
{
    struct bytes table = {0};
    assert_int_equal(engine_load_terms(e, &table, NULL), OK);
    size_t n = terms_count(bytes_slice(&table));
    for (size_t i = 0; i < n; i++) {
        struct term_record found = terms_at(bytes_slice(&table), i);
        assert_memory_equal(&found, &record, sizeof(record));
    }
    bytes_deinit(&table);
    return n;
}

static void a_record_is_stored_with_its_entry_and_copied_by_a_resync(void **state)
{
    (void)state;
    struct fixture own;
    struct fixture source;
    fixture_init(&own, ON_MEMORY);
    fixture_init(&source, ON_MEMORY);
    engine_add_term(source.e, record);
    fixture_flush(&source);
    assert_int_equal(count_stored(source.e), 0);
    struct apply_result result;
    engine_apply(own.e, 1, 1, 0, (struct slice){0}, false, 0, &result);
    engine_apply(source.e, 1, 1, 0, (struct slice){0}, false, 0, &result);
    fixture_flush(&own);
    fixture_flush(&source);
    assert_int_equal(count_stored(source.e), 1);
    assert_int_equal(fixture_hash(own.e), fixture_hash(source.e));

    struct engine_config config = {.backend = backend_mem_create(), .quota_bytes = INT64_MAX};
    struct resync resync = {.ask = ask, .arg = source.e};
    struct engine *copy = NULL;
    assert_int_equal(engine_resync(own.e, &resync, config.backend, NULL), OK);
    assert_int_equal(engine_open(&config, &copy, NULL), OK);
    assert_int_equal(count_stored(copy), 1);
    engine_close(&copy);
    fixture_deinit(&own);
    fixture_deinit(&source);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_record_is_stored_with_its_entry_and_copied_by_a_resync),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
