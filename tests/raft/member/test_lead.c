/* test_lead.c - the rule that chooses who leads, and the verdict on a member's fitness. */
#include "base/assert.h"
#include "raft/member/fitness.h"
#include "raft/member/lead.h"
#include "tests/raft/member/fixture.h"

enum { E = 1000, ALL = 0x7, ALL_FIVE = 0x1f };

#define LEADER(...)                                                                                \
    {                                                                                              \
        .heard = true, __VA_ARGS__                                                                 \
    }
#define FOLLOWER(...)                                                                              \
    {                                                                                              \
        .heard = true, .current = true, .linked_since_ms = 1, __VA_ARGS__                          \
    }
#define STUCK(...)                                                                                 \
    {                                                                                              \
        .heard = true, .missing = true, .linked_since_ms = 1, __VA_ARGS__                          \
    }
#define SILENT                                                                                     \
    {                                                                                              \
        .missing = true                                                                            \
    }

/* A follower that has been sound for `seconds`. */
#define RANKED(rank, seconds, ...)                                                                 \
    FOLLOWER(.surveys = true, .preference = (rank), .sound_ms = (seconds)*E, __VA_ARGS__)
#define WITNESS(...) LEADER(.preference = LEAD_WITNESS, __VA_ARGS__)
/* A leader does not clear the slots behind its voters, so they may look like the best of members. */
#define UNUSED_SLOT RANKED(99, 999, .reach = ALL_FIVE, .checked = true)

