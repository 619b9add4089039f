/* test_turn.c - the way of entries through a member: to the log, the engine and the store. */
#include "tests/raft/member/rig.h"

#include "engine/engine_internal.h"

/* --- the log --- */

static void votes_are_asked_for_once_the_term_is_durable(void **state)
{
    struct rig *r = rig_follower(state, 3);
    r->log_hangs = true;
    rig_deliver(r, rig_message(r, 1, RAFT_MSG_TIMEOUT_NOW, 0));
    assert_int_equal(r->peers[2].n_got[RAFT_MSG_VOTE], 0);
    r->log_hangs = false;
    rig_settle(r);
    assert_int_equal(r->peers[2].n_got[RAFT_MSG_VOTE], 1);
}

static void a_commit_index_rides_on_the_next_batch_only(void **state)
{
    struct rig *r = rig_leader(state, 2);
    uint64_t n_batches = wal_stats(r->wal).synced_batches;
    rig_put(r, 1);
    assert_int_equal(wal_stats(r->wal).synced_batches, n_batches + 1);
    r->log_hangs = true;
    rig_put(r, 1);
    rig_put(r, 1);
    assert_int_equal(r->m->first_batch->request.hard_state.commit, rig_raft(r).hard_state.commit);
    assert_false(r->m->last_batch->request.has_hard_state);
}

static void a_log_that_is_too_far_behind_gets_nothing_more(void **state)
{
    struct rig *r = rig_leader(state, 1);
    rig_put(r, 1);
    r->log_hangs = true;
    r->m->n_log_inflight += MEMBER_LOG_INFLIGHT_MAX;
    rig_put(r, 1);
    act_write_held(r->m);
    assert_null(r->m->first_batch);
    r->m->n_log_inflight--;
    rig_settle(r);
    assert_non_null(r->m->first_batch);
}

static enum err try_flush(struct rig *r)
{
    bool more = false;
    return member_store_flush(r->m, true, &more);
}

static void the_store_waits_for_the_log_after_a_start_and_after_a_replaced_entry(void **state)
{
    for (int replaced = 0; replaced <= 1; replaced++) {
        struct rig *r = rig_leader(state, 2);
        r->last_index = rig_raft(r).last_index;
        if (replaced) {
            r->peers[1].stuck = true;
            rig_change(r, MEMBER_UPDATE, 1);
        } else {
            rig_close(r);
            rig_open(r);
        }
        r->log_hangs = true;
        r->leader = &r->peers[1];
        r->last_term = 2;
        r->term = 3;
        rig_append(r, RAFT_ENTRY_NORMAL, NULL);
        assert_int_equal(try_flush(r), ERR_BUSY);
        assert_false(fixture_has_failed(&r->f));
        rig_run(r, TICK);
        assert_int_equal(r->calls.n_retries, 0);
        r->log_hangs = false;
        rig_settle(r);
        assert_int_equal(r->calls.n_retries, 1);
        assert_int_equal(r->m->positions[r->m->n_positions - 1].term, 3);
        /* A replaced entry must never become the witness. */
        assert_int_equal(r->m->positions[r->m->n_positions - 2].index, r->last_index - 1);
        assert_int_equal(try_flush(r), OK);
    }
}

static void the_proposals_of_one_turn_share_a_batch_and_a_message(void **state)
{
    struct rig *r = rig_leader(state, 2);
    r->log_hangs = true;
    member_raise_corrupt(r->m, 1);
    member_raise_corrupt(r->m, 2);
    rig_settle(r);
    assert_int_equal(r->m->first_batch->request.n_entries, 2);
    assert_int_equal(r->peers[1].last[RAFT_MSG_APP]->n_entries, 2);
}

static void the_end_of_an_errand_is_no_other_news(void **state)
{
    struct rig *r = rig_create(state, 2);
    r->version = NULL;
    rig_open(r);
    rig_elect(r);
    uint64_t last = rig_raft(r).last_index;
    r->m->apply.warming = true;
    struct ask *a = rig_put(r, 1);
    rig_link(r, 1, LINK_NEWS_ACTIVE);
    assert_false(a->answered);
    member_run_errand(r->m, ERRAND_WARM);
    rig_settle(r);
    assert_answer(a, OK);
    assert_int_equal(rig_raft(r).last_index, last + 1);
}

