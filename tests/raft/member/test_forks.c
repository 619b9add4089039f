/* test_forks.c - a member whose committed entries the leader lacks stops, and no other member does.
 *
 * The holder leads, and commits writes together with a member that then returns to an older image.
 * That member and the one that has lagged go on without those writes, and the holder comes back.
 */
#include "base/assert.h"
#include "base/mem.h"
#include "raft/member/internal.h"
#include "tests/raft/member/group.h"

enum { HOLDER, IMAGED, LAGGING, N_MEMBERS };
#define TYPE(type) (1u << (type))

static unsigned withheld;   /* the types of messages that do not reach the holder */
static bool has_no_records; /* the messages look like those of etcd or release 0.7 */
static size_t n_snapshots;

static enum fate steer(const struct raft_message *m)
{
    struct raft_message *changed = (struct raft_message *)(uintptr_t)m;
    if (has_no_records && m->type == RAFT_MSG_APP) {
        changed->context_len = 0;
    } else if (has_no_records && (m->type == RAFT_MSG_HEARTBEAT || m->type == RAFT_MSG_SNAP)) {
        buf_unref(&changed->entries[0].data);
    }
    n_snapshots += m->type == RAFT_MSG_SNAP;
    return m->to == MEMBER_ID(HOLDER) && (withheld & TYPE(m->type)) != 0 ? DROP : DELIVER;
}

static struct group *begin(void)
{
    struct group *g = group_create(N_MEMBERS);
    g->fate = steer;
    withheld = 0;
    has_no_records = false;
    return g;
}

static struct raft_status raft_of(struct group *g, size_t i)
{
    struct raft_status status;
    raft_status(group_member(g, i)->raft, &status);
    return status;
}

static size_t wait_for_leader(struct group *g)
{
    group_run(g, 5 * GROUP_ELECTION_MS);
    assert_int_equal(group_leaders(g), 1);
    size_t i = 0;
    while (g->nodes[i].dead || raft_of(g, i).role != RAFT_LEADER) {
        i++;
    }
    return i;
}

static void write_at(struct group *g, size_t i, const char *key, unsigned n)
{
    for (unsigned k = 0; k < n; k++) {
        struct ask a;
        const struct proposal put = {.kind = PROPOSE_PUT, .key = key, .value = slice_str("v")};
        assert_int_equal(propose_start(&g->nodes[i].f, &a, &put), OK);
        group_run(g, 8);
        assert_true(ask_answered(&a));
        assert_int_equal(a.op.err, OK);
        ask_release(&a);
    }
}

static void forget_entries(struct group *g, size_t i)
{
    raft_compact(group_member(g, i)->raft, raft_of(g, i).applied);
}

static void restart(struct group *g, size_t i)
{
    group_start_from(g, i, group_image(g, i));
}

static size_t n_records(struct group *g, size_t i)
{
    return terms_count(bytes_slice(&group_member(g, i)->terms));
}

static void assert_all_agree(struct group *g)
{
    write_at(g, wait_for_leader(g), "last", 1);
    for (size_t i = 0; i < N_MEMBERS; i++) {
        assert_false(fixture_has_failed(&g->nodes[i].f));
        assert_int_equal(hash_kv(&g->nodes[i].f).hash, hash_kv(&g->nodes[0].f).hash);
    }
}

/* --- forks --- */

enum { N_HELD = 20, ONLY_APPENDS = TYPE(RAFT_MSG_HEARTBEAT), ONLY_HEARTBEATS = TYPE(RAFT_MSG_APP) };

struct story {
    const char *name;
    unsigned
        n_held_terms;  /* the holder's elections after the image; the others repeat those terms */
    unsigned n_writes; /* of the others, in their first term */
    unsigned n_later_terms;
    bool sends_snapshot;
    bool holder_has_no_entries; /* in memory */
    unsigned withheld;
};

