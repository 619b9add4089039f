/* test_duties.c - what a member proposes unasked: its name, the version, expiries, compactions. */
#include "tests/raft/member/rig.h"

#include <stdlib.h>
#include <string.h>

#include "base/wire.h"
#include "engine/lease.h"

enum { LEASE = 7, CHECKPOINT_MS = 300000 };

/* --- versions and publication --- */

static bool version_is(struct rig *r, const char *expected)
{
    char version[16];
    engine_cluster_version(r->m->engine, version);
    return strcmp(version, expected) == 0;
}

static void set_version(struct rig *r, const char *version)
{
    assert_answer(rig_request(r, (struct request){REQUEST_VERSION, .texts = {version}}), OK);
}

static void the_version_is_the_lowest_and_falls_only_in_a_downgrade(void **state)
{
    static const struct {
        const char *before, *peers, *after, *downgrade;
        bool partial, held;
    } rows[] = {
        {"", "3.7.9", .after = "3.7.0"},
        {"", "3.5.2", .after = "3.5.0"},
        {"", "3.8.0", .after = "3.7.0"},
        {"", "4.0.0", .after = "3.7.0"},
        {"", "2.9.0", .after = "2.9.0"},
        {"", "3.7.0", "3.0.0", .partial = true},
        {"", "3", .after = "3.0.0"},
        {"3.5.0", "3.7.0", "3.5.0", .partial = true},
        {"3.5.0", "3.6.0", .after = "3.6.0"},
        {"3.6.0", "3.6.0", .after = "3.6.0"},
        {"3.6.0", "3.5.0", .after = "3.6.0"},
        {"3.5.0", "3.7.0", "3.5.0", .held = true},
        {"3.0.0", "3.6.0", "3.6.0", .held = true},
        {"", "3.6.0", "3.6.0", .held = true},
        {"3.7.0", "3.7.0", "3.6.0", .downgrade = "3.6.0"},
        {"3.6.0", "3.7.0", "3.6.0", .downgrade = "3.6.0"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct rig *r = rig_create(state, 2);
        bool decided = rows[i].before[0] != '\0';
        bool changes = strcmp(rows[i].before, rows[i].after) != 0;
        r->version = NULL;
        rig_open(r);
        r->m->cfg.hold_version = rows[i].held;
        rig_elect(r);
        if (decided) {
            set_version(r, rows[i].before);
        }
        if (rows[i].downgrade != NULL) {
            rig_request(r, (struct request){REQUEST_DOWNGRADE, {NULL, rows[i].downgrade}, {1}});
        }
        rig_run(r, TICK);
        member_versions(r->m, rows[i].peers, !rows[i].partial);
        rig_run(r, 3 * TICK);
        if (!version_is(r, rows[i].after)) {
            fail_msg("\"%s\" with peers at %s", rows[i].before, rows[i].peers);
        }
        assert_logged(r, "set initial cluster version");
        assert_int_equal(rig_logged(r, "updating cluster version using v3 API"),
                         decided && changes);
        assert_int_equal(rig_logged(r, "updated cluster version"), decided && changes);
        assert_int_equal(rig_logged(r, "cluster version is updated"), decided && changes);
        assert_int_equal(rig_logged(r, "enabled capabilities for version"), decided + changes);
        assert_int_equal(rig_logged(r, "ready to downgrade"), changes && rows[i].downgrade != NULL);
        assert_int_equal(r->calls.n_versions, 1);
    }
}

static void a_leader_asks_for_versions_regularly_and_sooner_after_a_failure(void **state)
{
    struct rig *r = rig_create(state, 2);
    r->version = "3.5.0";
    rig_open(r);
    rig_elect(r);
    assert_after(r, MEMBER_VERSION_LOOK_MS, rig_logged(r, "set initial cluster version") == 1);
    assert_after(r, MEMBER_VERSION_MS - MEMBER_VERSION_LOOK_MS, r->calls.n_versions == 2);
    r->version = "3.6.0";
    r->peers[1].stuck = true;
    assert_after(r, MEMBER_VERSION_MS, r->calls.n_versions == 3);
    assert_after(r, REQUEST_TIMEOUT + MEMBER_DUTY_RETRY_MS, r->calls.n_versions == 4);
    r->peers[1].stuck = false;
    rig_follow(r, 1);
    member_versions(r->m, "3.7.0", true);
    rig_settle(r);
    assert_true(version_is(r, "3.6.0"));
    rig_elect(r);
    assert_int_equal(r->calls.n_versions, 5);

    r = rig_leader(state, 1);
    rig_run(r, MEMBER_VERSION_MS);
    assert_int_equal(r->calls.n_versions, 0);
    rig_change(r, MEMBER_ADD_LEARNER, 1);
    rig_run(r, MEMBER_VERSION_MS);
    assert_int_equal(r->calls.n_versions, 1);
}

static void a_member_waits_for_a_version_and_then_publishes_until_it_succeeds(void **state)
{
    struct rig *r = rig_create(state, 2);
    rig_open(r);
    rig_follow(r, 1);
    r->leader->stuck = true;
    assert_after(r, 10000, r->leader->n_got[RAFT_MSG_PROP] == 1);
    r->leader->stuck = false;
    assert_after(r, REQUEST_TIMEOUT + MEMBER_DUTY_RETRY_MS, r->f.ready);
    rig_run(r, REQUEST_TIMEOUT);
    assert_int_equal(r->leader->n_got[RAFT_MSG_PROP], 2);
}

static struct wire_field field_of(struct slice message, uint32_t number)
{
    for (struct wire_field f; wire_next(&message, &f) == OK;) {
        if (f.number == number) {
            return f;
        }
    }
    return (struct wire_field){0};
}

static void below_version_3_6_a_publication_also_has_the_v2_form(void **state)
{
    static const char *const urls[] = {"http://a:1", "http://a:2", NULL};
    for (int old = 0; old <= 1; old++) {
        struct rig *r = rig_create(state, 2);
        rig_open(r);
        r->m->cfg.client_urls = urls;
        rig_follow(r, 1);
        set_version(r, old ? "3.5.0" : "3.6.0");
        assert_true(r->f.ready);
        struct slice entry = buf_slice(r->leader->last[RAFT_MSG_PROP]->entries[0].data);
        struct slice v2 = field_of(entry, 2).bytes;
        struct slice v3 = field_of(entry, 1301).bytes;
        assert_int_equal(field_of(v3, 1).value, MEMBER);
        assert_true(
            slice_eq(field_of(v3, 2).bytes, slice_str("\n\1a\22\12http://a:1\22\12http://a:2")));
        assert_int_equal(v2.len > 0, old);
        if (old) {
            assert_int_equal(field_of(v2, 1).value, field_of(field_of(entry, 100).bytes, 1).value);
            assert_true(slice_eq(field_of(v2, 2).bytes, slice_str("PUT")));
            assert_true(slice_eq(field_of(v2, 3).bytes, slice_str("/0/members/a1/attributes")));
            assert_true(slice_eq(
                field_of(v2, 4).bytes,
                slice_str("{\"name\":\"a\",\"clientURLs\":[\"http://a:1\",\"http://a:2\"]}")));
        }
    }
}

/* --- leases --- */

static void grant(struct rig *r, int64_t id, int64_t ttl_s)
{
    assert_answer(rig_propose(r, (struct proposal){PROPOSE_GRANT, .number = id, .ttl = ttl_s}), OK);
}

static struct ask *renew(struct rig *r, int64_t id)
{
    return rig_ask(r, (struct member_op){.kind = MEMBER_RENEW, .lease_id = id});
}

/* All zero if there is no such lease. */
static struct lease_info lease(struct rig *r, int64_t id)
{
    struct lease_info info;
    enum err e = lease_lookup(engine_leases(r->m->engine), id, rig_now(r), &info);
    return e == OK ? info : (struct lease_info){0};
}

/* It has just been elected, and stays in office when the clock jumps. */
static struct rig *new_leader(void **state, size_t n)
{
    struct rig *r = rig_create(state, n);
    r->self_heal = false;
    rig_open(r);
    rig_elect(r);
    return r;
}

static void a_lease_expires_at_the_first_scan_after_its_last_millisecond(void **state)
{
    struct rig *r = new_leader(state, 3);
    rig_run(r, TICK - 1);
    grant(r, 1, 2);
    rig_run(r, 1);
    grant(r, 2, 2);
    grant(r, 3, 5);
    assert_after(r, 2000, lease(r, 1).id == 0);
    assert_after(r, MEMBER_LEASE_SCAN_MS, lease(r, 2).id == 0);
    assert_int_equal(rig_metric(r, "etcd_debugging_server_lease_expired_total"), 2);
    rig_follow(r, 1);
    assert_answer(renew(r, 3), ERR_NOT_LEADER);
    assert_int_equal(lease(r, 3).remaining_s, 5);
    rig_elect(r);
    assert_after(r, 5000 + ELECTION + MEMBER_LEASE_SCAN_MS, lease(r, 3).id == 0);
}

static void leases_are_scanned_at_intervals_however_often_the_member_turns(void **state)
{
    struct rig *r = new_leader(state, 1);
    grant(r, 1, 2);
    rig_run(r, 1);
    grant(r, 2, 2);
    rig_jump(r, 2000);
    assert_int_equal(lease(r, 1).id, 0);
    rig_jump(r, 1);
    assert_after(r, MEMBER_LEASE_SCAN_MS - 1, lease(r, 2).id == 0);
}

static void a_new_leader_expires_nothing_before_it_has_applied_its_first_entry(void **state)
{
    struct rig *r = rig_follower(state, 2);
    grant(r, LEASE, 2);
    r->m->budgets.tail_bytes = 0;
    rig_elect(r);
    rig_run(r, 5000);
    assert_int_equal(rig_metric(r, "etcd_debugging_server_lease_expired_total"), 0);
    assert_int_equal(r->calls.n_versions, 0);
}

static void the_shortest_lease_lasts_one_and_a_half_election_timeouts(void **state)
{
    static const struct {
        uint32_t heartbeat_ms, election_ms, ttl_s;
    } rows[] = {{100, 1000, 2}, {100, 2000, 3}, {1, 1334, 3}, {100, 10000, 15}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct rig *r = rig_create(state, 1);
        r->f.heartbeat_ms = rows[i].heartbeat_ms;
        r->f.election_ms = rows[i].election_ms;
        rig_open(r);
        grant(r, LEASE, 1);
        assert_int_equal(lease(r, LEASE).ttl_s, rows[i].ttl_s);
    }
}

static void a_lease_with_keys_expires_under_authentication(void **state)
{
    static const struct request rows[] = {{1100, .texts = {"root", NULL, "\10\1"}},
                                          {1200, .texts = {"root"}},
                                          {1104, .texts = {"root", "root"}},
                                          {.field = 1000}};
    struct rig *r = new_leader(state, 1);
    grant(r, LEASE, 2);
    assert_answer(rig_propose(r, (struct proposal){.key = "k", .number = LEASE}), OK);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_answer(rig_request(r, rows[i]), OK);
    }
    assert_after(r, 2000 + MEMBER_LEASE_SCAN_MS, lease(r, LEASE).id == 0);
}