static const struct {
    const char *claim;
    size_t n;
    struct lead_voter voters[5]; /* the first one leads */
    enum lead_cause cause;
    size_t successor;
    uint64_t stalled_ms;
    unsigned n_given_up;
} leaders[] = {
    /* clang-format off */
    {"a sound leader stays", 3,
     {LEADER(.reach = ALL), FOLLOWER(.reach = ALL), FOLLOWER(.reach = ALL)}, LEAD_STAYS, 0, 0, 0},
    {"disks that are all slow cause no election", 3,
     {LEADER(.reach = ALL, .sync_ms = 2400), FOLLOWER(.reach = ALL, .sync_ms = 1200),
      FOLLOWER(.reach = ALL, .sync_ms = 1200)}, LEAD_STAYS, 0, 2400, 0},
    {"a hung disk gives way to the link that has been up longest", 3,
     {LEADER(.reach = ALL, .sync_ms = E),
      {.heard = true, .current = true, .reach = ALL, .linked_since_ms = 9}, FOLLOWER(.reach = ALL)},
     LEAD_DISK, 2, 0, 0},
    {"one fast disk is no quorum", 3,
     {LEADER(.reach = ALL, .sync_ms = 4000), FOLLOWER(.reach = ALL),
      FOLLOWER(.reach = ALL, .sync_ms = 1100)}, LEAD_STAYS, 0, 0, 0},
    {"followers that do not reach each other need their hung leader", 3,
     {LEADER(.reach = ALL, .sync_ms = 9000), FOLLOWER(.reach = 0x3), FOLLOWER(.reach = 0x5)},
     LEAD_STAYS, 0, 0, 0},
    {"a leader whose entries get lost steps down", 3,
     {LEADER(.reach = 0x1), STUCK(.reach = 0x6), STUCK(.reach = 0x6)},
     LEAD_STALL, LEAD_NOBODY, 2 * E, 0},
    {"but not at once", 3,
     {LEADER(.reach = 0x1), STUCK(.reach = 0x6), STUCK(.reach = 0x6)}, LEAD_STAYS, 0, 2 * E - 1, 0},
    {"and later the next time", 3,
     {LEADER(.reach = 0x1), STUCK(.reach = 0x6), STUCK(.reach = 0x6)}, LEAD_STAYS, 0, 3 * E, 1},
    {"a link that carries large packets may only be slow", 3,
     {LEADER(.reach = ALL), {.heard = true, .checked = true, .reach = ALL}, STUCK(.reach = ALL)},
     LEAD_STAYS, 0, 3 * E, 0},
    {"a dead follower is no reason to move", 3,
     {LEADER(.reach = 0x3), FOLLOWER(.reach = 0x3), SILENT}, LEAD_STAYS, 0, 0, 0},
    {"a member that reaches the missing one takes over", 3,
     {LEADER(.reach = 0x3), FOLLOWER(.reach = ALL), SILENT}, LEAD_REACH, 1, 0, 0},
    {"unless its disk is slow", 5,
     {LEADER(.reach = 0xf), FOLLOWER(.reach = ALL_FIVE, .sync_ms = E), FOLLOWER(.reach = 0xf),
      FOLLOWER(.reach = 0xf), SILENT}, LEAD_STAYS, 0, 0, 0},
    {"a nearly full disk gives way to one with room", 3,
     {LEADER(.reach = ALL, .short_of_space = true), FOLLOWER(.reach = ALL, .short_of_space = true),
      FOLLOWER(.reach = ALL)}, LEAD_SPACE, 2, 0, 0},
    {"a sole voter stays", 1, {LEADER(.reach = 1, .sync_ms = 60000)}, LEAD_STAYS, 0, 60000, 0},
    {"a higher priority takes over after its probation", 3,
     {LEADER(.reach = ALL), RANKED(1, 3, .reach = ALL),
      RANKED(0, 9, .reach = ALL)}, LEAD_PRIORITY, 1, 0, 0},
    {"and not before", 3,
     {LEADER(.reach = ALL), RANKED(1, 2, .reach = ALL),
      RANKED(0, 9, .reach = ALL)}, LEAD_STAYS, 0, 0, 0},
    {"each fall doubles the probation", 3,
     {LEADER(.reach = ALL), RANKED(2, 23, .reach = ALL, .n_falls = 3),
      RANKED(1, 24, .reach = ALL, .n_falls = 3)}, LEAD_PRIORITY, 2, 0, 0},
    {"up to a bound", 3,
     {LEADER(.reach = ALL), RANKED(1, 768, .reach = ALL, .n_falls = 99),
      FOLLOWER()}, LEAD_PRIORITY, 1, 0, 0},
    {"an equal priority does not", 3,
     {LEADER(.reach = ALL, .preference = 5), RANKED(5, 99, .reach = ALL),
      RANKED(4, 99, .reach = ALL)}, LEAD_STAYS, 0, 0, 0},
    {"nor one that misses a voter", 3,
     {LEADER(.reach = ALL), RANKED(1, 9, .reach = 0x3), FOLLOWER()}, LEAD_STAYS, 0, 0, 0},
    {"unless the leader misses it too", 3,
     {LEADER(.reach = 0x3), RANKED(1, 9, .reach = 0x3), SILENT}, LEAD_PRIORITY, 1, 0, 0},
    {"nor one with a slow or full disk", 3,
     {LEADER(.reach = ALL), RANKED(1, 9, .reach = ALL, .sync_ms = E / 2),
      RANKED(1, 9, .reach = ALL, .short_of_space = true)}, LEAD_STAYS, 0, 0, 0},
    {"nor one that is behind", 3,
     {LEADER(.reach = ALL), RANKED(1, 9, .reach = ALL, .trail_ms = E),
      RANKED(1, 9, .reach = ALL, .lagging = true)}, LEAD_STAYS, 0, 0, 0},
    {"a preferred leader with a hung disk gives way, and not to the witness", 3,
     {LEADER(.reach = ALL, .preference = 9, .sync_ms = E), RANKED(LEAD_WITNESS, 9, .reach = ALL),
      RANKED(0, 0, .reach = ALL)}, LEAD_DISK, 2, 0, 0},
    {"a witness that reaches more voters takes over", 3,
     {LEADER(.reach = 0x3, .preference = 9), RANKED(LEAD_WITNESS, 0, .reach = ALL),
      SILENT}, LEAD_REACH, 1, 0, 0},
    {"and stays", 3,
     {WITNESS(.reach = ALL), RANKED(9, 99, .reach = 0x3),
      RANKED(0, 99, .reach = 0x5)}, LEAD_STAYS, 0, 0, 0},
    {"a witness hands over at once, to the highest priority", 3,
     {WITNESS(.reach = ALL), RANKED(0, 0, .reach = ALL),
      RANKED(1, 0, .reach = ALL, .n_falls = 1)}, LEAD_PRIORITY, 2, 0, 0},
    {"that does not keep falling", 3,
     {WITNESS(.reach = ALL), RANKED(1, 0, .reach = ALL),
      RANKED(2, 0, .reach = ALL, .n_falls = 2)}, LEAD_PRIORITY, 1, 0, 0},
    {"even if that one answers first", 3,
     {WITNESS(.reach = ALL), RANKED(1, 0, .reach = 0x3), RANKED(2, 2, .reach = ALL, .n_falls = 2)},
     LEAD_STAYS, 0, 0, 0},
    {"unless the other never qualifies", 3,
     {WITNESS(.reach = ALL), RANKED(1, 3, .reach = 0x3), RANKED(2, 3, .reach = ALL, .n_falls = 2)},
     LEAD_PRIORITY, 2, 0, 0},
    {"also to etcd", 3,
     {WITNESS(.reach = ALL), RANKED(LEAD_WITNESS, 9, .reach = ALL),
      FOLLOWER()}, LEAD_PRIORITY, 2, 0, 0},
    {"but it leads while it alone has the log", 3,
     {WITNESS(.reach = 0x3), RANKED(1, 0, .reach = 0x3, .trail_ms = LEAD_NEVER),
      SILENT}, LEAD_STAYS, 0, 0, 0},
    {"a disk that is four times as fast is clearly better", 3,
     {LEADER(.reach = ALL, .sync_ms = E), FOLLOWER(.reach = ALL, .sync_ms = E / 4),
      FOLLOWER(.reach = ALL, .sync_ms = E / 4)}, LEAD_DISK, 1, 0, 0},
    {"a successor must itself be fast", 5,
     {LEADER(.reach = ALL_FIVE, .sync_ms = E), FOLLOWER(.reach = ALL_FIVE, .sync_ms = E / 4 + 1),
      FOLLOWER(), FOLLOWER(), FOLLOWER()}, LEAD_STAYS, 0, 0, 0},
    {"falls do not raise a witness to the default priority", 3,
     {LEADER(.reach = ALL, .sync_ms = E), RANKED(LEAD_WITNESS, 0, .reach = ALL, .n_falls = 2),
      RANKED(2, 0, .reach = ALL, .n_falls = 2)}, LEAD_DISK, 2, 0, 0},
    {"the widest reach wins", 3,
     {LEADER(.reach = ALL, .sync_ms = E), FOLLOWER(.reach = 0x6), FOLLOWER(.reach = ALL)},
     LEAD_DISK, 2, 0, 0},
    {"unless that member has a trouble", 3,
     {LEADER(.reach = ALL, .sync_ms = 4 * E), FOLLOWER(.reach = ALL, .sync_ms = E),
      FOLLOWER(.reach = 0x6)}, LEAD_DISK, 2, 0, 0},
    {"a disk that takes twice as long is not slower", 3,
     {LEADER(.reach = 0x3, .sync_ms = 300), FOLLOWER(.reach = ALL, .sync_ms = 600), SILENT},
     LEAD_REACH, 1, 0, 0},
    {"a slower one is not wanted while a quorum is served", 3,
     {LEADER(.reach = 0x3), FOLLOWER(.reach = ALL, .sync_ms = 600), SILENT},
     LEAD_STAYS, 0, 1199, 0},
    {"until the stall has lasted for two of its syncs", 3,
     {LEADER(.reach = 0x3), FOLLOWER(.reach = ALL, .sync_ms = 600), SILENT},
     LEAD_REACH, 1, 1200, 0},
    {"a hung one is never wanted", 3,
     {LEADER(.reach = 0x1), FOLLOWER(.reach = ALL, .sync_ms = 3 * E), SILENT}, LEAD_STAYS, 0, 0, 0},
    {"a bare quorum is enough to relieve a full disk", 3,
     {LEADER(.reach = ALL, .short_of_space = true), FOLLOWER(.reach = 0x3), FOLLOWER()},
     LEAD_SPACE, 1, 0, 0},
    {"an heir may trail by half a timeout", 2,
     {LEADER(.reach = 0x3), RANKED(1, 9, .reach = 0x3, .trail_ms = E / 2)},
     LEAD_PRIORITY, 1, E - 1, 0},
    {"priorities wait while nothing commits", 2,
     {LEADER(.reach = 0x3), RANKED(1, 9, .reach = 0x3)}, LEAD_STAYS, 0, E, 0},
    {"a rival that has fallen as often is not waited for", 3,
     {WITNESS(.reach = ALL), RANKED(1, 0, .n_falls = 2), RANKED(2, 0, .reach = ALL, .n_falls = 2)},
     LEAD_PRIORITY, 2, 0, 0},
    /* clang-format on */
};

