/* test_saved_messages.c - reads that ask only a majority, and commit notices that wait.
 *
 * The members' logs are durable at once. A message moves only when the test delivers it.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/assert.h"
#include "raft/core/defer.h"
#include "raft/core/doubt.h"
#include "raft/core/positions.h"

enum { MEMBERS_MAX = 5, FOUNDING_ENTRIES = 5, NETWORK_MAX = 256, ANY = 0 };

struct node {
    struct raft *raft;
    bool is_cut_off; /* its messages stay in the network, in both directions */
    bool is_idle;    /* its acknowledgements say so */
    unsigned n_reads;
    uint64_t read_index;
};

struct world {
    struct raft_conf_state conf;
    struct node nodes[MEMBERS_MAX + 1]; /* by id */
    struct raft_message *network[NETWORK_MAX];
    size_t n;
    unsigned n_sent;
};

static void send(struct world *w, struct node *from, struct raft_message *m)
{
    if (&w->nodes[m->to] == from) {
        assert_int_equal(raft_receive(from->raft, m), OK);
        raft_message_destroy(&m);
        return;
    }
    if (m->type == RAFT_MSG_APP_RESP && !m->reject && from->is_idle) {
        m->reject_hint = RAFT_HINT_IDLE;
    }
    assert_true(w->n < NETWORK_MAX);
    w->network[w->n++] = m;
    w->n_sent++;
}

static void act(struct world *w, uint64_t id)
{
    struct node *node = &w->nodes[id];
    while (raft_has_actions(node->raft)) {
        struct raft_actions a;
        raft_actions(node->raft, &a);
        uint64_t applied = 0;
        for (size_t i = 0; i < a.n_committed; i++) {
            const struct raft_entry *e = &a.committed[i];
            struct raft_conf_change change;
            if (e->type != RAFT_ENTRY_NORMAL) {
                assert_int_equal(raft_conf_change_decode(e->type, buf_slice(e->data), &change), OK);
                assert_int_equal(raft_apply_conf_change(node->raft, &change, NULL, NULL), OK);
            }
            applied = e->index;
        }
        for (size_t i = 0; i < a.n_reads; i++) {
            node->n_reads++;
            node->read_index = a.reads[i].index;
        }
        for (size_t i = 0; i < a.n_send + a.n_after; i++) {
            send(w, node, i < a.n_send ? a.send[i] : a.after[i - a.n_send]);
        }
        raft_applied(node->raft, applied);
    }
}

/* Takes the oldest message between these members out of the network. NULL: there is none. */
static struct raft_message *take(struct world *w, uint64_t from, uint64_t to)
{
    for (size_t i = 0; i < w->n; i++) {
        struct raft_message *m = w->network[i];
        bool passes = !w->nodes[m->from].is_cut_off && !w->nodes[m->to].is_cut_off;
        if (from == ANY ? passes : m->from == from && m->to == to) {
            memmove(&w->network[i], &w->network[i + 1], (--w->n - i) * sizeof(w->network[0]));
            return m;
        }
    }
    return NULL;
}

static void deliver(struct world *w, struct raft_message *m)
{
    assert_non_null(m);
    (void)!raft_receive(w->nodes[m->to].raft, m);
    act(w, m->to);
    raft_message_destroy(&m);
}

static void settle(struct world *w)
{
    for (struct raft_message *m; (m = take(w, ANY, ANY)) != NULL;) {
        deliver(w, m);
    }
}

static void lose_all(struct world *w)
{
    while (w->n > 0) {
        raft_message_destroy(&w->network[--w->n]);
    }
}

static void boot(struct world *w, uint64_t id, uint64_t vote)
{
    const struct raft_config config = {.id = id,
                                       .election_ticks = 10,
                                       .heartbeat_ticks = 1,
                                       .max_append_bytes = RAFT_APPEND_BYTES,
                                       .max_inflight = RAFT_INFLIGHT,
                                       .detects_loss = true,
                                       .saves_messages = true,
                                       .hard_state = {1, vote, FOUNDING_ENTRIES},
                                       .snapshot_index = FOUNDING_ENTRIES,
                                       .snapshot_term = 1,
                                       .conf = w->conf};
    raft_destroy(&w->nodes[id].raft);
    assert_int_equal(raft_create(&config, &w->nodes[id].raft, NULL), OK);
    for (uint64_t other = 1; other <= MEMBERS_MAX; other++) {
        raft_report_gone(w->nodes[id].raft, other);
    }
}