/* --- applying --- */

/* What had left the member when the last entry was applied. */
static size_t n_changes_out, n_appends_out;

static void note_output(void *fixture, const struct raft_entry *entry)
{
    (void)entry;
    struct rig *r = CONTAINER_OF((struct fixture *)fixture, struct rig, f);
    n_changes_out = r->f.n_changes;
    n_appends_out = r->peers[1].n_got[RAFT_MSG_APP];
}

static void messages_leave_before_entries_are_applied_and_changes_in_between(void **state)
{
    for (unsigned n = 512; n <= 513; n++) {
        struct rig *r = rig_leader(state, 2);
        r->m->cfg.applied = note_output;
        r->log_hangs = true;
        for (unsigned i = 0; i < n; i++) {
            rig_put(r, 1);
        }
        r->log_hangs = false;
        rig_settle(r);
        assert_int_equal(n_changes_out, n == 512 ? 0 : 512);
        assert_int_equal(n_appends_out, r->peers[1].n_got[RAFT_MSG_APP]);
        assert_int_equal(r->f.n_changes, n);
    }
}

static void a_backlog_that_never_empties_keeps_its_order_and_its_size(void **state)
{
    struct rig *r = rig_leader(state, 1);
    r->m->budgets.tail_bytes = 1;
    struct ask *before = rig_put(r, 1);
    for (int64_t revision = 2; revision < 30; revision++) {
        struct ask *next = rig_put(r, 1);
        rig_flush(r);
        assert_int_equal(before->op.result.revision, revision);
        before = next;
    }
    assert_in_range(r->m->apply.cap, 2, 4);
}

static enum err read_result;
static unsigned n_reads;
static struct rig *reader;

static enum err read_slowly(struct backend_read *b, enum bucket k, struct slice key,
                            struct slice *value)
{
    fixture_advance(&reader->f, n_reads++ == 0 ? 7 : 0);
    return read_result != OK ? read_result : reader->f.store.inner->ops->get(b, k, key, value);
}

/* A follower whose store holds the key "k", and takes 7 ms to read it the first time. */
static struct rig *slow_reader(void **state, enum err result)
{
    reader = rig_follower(state, 2);
    read_result = result;
    n_reads = 0;
    rig_put(reader, 1);
    rig_flush(reader);
    ((struct backend_ops *)(uintptr_t)reader->f.store.base.ops)->get = read_slowly;
    return reader;
}

static void an_entry_is_timed_by_itself_and_a_failed_one_ends_the_member(void **state)
{
    const struct request put_same_value = {4, {"k"}, {[4] = 1}};
    for (int fails = 0; fails <= 1; fails++) {
        struct rig *r = slow_reader(state, fails ? ERR_IO : OK);
        r->m->cfg.slow_apply_ns = 1;
        r->m->budgets.tail_bytes = 0;
        rig_request(r, put_same_value);
        struct ask *next = rig_put(r, 1);
        r->m->budgets.tail_bytes = SIZE_MAX;
        fixture_advance(&r->f, 1);
        r->m->turn_ends_ns = UINT64_MAX;
        apply_some(r->m);
        assert_logged(r, "took too long");
        assert_logged(r, "took too long,took:7ms");
        assert_int_equal(r->f.failed, read_result);
        assert_int_equal(r->m->apply.n, fails);
        assert_int_equal(next->op.result.revision, fails ? 0 : 4);
    }
}

static void a_turn_begins_no_entry_after_its_time(void **state)
{
    struct rig *r = slow_reader(state, OK);
    r->m->budgets.tail_bytes = 0;
    for (int i = 0; i < 3; i++) {
        rig_request(r, (struct request){4, {"k"}, {[4] = 1}});
    }
    r->m->budgets.tail_bytes = SIZE_MAX;
    assert_true(member_turn(r->m));
    assert_int_equal(r->m->apply.n, 2);
}

static void a_member_reads_nothing_for_the_reply_of_another(void **state)
{
    for (unsigned waits = 0; waits <= 1; waits++) {
        struct rig *r = slow_reader(state, OK);
        r->leader->stuck = true;
        if (waits) {
            rig_put(r, 1);
        }
        /* Another member's DeleteRange of "k", which asks for the previous value. */
        rig_append(r, RAFT_ENTRY_NORMAL,
                   buf_copy(slice_str("\x2a\x05\x0a\x01k\x18\x01\xa2\x06\x02\x08\x01")));
        assert_int_equal(engine_revision(r->m->engine), 3);
        assert_int_equal(n_reads, 0);
    }
}

