/* test_steps.c - one member, event by event, in what the scripts of etcd's library leave out:
 * reads, bound proposals, exact timeouts and limits, and rare lines of the log. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "raft/core/bound.h"
#include "raft/core/internal.h"
#include "tests/raft/core/describe.h"

enum { SELF = 1, PEER = 2, THIRD = 3, LEARNER = 4, TERM = 2, LAST = 4, ELECTION_TICKS = 10 };

struct fixture {
    struct raft *raft;
    struct bytes said; /* its log, its messages and its answers to reads, a line each */
};

static void on_log(void *arg, enum raft_log_level level, const char *text)
{
    (void)level;
    bytes_printf(arg, "%s\n", text);
}

static struct raft_config usual(void)
{
    return (struct raft_config){.id = SELF,
                                .election_ticks = ELECTION_TICKS,
                                .heartbeat_ticks = 3,
                                .max_append_bytes = RAFT_APPEND_BYTES,
                                .max_inflight = RAFT_INFLIGHT,
                                .hard_state = {TERM, RAFT_NONE, LAST},
                                .snapshot_index = LAST,
                                .snapshot_term = TERM,
                                .conf = {.voters = {3, {1, 2, 3}}, .learners = {1, {LEARNER}}},
                                .log = on_log};
}

static void start(struct fixture *f, struct raft_config config)
{
    *f = (struct fixture){0};
    config.log_arg = &f->said;
    assert_int_equal(raft_create(&config, &f->raft, NULL), OK);
}

static void stop(struct fixture *f)
{
    raft_destroy(&f->raft);
    assert_null(f->raft);
    bytes_deinit(&f->said);
}

static void act(struct fixture *f)
{
    for (unsigned turns = 0; raft_has_actions(f->raft); turns++) {
        assert_true(turns < 10);
        struct raft_actions a;
        raft_actions(f->raft, &a);
        uint64_t applied = a.n_committed > 0 ? a.committed[a.n_committed - 1].index : 0;
        for (size_t i = 0; i < a.n_reads; i++) {
            bytes_printf(&f->said, "read %.*s at %u\n", a.reads[i].context_len,
                         (const char *)a.reads[i].context, (unsigned)a.reads[i].index);
        }
        for (size_t i = 0; i < a.n_send + a.n_after; i++) {
            struct raft_message *m = i < a.n_send ? a.send[i] : a.after[i - a.n_send];
            if (m->to == SELF) {
                assert_int_equal(raft_receive(f->raft, m), OK);
            } else {
                describe_message(m, NULL, 0, &f->said);
                bytes_add_str(&f->said, "\n");
            }
            raft_message_destroy(&m);
        }
        raft_applied(f->raft, applied);
    }
}

static void forget(struct fixture *f)
{
    act(f);
    bytes_reset(&f->said);
}

/* Since the last call, the member has said exactly this. */
static void says(struct fixture *f, const char *text)
{
    act(f);
    bytes_add(&f->said, "", 1);
    assert_string_equal((const char *)f->said.data, text);
    forget(f);
}

static void mentions(struct fixture *f, const char *text)
{
    act(f);
    bytes_add(&f->said, "", 1);
    if (strstr((const char *)f->said.data, text) == NULL) {
        fail_msg("no \"%s\" in:\n%s", text, (const char *)f->said.data);
    }
    forget(f);
}

static struct raft_status status(struct fixture *f)
{
    struct raft_status s;
    act(f);
    raft_status(f->raft, &s);
    return s;
}

/* By default, a message comes from PEER in the member's term. */
#define GETS(f, ...) receive(f, (struct raft_message){.type = __VA_ARGS__})
static void receive(struct fixture *f, struct raft_message m)
{
    m.from = m.from == RAFT_NONE ? PEER : m.from;
    m.term = m.term == 0 ? status(f).hard_state.term : m.term;
    assert_int_equal(raft_receive(f->raft, &m), OK);
}

/* The member wins the next term. Its first entry, LAST + 1, is not committed yet. */
static void lead(struct fixture *f, struct raft_config config)
{
    start(f, config);
    raft_positions_ask(f->raft, false);
    raft_campaign(f->raft);
    GETS(f, RAFT_MSG_VOTE_RESP);
    assert_int_equal(status(f).role, RAFT_LEADER);
    forget(f);
}

static void commit(struct fixture *f)
{
    GETS(f, RAFT_MSG_APP_RESP, .index = status(f).last_index);
    forget(f);
}