static void many_leases_are_checkpointed_and_revoked_in_batches(void **state)
{
    enum { N = MEMBER_LEASE_REVOKE_MAX + 1 };
    struct rig *r = new_leader(state, 1);
    for (int64_t id = 1; id <= N; id++) {
        grant(r, id, 1000);
    }
    uint64_t index = rig_raft(r).last_index;
    rig_jump(r, CHECKPOINT_MS);
    assert_int_equal(rig_raft(r).last_index, index + 2);
    for (int64_t id = 1; id <= N; id++) {
        assert_int_equal(lease(r, id).checkpoint_s, 701);
    }
    rig_jump(r, 702000);
    assert_int_equal(rig_raft(r).last_index, index + 2 + N);
}

static void only_long_leases_get_checkpoints_and_only_among_members_that_clear_them(void **state)
{
    static const struct {
        int64_t ttl_s;
        const char *version;
        size_t etcd;
        int64_t checkpoint_s;
    } rows[] = {
        {601, "3.7.0", 0, 302}, {600, "3.7.0", 0, 0}, {601, "3.5.0", 0, 0}, {601, "3.7.0", 2, 0}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct rig *r = new_leader(state, 3);
        r->version = rows[i].version;
        set_version(r, rows[i].version);
        r->peers[rows[i].etcd].proposals = PEER_PROPOSALS_BOUND;
        grant(r, LEASE, rows[i].ttl_s);
        rig_jump(r, CHECKPOINT_MS - 1);
        assert_int_equal(lease(r, LEASE).checkpoint_s, 0);
        rig_jump(r, 1);
        assert_int_equal(lease(r, LEASE).checkpoint_s, rows[i].checkpoint_s);
        r->peers[1].stuck = r->peers[2].stuck = true;
        assert_int_equal(renew(r, LEASE)->answered, rows[i].checkpoint_s == 0);
    }
}

