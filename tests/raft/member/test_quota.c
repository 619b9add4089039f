/* test_quota.c - which NOSPACE alarms a member ends by itself, and when. */
#include "raft/member/quota.h"

#include "base/assert.h"
#include "raft/member/quota_size.h"
#include "tests/raft/member/fixture.h"

#define QUOTA_BYTES (256 << 10)
#define VALUE_BYTES (16u << 10)
#define NOSPACE ETCDSERVERPB__ALARM_TYPE__NOSPACE

enum { ACTIVATE = 1, DEACTIVATE = 2 };

static bool is_alarmed(struct fixture *f)
{
    return engine_alarm_active(member_engine(f->m), NOSPACE);
}

/* A proposal of the test is applied behind what the member has proposed by then. */
static void pass(struct fixture *f, uint64_t ms)
{
    fixture_turn(f);
    fixture_turn(f);
    fixture_advance(f, ms);
    fixture_turn(f);
    fixture_turn(f);
    assert_int_equal(propose(f, &(struct proposal){.kind = PROPOSE_DELETE, .key = "none"}), OK);
}

static void ask_for_alarm(struct fixture *f, unsigned action, uint64_t id)
{
    struct ask ask = {.op = {.kind = MEMBER_PROPOSE, .request_id = member_next_request_id(f->m)}};
    Etcdserverpb__RequestHeader header = ETCDSERVERPB__REQUEST_HEADER__INIT;
    header.id = ask.op.request_id;
    Etcdserverpb__AlarmRequest alarm = ETCDSERVERPB__ALARM_REQUEST__INIT;
    alarm.action = (Etcdserverpb__AlarmRequest__AlarmAction)action;
    alarm.memberid = id;
    alarm.alarm = NOSPACE;
    Etcdserverpb__InternalRaftRequest request = ETCDSERVERPB__INTERNAL_RAFT_REQUEST__INIT;
    request.header = &header;
    request.alarm = &alarm;
    ask.op.data = buf_create(etcdserverpb__internal_raft_request__get_packed_size(&request));
    etcdserverpb__internal_raft_request__pack(&request, ask.op.data->data);
    assert_int_equal(ask_submit(f, &ask), OK);
    assert_int_equal(ask_wait(&ask), OK);
    ask_release(&ask);
}

static void start(struct fixture *f, bool clears)
{
    fixture_init(f);
    f->quota_bytes = QUOTA_BYTES;
    f->quota_alarm_clears = clears;
    fixture_start(f);
}

static void fill(struct fixture *f)
{
    static const uint8_t value[VALUE_BYTES];
    const struct proposal big = {.kind = PROPOSE_PUT, .key = "k", .value = {value, sizeof(value)}};
    for (unsigned i = 0; !is_alarmed(f); i++) {
        assert_true(i < 2 * QUOTA_BYTES / VALUE_BYTES);
        (void)propose(f, &big);
    }
}

static void make_room(struct fixture *f)
{
    const struct proposal compaction = {
        .kind = PROPOSE_COMPACT, .number = engine_revision(member_engine(f->m)), .physical = true};
    assert_int_equal(propose(f, &compaction), OK);
    assert_int_equal(ask_kind(f, MEMBER_DEFRAG), OK);
}

static void its_own_alarm_ends_when_there_is_room(void **state)
{
    (void)state;
    struct fixture f;
    start(&f, true);
    for (unsigned round = 0; round < 2; round++) {
        fill(&f);
        pass(&f, UINT64_C(10) * QUOTA_CALM_MS);
        assert_true(is_alarmed(&f));
        make_room(&f);
        pass(&f, QUOTA_CALM_MS);
        assert_false(is_alarmed(&f));
    }
    fixture_close(&f);
    fixture_deinit(&f);
}

static void the_flag_and_a_larger_quota_end_it_after_a_restart(void **state)
{
    (void)state;
    struct fixture f;
    start(&f, false);
    fill(&f);
    for (unsigned clears = 0; clears < 2; clears++) {
        fixture_close(&f);
        f.quota_bytes = INT64_C(2) * QUOTA_BYTES;
        f.quota_alarm_clears = clears;
        fixture_start(&f);
        fixture_freeze(&f);
        pass(&f, QUOTA_CALM_MS / 2);
        assert_true(is_alarmed(&f));
        pass(&f, QUOTA_CALM_MS / 2);
        assert_int_equal(is_alarmed(&f), !clears);
        atomic_store(&f.clock_frozen_ns, 0);
    }
    fixture_close(&f);
    fixture_deinit(&f);
}