static void a_flood_of_failures_is_logged_in_part(void **state)
{
    struct rig *r = rig_leader(state, 1);
    for (int i = 0; i < 110; i++) {
        rig_propose(r, (struct proposal){PROPOSE_REVOKE, .number = 1});
    }
    assert_int_equal(rig_logged(r, "failed to apply request"), 100);
}

/* --- the store --- */

static uint64_t witness(struct rig *r)
{
    rig_flush(r);
    return r->m->engine->mark.witness.index;
}

static void the_store_remembers_a_recent_entry_of_a_long_backlog(void **state)
{
    struct rig *r = rig_follower(state, 2);
    uint64_t base = r->last_index;
    r->m->budgets.tail_bytes = 0;
    for (unsigned i = 0; i < MEMBER_POSITIONS_MAX + 10; i++) {
        rig_put(r, 1);
    }
    r->m->budgets.tail_bytes = 1; /* one entry for each commit */
    while (base++ < r->last_index) {
        assert_in_range(witness(r), base - 1, base);
        assert_int_equal(rig_raft(r).applied, base);
    }
    assert_int_equal(witness(r), r->last_index);
    assert_int_equal(r->m->n_positions, 1);
}

static void the_store_is_told_at_once_only_about_enough_bytes(void **state)
{
    static const struct proposal renewal = {.key = "/registry/leases/a"};
    struct rig *r = rig_leader(state, 1);
    rig_propose(r, renewal);
    rig_flush(r);
    rig_forget(r);
    rig_propose(r, renewal);
    rig_jump(r, COMMIT_RENEWALS_MS - ELECTION);
    rig_propose(r, renewal);
    assert_after(r, ELECTION, r->calls.n_kicks == 1);
    rig_run(r, ELECTION);
    assert_int_equal(r->calls.n_kicks, 1);
    assert_true(
        commit_pace_applied(&(struct commit_pace){.n_renewals = 1}, 1, COMMIT_RENEWALS_BYTES, 1));

    rig_flush(r);
    rig_put(r, 100);
    size_t n_bytes = engine_pending_bytes(r->m->engine);
    for (unsigned reached = 0; reached <= 1; reached++) {
        rig_flush(r);
        r->m->budgets.flush_bytes = n_bytes + !reached;
        rig_put(r, 100);
        assert_int_equal(r->calls.n_urgent_kicks, reached);
    }
}

static void a_compaction_goes_in_steps_and_is_known_after_a_restart(void **state)
{
    enum { N = 30 }; /* three of the fixture's batches */
    const struct member_op wait = {.kind = MEMBER_COMPACTED, .revision = N + 1};
    for (unsigned pauses = 0; pauses <= 1; pauses++) {
        struct rig *r = rig_create(state, 1);
        r->compaction_pause_ms = pauses * TICK;
        rig_open(r);
        for (int i = 0; i < N; i++) {
            rig_put(r, 1);
        }
        struct ask *a =
            rig_propose(r, (struct proposal){PROPOSE_COMPACT, .number = N + 1, .physical = true});
        unsigned n_commits = 0;
        for (; !a->answered && n_commits < N; n_commits++) {
            assert_int_equal(try_flush(r), OK);
            rig_run(r, TICK);
        }
        assert_in_range(n_commits, pauses ? 3 : 1, pauses ? 4 : 1);
        assert_false(engine_step(r->m->engine));
        rig_close(r);
        rig_open(r);
        assert_answer(rig_ask(r, wait), OK);
    }
}

static void mark_done(struct member_op *op)
{
    op->revision++;
}

static void a_failed_commit_is_not_continued_and_is_told_to_who_waits(void **state)
{
    struct rig *r = rig_leader(state, 1);
    struct member_op op = {.kind = MEMBER_DEFRAG, .done = mark_done};
    bool more = true;
    atomic_store(&r->f.store.fail_at, 1);
    member_store_serve(r->m, &op, member_store_flush(r->m, true, &more));
    assert_false(more);
    assert_int_equal(op.err, ERR_IO);
    assert_int_equal(op.revision, 1);
    assert_int_equal(r->f.n_failed, 1);
}