static enum err propose(struct fixture *f, const char *data)
{
    struct raft_entry e = {.data = buf_copy(slice_str(data))};
    enum err result = raft_propose_bound(f->raft, &e, 1, false);
    buf_unref(&e.data);
    return result;
}

/* ---- bound proposals ---- */

/* PEER offers an entry for each letter, and the leader appends those of `taken`. */
static void offer(struct fixture *f, struct raft_message m, const char *letters, const char *taken)
{
    struct raft_entry entries[4] = {0};
    for (; letters[m.n_entries] != '\0'; m.n_entries++) {
        entries[m.n_entries].data = buf_copy(slice_of(letters + m.n_entries, 1));
    }
    m.type = RAFT_MSG_PROP;
    m.entries = entries;
    uint64_t before = status(f).last_index;
    receive(f, m);
    assert_int_equal(status(f).last_index, before + strlen(taken));
    for (size_t i = 0; taken[i] != '\0'; i++) {
        assert_int_equal(raft_entry_at(f->raft, before + 1 + i)->data->data[0], taken[i]);
    }
    for (size_t i = 0; i < m.n_entries; i++) {
        buf_unref(&entries[i].data);
    }
}

static void a_bound_proposal_enters_the_log_once_and_only_in_its_term(void **state)
{
    (void)state;
    struct fixture f;
    lead(&f, usual());
    const struct raft_message first = {.index = 5}, again = {.index = 5, .reject = true};
    offer(&f, (struct raft_message){.term = TERM}, "x", "");
    offer(&f, (struct raft_message){.term = TERM + 2}, "x", "");
    offer(&f, (struct raft_message){.index = 6}, "x", ""); /* its sender has forked */
    offer(&f, first, "da", "da");
    offer(&f, again, "dcba", "cb");
    offer(&f, first, "cbe", "e"); /* the second copy has overtaken the first */
    offer(&f, again, "e", "");
    commit(&f);
    raft_compact(f.raft, 10);
    offer(&f, (struct raft_message){.index = 8}, "f", ""); /* its copy may be compacted */
    offer(&f, (struct raft_message){.index = 9}, "f", "f");
    offer(&f, (struct raft_message){.index = 9, .reject = true}, "g", "");
    offer(&f, (struct raft_message){.index = 10, .reject = true}, "fg", "g");
    raft_step_down(f.raft);
    offer(&f, (struct raft_message){.index = 12}, "h", "");
    stop(&f);
}

static void a_follower_binds_a_proposal_to_its_term_and_applied_index(void **state)
{
    (void)state;
    struct fixture f;
    start(&f, usual());
    assert_int_equal(propose(&f, "a"), ERR_NO_LEADER);
    GETS(&f, RAFT_MSG_HEARTBEAT);
    forget(&f);
    assert_int_equal(propose(&f, "a"), OK);
    says(&f, "1->2 MsgProp Term:2 Log:0/4 Entries:[0/0 EntryNormal \"a\"]\n");
    assert_int_equal(raft_propose_bound(f.raft, &(struct raft_entry){0}, 1, true), OK);
    mentions(&f, "Log:0/4 Rejected");
    stop(&f);
}

/* ---- reads ---- */

static void ask(struct fixture *f, const char *context)
{
    assert_int_equal(raft_read_index(f->raft, slice_str(context)), OK);
}

static void confirm(struct fixture *f, unsigned position)
{
    forget(f);
    GETS(f, RAFT_MSG_HEARTBEAT_RESP, .context_len = 8,
         .context = {(uint8_t)position, (uint8_t)(position >> 8)});
}

static void a_heartbeat_confirms_only_the_reads_that_came_before_it(void **state)
{
    (void)state;
    struct fixture f;
    lead(&f, usual());
    ask(&f, "a");
    says(&f, "");
    GETS(&f, RAFT_MSG_APP_RESP, .index = 5);
    mentions(&f, "1->2 MsgHeartbeat");
    for (unsigned i = 1; i <= 300; i++) { /* the queue is never empty, so it has to move */
        ask(&f, i % 2 == 0 ? "a" : "b");
        mentions(&f, "1->2 MsgHeartbeat");
        confirm(&f, i);
        says(&f, i % 2 == 0 ? "read b at 5\n" : "read a at 5\n");
    }
    GETS(&f, RAFT_MSG_HEARTBEAT_RESP, .context_len = 7, .context = {255, 255});
    says(&f, "");
    confirm(&f, 999);
    says(&f, "read a at 5\n");
    stop(&f);
}