static const struct story stories[] = {
    {"a snapshot that is ahead", 0, 50, 0, true, false, 0},
    {"a snapshot after later terms", 0, 50, 3, true, false, 0},
    {"a snapshot that is behind", 0, 1, 2, true, false, 0},
    {"a snapshot of the same term", 1, 50, 3, true, false, 0},
    {"a snapshot for a holder without entries", 0, 50, 3, true, true, 0},
    {"appends before the holder's entries", 0, 50, 0, false, true, ONLY_APPENDS},
    {"appends after later terms", 0, 50, 3, false, true, 0},
    {"appends of a shorter log", 0, 1, 0, false, true, ONLY_APPENDS},
    {"appends of the same term", 1, 50, 0, false, false, ONLY_APPENDS},
    {"appends after a shared term", 1, 50, 3, false, false, 0},
    {"appends after a shared term that is shorter", 1, 1, 3, false, true, 0},
    {"heartbeats of a shorter log", 0, 1, 0, false, false, ONLY_HEARTBEATS},
    {"heartbeats of the same term", 1, N_HELD, 0, false, false, ONLY_HEARTBEATS},
};

/* Leaves the holder dead, with writes that the running members lack. */
static void diverge(struct group *g, const struct story *s)
{
    write_at(g, HOLDER, "common", 3);
    struct group_image image = group_image(g, IMAGED);
    group_kill(g, LAGGING);
    for (unsigned i = 0; i < s->n_held_terms; i++) {
        group_elect(g, HOLDER);
    }
    write_at(g, HOLDER, "held", N_HELD);
    group_kill(g, HOLDER);
    group_start_from(g, IMAGED, image);
    restart(g, LAGGING);
    size_t leader = wait_for_leader(g);
    assert_int_equal(raft_of(g, leader).last_term,
                     raft_of(g, HOLDER).last_term + 1 - s->n_held_terms);
    write_at(g, leader, "later", s->n_writes);
    for (unsigned i = 0; i < s->n_later_terms; i++) {
        group_elect(g, leader);
    }
    if (s->sends_snapshot) {
        forget_entries(g, leader);
    }
}

static void return_holder(struct group *g, const struct story *s)
{
    restart(g, HOLDER);
    if (s->holder_has_no_entries) {
        forget_entries(g, HOLDER);
    }
    withheld = s->withheld;
    n_snapshots = 0;
    group_run(g, GROUP_ELECTION_MS / 10);
    for (size_t i = IMAGED; (s->withheld & ONLY_APPENDS) != 0 && i < N_MEMBERS; i++) {
        /* A leader resumes its appends only after an answer. */
        struct raft_message *answer = raft_message_create(RAFT_MSG_HEARTBEAT_RESP, 0);
        answer->from = MEMBER_ID(HOLDER);
        answer->to = MEMBER_ID(i);
        answer->term = raft_of(g, i).hard_state.term;
        member_receive(group_member(g, i), answer);
    }
    group_run(g, GROUP_ELECTION_MS / 2);
}

static void the_holder_stops_and_keeps_its_writes(void **state)
{
    const struct story *s = *state;
    struct group *g = begin();
    diverge(g, s);
    uint32_t hash = hash_kv(&g->nodes[HOLDER].f).hash;
    uint64_t last = raft_of(g, HOLDER).last_index;
    return_holder(g, s);
    assert_int_equal(raft_doubt(group_member(g, HOLDER)->raft), RAFT_DOUBT_FORKED);
    assert_true(fixture_has_failed(&g->nodes[HOLDER].f));
    assert_int_equal(hash_kv(&g->nodes[HOLDER].f).hash, hash);
    assert_int_equal(raft_of(g, HOLDER).last_index, last);
    assert_true(n_snapshots <= 1);
    group_kill(g, HOLDER);
    write_at(g, wait_for_leader(g), "last", 1);
    group_destroy(g);
}