static void leaders_give_way_only_to_better_ones(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(leaders); i++) {
        struct lead_view v = {.election_ms = E,
                              .stalled_ms = leaders[i].stalled_ms,
                              .n_given_up = leaders[i].n_given_up,
                              .n_voters = leaders[i].n};
        for (size_t k = 0; k < v.n_voters; k++) {
            v.voters[k] = leaders[i].voters[k];
        }
        v.voters[v.n_voters] = (struct lead_voter)UNUSED_SLOT;
        const struct lead_verdict got = lead_decide(&v);
        size_t successor = leaders[i].cause == LEAD_STAYS ? LEAD_NOBODY : leaders[i].successor;
        if (got.cause != leaders[i].cause || got.successor != successor) {
            fail_msg("%s: cause %d, successor %zu", leaders[i].claim, got.cause, got.successor);
        }
    }
}

static void campaigns_wait_for_disks_and_for_better_members(void **state)
{
    (void)state;
    static const struct {
        struct lead_candidate candidate;
        uint32_t delay_ms;
    } rows[] = {
        {{.sync_ms = 900}, 0},
        {{.syncing_ms = E}, LEAD_NEVER},
        {{.voted = true, .sync_ms = 900}, 3600},
        {{.voted = true, .n_timed_out = 2}, 3 * E},
        {{.voted = true, .n_timed_out = 40}, 7 * E},
        {{.n_timed_out = 40}, 0},
        {{.reluctant = true}, 3 * E},
        {{.reluctant = true, .silence_ms = 6 * E}, 0},
        {{.hemmed_in = true, .silence_ms = 60 * E}, 10 * E},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct lead_candidate candidate = rows[i].candidate;
        candidate.election_ms = E;
        assert_int_equal(lead_campaign_delay_ms(&candidate), rows[i].delay_ms);
    }
}

