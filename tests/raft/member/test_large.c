/* test_large.c - a member beside large entries and long calls, and requests that would not fit. */
#include "tests/raft/member/rig.h"

#include <stdio.h>

#include "base/wire.h"
#include "engine/lease.h"
#include "raft/member/stuck_leases.h"

enum { FIELD_DELETE = 5, FIELD_GRANT = 8, FIELD_HEADER = 100 };
enum { N_KEYS = 150000, LEASE = 7, OTHER_LEASE = 8, TTL_S = 3 };

/* Puts of N_KEYS keys on LEASE in one txn, which is the quickest way to get them. */
static struct member_op load_op(struct rig *r, uint64_t lease)
{
    enum { FIELD_TXN = 6, TXN_SUCCESS = 2, OP_PUT = 2 };
    struct bytes txn = {0}, put = {0}, entry = {0};
    for (unsigned i = 0; i < N_KEYS; i++) {
        char key[16];
        (void)snprintf(key, sizeof(key), "k%06u", i);
        bytes_reset(&put);
        wire_add_bytes(&put, 1, slice_str(key));
        wire_add_uint(&put, 3, lease);
        wire_add_message_head(&txn, TXN_SUCCESS, put.len + 2);
        wire_add_message(&txn, OP_PUT, bytes_slice(&put));
    }
    struct member_op op = {.kind = MEMBER_PROPOSE, .request_id = member_next_request_id(r->m)};
    wire_add_message(&entry, FIELD_TXN, bytes_slice(&txn));
    wire_add_message_head(&entry, FIELD_HEADER, 1 + wire_varint_size(op.request_id));
    wire_add_uint(&entry, 1, op.request_id);
    op.data = buf_copy(bytes_slice(&entry));
    bytes_deinit(&txn);
    bytes_deinit(&put);
    bytes_deinit(&entry);
    return op;
}

static void grant(struct rig *r, uint64_t id)
{
    assert_answer(rig_request(r, (struct request){FIELD_GRANT, .numbers = {TTL_S, id}}), OK);
}

static struct rig *loaded(struct rig *r)
{
    r->m->cfg.max_request_bytes = 4u << 20;
    grant(r, LEASE);
    assert_answer(rig_ask(r, load_op(r, LEASE)), OK);
    rig_flush(r);
    rig_forget(r);
    return r;
}

static struct member_op deletion_op(struct rig *r, const char *end)
{
    struct bytes deletion = {0}, entry = {0};
    struct member_op op = {.kind = MEMBER_PROPOSE,
                           .request_id = member_next_request_id(r->m),
                           .growth = GROWTH_TOMBSTONES};
    wire_add_bytes(&deletion, 1, slice_str("k"));
    wire_add_bytes(&deletion, 2, slice_str(end));
    wire_add_message(&entry, FIELD_DELETE, bytes_slice(&deletion));
    wire_add_message_head(&entry, FIELD_HEADER, 1 + wire_varint_size(op.request_id));
    wire_add_uint(&entry, 1, op.request_id);
    op.data = buf_copy(bytes_slice(&entry));
    bytes_deinit(&deletion);
    bytes_deinit(&entry);
    return op;
}

static size_t leased_keys(struct member *m)
{
    struct lease_info info = {0};
    (void)!lease_lookup(engine_leases(m->engine), LEASE, 0, &info);
    return info.n_keys;
}

static bool count_leased(struct member *m, struct member_op *op)
{
    op->revision = (int64_t)leased_keys(m);
    return true;
}

static void the_leader_serves_others_within_a_large_entry(void **state)
{
    struct rig *r = loaded(rig_leader(state, 3));
    grant(r, OTHER_LEASE);
    r->stops_at_pause = true;
    struct ask *deletion = rig_ask(r, deletion_op(r, "l"));
    assert_true(r->m->work.job.is_paused);
    assert_in_range(leased_keys(r->m), 1, N_KEYS - 1);
    assert_logged(r, "applying a large entry");

    /* This turn takes everything in, and then goes on with the entry. */
    struct member_op renewal = {.kind = MEMBER_RENEW, .lease_id = OTHER_LEASE};
    struct member_op call = {.kind = MEMBER_CALL, .call = count_leased, .is_long = true};
    r->m->confirmed_ms = rig_now(r) + TICK;
    assert_int_equal(member_submit(r->m, &renewal), OK);
    assert_int_equal(member_submit(r->m, &call), OK);
    call.revision = -1;
    uint64_t tick_ms = r->m->last_tick_ms;
    rig_jump(r, TICK);
    assert_true(r->m->last_tick_ms > tick_ms);
    assert_true(r->peers[1].n_got[RAFT_MSG_HEARTBEAT] > 0);
    assert_int_equal(renewal.lease_ttl_s, TTL_S);
    assert_int_equal(r->m->health.stepped_ms, r->m->health.now_ms);

    r->stops_at_pause = false;
    rig_settle(r);
    assert_answer(deletion, OK);
    assert_int_equal(call.revision, 0);
}