static void a_leader_without_records_replaces_the_holders_store(void **state)
{
    (void)state;
    struct group *g = begin();
    diverge(g, &stories[0]);
    has_no_records = true;
    return_holder(g, &stories[0]);
    assert_int_equal(n_snapshots, 1);
    assert_int_equal(n_records(g, HOLDER), 0);
    has_no_records = false;
    assert_all_agree(g);
    group_destroy(g);
}

static void a_second_leader_that_was_paused_stops_only_itself(void **state)
{
    (void)state;
    struct group *g = begin();
    diverge(g, &(struct story){.n_held_terms = 1, .n_writes = 5});
    g->nodes[HOLDER].dead = false;
    group_run(g, 3 * GROUP_ELECTION_MS);
    for (size_t i = 0; i < N_MEMBERS; i++) {
        assert_int_equal(fixture_has_failed(&g->nodes[i].f), i == HOLDER);
    }
    group_destroy(g);
}

/* --- two leaders of one term, of which one has committed nothing --- */

static enum fate drop_appends(const struct raft_message *m)
{
    return m->type == RAFT_MSG_APP ? DROP : DELIVER;
}

static void uncommitted_entries_of_a_rival_are_replaced(void **state)
{
    const struct story *s = *state;
    struct group *g = begin();
    struct group_image image = group_image(g, IMAGED);
    group_kill(g, LAGGING);
    g->fate = drop_appends;
    group_elect(g, HOLDER);
    struct ask lost;
    const struct proposal put = {.kind = PROPOSE_PUT, .key = "lost", .value = slice_str("v")};
    assert_int_equal(propose_start(&g->nodes[HOLDER].f, &lost, &put), OK);
    group_run(g, 8);
    group_kill(g, HOLDER);
    g->fate = steer;
    group_start_from(g, IMAGED, image);
    restart(g, LAGGING);
    size_t leader = wait_for_leader(g);
    assert_int_equal(raft_of(g, leader).last_term, raft_of(g, HOLDER).last_term);
    write_at(g, leader, "later", s->n_writes);
    for (unsigned i = 0; i < s->n_later_terms; i++) {
        group_elect(g, leader);
    }
    if (s->sends_snapshot) {
        forget_entries(g, leader);
    }
    restart(g, HOLDER);
    ask_release(&lost);
    assert_all_agree(g);
    restart(g, HOLDER);
    assert_all_agree(g);
    group_destroy(g);
}

static const struct story rivals[] = {
    {"a rival's entries meet a heartbeat", 0, 5, 0, false, false, 0},
    {"a rival's entries meet an append", 0, 5, 2, false, false, 0},
    {"a rival's entries meet a snapshot", 0, 5, 2, true, false, 0},
};

/* --- single appends, to a follower that has committed entries of term 3 --- */

static struct raft_message *append_with(struct term_record own, size_t n_entries)
{
    struct raft_message *m = raft_message_create(RAFT_MSG_APP, n_entries);
    m->from = MEMBER_ID(2);
    m->term = own.term;
    terms_encode(own, m->context);
    m->context_len = TERM_RECORD_BYTES;
    return m;
}

static void assert_verdict(struct group *g, struct raft_message *m, enum raft_doubt doubt)
{
    assert_false(forks_admits(group_member(g, 1), m));
    assert_int_equal(raft_doubt(group_member(g, 1)->raft), doubt);
    raft_message_destroy(&m);
    group_destroy(g);
}

static struct group *begin_term_3(struct term_record *record)
{
    struct group *g = begin();
    group_elect(g, 0);
    write_at(g, 0, "key", 3);
    *record = terms_at(bytes_slice(&group_member(g, 1)->terms), 1);
    assert_int_equal(record->term, 3);
    return g;
}