static void elect(struct world *w, uint64_t id)
{
    struct raft_status status;
    raft_campaign(w->nodes[id].raft);
    act(w, id);
    settle(w);
    raft_status(w->nodes[id].raft, &status);
    assert_int_equal(status.role, RAFT_LEADER);
}

/* Member 1 leads, and all have its log. */
static void start(struct world *w, size_t n_voters, size_t n_learners)
{
    *w = (struct world){0};
    for (uint64_t id = 1; id <= n_voters + n_learners; id++) {
        raft_ids_add(id <= n_voters ? &w->conf.voters : &w->conf.learners, id);
    }
    for (uint64_t id = 1; id <= MEMBERS_MAX; id++) {
        boot(w, id, RAFT_NONE);
    }
    elect(w, 1);
    w->n_sent = 0;
}

static void stop(struct world *w)
{
    lose_all(w);
    for (uint64_t id = 1; id <= MEMBERS_MAX; id++) {
        raft_destroy(&w->nodes[id].raft);
    }
}

static void begin_read(struct world *w, uint64_t id)
{
    assert_int_equal(raft_read_index(w->nodes[id].raft, slice_str("read")), OK);
    act(w, id);
}

static void propose(struct world *w, uint64_t id, struct raft_entry entry)
{
    assert_int_equal(raft_propose(w->nodes[id].raft, &entry, 1), OK);
    buf_unref(&entry.data);
    act(w, id);
}

static void put(struct world *w, uint64_t id)
{
    propose(w, id, (struct raft_entry){.data = buf_copy(slice_str("put"))});
    settle(w);
}

static void change(struct world *w, struct raft_conf_change cc)
{
    propose(w, 1,
            (struct raft_entry){.type = RAFT_ENTRY_CONF_CHANGE_V2,
                                .data = raft_conf_change_encode(&cc)});
    settle(w);
}

static uint64_t committed(const struct world *w, uint64_t id)
{
    struct raft_status status;
    raft_status(w->nodes[id].raft, &status);
    return status.hard_state.commit;
}

static void end_deferral(struct world *w)
{
    raft_send_heartbeats(w->nodes[1].raft);
    raft_send_notices(w->nodes[1].raft);
    act(w, 1);
    settle(w);
}

/* Whether the leader 1 answers the reader although it reaches nobody else. */
static bool is_answered_alone(struct world *w, uint64_t reader)
{
    for (uint64_t id = 2; id <= MEMBERS_MAX; id++) {
        w->nodes[id].is_cut_off = true;
    }
    deliver(w, take(w, reader, 1));
    end_deferral(w);
    bool is_answered = false;
    for (size_t i = 0; i < w->n; i++) {
        is_answered = is_answered || w->network[i]->type == RAFT_MSG_READ_INDEX_RESP;
    }
    return is_answered;
}

/* ---- reads ---- */

static void a_read_takes_only_the_messages_that_a_majority_needs(void **state)
{
    (void)state;
    static const struct {
        size_t n_voters;
        uint64_t reader;
        unsigned n_messages;
    } rows[] = {{1, 1, 0}, {2, 1, 2}, {2, 2, 2}, {3, 1, 2}, {3, 3, 2},
                {4, 1, 4}, {4, 2, 4}, {5, 1, 4}, {5, 2, 4}, {3, 4, 4}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct world w;
        start(&w, rows[i].n_voters, rows[i].reader > rows[i].n_voters);
        begin_read(&w, rows[i].reader);
        settle(&w);
        assert_int_equal(w.nodes[rows[i].reader].n_reads, 1);
        assert_int_equal(w.nodes[rows[i].reader].read_index, committed(&w, 1));
        assert_int_equal(w.n_sent, rows[i].n_messages);
        assert_false(raft_defers_heartbeats(w.nodes[1].raft));
        stop(&w);
    }
}

