/* test_decide.c - the tables of tools/pintle/up/README.md. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/assert.h"
#include "tools/pintle/up/decide.h"

#define CLUSTER 0xc1
#define HISTORY "00000000000000a2"
#define ANCESTOR "00000000000000a1"
#define STRANGER "00000000000000f0"

#define OWN .data = {DATA_MEMBER, CLUSTER, 1, HISTORY}
#define RESTORED_FROM .data = {DATA_MEMBER, 0xc0, 1, ANCESTOR}
#define OTHER .data = {DATA_MEMBER, 0xcf, 1, STRANGER}
#define ETCDS .data = {DATA_FOREIGN}
#define UNUSED .data = {DATA_UNUSED}
#define SET .has_settings = true

static void up_in_each_state(void **state)
{
    (void)state;
    const struct {
        const char *claim;
        enum phase phase;
        bool has_peers;
        struct up_facts facts;
        enum up_verdict verdict;
    } rows[] = {
        {"a blank host founds", PHASE_NONE, false, {0}, UP_FOUND},
        {"etcd's data is refused", PHASE_NONE, false, {ETCDS}, UP_FOREIGN_DATA},
        {"data made by hand is refused", PHASE_NONE, false, {OTHER}, UP_FOREIGN_DATA},
        {"so is a member that never ran", PHASE_NONE, false, {UNUSED}, UP_FOREIGN_DATA},
        {"so are settings", PHASE_NONE, false, {.has_foreign_settings = true}, UP_FOREIGN_SETTINGS},
        {"so are backups", PHASE_NONE, false, {.has_backups = true}, UP_FOREIGN_BACKUPS},
        {"an up without its settings goes on", PHASE_FOUNDING, false, {0}, UP_FOUND},
        {"an up without its store goes on", PHASE_FOUNDING, false, {SET}, UP_FOUND},
        {"an up with its store only starts", PHASE_FOUNDING, false, {SET, OWN}, UP_START},
        {"it takes no other store", PHASE_FOUNDING, false, {SET, OTHER}, UP_FOREIGN_DATA},
        {"an interrupted join never founds", PHASE_PENDING, false, {0}, UP_UNFINISHED},
        {"an interrupted restore is repeated", PHASE_PENDING, true, {SET, OWN}, UP_UNFINISHED},
        {"a member starts", PHASE_MEMBER, false, {SET, OWN}, UP_START},
        {"it may have overrides and backups",
         PHASE_MEMBER,
         true,
         {SET, OWN, .has_foreign_settings = true, .has_backups = true},
         UP_START},
        {"an earlier store may be put back", PHASE_MEMBER, false, {SET, RESTORED_FROM}, UP_START},
        {"another cluster's may not", PHASE_MEMBER, true, {SET, OTHER}, UP_FOREIGN_DATA},
        {"nor may etcd's", PHASE_MEMBER, true, {SET, ETCDS}, UP_FOREIGN_DATA},
        {"an empty member heals", PHASE_MEMBER, true, {SET}, UP_START},
        {"a learner that never ran starts", PHASE_ADDED, true, {SET, UNUSED}, UP_START},
        {"an empty sole member never founds", PHASE_MEMBER, false, {SET}, UP_ALONE},
        {"not even before its first start", PHASE_ADDED, false, {SET}, UP_ALONE},
        {"unused files are no data", PHASE_MEMBER, false, {SET, UNUSED}, UP_ALONE},
        {"a member has lost its record", PHASE_NONE, false, {SET, OWN}, UP_LOST_FILES},
        {"and its data too", PHASE_NONE, false, {SET}, UP_LOST_FILES},
        {"a member has lost its settings", PHASE_MEMBER, true, {OWN}, UP_LOST_FILES},
        {"a removed host stays down", PHASE_REMOVED, true, {SET, OWN}, UP_REMOVED},
        {"also without its data", PHASE_REMOVED, true, {SET}, UP_REMOVED},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct known_member peer = {.id = 2};
        const struct known_member self = {.id = 1, .next = rows[i].has_peers ? &peer : NULL};
        const struct host_record record = {.phase = rows[i].phase,
                                           .cluster_id = CLUSTER,
                                           .member_id = self.id,
                                           .histories = STRINGS(ANCESTOR, HISTORY),
                                           .members = &self};
        struct up_facts facts = rows[i].facts;
        facts.record = &record;
        if (up_decide(&facts) != rows[i].verdict) {
            fail_msg("%s: the verdict is %d", rows[i].claim, up_decide(&facts));
        }
    }
}

struct join_row {
    const char *claim;
    struct join_facts facts;
    enum join_verdict verdict;
    uint64_t self, namesake; /* 0: none */
    bool sets_aside;
};