static void an_append_differs_at_the_entry_before_those_in_memory(void **state)
{
    (void)state;
    struct term_record own;
    struct group *g = begin_term_3(&own);
    forget_entries(g, 1);
    struct raft_message *m = append_with((struct term_record){9, 1000, 8, 0xa}, 0);
    m->index = raft_of(g, 1).hard_state.commit;
    m->log_term = 2;
    assert_verdict(g, m, RAFT_DOUBT_FORKED);
}

static void an_append_contains_another_first_entry_of_the_term(void **state)
{
    (void)state;
    struct term_record own;
    struct group *g = begin_term_3(&own);
    struct raft_message *m = append_with((struct term_record){9, 1000, 8, 0xa}, 1);
    m->index = own.first_index - 1;
    m->log_term = own.previous_term;
    m->entries[0] = (struct raft_entry){own.first_index, own.term, RAFT_ENTRY_NORMAL,
                                        history_draw_term_entry(group_member(g, 2))};
    assert_verdict(g, m, RAFT_DOUBT_FORKED);
}

static void a_second_leader_counts_only_when_it_has_committed(void **state)
{
    (void)state;
    for (unsigned has_committed = 0; has_committed < 2; has_committed++) {
        struct term_record rival;
        struct group *g = begin_term_3(&rival);
        raft_forget_leader(group_member(g, 1)->raft);
        rival.id++;
        struct raft_message *m = append_with(rival, 0);
        m->commit = rival.first_index - 1 + has_committed;
        assert_verdict(g, m, has_committed ? RAFT_DOUBT_FORKED : RAFT_DOUBT_NONE);
    }
}

/* --- no forks --- */

static void the_table_comes_with_a_snapshot_and_outlives_a_restart(void **state)
{
    (void)state;
    struct group *g = begin();
    write_at(g, 0, "common", 3);
    group_kill(g, 2);
    for (size_t i = 0; i < 6; i++) {
        group_elect(g, i % 2);
        write_at(g, i % 2, "later", 2);
    }
    forget_entries(g, 1);
    n_snapshots = 0;
    restart(g, 2);
    assert_all_agree(g);
    assert_int_equal(n_snapshots, 1);
    assert_int_equal(n_records(g, 1), 7);
    assert_true(
        slice_eq(bytes_slice(&group_member(g, 2)->terms), bytes_slice(&group_member(g, 1)->terms)));
    restart(g, 2);
    assert_true(
        slice_eq(bytes_slice(&group_member(g, 2)->terms), bytes_slice(&group_member(g, 1)->terms)));
    group_destroy(g);
}

/* The absent member's last term has an id or none, and so have the terms that follow it. */
static void terms_without_an_id_cause_no_fork(void **state)
{
    (void)state;
    for (unsigned with_id = 0; with_id < 8; with_id++) {
        struct group *g = begin();
        for (unsigned i = 0; i < 3; i++) {
            raft_step_down(group_member(g, 0)->raft);
            group_run(g, 2);
            for (size_t k = 0; k < N_MEMBERS; k++) {
                raft_forget_leader(group_member(g, k)->raft);
            }
            raft_campaign(group_member(g, 0)->raft);
            for (unsigned ms = 0; ms < 20; ms++) {
                if ((with_id & 1u << i) == 0) {
                    raft_set_term_entry(group_member(g, 0)->raft, NULL);
                }
                group_run(g, 1);
            }
            write_at(g, 0, "key", 2);
            group_kill(g, 2);
        }
        assert_int_equal(n_records(g, 0), 1 + __builtin_popcount(with_id));
        forget_entries(g, 0);
        restart(g, 2);
        assert_all_agree(g);
        group_destroy(g);
    }
}

static enum fate hold_for_holder(const struct raft_message *m)
{
    return m->from == MEMBER_ID(HOLDER) || m->to == MEMBER_ID(HOLDER) ? HOLD : DELIVER;
}

static void a_deposed_leader_forks_nobody(void **state)
{
    (void)state;
    struct group *g = begin();
    g->fate = hold_for_holder;
    group_run(g, 5 * GROUP_ELECTION_MS);
    write_at(g, IMAGED, "later", 3);
    g->fate = steer;
    assert_all_agree(g);
    group_destroy(g);
}