static void a_silent_follower_delays_one_read_until_the_others_are_asked(void **state)
{
    (void)state;
    struct world w;
    start(&w, 3, 0);
    begin_read(&w, 1);
    w.nodes[w.network[0]->to].is_cut_off = true;
    settle(&w);
    assert_int_equal(w.nodes[1].n_reads, 0);
    assert_true(raft_defers_heartbeats(w.nodes[1].raft));
    end_deferral(&w);
    assert_int_equal(w.nodes[1].n_reads, 1);

    /* Its late answer does not make it the first choice again. */
    uint64_t slow = w.network[0]->to;
    deliver(&w, take(&w, 1, slow));
    deliver(&w, take(&w, slow, 1));
    begin_read(&w, 1);
    settle(&w);
    assert_int_equal(w.nodes[1].n_reads, 2);
    stop(&w);
}

/* Of five, 3, 4 and 5 go on without the leader and the asker, who are both still in its term. */
static void a_deposed_leader_and_its_follower_are_no_majority_of_five(void **state)
{
    (void)state;
    struct world w;
    start(&w, 5, 0);
    w.nodes[1].is_cut_off = w.nodes[2].is_cut_off = true;
    elect(&w, 3);
    put(&w, 3);
    lose_all(&w);
    begin_read(&w, 2);
    assert_false(is_answered_alone(&w, 2));
    stop(&w);
}

/* The question goes to the new leader, and a member that knows only the old one passes it on. */
static void a_question_of_a_later_term_does_not_confirm_a_deposed_leader(void **state)
{
    (void)state;
    struct world w;
    start(&w, 3, 0);
    w.nodes[1].is_cut_off = true;
    elect(&w, 3);
    put(&w, 3);
    lose_all(&w);
    begin_read(&w, 2);
    assert_int_equal(w.network[0]->to, 3);
    w.network[0]->to = 1;
    assert_false(is_answered_alone(&w, 2));
    stop(&w);
}

static void a_learner_does_not_confirm_a_leader(void **state)
{
    (void)state;
    struct world w;
    start(&w, 3, 1);
    begin_read(&w, 4);
    assert_false(is_answered_alone(&w, 4));
    stop(&w);
}

/* Member 2 has the old leader's term, but the asker 3 has helped to replace that leader. */
static void a_member_that_forwards_a_question_does_not_vouch_for_the_asker(void **state)
{
    (void)state;
    struct world w;
    start(&w, 3, 0);
    begin_read(&w, 3);
    struct raft_message *question = take(&w, 3, 1);
    question->log_term++;
    question->to = 2;
    deliver(&w, question);
    assert_false(is_answered_alone(&w, 3));
    stop(&w);
}

/* The question of 2 left before a later leader wrote, and arrives after the leader's own read has
 * begun. It is good for its own read only. */
static void a_question_confirms_no_read_but_its_own(void **state)
{
    (void)state;
    struct world w;
    start(&w, 3, 0);
    begin_read(&w, 2);
    w.nodes[1].is_cut_off = true;
    elect(&w, 3);
    put(&w, 3);
    begin_read(&w, 1);
    struct raft_message *question = take(&w, 2, 1);
    assert_int_equal(question->type, RAFT_MSG_READ_INDEX);
    deliver(&w, question);
    assert_int_equal(w.nodes[1].n_reads, 0);
    stop(&w);
}

/* Any of these may have voted for a later leader, and forgotten it. */
static void a_member_that_may_have_lost_its_state_does_not_confirm_a_leader(void **state)
{
    (void)state;
    const uint64_t votes[] = {RAFT_NONE, raft_doubt_vote(RAFT_DOUBT_FOUNDER),
                              raft_doubt_vote(RAFT_DOUBT_LOST)};
    for (size_t i = 0; i < ARRAY_LEN(votes); i++) {
        struct world w;
        start(&w, 3, 0);
        boot(&w, 2, votes[i]);
        const struct raft_message beat = {
            .type = RAFT_MSG_HEARTBEAT, .from = 1, .to = 2, .term = 2};
        deliver(&w, raft_message_copy(&beat));
        lose_all(&w);
        begin_read(&w, 2);
        assert_false(is_answered_alone(&w, 2));
        stop(&w);
    }
}