static void members_are_unfit_only_with_cause(void **state)
{
    (void)state;
    static const struct {
        const char *claim;
        struct fitness_view view;
        enum unfit cause;
    } rows[] = {
        {"an election is no outage", {.silence_ms = 2900}, FIT},
        {"a long silence is", {.silence_ms = 3000}, UNFIT_NO_LEADER},
        {"a slow disk serves", {.sync_ms = 1200, .lag_ms = 4000}, FIT},
        {"a hung one does not", {.sync_ms = 3000}, UNFIT_DISK},
        {"unless all are as slow", {.sync_ms = 3000, .others_sync_ms = 2900}, FIT},
        {"a member that does not apply", {.lag_ms = 2000}, UNFIT_BEHIND},
        {"is spared if it is needed", {.lag_ms = 6900, .others_sync_ms = LEAD_NEVER}, FIT},
        {"until requests fail", {.lag_ms = 7000, .others_sync_ms = LEAD_NEVER}, UNFIT_BEHIND},
        {"a narrow link", {.narrow = true}, UNFIT_LINK},
        {"may be the leader's fault", {.narrow = true, .others_sync_ms = LEAD_NEVER}, FIT},
        {"four times as slow", {.sync_ms = 4000, .others_sync_ms = 1000}, UNFIT_DISK},
        {"a quorum that hangs cannot spare it", {.narrow = true, .others_sync_ms = 3000}, FIT},
        {"nothing commits", {.stalled = true, .others_sync_ms = LEAD_NEVER}, UNFIT_STALLED},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        for (uint32_t election_ms = 100; election_ms <= E; election_ms *= 10) {
            struct fitness_view v = rows[i].view;
            v.election_ms = election_ms;
            v.request_ms = 7000;
            if (fitness_judge(&v) != rows[i].cause) {
                fail_msg("%s: %s", rows[i].claim, unfit_name(fitness_judge(&v)));
            }
        }
    }
}

