/* test_choices.c - which member pintlectl takes, and when it sends a call again. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/assert.h"
#include "tools/pintlectl/failure_texts.h"
#include "tools/pintlectl/member_name.h"
#include "tools/pintlectl/retry.h"

#define ENDLESS 1000U

/* How often the call is sent again if it keeps failing in this way. */
static unsigned count_repeats(enum call_kind call, enum failure_kind failure, size_t n_endpoints)
{
    struct retry r = {.call = call};
    unsigned n = 0;
    while (n < ENDLESS && retry_next(&r, failure, n_endpoints) != RETRY_GIVE_UP) {
        n++;
    }
    return n;
}

static void repeats(void **state)
{
    (void)state;
    const unsigned most = RETRY_ATTEMPTS_MAX - 1;
    const struct {
        const char *claim;
        enum call_kind call;
        enum failure_kind failure;
        size_t n_endpoints;
        unsigned n_repeats;
    } rows[] = {
        {"a write with an unknown outcome ends", CALL_ONCE, FAILURE_UNAVAILABLE, 3, 0},
        {"a write may have reached a lost leader", CALL_ONCE, FAILURE_NO_LEADER, 3, 0},
        {"a write that was not served goes on", CALL_ONCE, FAILURE_NOT_SERVED, 1, most},
        {"a write leaves a learner", CALL_ONCE, FAILURE_LEARNER, 2, most},
        {"a write gets a new token", CALL_ONCE, FAILURE_TOKEN, 1, RETRY_LOGINS_MAX},
        {"a read outlives its connection", CALL_REPEATABLE, FAILURE_UNAVAILABLE, 1, most},
        {"a lone learner's refusal stands", CALL_REPEATABLE, FAILURE_LEARNER, 1, 0},
        {"a read adds no load to a busy member", CALL_REPEATABLE, FAILURE_BUSY, 3, 0},
        {"a login waits for a busy member", CALL_LOGIN, FAILURE_BUSY, 1, ENDLESS},
        {"a login leaves a learner", CALL_LOGIN, FAILURE_LEARNER, 2, ENDLESS},
        {"a login causes no login", CALL_LOGIN, FAILURE_TOKEN, 1, 0},
        {"a watch asks each endpoint for a leader", CALL_WATCH, FAILURE_NO_LEADER, 3, 2},
        {"a watch always reconnects", CALL_WATCH, FAILURE_UNAVAILABLE, 1, ENDLESS},
        {"renewals wait for a leader", CALL_STREAM, FAILURE_NO_LEADER, 1, ENDLESS},
        {"an answer is final", CALL_STREAM, FAILURE_FINAL, 3, 0},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        unsigned n = count_repeats(rows[i].call, rows[i].failure, rows[i].n_endpoints);
        if (n != rows[i].n_repeats) {
            fail_msg("%s: %u repeats", rows[i].claim, n);
        }
    }
}

static void kinds(void **state)
{
    (void)state;
    static const struct {
        struct client_status status;
        enum failure_kind kind;
    } rows[] = {
        {{14, .text = "there is no connection available"}, FAILURE_NOT_SERVED},
        {{14, .local = true, .untouched = true}, FAILURE_NOT_SERVED},
        {{14, .local = true}, FAILURE_UNAVAILABLE},
        {{14, .text = "etcdserver: request timed out"}, FAILURE_UNAVAILABLE},
        {{14, .text = "etcdserver: no leader"}, FAILURE_NO_LEADER},
        {{9, .text = "etcdserver: rpc not supported for learner"}, FAILURE_LEARNER},
        {{14, .text = "etcdserver: rpc not supported for learner"}, FAILURE_LEARNER}, /* etcd 3.4 */
        {{8, .text = "etcdserver: too many requests"}, FAILURE_BUSY},
        {{7, .text = "etcdserver: permission denied"}, FAILURE_FINAL},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_int_equal(failure_kind_of(&rows[i].status), rows[i].kind);
    }
}

static void endpoints(void **state)
{
    (void)state;
    enum { NONE = 3 };
    static const struct {
        enum endpoint_state states[NONE];
        bool may_wait;
        size_t preferred, chosen;
    } rows[] = {
        {{ENDPOINT_CONNECTED, ENDPOINT_UNKNOWN, ENDPOINT_SERVING}, true, 0, 2},
        {{ENDPOINT_SERVING, ENDPOINT_CONNECTED, ENDPOINT_SERVING}, true, 1, 2},
        {{ENDPOINT_CONNECTED, ENDPOINT_UNKNOWN, ENDPOINT_UNREACHABLE}, true, 0, NONE},
        {{ENDPOINT_CONNECTED, ENDPOINT_UNKNOWN, ENDPOINT_UNREACHABLE}, false, 1, 0},
        {{ENDPOINT_CONNECTED, ENDPOINT_CONNECTED, ENDPOINT_UNREACHABLE}, true, 1, 1},
        {{ENDPOINT_UNREACHABLE, ENDPOINT_UNKNOWN, ENDPOINT_UNREACHABLE}, false, 0, NONE},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_int_equal(retry_choose(rows[i].states, NONE, rows[i].preferred, rows[i].may_wait),
                         rows[i].chosen);
    }
}

static void names(void **state)
{
    (void)state;
    Etcdserverpb__Member members[] = {{.id = 100, .name = (char[]){"abc"}},
                                      {.id = 0xabc, .name = (char[]){"c"}},
                                      {.id = 101, .name = (char[]){"twin"}},
                                      {.id = 102, .name = (char[]){"twin"}}};
    Etcdserverpb__Member *pointers[] = {&members[0], &members[1], &members[2], &members[3]};
    const Etcdserverpb__MemberListResponse list = {.n_members = 4, .members = pointers};
    uint64_t id = 0;
    assert_int_equal(member_name_find(&list, "abc", &id), 1);
    assert_int_equal(id, 0xabc);
    id = 0;
    assert_int_equal(member_name_find(&list, "c", &id), 1);
    assert_int_equal(id, 0xabc);
    assert_int_equal(member_name_find(&list, "twin", &id), 2);
    assert_int_equal(member_name_find(&list, "Twin", &id), 0);
    assert_true(member_name_is_possible("deadbeef"));
    assert_true(member_name_is_possible("0123456789abcdef0123456789abcdef")); /* a machine's id */
    assert_false(member_name_is_possible("deadbeef0"));
    assert_false(member_name_is_possible("0"));
    assert_false(member_name_is_possible(""));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(repeats),
        cmocka_unit_test(kinds),
        cmocka_unit_test(endpoints),
        cmocka_unit_test(names),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