/* --- the end --- */

static void an_op_can_be_submitted_again_after_its_answer(void **state)
{
    struct rig *r = rig_leader(state, 2);
    r->peers[1].silent = true;
    struct ask *asks[] = {rig_read(r), rig_read(r), rig_read(r)};
    r->peers[1].silent = false;
    rig_run(r, TICK);
    for (size_t i = 0; i < ARRAY_LEN(asks); i++) {
        assert_answer(asks[i], OK);
        asks[i]->answered = false;
        assert_int_equal(ask_submit(&r->f, asks[i]), OK);
        rig_settle(r);
        assert_answer(asks[i], OK);
    }
}

static void a_member_that_has_ended_takes_no_request(void **state)
{
    struct rig *r = rig_leader(state, 2);
    struct ask a;
    assert_int_equal(propose_start(&r->f, &a, &(struct proposal){.key = "k"}), OK);
    act_send(r->m, raft_message_copy(
                       &(struct raft_message){RAFT_MSG_APP, MEMBER_ID(1), MEMBER, .term = 2}));
    member_last_turn(r->m);
    assert_answer(&a, ERR_STOPPED);
    assert_null(a.op.data);
    assert_int_equal(r->peers[1].n_got[RAFT_MSG_APP], 1);
    assert_int_equal(queue_push(&r->m->inbox, &a.op.node),
                     ERR_BUSY); /* a submit that has passed its checks */
    r->m->cfg.max_request_bytes = 0;
    assert_int_equal(propose_start(&r->f, &a, &(struct proposal){.key = "k"}), ERR_STOPPED);
}

/* The leak checker judges the second half of this claim. */
static void a_member_closes_without_a_last_turn_and_frees_what_waits(void **state)
{
    struct rig *r = rig_follower(state, 2);
    r->log_hangs = true;
    rig_append(r, RAFT_ENTRY_NORMAL, NULL);
    struct wal_request *synced = &r->m->first_batch->request;
    member_log_done(r->m, synced, synced, 1);
    member_receive(r->m, rig_message(r, 1, RAFT_MSG_HEARTBEAT, 0));
    member_link_news(r->m, MEMBER_ID(1), LINK_NEWS_GONE);
    act_send(r->m, rig_message(r, 1, RAFT_MSG_HEARTBEAT, 0));
    cold_add(&r->m->apply.cold, &(struct rev){0}, 1);
    wal_close(&r->wal);
    fixture_close(&r->f);
    r->m = r->f.m;
    member_close(&r->m);
    assert_int_equal(r->leader->n_got[RAFT_MSG_APP_RESP], 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(votes_are_asked_for_once_the_term_is_durable),
        RIG_TEST(a_commit_index_rides_on_the_next_batch_only),
        RIG_TEST(a_log_that_is_too_far_behind_gets_nothing_more),
        RIG_TEST(the_store_waits_for_the_log_after_a_start_and_after_a_replaced_entry),
        RIG_TEST(the_proposals_of_one_turn_share_a_batch_and_a_message),
        RIG_TEST(the_end_of_an_errand_is_no_other_news),
        RIG_TEST(messages_leave_before_entries_are_applied_and_changes_in_between),
        RIG_TEST(a_backlog_that_never_empties_keeps_its_order_and_its_size),
        RIG_TEST(an_entry_is_timed_by_itself_and_a_failed_one_ends_the_member),
        RIG_TEST(a_turn_begins_no_entry_after_its_time),
        RIG_TEST(a_member_reads_nothing_for_the_reply_of_another),
        RIG_TEST(a_flood_of_failures_is_logged_in_part),
        RIG_TEST(the_store_remembers_a_recent_entry_of_a_long_backlog),
        RIG_TEST(the_store_is_told_at_once_only_about_enough_bytes),
        RIG_TEST(a_compaction_goes_in_steps_and_is_known_after_a_restart),
        RIG_TEST(a_failed_commit_is_not_continued_and_is_told_to_who_waits),
        RIG_TEST(an_op_can_be_submitted_again_after_its_answer),
        RIG_TEST(a_member_that_has_ended_takes_no_request),
        RIG_TEST(a_member_closes_without_a_last_turn_and_frees_what_waits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