static uint64_t id_of(const struct known_member *member)
{
    return member != NULL ? member->id : 0;
}

static void check_join(const struct join_row *row)
{
    struct known_member listed[] = {{1, "a", "https://a", "", &listed[1]},
                                    {2, "b", "https://b", "", &listed[2]},
                                    {3, "", "https://unstarted", "", &listed[3]},
                                    {4, "twin", "https://t1", "", &listed[4]},
                                    {5, "twin", "https://t2", "", NULL}};
    const struct target target = {.cluster_id = CLUSTER,
                                  .history = HISTORY,
                                  .members = listed,
                                  .restored_from = STRINGS(ANCESTOR)};
    struct join_facts facts = row->facts;
    facts.target = &target;
    facts.name = str_or(facts.name, "new");
    facts.peer_url = str_or(facts.peer_url, "https://new");
    facts.discard = str_or(facts.discard, "");
    const struct join_plan plan = join_decide(&facts);
    if (plan.verdict != row->verdict) {
        fail_msg("%s: the verdict is %d", row->claim, plan.verdict);
    }
    if (plan.verdict > JOIN_LISTED) {
        return; /* nothing else of a refusal is acted on */
    }
    const char *name = row->self == 0 || row->self == 3 ? facts.name : listed[row->self - 1].name;
    if (id_of(plan.self) != row->self || id_of(plan.namesake) != row->namesake ||
        plan.sets_aside != row->sets_aside || !str_eq(plan.name, name)) {
        fail_msg("%s: the plan differs", row->claim);
    }
}

#define NAMED(text) .name = (text), .is_name_given = true
#define REMOVED .data = {DATA_MEMBER, CLUSTER, 9, HISTORY}
#define FORKED .data = {DATA_MEMBER, CLUSTER, 1, STRANGER}
#define REPLACE .may_replace = true

static void a_join_in_each_state(void **state)
{
    (void)state;
    const struct join_row rows[] = {
        {"a member changes nothing",
         {OWN, .peer_url = "https://a"},
         .verdict = JOIN_STAY,
         .self = 1},
        {"its data says who it is",
         {OWN, .peer_url = "https://b"},
         .verdict = JOIN_STAY,
         .self = 1},
        {"it ignores --discard", {OWN, .discard = HISTORY}, .verdict = JOIN_STAY, .self = 1},
        {"it replaces nobody", {OWN, .name = "b", REPLACE}, .verdict = JOIN_STAY, .self = 1},
        {"it keeps its name", {OWN, NAMED("b"), REPLACE}, .verdict = JOIN_WRONG_NAME},
        {"its history may have no name yet",
         {.data = {DATA_MEMBER, CLUSTER, 2, "00000000000000c1"}},
         .verdict = JOIN_STAY,
         .self = 2},
        {"the restore's source is set aside",
         {RESTORED_FROM},
         .verdict = JOIN_ADD,
         .sets_aside = true},
        {"an interrupted join of it goes on",
         {RESTORED_FROM, .peer_url = "https://unstarted"},
         .verdict = JOIN_LISTED,
         .self = 3,
         .sets_aside = true},
        {"its name may be taken", {RESTORED_FROM, .name = "a"}, .verdict = JOIN_NAME_TAKEN},
        {"another cluster's store stays", {OTHER}, .verdict = JOIN_OTHER_HISTORY},
        {"so does that of a forced start", {FORKED}, .verdict = JOIN_OTHER_HISTORY},
        {"--replace discards nothing", {OTHER, REPLACE}, .verdict = JOIN_OTHER_HISTORY},
        {"--discard names the store", {OTHER, .discard = HISTORY}, .verdict = JOIN_OTHER_HISTORY},
        {"and then sets it aside",
         {OTHER, .discard = STRANGER},
         .verdict = JOIN_ADD,
         .sets_aside = true},
        {"a removed member's store stays", {REMOVED}, .verdict = JOIN_WAS_REMOVED},
        {"until it is named",
         {REMOVED, .discard = HISTORY},
         .verdict = JOIN_ADD,
         .sets_aside = true},
        {"etcd's data always stays", {ETCDS, .discard = HISTORY}, .verdict = JOIN_FOREIGN_DATA},
        {"unused files make way", {UNUSED}, .verdict = JOIN_ADD, .sets_aside = true},
        {"a blank host is added", {0}, .verdict = JOIN_ADD},
        {"--replace needs no namesake", {REPLACE}, .verdict = JOIN_ADD},
        {"an empty host heals under its name",
         {.peer_url = "https://b"},
         .verdict = JOIN_LISTED,
         .self = 2},
        {"it may repeat that name",
         {NAMED("b"), .peer_url = "https://b"},
         .verdict = JOIN_LISTED,
         .self = 2},
        {"but not take another", {NAMED("c"), .peer_url = "https://b"}, .verdict = JOIN_WRONG_NAME},
        {"a taken name is refused", {.name = "b"}, .verdict = JOIN_NAME_TAKEN},
        {"also at an unstarted learner's address",
         {.name = "b", .peer_url = "https://unstarted"},
         .verdict = JOIN_NAME_TAKEN},
        {"--replace takes it", {.name = "b", REPLACE}, .verdict = JOIN_ADD, .namesake = 2},
        {"but never picks one of two", {.name = "twin", REPLACE}, .verdict = JOIN_NAME_AMBIGUOUS},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        check_join(&rows[i]);
    }
}