static void only_a_member_that_serves_nothing_has_an_outage(void **state)
{
    (void)state;
    static const struct {
        const char *claim;
        struct fitness_view view;
        bool is_out;
    } rows[] = {
        {"a hung disk stops no request", {.sync_ms = 60000}, false},
        {"until entries are not applied", {.sync_ms = 3000, .idle_ms = 1000}, true},
        {"or the leader is about to pause", {.sync_ms = 3000, .congested = true}, true},
        {"a fit member serves, however busy", {.idle_ms = 1500, .congested = true}, false},
        {"a member that trails still answers", {.lag_ms = 6900}, false},
        {"until requests time out", {.lag_ms = 7000}, true},
        {"no leader", {.silence_ms = 3000}, true},
        {"a narrow link", {.narrow = true}, true},
        {"a removed member", {.removed = true}, true},
        {"no other member is better", {.stalled = true, .others_sync_ms = LEAD_NEVER}, false},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct fitness_view v = rows[i].view;
        v.election_ms = E;
        v.request_ms = 7000;
        if (fitness_is_out(&v, fitness_judge(&v)) != rows[i].is_out) {
            fail_msg("%s", rows[i].claim);
        }
    }
}

static void a_survey_is_wanted_only_if_others_may_do_better(void **state)
{
    (void)state;
    static const struct {
        const char *claim;
        struct lead_voter own, other;
        bool wanted;
    } rows[] = {
        {"a slow disk", {.sync_ms = E / 2}, {.heard = true, .sync_ms = E / 4}, true},
        {"not slow enough", {.sync_ms = E / 2 - 1}, {.heard = true}, false},
        {"the others are slow too",
         {.sync_ms = E / 2},
         {.heard = true, .sync_ms = E / 4 + 1},
         false},
        {"or silent", {.sync_ms = E}, {0}, false},
        {"a full disk", {.short_of_space = true}, {.heard = true}, true},
        {"all are full", {.short_of_space = true}, {.heard = true, .short_of_space = true}, false},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct lead_view v = {E, .n_voters = 3,
                              .voters = {rows[i].own, rows[i].other, rows[i].other, UNUSED_SLOT}};
        if (lead_wants_survey(&v) != rows[i].wanted) {
            fail_msg("%s", rows[i].claim);
        }
        v.self = LEAD_NOBODY;
        v.stalled_ms = E;
        assert_false(lead_wants_survey(&v));
    }
}

static void a_quorum_is_as_fast_as_its_slowest_member(void **state)
{
    (void)state;
    static const uint32_t rows[] = {30, 40, 30, 40, 40};
    const struct lead_view v = {E, .n_voters = 5,
                                .voters = {{.sync_ms = 50},
                                           {.sync_ms = 30},
                                           {.sync_ms = 40},
                                           {.sync_ms = 10},
                                           {.sync_ms = 20},
                                           UNUSED_SLOT}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_int_equal(lead_sync_without(&v, i), rows[i]);
    }
    assert_int_equal(lead_best_successor(&v), LEAD_NOBODY);
    assert_int_equal(lead_served(&v), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(leaders_give_way_only_to_better_ones),
        cmocka_unit_test(campaigns_wait_for_disks_and_for_better_members),
        cmocka_unit_test(members_are_unfit_only_with_cause),
        cmocka_unit_test(only_a_member_that_serves_nothing_has_an_outage),
        cmocka_unit_test(a_survey_is_wanted_only_if_others_may_do_better),
        cmocka_unit_test(a_quorum_is_as_fast_as_its_slowest_member),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