static void a_renewal_waits_until_its_checkpoint_is_cleared(void **state)
{
    static const enum err rows[] = {OK, ERR_TIMEOUT, ERR_NOT_LEADER, ERR_LEASE_NOT_FOUND,
                                    ERR_STOPPED};
    for (size_t i = 0; i < 2 * ARRAY_LEN(rows); i++) {
        enum err outcome = rows[i / 2];
        struct rig *r = new_leader(state, 2);
        grant(r, LEASE, 1000);
        rig_jump(r, CHECKPOINT_MS - TICK);
        grant(r, 1, LEASE_CHECKPOINT_MIN_S);
        r->peers[1].stuck = i % 2 == 1; /* the checkpoint itself is not committed */
        rig_jump(r, TICK);
        r->peers[1].stuck = true;
        assert_answer(renew(r, 1), OK);
        struct ask *a = renew(r, LEASE);
        assert_false(a->answered);
        if (outcome == ERR_TIMEOUT) {
            assert_after(r, REQUEST_TIMEOUT, a->answered);
        } else if (outcome == ERR_NOT_LEADER) {
            rig_follow(r, 1);
        } else if (outcome == ERR_STOPPED) {
            rig_close(r);
        } else {
            r->peers[1].stuck = false;
            r->m->budgets.tail_bytes = 0; /* all entries are applied together */
            rig_propose(r, (struct proposal){PROPOSE_REVOKE, .number = outcome == OK ? 1 : LEASE});
            r->m->budgets.tail_bytes = SIZE_MAX;
            rig_settle(r);
            assert_int_equal(lease(r, LEASE).checkpoint_s, 0);
        }
        assert_answer(a, outcome);
    }
}

