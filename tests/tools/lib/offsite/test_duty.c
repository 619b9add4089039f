/* test_duty.c - three members that share only a bucket, under kills, partitions and elections. */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/assert.h"
#include "tests/tools/lib/offsite/draw.h"
#include "tools/lib/offsite/duty.h"

#define SEEDS 300u
#define N_MEMBERS 3u
#define STEP_MS 500u
#define RUN_MS 600000u
#define FAULT_MS 20000u
#define LOSS_MS_MAX 11000u /* leaves 4 s of the promised 15 to the requests */

/* Entry n is applied during second n, and archived at its end. */
struct player {
    struct duty_role role;
    uint64_t first; /* of its archive since the last start */
    uint64_t wakes_ms;
    struct chain_progress known;
};

/* The piece that the member begins now; index 0: none. */
static struct offsite_object act(struct player *p, struct chain_progress bucket, uint64_t now_ms)
{
    struct offsite_object piece = {.kind = OFFSITE_PIECE};
    for (int n_looks = 0; n_looks < 2; n_looks++) {
        piece.first = p->known.tail < p->first ? p->first : p->known.tail + 1;
        bool leaves_gap = duty_leaves_gap(p->known, piece.first);
        if (now_ms < piece.first * 1000 + duty_piece_patience_ms(p->role, leaves_gap)) {
            return piece;
        }
        p->known = bucket;
    }
    piece.index = now_ms / 1000;
    return piece;
}

/* One member at a time is killed or loses the bucket. Whoever leads may believe it beside another. */
static void strike(struct player *players, uint64_t *random, uint64_t now_ms)
{
    struct player *victim = &players[draw(random, N_MEMBERS)];
    victim->wakes_ms = now_ms + draw(random, FAULT_MS / 2);
    victim->first = draw(random, 2) == 0 ? victim->wakes_ms / 1000 + 1 : victim->first;
    for (size_t i = 0; i < N_MEMBERS; i++) {
        players[i].role.leads = draw(random, N_MEMBERS) == 0;
    }
}

/* Returns how many pieces the members that did not lead have uploaded. */
static size_t run(uint64_t seed, bool has_faults)
{
    uint64_t random = seed;
    struct chain_progress bucket = {.safe = 1};
    struct player players[N_MEMBERS];
    for (size_t i = 0; i < N_MEMBERS; i++) {
        players[i] = (struct player){{draw(&random, UINT64_MAX), i == 0, false}, 1, 0, bucket};
    }
    size_t n_by_followers = 0;
    for (uint64_t now_ms = 1000; now_ms < RUN_MS; now_ms += STEP_MS) {
        if (has_faults && now_ms % FAULT_MS == 0) {
            strike(players, &random, now_ms);
        }
        const struct chain_progress listed = bucket;
        for (struct player *p = players; p < players + N_MEMBERS; p++) {
            struct offsite_object piece = {0};
            piece = now_ms >= p->wakes_ms ? act(p, listed, now_ms) : piece;
            if (piece.index > 0) {
                chain_note(&bucket, &piece);
                chain_note(&p->known, &piece);
                n_by_followers += p->role.leads ? 0 : 1;
            }
        }
        if (bucket.safe < bucket.tail || now_ms - bucket.safe * 1000 > LOSS_MS_MAX) {
            fail_msg("PINTLE_SEED=%" PRIu64 ": at %" PRIu64 " ms, entry %" PRIu64 " is safe", seed,
                     now_ms, bucket.safe);
        }
    }
    return n_by_followers;
}

static void a_working_leader_uploads_alone(void **state)
{
    (void)state;
    for (uint64_t seed = first_seed(); seed - first_seed() < SEEDS; seed++) {
        assert_int_equal(run(seed, false), 0);
    }
}

static void another_member_takes_over_in_time_and_without_a_gap(void **state)
{
    (void)state;
    for (uint64_t seed = first_seed(); seed - first_seed() < SEEDS; seed++) {
        assert_true(run(seed, true) > 0);
    }
}

static void snapshots_are_uploaded_when_due_or_needed(void **state)
{
    (void)state;
    const struct {
        const char *name;
        struct duty_view view; /* tail, stretch, safe; the bucket's due; index, due, first, keys */
        enum duty_snapshot duty;
    } rows[] = {
        {"nothing was saved yet", {{0, 0, 0}, 0, 0, 0, 1, 0}, DUTY_NONE},
        {"an empty bucket needs one", {{0, 0, 0}, 0, 5, 0, 1, 0}, DUTY_UPLOAD},
        {"a whole chain needs no extra", {{20, 0, 20}, 7, 22, 7, 21, 0}, DUTY_NONE},
        {"a due one goes", {{20, 0, 20}, 7, 20, 8, 0, 0}, DUTY_UPLOAD},
        {"a gap in the bucket needs one", {{40, 30, 20}, 7, 30, 7, 41, 0}, DUTY_UPLOAD},
        {"one from before the gap is useless", {{40, 30, 20}, 7, 29, 7, 41, 0}, DUTY_SAVE},
        {"a gap in the archive needs one", {{20, 0, 20}, 7, 30, 7, 31, 0}, DUTY_UPLOAD},
        {"an emptied bucket needs a recent one", {{0, 0, 0}, 0, 5, 0, 31, 0}, DUTY_SAVE},
        {"lost entries of an idle store need one", {{20, 0, 20}, 7, 30, 7, 0, 0}, DUTY_UPLOAD},
        {"new keys need one", {{20, 0, 20}, 7, 20, 7, 21, 20}, DUTY_UPLOAD},
        {"but not while old keys are in use", {{20, 0, 20}, 7, 19, 7, 21, 20}, DUTY_NONE},
        {"an idle store needs no second", {{20, 0, 30}, 7, 30, 7, 0, 0}, DUTY_NONE},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        if (duty_snapshot(&rows[i].view) != rows[i].duty) {
            fail_msg("%s", rows[i].name);
        }
    }
}

static void the_lag_is_never_understated_and_ends(void **state)
{
    (void)state;
    assert_true(duty_lag_ms(&(struct duty_lag){0}, 5, 0, 1000) > 0);
    for (uint64_t seed = first_seed(); seed - first_seed() < SEEDS; seed++) {
        uint64_t random = seed;
        uint64_t applied_ms[1000];
        uint64_t applied = 0;
        uint64_t safe = 0;
        uint64_t odds = seed % 2 == 0 ? 2 : 200;
        struct duty_lag lag = {0};
        assert_int_equal(duty_lag_ms(&lag, 0, 0, 1000), 0);
        for (uint64_t now_ms = 2000; applied + 1 < ARRAY_LEN(applied_ms); now_ms += 1000) {
            if (draw(&random, 4) > 0) {
                applied_ms[applied++] = now_ms - draw(&random, 1000);
            }
            safe += draw(&random, odds) == 0 ? draw(&random, applied - safe + 1) : 0;
            uint64_t age_ms = safe < applied ? now_ms - applied_ms[safe] : 0;
            uint64_t excess_ms = safe == applied ? 0 : odds == 2 ? 1000 : now_ms;
            assert_in_range(duty_lag_ms(&lag, applied, safe, now_ms), age_ms, age_ms + excess_ms);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_working_leader_uploads_alone),
        cmocka_unit_test(another_member_takes_over_in_time_and_without_a_gap),
        cmocka_unit_test(snapshots_are_uploaded_when_due_or_needed),
        cmocka_unit_test(the_lag_is_never_understated_and_ends),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