#define LOG(...)                                                                                   \
    .end = {9, 99}, .writes = (const struct log_position[]){{1, 5}, __VA_ARGS__}, .n_writes = 2
#define RECOVERED .history = ANCESTOR, .term = 3, .index = 20
#define RESTORED RECOVERED, .time_ms = 1000

static void a_join_gives_up_only_the_writes_of_a_note(void **state)
{
    (void)state;
    const struct {
        const char *claim;
        struct given_up note;
        struct local_log log;
        enum join_verdict verdict;
    } rows[] = {
        {"later entries that are no writes do not count", {RECOVERED}, {LOG({3, 20})}, JOIN_ADD},
        {"one later write does", {RECOVERED}, {LOG({3, 21})}, JOIN_LATER_WRITES},
        {"so does one of a later term", {RECOVERED}, {LOG({4, 10})}, JOIN_LATER_WRITES},
        {"an overruled leader's do not", {RECOVERED}, {LOG({2, 50})}, JOIN_ADD},
        {"a fork proves nothing", {RECOVERED}, {LOG({2, 9}), .is_forked = true}, JOIN_LATER_WRITES},
        {"nor does an unread log", {RECOVERED}, {.written_ms = 1}, JOIN_LATER_WRITES},
        {"writes may have left the log",
         {RECOVERED},
         {.start = {3, 21}, .end = {3, 30}},
         JOIN_LATER_WRITES},
        {"a restore gives up earlier writes",
         {RESTORED},
         {LOG({4, 50}), .written_ms = 999},
         JOIN_ADD},
        {"but no later ones", {RESTORED}, {LOG({4, 50}), .written_ms = 1000}, JOIN_LATER_WRITES},
        {"and none without a time", {RESTORED}, {LOG({4, 50})}, JOIN_LATER_WRITES},
        {"a position needs no clock", {RESTORED}, {LOG({3, 20}), .written_ms = 5000}, JOIN_ADD},
        {"a bare name gives up nothing",
         {.history = ANCESTOR},
         {.end = {1, 1}},
         JOIN_OTHER_HISTORY},
        {"a restore of 0.7 gives up all", {.history = STRANGER}, {LOG({4, 50})}, JOIN_ADD},
    };
    const struct known_member self = {.id = 1};
    const struct target home = {.cluster_id = 0xc0, .history = ANCESTOR, .members = &self};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct target target = {.cluster_id = CLUSTER,
                                      .history = HISTORY,
                                      .restored_from = STRINGS(ANCESTOR),
                                      .given_up = &rows[i].note};
        struct join_facts facts = {
            .target = &target, RESTORED_FROM, .log = rows[i].log, .home = &home, .discard = ""};
        if (join_decide(&facts).verdict != rows[i].verdict) {
            fail_msg("%s: the verdict is %d", rows[i].claim, join_decide(&facts).verdict);
        }
        /* A cluster that was given up may be left, even while it serves. */
        facts.discard = ANCESTOR;
        assert_int_equal(join_decide(&facts).verdict, JOIN_ADD);
    }
}