static void a_read_round_vouches_for_renewals_briefly(void **state)
{
    static const struct {
        uint32_t election_ms, trust_ms;
    } rows[] = {{ELECTION, RENEW_TRUST_MS}, {400, 200}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct rig *r = new_leader(state, 2);
        r->m->cfg.election_ms = rows[i].election_ms;
        grant(r, LEASE, 1000);
        assert_answer(renew(r, 1), ERR_LEASE_NOT_FOUND);
        r->peers[1].silent = true;
        rig_run(r, rows[i].trust_ms - 1);
        assert_answer(renew(r, LEASE), OK);
        rig_run(r, 1);
        assert_false(renew(r, LEASE)->answered);
    }
}

static void the_renewal_of_an_expired_lease_waits_no_longer_than_a_request(void **state)
{
    struct rig *r = new_leader(state, 2);
    grant(r, LEASE, 2);
    r->peers[1].stuck = true;
    rig_run(r, 3000);
    struct ask *a = renew(r, LEASE);
    assert_after(r, REQUEST_TIMEOUT, a->answered);
    assert_answer(a, ERR_TIMEOUT);
    a = renew(r, LEASE);
    r->peers[1].stuck = false;
    assert_after(r, TICK, a->answered);
    assert_answer(a, ERR_LEASE_NOT_FOUND);
}

/* --- compaction --- */

