/* test_metrics.c - what the engine's metrics and its reports of compactions say.
 *
 * The counts of requests and of watchers are checked in test_model.c.
 */
#include <stdlib.h>

#include "backend_probe.h"
#include "engine_fixture.h"

#define SECOND_NS UINT64_C(1000000000)
#define WALL_S 1900000000

static uint64_t elapsed_ns;
static bool saw_defragmentation;

/* Each look at this clock takes a second. */
static uint64_t monotonic_ns(void *self)
{
    saw_defragmentation |= fixture_gauge(self, "etcd_disk_defrag_inflight") == 1;
    return elapsed_ns += SECOND_NS;
}

static uint64_t wall_ns(void *self)
{
    (void)self;
    return WALL_S * SECOND_NS;
}

static void expect_metric(struct fixture *f, const char *name, int64_t value)
{
    struct bytes text = {0};
    metrics_render(f->metrics, &text);
    bytes_add(&text, "", 1);
    char *start = xasprintf("\netcd_%s ", name);
    const char *line = strstr((const char *)text.data, start);
    int64_t got = line == NULL ? INT64_MIN : (int64_t)strtod(line + strlen(start), NULL);
    if (got != value) {
        fail_msg("%s is %lld, not %lld", name, (long long)got, (long long)value);
    }
    free(start);
    bytes_deinit(&text);
}

static void gauges_show_the_store(void **state)
{
    (void)state;
    struct fixture f;
    fixture_init(&f, ON_LMDB);
    for (char key[] = "a"; key[0] < 'f'; key[0]++) {
        (void)fixture_put(&f, key, "v");
        fixture_flush(&f);
    }
    assert_int_equal(fixture_compact(&f, 3), OK);
    struct backend_stats stats = engine_backend_stats(f.e);
    assert_in_range(stats.in_use_bytes, 1, stats.file_bytes - 1);
    struct backend_read *read = NULL;
    assert_int_equal(f.backend->ops->read_begin(f.backend, &read, NULL), OK);
    expect_metric(&f, "mvcc_db_open_read_transactions", 1);
    f.backend->ops->read_end(&read);
    expect_metric(&f, "mvcc_db_total_size_in_bytes", stats.file_bytes);
    expect_metric(&f, "mvcc_db_total_size_in_use_in_bytes", stats.in_use_bytes);
    expect_metric(&f, "debugging_mvcc_keys_total", 5);
    expect_metric(&f, "debugging_mvcc_current_revision", 6);
    expect_metric(&f, "debugging_mvcc_compact_revision", 3);
    expect_metric(&f, "disk_backend_commit_duration_seconds_count", 0); /* there is no clock */
    fixture_deinit(&f);
}

static void leases_count_unless_they_are_refused(void **state)
{
    (void)state;
    struct fixture f;
    fixture_init(&f, ON_MEMORY);
    assert_int_equal(fixture_grant(&f, 1, 100), OK);
    assert_int_equal(fixture_grant(&f, 2, 1), OK);
    assert_int_equal(fixture_grant(&f, 2, 50), ERR_LEASE_EXISTS);
    assert_int_equal(fixture_revoke(&f, 1), OK);
    assert_int_equal(fixture_revoke(&f, 1), ERR_LEASE_NOT_FOUND);
    expect_metric(&f, "debugging_lease_granted_total", 2);
    expect_metric(&f, "debugging_lease_revoked_total", 1);
    expect_metric(&f, "debugging_lease_ttl_total_sum", 102);
    fixture_deinit(&f);
}

static void slow_work_is_timed_when_it_succeeds(void **state)
{
    (void)state;
    struct fixture f;
    fixture_init(&f, ON_MEMORY);
    f.clock = &(struct clock){monotonic_ns, wall_ns, &f};
    fixture_reopen(&f);
    probe_attach(f.backend);
    for (int i = 0; i < 4; i++) {
        (void)fixture_put(&f, "k", "v");
    }
    assert_int_equal(fixture_compact(&f, 5), OK);
    fixture_settle(&f);
    assert_false(engine_step(f.e));
    size_t kv_bytes =
        kv_encoded_size(&(struct kv_view){slice_str("k"), 2, 2, 1, slice_str("v"), 0});
    assert_int_equal(f.passes[0].n_deleted, 3);
    assert_int_equal(f.passes[0].deleted_bytes, 3 * (RECORD_KEY_BYTES + kv_bytes));
    assert_in_range(f.passes[0].took_ns, SECOND_NS, elapsed_ns);
    expect_metric(&f, "debugging_mvcc_db_compaction_keys_total", 3);
    expect_metric(&f, "debugging_mvcc_db_compaction_last", WALL_S);
    expect_metric(&f, "debugging_mvcc_db_compaction_pause_duration_milliseconds_sum", 1000);
    expect_metric(&f, "debugging_mvcc_db_compaction_total_duration_milliseconds_count", 1);
    expect_metric(&f, "debugging_mvcc_index_compaction_pause_duration_milliseconds_sum", 1000);
    expect_metric(&f, "disk_backend_commit_duration_seconds_sum", 2);

    (void)fixture_hash(f.e);
    (void)fixture_hash_kv(&f, 0);
    expect_metric(&f, "mvcc_hash_duration_seconds_sum", 1);
    expect_metric(&f, "mvcc_hash_rev_duration_seconds_sum", 1);

    probe = (struct backend_probe){.fail_in = 1, .failure = ERR_NO_DISK};
    assert_int_equal(fixture_defrag(f.e, NULL), ERR_NO_DISK);
    expect_metric(&f, "disk_backend_defrag_duration_seconds_count", 0);
    assert_int_equal(fixture_defrag(f.e, NULL), OK);
    assert_true(saw_defragmentation);
    expect_metric(&f, "disk_backend_defrag_duration_seconds_sum", 1);
    expect_metric(&f, "disk_defrag_inflight", 0);
    fixture_deinit(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(gauges_show_the_store),
        cmocka_unit_test(leases_count_unless_they_are_refused),
        cmocka_unit_test(slow_work_is_timed_when_it_succeeds),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