static void a_member_that_repairs_its_log_does_not_confirm_a_leader(void **state)
{
    (void)state;
    struct world w;
    start(&w, 3, 0);
    raft_suspect(w.nodes[2].raft, 2, 99);
    act(&w, 2);
    w.nodes[2].is_cut_off = true;
    raft_step_down(w.nodes[1].raft);
    elect(&w, 1);
    const struct raft_message beat = {.type = RAFT_MSG_HEARTBEAT, .from = 1, .to = 2, .term = 3};
    deliver(&w, raft_message_copy(&beat));
    lose_all(&w);
    begin_read(&w, 2);
    assert_false(is_answered_alone(&w, 2));
    stop(&w);
}

static void the_voters_at_the_time_of_the_answer_decide(void **state)
{
    (void)state;
    static const struct {
        struct raft_conf_change change;
        bool is_answered;
    } rows[] = {
        {{.n_changes = 1, .changes = {{RAFT_CONF_ADD_LEARNER, 4}}}, true},
        {{.n_changes = 1, .changes = {{RAFT_CONF_ADD_NODE, 4}}}, false},
        {{.n_changes = 1, .changes = {{RAFT_CONF_REMOVE_NODE, 2}}}, false},
        {{.n_changes = 1, .changes = {{RAFT_CONF_ADD_LEARNER, 2}}}, false},
        {{.n_changes = 1, .changes = {{RAFT_CONF_REMOVE_NODE, 1}}}, false},
        {{.transition = RAFT_TRANSITION_JOINT_EXPLICIT,
          .n_changes = 1,
          .changes = {{RAFT_CONF_ADD_LEARNER, 4}}},
         false},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct world w;
        start(&w, 3, 0);
        begin_read(&w, 2);
        w.nodes[2].is_cut_off = w.nodes[4].is_cut_off = true;
        change(&w, rows[i].change);
        assert_int_equal(is_answered_alone(&w, 2), rows[i].is_answered);
        stop(&w);
    }
}

static void a_new_leader_answers_no_question_before_its_first_commit(void **state)
{
    (void)state;
    struct world w;
    start(&w, 3, 0);
    w.nodes[1].is_cut_off = true;
    raft_campaign(w.nodes[3].raft);
    act(&w, 3);
    deliver(&w, take(&w, 3, 2)); /* the request for a vote */
    deliver(&w, take(&w, 2, 3));
    const struct raft_message question = {.type = RAFT_MSG_READ_INDEX,
                                          .from = 2,
                                          .to = 3,
                                          .log_term = 3,
                                          .n_entries = 1,
                                          .entries = &(struct raft_entry){0}};
    deliver(&w, raft_message_copy(&question));
    settle(&w);
    assert_int_equal(w.nodes[2].n_reads, 1);
    assert_int_equal(w.nodes[2].read_index, committed(&w, 3));
    stop(&w);
}

/* ---- commit notices ---- */

static void a_commit_notice_is_not_answered(void **state)
{
    (void)state;
    struct world w;
    start(&w, 3, 0);
    put(&w, 1);
    assert_int_equal(w.n_sent, 6);
    assert_int_equal(committed(&w, 2), committed(&w, 1));
    assert_int_equal(committed(&w, 3), committed(&w, 1));
    stop(&w);
}

static void a_probe_is_answered_although_it_brings_a_commit(void **state)
{
    (void)state;
    struct world w;
    start(&w, 3, 0);
    w.nodes[2].is_idle = true;
    put(&w, 1);
    raft_report_unreachable(w.nodes[1].raft, 2);
    deliver(&w, raft_message_copy(&(struct raft_message){
                    .type = RAFT_MSG_HEARTBEAT_RESP, .from = 2, .to = 1, .term = 2}));
    assert_true(committed(&w, 2) < committed(&w, 1));
    settle(&w);
    struct raft_peer peers[3];
    assert_int_equal(raft_peers(w.nodes[1].raft, peers, 3), 3);
    assert_int_equal(peers[1].state, RAFT_REPLICATE);
    stop(&w);
}

