/* test_flush.c - the store thread's commits: while the log hangs, and of renewals. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/vfs.h"
#include "raft/member/internal.h"
#include "tests/raft/member/fixture.h"

enum { TERM = 2, TURNS = 100, FOUNDING_ENTRIES = 2, DAY_MS = 24 * 3600 * 1000 };

/* A disk whose syncs wait while a test holds the lock. */
static pthread_mutex_t log_hold = PTHREAD_MUTEX_INITIALIZER;
static const struct vfs_ops *inner_ops;
static struct vfs_ops held_ops;

static enum err held_datasync(struct vfs_file *f, struct err_ctx *ec)
{
    pthread_mutex_lock(&log_hold);
    pthread_mutex_unlock(&log_hold);
    return inner_ops->datasync(f, ec);
}

/* The leader's next entry, committed by the others' logs; until it is applied here. */
static void append(struct fixture *f, uint64_t after, const struct proposal *p)
{
    struct raft_message *m = raft_message_create(RAFT_MSG_APP, 1);
    m->from = OTHER_MEMBER;
    m->to = MEMBER;
    m->term = TERM;
    m->index = after;
    m->log_term = after == 2 ? 1 : TERM;
    m->commit = after + 1;
    m->entries[0] = (struct raft_entry){.index = after + 1, .term = TERM, .type = RAFT_ENTRY_NORMAL, .data = proposal_encode(p, after)};
    member_receive(f->m, m);
    while (engine_applied_index(f->m->engine) <= after) {
        fixture_turn(f);
    }
}

/* A commit waits for the log; meanwhile enough is applied to make the next one urgent. Returns when
 * that is in the store too. */
static void store_behind_a_waiting_commit(struct fixture *f, uint64_t last, struct slice large)
{
    struct ask flushed = {.op = {.kind = MEMBER_FLUSH}};
    pthread_mutex_lock(&log_hold);
    append(f, last, &(struct proposal){.kind = PROPOSE_PUT, .key = "a"});
    assert_int_equal(ask_submit(f, &flushed), OK);
    while (!atomic_load(&f->m->flush_waits)) {
        fixture_turn(f);
    }
    append(f, last + 1, &(struct proposal){.kind = PROPOSE_PUT, .key = "a", .value = large});
    for (int i = 0; i < TURNS; i++) { /* the store thread has time to hear of it */
        fixture_turn(f);
    }
    assert_false(ask_answered(&flushed));
    pthread_mutex_unlock(&log_hold);
    while (engine_pending_bytes(f->m->engine) > 0) {
        fixture_turn(f);
    }
    assert_int_equal(ask_wait(&flushed), OK);
    ask_release(&flushed);
}

/* The periodic commit is a day away, so the test ends only if the urgency is remembered. */
static void what_is_urgent_stays_so_while_a_commit_waits(void **state)
{
    (void)state;
    struct fixture f;
    uint8_t *large = xcalloc(1, ENGINE_FLUSH_BYTES);
    fixture_init(&f);
    fixture_freeze(&f);
    inner_ops = f.disk->ops;
    held_ops = *inner_ops;
    held_ops.datasync = held_datasync;
    f.disk->ops = &held_ops;
    f.n_initial = 2;
    fixture_open(&f);
    f.m->cfg.flush_ms = DAY_MS;
    member_start(f.m);
    store_behind_a_waiting_commit(&f, FOUNDING_ENTRIES, slice_of(large, ENGINE_FLUSH_BYTES));
    fixture_close(&f);
    f.disk->ops = inner_ops;
    fixture_deinit(&f);
    free(large);
}

static void await_commit(struct fixture *f)
{
    while (engine_pending_bytes(f->m->engine) > 0) {
        fixture_turn(f);
    }
}