static void a_host_does_not_leave_a_serving_cluster(void **state)
{
    (void)state;
    const struct known_member self = {.id = 1};
    const struct target serving = {.cluster_id = 0xcf, .history = STRANGER, .members = &self};
    const struct target without = {.cluster_id = 0xcf, .history = STRANGER};
    const struct join_row rows[] = {
        {"it is refused", {OTHER, .home = &serving}, .verdict = JOIN_HOME_SERVES},
        {"even with --discard",
         {OTHER, .home = &serving, .discard = STRANGER},
         .verdict = JOIN_HOME_SERVES},
        {"a removed host may go",
         {OTHER, .home = &without, .discard = STRANGER},
         .verdict = JOIN_ADD,
         .sets_aside = true},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        check_join(&rows[i]);
    }
}

#define HEALTHY .is_reached = true, .answers = true

static void a_replacement_waits_for_its_member_and_for_repairs(void **state)
{
    (void)state;
    enum { NONE = -1, PEER, REPLACED };
    const struct {
        const char *claim, *peer_name;
        struct peer_facts peers[2];
        int obstacle;
    } rows[] = {
        {"a lost member is replaced", "a", {{HEALTHY}, {0}}, NONE},
        {"also while another is off", "a", {{0}, {0}}, NONE},
        {"not if the leader reaches it", "a", {{HEALTHY}, {.is_reached = true}}, REPLACED},
        {"not if it answers this host", "a", {{HEALTHY}, {.answers = true}}, REPLACED},
        {"not during a repair", "a", {{HEALTHY, .is_under_repair = true}, {0}}, PEER},
        {"not while silence may hide one", "a", {{.is_reached = true}, {0}}, PEER},
        {"a new learner has nothing to repair", "", {{.is_reached = true}, {0}}, NONE},
        {"the running member is named first", "a", {{.is_reached = true}, {HEALTHY}}, REPLACED},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct known_member members[] = {{.name = rows[i].peer_name}, {.name = "lost"}};
        struct peer_facts peers[] = {rows[i].peers[PEER], rows[i].peers[REPLACED]};
        peers[PEER].member = &members[PEER];
        peers[REPLACED].member = &members[REPLACED];
        const struct peer_facts *found = replace_obstacle(peers, 2, &members[REPLACED]);
        if (found != (rows[i].obstacle == NONE ? NULL : &peers[rows[i].obstacle])) {
            fail_msg("%s", rows[i].claim);
        }
    }
}

static void a_restore_needs_each_old_member_silent_and_named(void **state)
{
    (void)state;
    const struct {
        const char *claim, *gone;
        bool b_answers, nameless_answers;
        const char *answering, *unnamed;
    } rows[] = {
        {"silence is not enough", "", false, false, "", "b,c"},
        {"each needs its name", "c", false, false, "", "b"},
        {"or its URL", "https://b,c", false, false, "", ""},
        {"further names do no harm", "a,b,c", false, false, "", ""},
        {"naming one that answers does not help", "b,c", true, false, "b", ""},
        {"one that an earlier restore left counts", "b,c", false, true, "https://old", ""},
    };
    struct arena *a = xarena_create(0);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct old_member old[] = {{"b", "https://b", rows[i].b_answers, false, &old[1]},
                                   {"", "https://old", rows[i].nameless_answers, false, &old[2]},
                                   {"c", "https://c", false, false, NULL}};
        const struct restore_obstacles found =
            restore_obstacles_of(a, old, str_split(a, rows[i].gone, ','));
        if (!str_eq(str_join(a, found.answering, ","), rows[i].answering) ||
            !str_eq(str_join(a, found.unnamed, ","), rows[i].unnamed)) {
            fail_msg("%s", rows[i].claim);
        }
    }
    arena_destroy(&a);
}

static void a_restore_begins_above_all_that_the_host_may_have_seen(void **state)
{
    (void)state;
    const int64_t day_us = INT64_C(86400000000);
    const int64_t start_of_2026_us = INT64_C(20454) * day_us;
    assert_int_equal(restore_revision(7, start_of_2026_us + day_us), day_us);
    const int64_t known[] = {0, 7, day_us - RECORD_REVISION_STEP, day_us, INT64_C(1) << 61};
    const int64_t clocks_us[] = {0, start_of_2026_us, start_of_2026_us + day_us, INT64_MAX};
    for (size_t k = 0; k < ARRAY_LEN(known); k++) {
        for (size_t c = 0; c < ARRAY_LEN(clocks_us); c++) {
            /* The record lags behind the store by up to one step. */
            assert_true(restore_revision(known[k], clocks_us[c]) > known[k] + RECORD_REVISION_STEP);
        }
    }
    assert_true(restore_revision(7, INT64_MAX) < INT64_C(1) << 53); /* exact in JSON clients */
}

