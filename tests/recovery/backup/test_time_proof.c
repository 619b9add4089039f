/* test_time_proof.c - which state the evidence proves for a time, at each boundary. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/assert.h"
#include "recovery/backup/time_proof.h"

#define NOW_MS 100000u
#define REFUSED 0u

/* Each point is {index, revision, applied, confirmed}. A list ends with the index 0. */
#define POINTS(...) ((const struct time_point[]){__VA_ARGS__, {0}})

static struct time_proof prove(const struct time_point *points, uint64_t wanted_ms)
{
    struct time_proof p = {.now_ms = NOW_MS, .wanted_ms = wanted_ms};
    for (; points->index != 0; points++) {
        time_proof_add(&p, *points);
    }
    return p;
}

static bool is_offered(const struct time_proof *p, uint64_t time_ms)
{
    bool found = false;
    for (size_t i = 0; i < p->n_spans; i++) {
        assert_true(p->spans[i].from_ms <= p->spans[i].to_ms);
        assert_true(i == 0 || p->spans[i - 1].to_ms + 1 < p->spans[i].from_ms);
        found = found || (p->spans[i].from_ms <= time_ms && time_ms <= p->spans[i].to_ms);
    }
    return found;
}

static void a_time_has_its_proven_state_or_none(void **state)
{
    (void)state;
    const struct time_point first = {1, 10, 10000, 12000};
    const struct time_point *in_time = POINTS(first, {2, 20, 15000, 0});
    const struct time_point *too_late = POINTS(first, {2, 20, 15001, 0});
    const struct time_point *caught_up = POINTS(first, {2, 20, 40000, 0}, {3, 30, 40100, 0},
                                                {4, 40, 40200, 0}, {5, 50, 40300, 41000});
    const struct time_point long_lived = {1, 10, 10000, 30000};
    const struct time_point *small_step = POINTS(long_lived, {2, 20, 25000, 32000});
    const struct time_point *large_step = POINTS(long_lived, {2, 20, 24999, 32000});
    const struct {
        const char *claim;
        const struct time_point *points;
        uint64_t wanted_ms, index;
    } rows[] = {
        {"nothing is known before the first state", POINTS(first), 9999, REFUSED},
        {"a state counts from when it was applied", POINTS(first), 10000, 1},
        {"a state lasts until its confirmation", POINTS(first), 12000, 1},
        {"the end of the record gets no tolerance", POINTS(first), 12001, REFUSED},
        {"an entry alone proves nothing", POINTS({1, 10, 10000, 0}), 10000, REFUSED},
        {"an older confirmation alone proves nothing", POINTS({1, 10, 10000, 9999}), 10000,
         REFUSED},
        {"a state lasts until a successor within the tolerance", in_time, 14999, 1},
        {"that successor counts from when it was applied", in_time, 15000, 2},
        {"that successor needs its own confirmation to last", in_time, 15001, REFUSED},
        {"a later successor leaves the confirmed time", too_late, 12000, 1},
        {"the edge of an outage gets no tolerance", too_late, 12001, REFUSED},
        {"the end of an outage has no state", too_late, 15000, REFUSED},
        {"an unconfirmed successor does not count", too_late, 15001, REFUSED},
        {"the tolerance is not renewed by entries",
         POINTS(first, {2, 20, 14000, 0}, {3, 30, 16000, 0}), 14001, REFUSED},
        {"the last state before an outage is not the state in it", caught_up, 30000, REFUSED},
        {"the time of catching up is no proof", caught_up, 40000, REFUSED},
        {"entries in quick succession are no proof", caught_up, 40150, REFUSED},
        {"the state at the end of catching up counts once confirmed", caught_up, 40300, 5},
        {"an outage without writes leaves no gap", POINTS(first, {1, 10, 40000, 41000}), 30000, 1},
        {"an entry that is applied again keeps its first time",
         POINTS(first, {2, 20, 13000, 0}, {1, 10, 40000, 0}, {2, 20, 40001, 41000}), 13000, 2},
        {"a confirmation of an earlier state holds for a later one",
         POINTS(first, {2, 20, 13000, 0}, {1, 10, 10000, 20000}), 20000, 2},
        {"a confirmation of a later state does not hold for an earlier one",
         POINTS(first, {2, 20, 0, 20000}), 13000, REFUSED},
        {"a confirmation waits for its state",
         POINTS(first, {3, 30, 0, 30000}, {2, 20, 20000, 0}, {3, 30, 21000, 0}), 30000, 3},
        {"a waiting confirmation skips the states before its own",
         POINTS(first, {3, 30, 0, 30000}, {2, 20, 20000, 0}, {3, 30, 21000, 0}), 20500, REFUSED},
        {"a confirmation may be ahead by the skew", POINTS({1, 10, 10000, NOW_MS + 5000}), NOW_MS,
         1},
        {"one further ahead is ignored", POINTS({1, 10, 10000, NOW_MS + 5001}), 10000, REFUSED},
        {"a state from the future hides no later one",
         POINTS(first, {2, 20, 900000, 901000}, {3, 30, 20000, 21000}), 20000, 3},
        {"a small step back keeps the first of two states", small_step, 30000, 1},
        {"after a small step back the record goes on", small_step, 30001, 2},
        {"a large step back keeps the times before it", large_step, 24998, 1},
        {"a large step back withdraws the first repeated time", large_step, 24999, REFUSED},
        {"a large step back withdraws the last repeated time", large_step, 30000, REFUSED},
        {"after the repeated times the record goes on", large_step, 30001, 2},
        {"a confirmation from before a large step back gives no tolerance",
         POINTS(long_lived, {2, 20, 20000, 0}, {3, 30, 32000, 0}), 31000, REFUSED},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct time_proof p = prove(rows[i].points, rows[i].wanted_ms);
        bool has_state = rows[i].index != REFUSED;
        if (p.answer.index != rows[i].index || p.answer.revision != 10 * (int64_t)rows[i].index ||
            is_offered(&p, rows[i].wanted_ms) != has_state ||
            time_proof_conclude(&p, "it", NULL) != (has_state ? OK : ERR_END)) {
            fail_msg("%s: the index is %d", rows[i].claim, (int)p.answer.index);
        }
        time_proof_deinit(&p);
    }
}