/* The clock is frozen, so a change that wrongly waits for the minute keeps the test from ending. */
static void only_renewals_of_leases_wait_for_their_commit(void **state)
{
    (void)state;
    static const char lease[] = "/registry/leases/kube-node-lease/a";
    struct fixture f;
    fixture_init(&f);
    fixture_open(&f);
    f.m->cfg.flush_ms = 1;
    member_start(f.m);
    assert_true(fixture_wait_ready(&f));
    fixture_freeze(&f);
    assert_int_equal(put(&f, lease, "created"), OK);
    await_commit(&f);
    assert_int_equal(ask_kind(&f, MEMBER_FLUSH), OK);

    uint64_t n_commits = atomic_load(&f.store.n_commits);
    for (int i = 0; i < TURNS; i++) {
        assert_int_equal(put(&f, lease, "renewed"), OK);
        fixture_advance(&f, (COMMIT_RENEWALS_MS - 1) / TURNS);
        fixture_turn(&f);
    }
    assert_true(atomic_load(&f.store.n_commits) <= n_commits + 1); /* an earlier kick may be late */
    assert_int_equal(put(&f, lease, "renewed"), OK);
    fixture_advance(&f, COMMIT_RENEWALS_MS);
    await_commit(&f);

    for (int i = 0; i < 2; i++) {
        assert_int_equal(put(&f, lease, "renewed"), OK);
        assert_int_equal(put(&f, "/registry/secrets/a/b", "new, then changed"), OK);
        await_commit(&f);
    }
    assert_int_equal(propose(&f, &(struct proposal){.kind = PROPOSE_DELETE, .key = lease}), OK);
    await_commit(&f);
    fixture_close(&f);
    fixture_deinit(&f);
}

static void the_quickest_sync_sets_the_size_of_commits(void **state)
{
    (void)state;
    static const struct {
        uint64_t sync_ns;
        size_t bytes;
    } steps[] = {{0, ENGINE_FLUSH_BYTES}, {10000000, ENGINE_FLUSH_BYTES}, {1000000, 2000000},
                 {3000000, 2000000},      {0, 2000000},                   {1000, COMMIT_BYTES_MIN}};
    struct commit_pace pace = {0};
    for (size_t i = 0; i < ARRAY_LEN(steps); i++) {
        commit_pace_synced(&pace, steps[i].sync_ns);
        assert_true(commit_pace_applied(&pace, 1, 1, 1));
        assert_int_equal(commit_pace_bytes(&pace, ENGINE_FLUSH_BYTES), steps[i].bytes);
    }
    assert_int_equal(commit_pace_bytes(&pace, 4096), 4096);
}

static void changes_of_keys_wait_until_they_outweigh_the_search_for_free_pages(void **state)
{
    (void)state;
    const struct event_batch changes = {.n = 2};
    struct commit_pace pace = {.search_bytes = 400000};
    commit_pace_changed(&pace, &changes);
    assert_false(commit_pace_applied(&pace, 1, 399999, 1));
    assert_false(commit_pace_tick(&pace, COMMIT_SEARCH_MS));
    assert_true(commit_pace_tick(&pace, COMMIT_SEARCH_MS + 1));
    commit_pace_changed(&pace, &changes);
    assert_true(commit_pace_applied(&pace, 1, 400000, 1));
    commit_pace_changed(&pace, &changes);
    assert_true(commit_pace_applied(&pace, 2, 1, 1)); /* the other entry may be a compaction */
}

/* The periodic commit is a day away, so the test ends only if these few bytes start one. */
static void a_quick_disk_gets_small_commits(void **state)
{
    (void)state;
    static const uint8_t value[COMMIT_BYTES_MIN];
    struct fixture f;
    fixture_init(&f);
    fixture_freeze(&f);
    f.n_initial = 2;
    fixture_open(&f);
    f.m->cfg.flush_ms = DAY_MS;
    member_start(f.m);
    append(&f, FOUNDING_ENTRIES, &(struct proposal){.kind = PROPOSE_PUT, .key = "a"});
    assert_int_equal(ask_kind(&f, MEMBER_FLUSH), OK);
    assert_int_not_equal(atomic_exchange(&f.m->commit_pace.quickest_sync_ns, 1), 0);
    append(&f, FOUNDING_ENTRIES + 1, &(struct proposal){.kind = PROPOSE_PUT, .key = "a", .value = slice_of(value, sizeof(value))});
    await_commit(&f);
    fixture_close(&f);
    fixture_deinit(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(what_is_urgent_stays_so_while_a_commit_waits),
                                       cmocka_unit_test(the_quickest_sync_sets_the_size_of_commits),
                                       cmocka_unit_test(changes_of_keys_wait_until_they_outweigh_the_search_for_free_pages),
                                       cmocka_unit_test(a_quick_disk_gets_small_commits),
                                       cmocka_unit_test(only_renewals_of_leases_wait_for_their_commit)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
