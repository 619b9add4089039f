/* test_alarm.c - the list of alarms against a table of flags, and whose alarm is a member's own. */
#include "engine/alarm.h"
#include "engine/own_alarm.h"
#include "engine_fixture.h"
#include "tests/shapes/random.h"

#define N_MEMBERS 4u
#define OWN_ID 2u /* the fixture's */

enum { GET, ACTIVATE, DEACTIVATE, N_ACTIONS };
static const int types[] = {0, ALARM_NOSPACE, ALARM_CORRUPT, 31, 32};

static struct apply_result send_alarm(struct fixture *f, unsigned action, struct alarm a,
                                      uint32_t mark)
{
    ProtobufCMessageUnknownField field = {mark, PROTOBUF_C_WIRE_TYPE_VARINT, 1, (uint8_t[]){1}};
    Etcdserverpb__AlarmRequest q = ETCDSERVERPB__ALARM_REQUEST__INIT;
    q.action = (Etcdserverpb__AlarmRequest__AlarmAction)action;
    q.memberid = a.member_id;
    q.alarm = (Etcdserverpb__AlarmType)a.type;
    q.base.unknown_fields = &field;
    q.base.n_unknown_fields = mark != 0;
    return fixture_send(f, &q.base);
}

static void add_to_reply(struct bytes *reply, struct alarm a)
{
    Etcdserverpb__AlarmMember member = ETCDSERVERPB__ALARM_MEMBER__INIT;
    Etcdserverpb__AlarmResponse response = ETCDSERVERPB__ALARM_RESPONSE__INIT;
    member.memberid = a.member_id;
    member.alarm = (Etcdserverpb__AlarmType)a.type;
    response.alarms = (Etcdserverpb__AlarmMember *[]){&member};
    response.n_alarms = 1;
    fixture_encode(&response.base, reply);
}

static struct alarm alarm_of(size_t i)
{
    return (struct alarm){i % N_MEMBERS, types[i / N_MEMBERS]};
}

static void expect_list(struct fixture *f, const bool *stands)
{
    struct alarm list[ARRAY_LEN(types) * N_MEMBERS];
    size_t n = engine_alarms(f->e, list, ARRAY_LEN(list));
    size_t at = 0;
    uint64_t active = 0;
    for (size_t i = 0; i < ARRAY_LEN(list); i++) {
        if (stands[i]) {
            assert_true(at < n);
            assert_int_equal(list[at].member_id, alarm_of(i).member_id);
            assert_int_equal(list[at++].type, alarm_of(i).type);
            active |= UINT64_C(1) << alarm_of(i).type;
        }
    }
    assert_int_equal(at, n);
    for (int type = 0; type < 32; type++) {
        assert_int_equal(engine_alarm_active(f->e, type), active >> type & 1);
    }
}

static void random_requests_agree_with_the_table(void **state)
{
    (void)state;
    bool stands[ARRAY_LEN(types) * N_MEMBERS] = {0};
    const size_t own = N_MEMBERS + OWN_ID;
    bool is_own = false;
    struct random r = {random_run_seed()};
    struct fixture f;
    fixture_init(&f, ON_MEMORY);
    for (int step = 0; step < 3000; step++) {
        size_t i = random_in(&r, 300) ? own : random_below(&r, ARRAY_LEN(stands));
        unsigned action = random_below(&r, N_ACTIONS + 1);
        uint32_t mark = random_in(&r, 200) ? 0 : ALARM_FIELD_OWN + random_in(&r, 200);
        struct alarm a = alarm_of(i);
        struct bytes want = {0};
        for (size_t k = 0; action == GET && k < ARRAY_LEN(stands); k++) {
            if (stands[k] && (a.type == 0 || a.type == alarm_of(k).type)) {
                add_to_reply(&want, alarm_of(k));
            }
        }
        if ((action == ACTIVATE && a.type != 0) || (action == DEACTIVATE && stands[i])) {
            if (i == own) {
                is_own = action == ACTIVATE && mark == ALARM_FIELD_OWN && (is_own || !stands[i]);
            }
            stands[i] = action == ACTIVATE;
            add_to_reply(&want, a);
        }
        struct apply_result result = send_alarm(&f, action, a, mark);
        assert_int_equal(result.err, OK);
        assert_true(slice_eq(buf_slice(result.body), bytes_slice(&want)));
        buf_unref(&result.body);
        bytes_deinit(&want);
        if (random_in(&r, 50)) {
            fixture_flush(&f);
        }
        if (random_in(&r, 50)) {
            fixture_reopen(&f);
        }
        expect_list(&f, stands);
        assert_int_equal(engine_has_own_alarm(f.e), is_own);
    }
    fixture_deinit(&f);
}

static void a_full_list_takes_no_new_alarm(void **state)
{
    (void)state;
    struct fixture f;
    fixture_init(&f, ON_MEMORY);
    for (uint64_t i = 0; i <= ENGINE_ALARMS_MAX; i++) {
        struct alarm a = {i % ENGINE_ALARMS_MAX, ALARM_CORRUPT};
        struct apply_result result = send_alarm(&f, ACTIVATE, a, 0);
        assert_int_equal(result.err, OK);
        buf_unref(&result.body);
    }
    struct alarm a = {OWN_ID, ALARM_NOSPACE};
    assert_int_equal(send_alarm(&f, ACTIVATE, a, ALARM_FIELD_OWN).err, ERR_LIMIT);
    assert_false(f.e->has_own_alarm);
    fixture_flush(&f);
    fixture_reopen(&f);
    assert_int_equal(engine_alarms(f.e, &a, 1), ENGINE_ALARMS_MAX);
    fixture_deinit(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(random_requests_agree_with_the_table),
        cmocka_unit_test(a_full_list_takes_no_new_alarm),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