/* Member 2 is idle, and has not been told of the last commit. */
static void start_with_held_notice(struct world *w)
{
    start(w, 3, 0);
    w->nodes[2].is_idle = true;
    put(w, 1);
    assert_int_equal(w->n_sent, 5);
    assert_int_equal(committed(w, 2), committed(w, 1) - 1);
    assert_int_equal(committed(w, 3), committed(w, 1));
    assert_true(raft_defers_notices(w->nodes[1].raft));
}

static void end_with_told_follower(struct world *w)
{
    assert_int_equal(committed(w, 2), committed(w, 1));
    assert_false(raft_defers_notices(w->nodes[1].raft));
    stop(w);
}

static void an_idle_follower_gets_its_notice_when_the_wait_ends(void **state)
{
    (void)state;
    struct world w;
    start_with_held_notice(&w);
    end_deferral(&w);
    end_with_told_follower(&w);
}

static void a_heartbeat_does_not_stand_in_for_a_notice(void **state)
{
    (void)state;
    struct world w;
    start_with_held_notice(&w);
    raft_tick(w.nodes[1].raft);
    act(&w, 1);
    settle(&w);
    assert_true(raft_defers_notices(w.nodes[1].raft));
    w.n_sent = 0;
    end_deferral(&w);
    assert_int_equal(w.n_sent, 2); /* it advances nothing, so it is answered */
    end_with_told_follower(&w);
}

static void a_follower_that_reads_gets_its_notice_at_once(void **state)
{
    (void)state;
    struct world w;
    start_with_held_notice(&w);
    begin_read(&w, 2);
    settle(&w);
    end_with_told_follower(&w);
}

static void a_follower_that_writes_gets_its_notice_before_it_has_synced(void **state)
{
    (void)state;
    struct world w;
    start_with_held_notice(&w);
    propose(&w, 2, (struct raft_entry){.data = buf_copy(slice_str("put"))});
    deliver(&w, take(&w, 2, 1));
    w.nodes[2].is_cut_off = true;
    settle(&w);
    deliver(&w, take(&w, 1, 2));
    deliver(&w, take(&w, 1, 2));
    end_with_told_follower(&w);
}

static void a_change_of_membership_is_announced_at_once(void **state)
{
    (void)state;
    struct world w;
    start_with_held_notice(&w);
    change(&w, (struct raft_conf_change){.n_changes = 1, .changes = {{RAFT_CONF_REMOVE_NODE, 3}}});
    end_with_told_follower(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_read_takes_only_the_messages_that_a_majority_needs),
        cmocka_unit_test(a_silent_follower_delays_one_read_until_the_others_are_asked),
        cmocka_unit_test(a_deposed_leader_and_its_follower_are_no_majority_of_five),
        cmocka_unit_test(a_question_of_a_later_term_does_not_confirm_a_deposed_leader),
        cmocka_unit_test(a_learner_does_not_confirm_a_leader),
        cmocka_unit_test(a_member_that_forwards_a_question_does_not_vouch_for_the_asker),
        cmocka_unit_test(a_question_confirms_no_read_but_its_own),
        cmocka_unit_test(a_member_that_may_have_lost_its_state_does_not_confirm_a_leader),
        cmocka_unit_test(a_member_that_repairs_its_log_does_not_confirm_a_leader),
        cmocka_unit_test(the_voters_at_the_time_of_the_answer_decide),
        cmocka_unit_test(a_new_leader_answers_no_question_before_its_first_commit),
        cmocka_unit_test(a_commit_notice_is_not_answered),
        cmocka_unit_test(a_probe_is_answered_although_it_brings_a_commit),
        cmocka_unit_test(an_idle_follower_gets_its_notice_when_the_wait_ends),
        cmocka_unit_test(a_heartbeat_does_not_stand_in_for_a_notice),
        cmocka_unit_test(a_follower_that_reads_gets_its_notice_at_once),
        cmocka_unit_test(a_follower_that_writes_gets_its_notice_before_it_has_synced),
        cmocka_unit_test(a_change_of_membership_is_announced_at_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