static void a_leader_compacts_by_time_and_repeats_a_failure(void **state)
{
    struct rig *r = new_leader(state, 2);
    rig_put(r, 1);
    r->m->cfg.auto_compact = (struct auto_compact_config){AUTO_COMPACT_PERIODIC, 20000};
    rig_settle(r);
    r->peers[1].stuck = true;
    const char *start = "starting auto periodic compaction,revision:2,compact-period:20s}";
    assert_after(r, 20000, rig_logged(r, start) == 1);
    assert_after(r, 8000, rig_logged(r, start) == 2);
    assert_logged(
        r,
        "failed auto periodic compaction,revision:2,compact-period:20s,retry-interval:2s,error:");
    r->peers[1].stuck = false;
    rig_run(r, 30000);
    assert_logged(r,
                  "completed auto periodic compaction,revision:2,compact-period:20s,took:100ms}");
    assert_int_equal(engine_compact_revision(r->m->engine), 2);
    assert_int_equal(rig_logged(r, start), 2);
}

static void only_a_leader_compacts_by_revision(void **state)
{
    for (int leads = 0; leads <= 1; leads++) {
        struct rig *r = leads ? new_leader(state, 2) : rig_follower(state, 2);
        r->m->cfg.auto_compact = (struct auto_compact_config){AUTO_COMPACT_REVISION, 2};
        for (int i = 0; i < 2; i++) {
            rig_put(r, 1);
            rig_jump(r, AUTO_COMPACT_REVISION_MS);
        }
        assert_int_equal(engine_compact_revision(r->m->engine), leads ? 1 : -1);
        assert_int_equal(rig_logged(r, "starting auto revision compaction"), leads);
        assert_int_equal(
            rig_logged(r, "completed auto revision "
                          "compaction,revision:1,revision-compaction-retention:2,took:0s}"),
            leads);
    }
}

static void a_long_retention_keeps_a_bounded_number_of_samples(void **state)
{
    (void)state;
    static const struct {
        int64_t retention_ms;
        uint64_t tick_ms;
        size_t n_samples;
    } rows[] = {{9, 1, 10},
                {20, 2, 11},
                {36000000, 360000, 101},
                {INT64_C(100000000000), 1000000, AUTO_COMPACT_SAMPLES_MAX}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct auto_compact a;
        int64_t target = 0;
        auto_compact_init(
            &a, &(struct auto_compact_config){AUTO_COMPACT_PERIODIC, rows[i].retention_ms}, 0, 1);
        for (uint64_t n = 1; n <= rows[i].n_samples + 3; n++) {
            assert_int_equal(a.next_ms, n * rows[i].tick_ms);
            assert_false(auto_compact_tick(&a, a.next_ms, (int64_t)n + 1, false, &target));
        }
        assert_true(auto_compact_tick(&a, a.next_ms, INT64_MAX, true, &target));
        assert_int_equal(target, 5);
        assert_int_equal(a.cap, rows[i].n_samples);
        auto_compact_deinit(&a);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(the_version_is_the_lowest_and_falls_only_in_a_downgrade),
        RIG_TEST(a_leader_asks_for_versions_regularly_and_sooner_after_a_failure),
        RIG_TEST(a_member_waits_for_a_version_and_then_publishes_until_it_succeeds),
        RIG_TEST(below_version_3_6_a_publication_also_has_the_v2_form),
        RIG_TEST(a_lease_expires_at_the_first_scan_after_its_last_millisecond),
        RIG_TEST(leases_are_scanned_at_intervals_however_often_the_member_turns),
        RIG_TEST(a_new_leader_expires_nothing_before_it_has_applied_its_first_entry),
        RIG_TEST(the_shortest_lease_lasts_one_and_a_half_election_timeouts),
        RIG_TEST(a_lease_with_keys_expires_under_authentication),
        RIG_TEST(many_leases_are_checkpointed_and_revoked_in_batches),
        RIG_TEST(only_long_leases_get_checkpoints_and_only_among_members_that_clear_them),
        RIG_TEST(a_renewal_waits_until_its_checkpoint_is_cleared),
        RIG_TEST(a_read_round_vouches_for_renewals_briefly),
        RIG_TEST(the_renewal_of_an_expired_lease_waits_no_longer_than_a_request),
        RIG_TEST(a_leader_compacts_by_time_and_repeats_a_failure),
        RIG_TEST(only_a_leader_compacts_by_revision),
        cmocka_unit_test(a_long_retention_keeps_a_bounded_number_of_samples),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