#define AT(second) "1970-01-01T00:00:" second "Z"

static void a_refusal_names_the_nearest_points(void **state)
{
    (void)state;
    const struct time_point *two = POINTS({1, 10, 10500, 12500}, {2, 20, 20500, 22500});
    const struct {
        const struct time_point *points;
        uint64_t wanted_ms, distance_ms;
        const char *reason;
    } rows[] = {
        {POINTS({1, 10, 10000, 0}), 10000, UINT64_MAX, "no times are recorded"},
        {two, 10000, 500,
         "the record begins later; the nearest is " AT("11") " (about revision 10)"},
        {two, 23000, 500,
         "the record ends before it; the nearest is " AT("22") " (about revision 20)"},
        {two, 18000, 2500,
         "the record has a gap there; the nearest are " AT("12") " (about revision 10) and " AT(
             "21") " (about revision 20)"},
        {POINTS({1, 10, 10100, 10900}), 12000, 1100,
         "the record ends before it; the nearest is revision 10"},
        {POINTS({1, 10, 10000, 30000}, {2, 20, 20000, 32000}), 22000, 2001,
         "a clock went back and showed it twice; the nearest are " AT("19") " and " AT(
             "31") " (about revision 20)"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct time_proof p = prove(rows[i].points, rows[i].wanted_ms);
        struct err_ctx ec = {{0}};
        assert_int_equal(time_proof_conclude(&p, "it", &ec), ERR_END);
        assert_string_equal(strstr(ec.text, "because ") + strlen("because "), rows[i].reason);
        assert_int_equal(time_proof_distance_ms(&p), rows[i].distance_ms);
        time_proof_deinit(&p);
    }
}

static void a_span_is_narrowed_to_whole_seconds(void **state)
{
    (void)state;
    const uint64_t rows[][4] = {{1000, 2000, 1000, 2000},
                                {1001, 2999, 2000, 2000},
                                {999, 1000, 1000, 1000},
                                {1001, 1999, 2000, 1000}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct time_span span = {.from_ms = rows[i][0], .to_ms = rows[i][1]};
        assert_int_equal(time_span_round(&span), rows[i][2] <= rows[i][3]);
        assert_int_equal(span.from_ms, rows[i][2]);
        assert_int_equal(span.to_ms, rows[i][3]);
    }
}

static void a_step_back_withdraws_whole_spans(void **state)
{
    (void)state;
    struct time_proof p = {.now_ms = NOW_MS};
    for (uint64_t i = 1; i <= 9; i++) {
        time_proof_add(&p, (struct time_point){i, (int64_t)i, i * 10000, i * 10000 + 1000});
    }
    assert_int_equal(p.n_spans, 9);
    time_proof_add(&p, (struct time_point){10, 10, 30000, 95000});
    assert_int_equal(p.n_spans, 3);
    assert_int_equal(p.spans[1].to_ms, 21000);
    assert_int_equal(p.spans[2].from_ms, 91001);
    time_proof_deinit(&p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_time_has_its_proven_state_or_none),
        cmocka_unit_test(a_refusal_names_the_nearest_points),
        cmocka_unit_test(a_span_is_narrowed_to_whole_seconds),
        cmocka_unit_test(a_step_back_withdraws_whole_spans),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