static void reads_do_not_outlive_a_leadership(void **state)
{
    (void)state;
    struct fixture f;
    lead(&f, usual());
    for (unsigned i = 0; i < 2; i++) { /* it waits for the first commit, then for a heartbeat */
        ask(&f, "old");
        raft_step_down(f.raft);
        assert_int_equal(raft_read_index(f.raft, slice_str("x")), ERR_NO_LEADER);
        mentions(&f, "dropping index reading msg");
        raft_campaign(f.raft);
        assert_int_equal(raft_read_index(f.raft, slice_str("x")), ERR_NO_LEADER);
        GETS(&f, RAFT_MSG_VOTE_RESP);
        commit(&f);
        ask(&f, "new");
        confirm(&f, 1);
        says(&f, i == 0 ? "read new at 6\n" : "read new at 7\n");
    }
    stop(&f);
}

static void an_answer_with_too_long_a_context_is_not_ours(void **state)
{
    (void)state;
    struct fixture f;
    const char context[RAFT_CONTEXT_BYTES_MAX + 1] = "c";
    start(&f, usual());
    forget(&f);
    for (size_t len = RAFT_CONTEXT_BYTES_MAX; len <= sizeof context; len++) {
        struct raft_entry e = {.data = buf_copy(slice_of(context, len))};
        GETS(&f, RAFT_MSG_READ_INDEX_RESP, .index = 9, .n_entries = 1, .entries = &e);
        says(&f, len == sizeof context ? "" : "read c at 9\n");
        buf_unref(&e.data);
    }
    stop(&f);
}

/* ---- time ---- */

/* The member is silent until the last of these ticks. */
static void waits(struct fixture *f, uint32_t ticks, const char *then)
{
    forget(f);
    raft_fast_forward(f->raft, ticks - 1);
    says(f, "");
    raft_tick(f->raft);
    mentions(f, then);
}

static void campaigns_and_heartbeats_come_on_their_tick(void **state)
{
    (void)state;
    struct fixture f;
    struct raft_config config = usual();
    config.pre_vote = true;
    start(&f, config);
    raft_set_election_timeout(f.raft, 12);
    raft_fast_forward(f.raft, 11);
    GETS(&f, RAFT_MSG_VOTE, .log_term = TERM, .index = LAST); /* a vote starts the wait again */
    waits(&f, 12, "MsgPreVote");
    raft_delay_campaign(f.raft, 5);
    waits(&f, 17, "MsgPreVote");
    raft_withdraw(f.raft);
    says(&f, "1 became follower at term 2\n");
    stop(&f);

    lead(&f, usual());
    raft_withdraw(f.raft);
    waits(&f, 3, "MsgHeartbeat");
    waits(&f, 3, "MsgHeartbeat");
    raft_tick(f.raft);
    raft_step_down(f.raft);
    raft_campaign(f.raft);
    GETS(&f, RAFT_MSG_VOTE_RESP);
    waits(&f, 3, "MsgHeartbeat");
    stop(&f);
}

static void a_transfer_lasts_whole_election_timeouts(void **state)
{
    (void)state;
    const struct {
        uint32_t extra, ticks;
    } rows[] = {{0, 10}, {1, 20}, {10, 20}, {11, 30}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct fixture f;
        lead(&f, usual());
        raft_transfer_leader(f.raft, THIRD);
        raft_extend_transfer(f.raft, 100);
        raft_tick(f.raft);
        raft_transfer_leader(f.raft, PEER);
        mentions(&f, "abort previous transferring leadership to 3");
        if (rows[i].extra > 0) {
            raft_extend_transfer(f.raft, rows[i].extra);
        }
        raft_fast_forward(f.raft, rows[i].ticks - 1);
        raft_transfer_leader(f.raft, PEER);
        mentions(&f, "ignores request to same node 2");
        assert_int_equal(propose(&f, "a"), ERR_BUSY);
        mentions(&f, "transfer leadership to 2 is in progress");
        raft_tick(f.raft);
        assert_int_equal(propose(&f, "a"), OK);
        stop(&f);
    }
}