static void a_snapshot_brings_only_the_records_of_its_store(void **state)
{
    (void)state;
    /* The leader of term 7 has committed up to index 15. */
    static const struct term_record records[] = {
        {2, 4, 1, 0xa}, {3, 10, 2, 0xb}, {5, 20, 3, 0xc}, {7, 30, 5, 0xd}};
    static const struct {
        uint64_t index, term;
        size_t n_records;
    } cases[] = {{9, 2, 1}, {10, 3, 2}, {25, 4, 2}, {40, 6, 2}, {30, 7, 4}};
    struct raft_message *m = raft_message_create(RAFT_MSG_SNAP, 1);
    m->term = 7;
    m->entries[0].index = 15;
    m->snapshot = xcalloc(1, sizeof(*m->snapshot));
    m->entries[0].data = buf_create(ARRAY_LEN(records) * TERM_RECORD_BYTES);
    for (size_t i = 0; i < ARRAY_LEN(records); i++) {
        terms_encode(records[i], m->entries[0].data->data + i * TERM_RECORD_BYTES);
    }
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        m->snapshot->index = cases[i].index;
        m->snapshot->term = cases[i].term;
        assert_int_equal(terms_count(forks_of_snapshot(m)), cases[i].n_records);
    }
    raft_message_destroy(&m);
}

static void a_full_table_drops_its_oldest_record(void **state)
{
    (void)state;
    struct group *g = begin();
    struct bytes *table = &group_member(g, 1)->terms;
    struct term_record oldest = terms_at(bytes_slice(table), 0);
    while (n_records(g, 1) < FORKS_TERMS_MAX) {
        terms_encode(oldest, bytes_reserve(table, TERM_RECORD_BYTES));
        table->len += TERM_RECORD_BYTES;
    }
    group_elect(g, 0);
    assert_int_equal(n_records(g, 1), FORKS_TERMS_MAX);
    restart(g, 1);
    assert_int_equal(n_records(g, 1), 1);
    assert_int_equal(terms_at(bytes_slice(&group_member(g, 1)->terms), 0).term, oldest.term + 1);
    group_destroy(g);
}

static struct CMUnitTest test_of(const struct story *s, CMUnitTestFunction run)
{
    return (struct CMUnitTest){
        .name = s->name, .test_func = run, .initial_state = (void *)(uintptr_t)s};
}

int main(void)
{
    enum { N_PLAIN = 10 };
    struct CMUnitTest tests[N_PLAIN + ARRAY_LEN(stories) + ARRAY_LEN(rivals)] = {
        cmocka_unit_test(a_leader_without_records_replaces_the_holders_store),
        cmocka_unit_test(a_second_leader_that_was_paused_stops_only_itself),
        cmocka_unit_test(an_append_differs_at_the_entry_before_those_in_memory),
        cmocka_unit_test(an_append_contains_another_first_entry_of_the_term),
        cmocka_unit_test(a_second_leader_counts_only_when_it_has_committed),
        cmocka_unit_test(the_table_comes_with_a_snapshot_and_outlives_a_restart),
        cmocka_unit_test(terms_without_an_id_cause_no_fork),
        cmocka_unit_test(a_deposed_leader_forks_nobody),
        cmocka_unit_test(a_snapshot_brings_only_the_records_of_its_store),
        cmocka_unit_test(a_full_table_drops_its_oldest_record),
    };
    size_t n = N_PLAIN;
    for (size_t i = 0; i < ARRAY_LEN(stories); i++) {
        tests[n++] = test_of(&stories[i], the_holder_stops_and_keeps_its_writes);
    }
    for (size_t i = 0; i < ARRAY_LEN(rivals); i++) {
        tests[n++] = test_of(&rivals[i], uncommitted_entries_of_a_rival_are_replaced);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