static void a_sole_voter_reads_within_a_large_entry_and_ends_it_at_a_stop(void **state)
{
    struct rig *r = loaded(rig_leader(state, 1));
    r->stops_at_pause = true;
    struct ask *deletion = rig_ask(r, deletion_op(r, "l"));
    assert_string_equal(rig_answer(deletion), "waiting");
    assert_true(member_read_is_current(r->m));
    member_last_turn(r->m);
    assert_answer(deletion, OK);
}

/* The learner gets each commit at once, and may apply it sooner. It can then be promoted, and
 * acknowledge writes, while the voter is still within an earlier entry. */
static void a_sole_voter_with_a_learner_reads_after_a_large_entry(void **state)
{
    struct rig *r = loaded(rig_leader(state, 1));
    assert_answer(rig_change(r, MEMBER_ADD_LEARNER, 1), OK);
    assert_false(member_read_is_current(r->m));
    r->stops_at_pause = true;
    struct ask *deletion = rig_ask(r, deletion_op(r, "l"));
    struct ask *read = rig_read(r);
    assert_true(r->m->work.job.is_paused);
    assert_false(member_read_is_current(r->m));
    assert_string_equal(rig_answer(read), "waiting");
    r->stops_at_pause = false;
    rig_settle(r);
    assert_answer(deletion, OK);
    assert_answer(read, OK);
}

/* The removed member may have acknowledged the entry that follows its removal. */
static void a_member_that_is_left_alone_first_applies_what_is_committed(void **state)
{
    struct rig *r = loaded(rig_leader(state, 2));
    r->log_hangs = true;
    struct ask *removal = rig_change(r, MEMBER_REMOVE, 1);
    struct ask *deletion = rig_ask(r, deletion_op(r, "l"));
    r->log_hangs = false;
    r->stops_at_pause = true;
    rig_settle(r);
    assert_answer(removal, OK);
    assert_true(r->m->work.job.is_paused);
    assert_false(member_read_is_current(r->m));
    r->stops_at_pause = false;
    rig_settle(r);
    assert_answer(deletion, OK);
    assert_true(member_read_is_current(r->m));
}

static void a_snapshot_waits_for_the_end_of_a_large_entry(void **state)
{
    struct rig *r = loaded(rig_follower(state, 2));
    struct member_op install = rig_snapshot_op(r, 100, r->term);
    r->stops_at_pause = true;
    struct ask *deletion = rig_ask(r, deletion_op(r, "l"));
    assert_true(r->m->work.job.is_paused);
    r->leader->stuck = true;
    r->stops_at_pause = false;
    struct ask *snapshot = rig_ask(r, install);
    rig_serve(r);
    assert_answer(deletion, OK);
    assert_answer(snapshot, OK);
    assert_int_equal(leased_keys(r->m), N_KEYS); /* the snapshot has them */
}

static void leave_on_disk(struct rig *r, int64_t bytes)
{
    r->m->disk.measured = true;
    r->m->disk.disk_bytes = bytes;
    r->m->disk.reusable_bytes = 0;
}

static void a_deletion_that_would_not_fit_the_disk_is_refused(void **state)
{
    struct rig *r = loaded(rig_leader(state, 1));
    leave_on_disk(r, 12 * SPACE_MIB);
    rig_settle(r);
    uint64_t last_index = rig_raft(r).last_index;
    struct ask *all = rig_ask(r, deletion_op(r, "l"));
    assert_answer(all, ERR_LIMIT);
    assert_int_equal(all->op.shortage, SHORTAGE_DISK);
    assert_int_equal(all->op.weight.n_keys, N_KEYS);
    assert_int_equal(rig_raft(r).last_index, last_index);

    /* The part that it names fits, but not twice at once. */
    char end[16];
    (void)snprintf(end, sizeof(end), "k%06d", (int)all->op.weight.n_fitting);
    r->log_hangs = true;
    struct ask *part = rig_ask(r, deletion_op(r, end));
    assert_answer(rig_ask(r, deletion_op(r, end)), ERR_LIMIT);
    r->log_hangs = false;
    rig_settle(r);
    assert_answer(part, OK);
    assert_int_equal(r->m->weighed_bytes, 0);
    assert_true(space_fits_commit(
        &(struct space){12 * SPACE_MIB, 0, (int64_t)engine_pending_bytes(r->m->engine)}));
}