static void change(struct fixture *f, const char *changes)
{
    struct raft_conf_change cc = {0};
    struct raft_conf_state conf = {0};
    describe_parse_changes(changes, &cc);
    assert_int_equal(raft_apply_conf_change(f->raft, &cc, &conf, NULL), OK);
    assert_int_equal(conf.voters.n, raft_conf(f->raft)->voters.n);
}

static void a_transfer_goes_to_a_voter_that_has_caught_up(void **state)
{
    (void)state;
    struct fixture f;
    lead(&f, usual());
    raft_transfer_leader(f.raft, LEARNER);
    says(&f, "1 is learner. Ignored transferring leadership\n");
    raft_transfer_leader(f.raft, 9);
    says(&f, "1 no progress available for 9\n");
    raft_transfer_leader(f.raft, PEER);
    GETS(&f, RAFT_MSG_APP_RESP, .index = 5);
    mentions(&f, "1->2 MsgTimeoutNow");
    raft_transfer_leader(f.raft, SELF);
    mentions(&f, "Ignored transferring leadership to self");
    assert_int_equal(status(&f).transferee, RAFT_NONE);
    raft_transfer_leader(f.raft, THIRD);
    change(&f, "r3");
    assert_int_equal(status(&f).transferee, RAFT_NONE);

    raft_transfer_leader(f.raft, PEER);
    change(&f, "v3 v4");
    mentions(&f, "not initiating automatic transition out of joint configuration");
    raft_fast_forward(f.raft, ELECTION_TICKS);
    assert_int_equal(raft_term_of(f.raft, 6), TERM + 1);
    assert_int_equal(raft_entry_at(f.raft, 6)->type, RAFT_ENTRY_CONF_CHANGE_V2);
    stop(&f);
}

/* ---- limits ---- */

static void reads_that_waited_for_a_removed_voter_do_not_block_the_sole_one(void **state)
{
    (void)state;
    struct fixture f;
    struct raft_config config = usual();
    config.conf = (struct raft_conf_state){.voters = {2, {SELF, PEER}}};
    lead(&f, config);
    commit(&f);
    for (size_t i = 0; i < RAFT_READS_MAX; i++) {
        ask(&f, "old");
    }
    assert_int_equal(raft_read_index(f.raft, slice_str("x")), ERR_BUSY);
    act(&f);
    bytes_add(&f.said, "", 1);
    assert_null(strstr((const char *)f.said.data, "read old"));
    forget(&f);
    change(&f, "r2");
    ask(&f, "new");
    mentions(&f, "read old at 5\nread new at 5\n");
    ask(&f, "next");
    says(&f, "read next at 5\n");
    stop(&f);
}

static void uncommitted_bytes_may_reach_their_limit(void **state)
{
    (void)state;
    struct fixture f;
    struct raft_config config = usual();
    config.max_uncommitted_bytes = 4;
    lead(&f, config);
    assert_int_equal(propose(&f, "abc"), OK);
    assert_int_equal(propose(&f, "d"), OK);
    assert_int_equal(propose(&f, "e"), ERR_BUSY);
    mentions(&f, "would exceed uncommitted entry size limit");
    commit(&f);
    assert_int_equal(propose(&f, "first"), OK);
    assert_int_equal(propose(&f, ""), OK);
    assert_int_equal(status(&f).log_bytes, 9);
    raft_compact(f.raft, 6);
    assert_int_equal(status(&f).log_bytes, 6);
    raft_step_down(f.raft);
    raft_campaign(f.raft);
    GETS(&f, RAFT_MSG_VOTE_RESP);
    assert_int_equal(propose(&f, "f"), OK);
    stop(&f);
}

static void a_sent_snapshot_decides_where_the_probe_goes_on(void **state)
{
    (void)state;
    for (int delivered = 0; delivered <= 1; delivered++) {
        struct fixture f;
        lead(&f, usual());
        commit(&f);
        raft_report_snapshot(f.raft, PEER, delivered);
        says(&f, "");
        GETS(&f, RAFT_MSG_APP_RESP, .from = THIRD, .index = LAST, .reject = true);
        mentions(&f, "1->3 MsgSnap");
        raft_report_snapshot(f.raft, THIRD, delivered);
        mentions(&f, delivered ? "snapshot succeeded" : "snapshot failed");
        struct raft_peer peers[THIRD];
        assert_int_equal(raft_peers(f.raft, peers, THIRD), THIRD);
        assert_true(peers[THIRD - 1].state == RAFT_PROBE && peers[THIRD - 1].paused);
        assert_int_equal(peers[THIRD - 1].next, delivered ? 6 : 1);
        stop(&f);
    }
}