static void an_alarm_that_was_asked_for_stays(void **state)
{
    (void)state;
    static const struct {
        const char *claim;
        bool fills, disarms;
        uint64_t id;
    } rows[] = {
        {"with the member's id", false, false, MEMBER},
        {"on top of the member's own", true, false, MEMBER},
        {"after the member's own", true, true, MEMBER},
        {"with another id beside the member's own", true, false, OTHER_MEMBER},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct fixture f;
        start(&f, true);
        if (rows[i].fills) {
            fill(&f);
            make_room(&f);
        }
        if (rows[i].disarms) {
            ask_for_alarm(&f, DEACTIVATE, MEMBER);
        }
        ask_for_alarm(&f, ACTIVATE, rows[i].id);
        pass(&f, QUOTA_CALM_MS);
        fixture_close(&f);
        fixture_start(&f);
        pass(&f, QUOTA_CALM_MS);
        struct alarm alarms[2];
        if (engine_alarms(member_engine(f.m), alarms, 2) != 1 ||
            alarms[0].member_id != rows[i].id) {
            fail_msg("%s", rows[i].claim);
        }
        fixture_close(&f);
        fixture_deinit(&f);
    }
}

static void a_small_gain_is_worth_a_rewrite_only_near_the_quota(void **state)
{
    (void)state;
    static const struct {
        const char *claim;
        int64_t file, gain, quota;
        bool is_alarmed, rewrites;
    } rows[] = {
        {"not while there is room", 799, 700, 1000, true, false},
        {"a tenth of the quota is enough", 800, 100, 1000, false, true},
        {"less is not", 999, 99, 1000, false, false},
        {"unless writes are refused", 999, 20, 1000, true, true},
        {"but not for next to nothing", 999, 19, 1000, true, false},
        {"never without a quota", INT64_C(1) << 50, INT64_C(1) << 49, INT64_MAX, true, false},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        if (quota_wants_rewrite(rows[i].file, rows[i].gain, rows[i].quota, rows[i].is_alarmed) !=
            rows[i].rewrites) {
            fail_msg("%s", rows[i].claim);
        }
    }
}

static void the_needed_quota_is_round_and_leaves_room(void **state)
{
    (void)state;
    assert_int_equal(quota_needed_bytes(0), 1 << 20);
    assert_int_equal(quota_needed_bytes(70 << 20), 88 << 20);
    assert_int_equal(quota_needed_bytes(INT64_C(3) << 30), INT64_C(4) << 30);
    assert_int_equal(quota_needed_bytes(INT64_MAX), INT64_MAX);
    for (int64_t size = 1; size <= INT64_MAX / 2; size += size / 100 + 1) {
        int64_t quota = quota_needed_bytes(size);
        assert_true(quota_has_room(size, quota));
        assert_true(quota <= size + size / 2 + (1 << 20));
    }
}

static void only_etcd_or_a_sign_of_it_extends_the_quota(void **state)
{
    (void)state;
    static const struct {
        const char *claim;
        struct quota_facts facts; /* ready, etcd, unknown, extended, over, alarmed */
        bool is_extended;
    } rows[] = {
        {"while the log is replayed", {0, 0, 0, 0, 0, 0}, true},
        {"beside etcd", {1, 1, 0, 0, 0, 0}, true},
        {"also under etcd's alarm", {1, 1, 0, 1, 1, 1}, true},
        {"not when the last etcd has left", {1, 0, 0, 1, 1, 0}, false},
        {"after a start above the quota while a peer is down", {1, 0, 1, 1, 1, 0}, true},
        {"not after a start below it", {1, 0, 1, 1, 0, 0}, false},
        {"nor when such a store fills later", {1, 0, 1, 0, 1, 0}, false},
        {"nor after a start with the alarm", {1, 0, 1, 1, 1, 1}, false},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        if (quota_is_extended(rows[i].facts) != rows[i].is_extended) {
            fail_msg("%s", rows[i].claim);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_needed_quota_is_round_and_leaves_room),
        cmocka_unit_test(only_etcd_or_a_sign_of_it_extends_the_quota),
        cmocka_unit_test(its_own_alarm_ends_when_there_is_room),
        cmocka_unit_test(the_flag_and_a_larger_quota_end_it_after_a_restart),
        cmocka_unit_test(an_alarm_that_was_asked_for_stays),
        cmocka_unit_test(a_small_gain_is_worth_a_rewrite_only_near_the_quota)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