static void a_restart_needs_a_majority_of_other_voters(void **state)
{
    (void)state;
    const struct {
        const char *claim;
        struct restart_facts facts;
        bool costs_quorum;
    } rows[] = {
        {"a sole voter may restart", {true, 1, 0}, false},
        {"so may a learner", {false, 3, 1}, false},
        {"one of two may not", {true, 2, 1}, true},
        {"one of three may", {true, 3, 2}, false},
        {"unless another is down", {true, 3, 1}, true},
        {"half of four are too few", {true, 4, 2}, true},
        {"three of five are enough", {true, 5, 3}, false},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        if (restart_costs_quorum(&rows[i].facts) != rows[i].costs_quorum) {
            fail_msg("%s", rows[i].claim);
        }
    }
}

static void an_adoption_doubles_the_quota_until_it_fits(void **state)
{
    (void)state;
    assert_int_equal(adoption_quota(100, 0), 100);
    assert_int_equal(adoption_quota(100, 100), 100);
    assert_int_equal(adoption_quota(100, 101), 200);
    assert_int_equal(adoption_quota(100, 401), 800);
    assert_int_equal(adoption_quota(INT64_MAX / 2 + 1, INT64_MAX), INT64_MAX);
}

/* A letter for each host: silent, blank, founder, begun (g) or member. This host's is a capital. */
static enum founding_verdict verdict_of(const char *letters)
{
    enum host_state hosts[4];
    struct founding_facts f = {.hosts = hosts, .n_hosts = strlen(letters)};
    for (size_t i = 0; i < f.n_hosts; i++) {
        const char *all = "sbfgmSBFGM";
        size_t at = (size_t)(strchr(all, letters[i]) - all);
        hosts[i] = at < 5 ? (enum host_state)at : HOST_UNKNOWN;
        f.own = at < 5 ? f.own : (enum host_state)(at - 5);
        f.self = at < 5 ? f.self : i;
    }
    return founding_decide(&f);
}

static void a_host_founds_only_if_all_others_are_blank(void **state)
{
    (void)state;
    const struct {
        const char *claim, *hosts;
        enum founding_verdict verdict;
    } rows[] = {
        {"a founder founds", "bFb", FOUNDING_FOUND},
        {"so does a sole one", "F", FOUNDING_FOUND},
        {"one silent host is enough to wait", "Fbbs", FOUNDING_WAIT},
        {"a host that is not told waits", "Bbb", FOUNDING_WAIT},
        {"so does one that is not blank", "Sbb", FOUNDING_WAIT},
        {"the later of two founders yields", "fFb", FOUNDING_YIELD},
        {"the earlier one waits for that", "Ffb", FOUNDING_WAIT},
        {"any founder yields to one that has begun", "Fgb", FOUNDING_YIELD},
        {"that one never yields", "fGb", FOUNDING_WAIT},
        {"it asks again", "sGb", FOUNDING_WAIT},
        {"and then finishes", "bGb", FOUNDING_FOUND},
        {"a rebuilt founder joins", "Fmms", FOUNDING_JOIN},
        {"one member is enough for that", "Fbbm", FOUNDING_JOIN},
        {"also for one that has begun", "Gbm", FOUNDING_JOIN},
        {"a member goes on as in any join", "Msm", FOUNDING_JOIN},
        {"it starts if no member answers", "Mfb", FOUNDING_START},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        if (verdict_of(rows[i].hosts) != rows[i].verdict) {
            fail_msg("%s", rows[i].claim);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_adoption_doubles_the_quota_until_it_fits),
        cmocka_unit_test(up_in_each_state),
        cmocka_unit_test(a_restart_needs_a_majority_of_other_voters),
        cmocka_unit_test(a_join_in_each_state),
        cmocka_unit_test(a_join_gives_up_only_the_writes_of_a_note),
        cmocka_unit_test(a_host_does_not_leave_a_serving_cluster),
        cmocka_unit_test(a_replacement_waits_for_its_member_and_for_repairs),
        cmocka_unit_test(a_host_founds_only_if_all_others_are_blank),
        cmocka_unit_test(a_restore_needs_each_old_member_silent_and_named),
        cmocka_unit_test(a_restore_begins_above_all_that_the_host_may_have_seen),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