static void the_largest_configuration_is_logged_whole_and_restored(void **state)
{
    (void)state;
    struct fixture f;
    struct raft_config config = usual();
    config.log_level = RAFT_LOG_INFO;
    config.conf.learners.n = 0;
    while (config.conf.voters.n < RAFT_MEMBERS_MAX) {
        raft_ids_add(&config.conf.voters, UINT64_C(0xf000000000000000) + config.conf.voters.n);
    }
    start(&f, config);
    mentions(&f, "f00000000000003f], term: 2, commit: 4, applied: 4, lastindex: 4, lastterm: 2]\n");
    struct raft_snapshot snapshot = {.index = 9, .term = TERM, .conf = config.conf};
    snapshot.conf.voters_outgoing = config.conf.voters;
    GETS(&f, RAFT_MSG_SNAP, .snapshot = &snapshot);
    mentions(&f, " f00000000000003f)\n");
    assert_int_equal(status(&f).applied, 9);
    snapshot = (struct raft_snapshot){.index = 12, .term = TERM, .conf.voters = {1, {PEER}}};
    GETS(&f, RAFT_MSG_SNAP, .snapshot = &snapshot);
    mentions(&f, "it is not in the ConfState");
    assert_int_equal(status(&f).applied, 9);
    stop(&f);
}

/* ---- doubts ---- */

static void a_lost_member_asks_once_a_tick_and_has_the_leader_renewed(void **state)
{
    (void)state;
    struct fixture f;
    struct raft_config config = usual();
    config.hard_state.vote = raft_doubt_vote(RAFT_DOUBT_LOST);
    config.detects_loss = config.check_quorum = true;
    start(&f, config);
    for (unsigned i = 0; i < 2; i++) {
        GETS(&f, RAFT_MSG_HEARTBEAT);
        mentions(&f, "1->2 MsgReadIndex");
        GETS(&f, RAFT_MSG_HEARTBEAT);
        says(&f, "");
        raft_doubt_tick(f.raft);
    }
    struct raft_entry e = {.data = buf_copy(slice_of(&f.raft->doubt.nonce, sizeof(uint64_t)))};
    GETS(&f, RAFT_MSG_READ_INDEX_RESP, .n_entries = 1, .entries = &e);
    says(&f, "1 became follower at term 3\n1->2 MsgTimeoutNow Term:3 Log:0/0\n");
    GETS(&f, RAFT_MSG_HEARTBEAT, .term = TERM);
    says(&f, "1->2 MsgTimeoutNow Term:3 Log:0/0\n1->2 MsgAppResp Term:3 Log:0/0\n");
    buf_unref(&e.data);
    stop(&f);
}

static void a_pair_ends_with_the_proposal_of_a_change(void **state)
{
    (void)state;
    struct fixture f;
    lead(&f, usual());
    commit(&f);
    assert_false(raft_is_pair(f.raft, PEER));
    change(&f, "r3");
    assert_int_equal(propose(&f, "a"), OK);
    assert_true(raft_is_pair(f.raft, PEER));
    assert_false(raft_is_pair(f.raft, LEARNER));
    struct raft_entry e = {.type = RAFT_ENTRY_CONF_CHANGE};
    assert_int_equal(raft_propose(f.raft, &e, 1), OK);
    assert_false(raft_is_pair(f.raft, PEER));
    commit(&f);
    assert_true(raft_is_pair(f.raft, PEER));
    stop(&f);
}

static void a_rival_of_a_sole_voter_or_of_a_committed_entry_is_a_fork(void **state)
{
    (void)state;
    struct raft_config config = usual();
    config.detects_loss = true;
    struct raft_entry other = {.index = LAST + 1, .term = 9};
    for (size_t n_entries = 0; n_entries <= 1; n_entries++) {
        struct fixture f;
        lead(&f, config);
        commit(&f);
        if (n_entries == 0) {
            change(&f, "r2");
            change(&f, "r3");
        }
        struct raft_message m = {.type = RAFT_MSG_APP,
                                 .from = PEER,
                                 .term = 9,
                                 .log_term = TERM,
                                 .index = LAST,
                                 .n_entries = n_entries,
                                 .entries = &other};
        assert_int_equal(raft_receive(f.raft, &m), ERR_CORRUPT);
        raft_doubt_contradicted(f.raft, &m);
        assert_int_equal(raft_doubt(f.raft), RAFT_DOUBT_FORKED);
        mentions(&f, "became follower");
        GETS(&f, RAFT_MSG_HEARTBEAT);
        says(&f, "");
        stop(&f);
    }
}