static void writes_that_wait_to_be_weighed_have_a_budget(void **state)
{
    struct rig *r = loaded(rig_leader(state, 1));
    r->stops_at_pause = true;
    rig_ask(r, deletion_op(r, "l"));
    r->m->budgets.writes_bytes = r->m->waiter_bytes + 1;
    struct member_op ops[] = {deletion_op(r, "k1"), deletion_op(r, "k1")};
    for (size_t i = 0; i < 2; i++) {
        ops[i].growth = GROWTH_VALUES;
        assert_int_equal(member_submit(r->m, &ops[i]), OK);
    }
    r->stops_at_pause = false;
    rig_settle(r);
    assert_int_equal(ops[0].err, OK);
    assert_int_equal(ops[1].err, ERR_TOO_MANY_REQUESTS);
    assert_int_equal(rig_metric(r, "etcd_server_proposals_failed_total"), 1);
    assert_int_equal(r->m->work.op_bytes, 0);
}

static void a_lease_expires_only_when_its_tombstones_fit(void **state)
{
    struct rig *r = loaded(rig_leader(state, 1));
    leave_on_disk(r, 12 * SPACE_MIB);
    rig_run(r, (TTL_S + 2) * 1000);
    assert_int_equal(leased_keys(r->m), N_KEYS);
    assert_logged(r, "an expired lease stays");
    leave_on_disk(r, 100 * SPACE_MIB);
    rig_run(r, REQUEST_TIMEOUT);
    assert_false(lease_exists(engine_leases(r->m->engine), LEASE));
}

static struct ask *renew_large_lease(struct rig *r)
{
    return rig_ask(r, (struct member_op){.kind = MEMBER_RENEW, .lease_id = LEASE});
}

static void assert_stuck(struct rig *r, int64_t id)
{
    assert_int_equal(member_stuck_lease(r->m), id);
    assert_int_equal(rig_metric(r, "pintle_stuck_leases"), id != 0);
}

static void a_stuck_lease_is_reported_until_it_is_revoked(void **state)
{
    struct rig *r = loaded(rig_leader(state, 1));
    leave_on_disk(r, 12 * SPACE_MIB);
    assert_stuck(r, 0);
    rig_run(r, (TTL_S + 2) * 1000);
    assert_stuck(r, LEASE);
    assert_answer(renew_large_lease(r), ERR_LEASE_NOT_FOUND);
    leave_on_disk(r, 100 * SPACE_MIB);
    rig_run(r, REQUEST_TIMEOUT);
    assert_stuck(r, 0);
}

static void a_renewal_stops_waiting_when_its_lease_is_found_stuck(void **state)
{
    struct rig *r = loaded(rig_leader(state, 1));
    leave_on_disk(r, 12 * SPACE_MIB);
    r->m->lease_scan_at_ms = UINT64_MAX;
    rig_run(r, (TTL_S + 2) * 1000);
    struct ask *renewal = renew_large_lease(r);
    assert_non_null(r->m->lease_waits.first);
    r->m->lease_scan_at_ms = 0;
    rig_run(r, 200);
    assert_answer(renewal, ERR_LEASE_NOT_FOUND);

    duties_lease_role(r->m, false);
    assert_stuck(r, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(the_leader_serves_others_within_a_large_entry),
        RIG_TEST(a_sole_voter_reads_within_a_large_entry_and_ends_it_at_a_stop),
        RIG_TEST(a_sole_voter_with_a_learner_reads_after_a_large_entry),
        RIG_TEST(a_member_that_is_left_alone_first_applies_what_is_committed),
        RIG_TEST(a_snapshot_waits_for_the_end_of_a_large_entry),
        RIG_TEST(a_deletion_that_would_not_fit_the_disk_is_refused),
        RIG_TEST(writes_that_wait_to_be_weighed_have_a_budget),
        RIG_TEST(a_lease_expires_only_when_its_tombstones_fit),
        RIG_TEST(a_stuck_lease_is_reported_until_it_is_revoked),
        RIG_TEST(a_renewal_stops_waiting_when_its_lease_is_found_stuck),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