static void an_entry_that_replaces_another_is_not_durable_yet(void **state)
{
    (void)state;
    for (int is_written = 0; is_written <= 1; is_written++) {
        struct fixture f;
        start(&f, usual());
        struct raft_entry entries[] = {{.index = 5, .term = TERM}, {.index = 6, .term = TERM}};
        for (uint64_t term = TERM; term <= TERM + 1; term++) {
            if (is_written) {
                act(&f);
            }
            entries[1].term = term;
            GETS(&f, RAFT_MSG_APP, .term = term, .log_term = TERM, .index = LAST, .n_entries = 2,
                 .entries = entries);
        }
        assert_int_equal(raft_durable_index(f.raft), is_written ? 5 : LAST);
        assert_int_equal(status(&f).durable_index, 6);
        stop(&f);
    }
}

static void a_snapshot_of_an_entry_in_the_log_only_commits_it(void **state)
{
    (void)state;
    struct fixture f;
    start(&f, usual());
    struct raft_entry own[] = {{.index = LAST + 1, .term = TERM},
                               {.index = LAST + 2, .term = TERM}};
    GETS(&f, RAFT_MSG_APP, .index = LAST, .log_term = TERM, .entries = own, .n_entries = 2);
    struct raft_snapshot snapshot = {.index = LAST + 1, .term = TERM, .conf = usual().conf};
    GETS(&f, RAFT_MSG_SNAP, .snapshot = &snapshot);
    assert_int_equal(status(&f).hard_state.commit, LAST + 1);
    assert_int_equal(status(&f).last_index, LAST + 2);
    stop(&f);
}

static void replacing_an_entry_does_not_make_earlier_ones_durable(void **state)
{
    (void)state;
    struct fixture f;
    start(&f, usual());
    struct raft_entry old[] = {{.index = LAST + 1, .term = TERM},
                               {.index = LAST + 2, .term = TERM}};
    struct raft_entry other = {.index = LAST + 2, .term = TERM + 1};
    GETS(&f, RAFT_MSG_APP, .index = LAST, .log_term = TERM, .entries = old, .n_entries = 2);
    GETS(&f, RAFT_MSG_APP, .term = TERM + 1, .index = LAST + 1, .log_term = TERM, .entries = &other,
         .n_entries = 1);
    assert_int_equal(raft_durable_index(f.raft), LAST);
    assert_int_equal(status(&f).durable_index, LAST + 2);
    assert_int_equal(status(&f).last_term, TERM + 1);
    stop(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_bound_proposal_enters_the_log_once_and_only_in_its_term),
        cmocka_unit_test(a_follower_binds_a_proposal_to_its_term_and_applied_index),
        cmocka_unit_test(a_heartbeat_confirms_only_the_reads_that_came_before_it),
        cmocka_unit_test(reads_do_not_outlive_a_leadership),
        cmocka_unit_test(an_answer_with_too_long_a_context_is_not_ours),
        cmocka_unit_test(campaigns_and_heartbeats_come_on_their_tick),
        cmocka_unit_test(a_transfer_lasts_whole_election_timeouts),
        cmocka_unit_test(a_transfer_goes_to_a_voter_that_has_caught_up),
        cmocka_unit_test(reads_that_waited_for_a_removed_voter_do_not_block_the_sole_one),
        cmocka_unit_test(uncommitted_bytes_may_reach_their_limit),
        cmocka_unit_test(a_sent_snapshot_decides_where_the_probe_goes_on),
        cmocka_unit_test(the_largest_configuration_is_logged_whole_and_restored),
        cmocka_unit_test(a_lost_member_asks_once_a_tick_and_has_the_leader_renewed),
        cmocka_unit_test(a_pair_ends_with_the_proposal_of_a_change),
        cmocka_unit_test(a_rival_of_a_sole_voter_or_of_a_committed_entry_is_a_fork),
        cmocka_unit_test(an_entry_that_replaces_another_is_not_durable_yet),
        cmocka_unit_test(a_snapshot_of_an_entry_in_the_log_only_commits_it),
        cmocka_unit_test(replacing_an_entry_does_not_make_earlier_ones_durable),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
