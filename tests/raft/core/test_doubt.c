/* test_doubt.c - what a member answers that is in doubt or has just started, message by message. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/assert.h"
#include "raft/core/doubt.h"
#include "raft/core/positions.h"

enum { SELF = 1, PEER = 2, THIRD = 3, ELECTION_TICKS = 10, FOUNDING_ENTRIES = 3 };

struct fixture {
    struct raft *raft;
    bool promised;        /* it sent a vote, an acknowledgement or the answer to a heartbeat */
    struct buf *question; /* the context of its last MsgReadIndex */
    uint64_t stored_vote;
    unsigned n_campaigns;  /* requests for pre-votes or votes that PEER has got */
    unsigned n_questions;  /* for PEER's position */
    uint64_t acknowledged; /* the index in its last acknowledgement */
    bool confirms_read;    /* its last answer to a heartbeat had the context */
    uint64_t refused_term; /* of its last refusal of a vote */
    uint64_t told_index;   /* in the last position that it has sent */
};

/* The log holds the founding entries and, in a term above 1, one committed entry of that term. */
static struct fixture boot(enum raft_doubt doubt, uint64_t term, size_t voters)
{
    const struct raft_entry entry = {.index = FOUNDING_ENTRIES + 1, .term = term};
    size_t n = term > 1 ? 1 : 0;
    uint64_t vote = doubt == RAFT_DOUBT_NONE ? RAFT_NONE : raft_doubt_vote(doubt);
    struct raft_config config = {.id = SELF,
                                 .election_ticks = ELECTION_TICKS,
                                 .heartbeat_ticks = 1,
                                 .max_inflight = 1,
                                 .pre_vote = true,
                                 .check_quorum = true,
                                 .detects_loss = true,
                                 .hard_state = {term, vote, FOUNDING_ENTRIES + n},
                                 .snapshot_index = FOUNDING_ENTRIES,
                                 .snapshot_term = 1,
                                 .conf.voters = {voters, {1, 2, 3, 4, 5}},
                                 .entries = &entry,
                                 .n_entries = n};
    struct fixture f = {.stored_vote = vote};
    assert_int_equal(raft_create(&config, &f.raft, NULL), OK);
    return f;
}

/* The same, for a member that waits for no answer. */
static struct fixture start(enum raft_doubt doubt, uint64_t term, size_t voters)
{
    struct fixture f = boot(doubt, term, voters);
    for (uint64_t id = PEER; id <= voters; id++) {
        raft_report_gone(f.raft, id);
    }
    return f;
}

static void stop(struct fixture *f)
{
    buf_unref(&f->question);
    raft_destroy(&f->raft);
}

static void deliver(struct fixture *f, struct raft_message *m)
{
    if (m->to == SELF) {
        assert_int_equal(raft_receive(f->raft, m), OK);
    } else if (m->type == RAFT_MSG_READ_INDEX) {
        buf_unref(&f->question);
        f->question = buf_ref(m->entries[0].data);
    } else if (raft_is_position(m)) {
        f->n_questions += m->to == PEER && (m->reject_hint & RAFT_HINT_QUESTION) != 0;
        f->told_index = m->index;
    } else if (m->type == RAFT_MSG_PRE_VOTE || m->type == RAFT_MSG_VOTE) {
        f->n_campaigns += m->to == PEER;
    } else if (m->type == RAFT_MSG_VOTE_RESP || m->type == RAFT_MSG_HEARTBEAT_RESP ||
               (m->type == RAFT_MSG_APP_RESP && m->index > 0)) {
        f->promised = f->promised || !m->reject;
        f->acknowledged = m->type == RAFT_MSG_APP_RESP ? m->index : f->acknowledged;
        f->refused_term = m->type == RAFT_MSG_VOTE_RESP && m->reject ? m->term : f->refused_term;
        f->confirms_read = m->context_len > 0;
    }
    raft_message_destroy(&m);
}

static void act(struct fixture *f)
{
    while (raft_has_actions(f->raft)) {
        struct raft_actions a;
        raft_actions(f->raft, &a);
        uint64_t applied = a.n_committed > 0 ? a.committed[a.n_committed - 1].index : 0;
        f->stored_vote = a.must_sync ? a.hard_state.vote : f->stored_vote;
        for (size_t i = 0; i < a.n_send + a.n_after; i++) {
            deliver(f, i < a.n_send ? a.send[i] : a.after[i - a.n_send]);
        }
        raft_applied(f->raft, applied);
    }
}

/* Whether the member answers with a promise. */
static bool promises(struct fixture *f, struct raft_message m)
{
    m.from = m.from == RAFT_NONE ? PEER : m.from;
    f->promised = false;
    if (raft_receive(f->raft, &m) == ERR_CORRUPT) {
        raft_doubt_contradicted(f->raft, &m);
    }
    act(f);
    return f->promised;
}

static void tick(struct fixture *f, uint32_t ticks)
{
    for (uint32_t i = 0; i < ticks; i++) {
        raft_tick(f->raft);
        act(f);
    }
}

static struct raft_status status(const struct fixture *f)
{
    struct raft_status out;
    raft_status(f->raft, &out);
    return out;
}

static void tell(struct fixture *f, uint64_t from, uint64_t term, uint64_t log_term, uint64_t index)
{
    (void)promises(f, (struct raft_message){.type = RAFT_MSG_PRE_VOTE,
                                            .from = from,
                                            .term = term,
                                            .log_term = log_term,
                                            .index = index,
                                            .reject_hint = RAFT_HINT_POSITION});
}

static struct raft_message vote(uint64_t term, uint64_t log_term, uint64_t index, uint64_t hint)
{
    return (struct raft_message){.type = RAFT_MSG_VOTE,
                                 .term = term,
                                 .log_term = log_term,
                                 .index = index,
                                 .reject_hint = hint};
}

static struct raft_message append(uint64_t term, uint64_t log_term, uint64_t index)
{
    return (struct raft_message){
        .type = RAFT_MSG_APP, .term = term, .log_term = log_term, .index = index, .commit = index};
}

static struct raft_message heartbeat(uint64_t term, uint64_t commit)
{
    return (struct raft_message){.type = RAFT_MSG_HEARTBEAT, .term = term, .commit = commit};
}

static void one_message_decides(void **state)
{
    (void)state;
    const enum raft_doubt none = RAFT_DOUBT_NONE;
    const enum raft_doubt founder = RAFT_DOUBT_FOUNDER;
    const enum raft_doubt lost = RAFT_DOUBT_LOST;
    const struct {
        const char *claim;
        struct raft_message message;
        enum raft_doubt before, after;
        bool promises;
    } rows[] = {
        {"a founder votes in the first election", vote(2, 1, 3, 0), founder, none, true},
        {"a founder follows the first leader", append(2, 1, 3), founder, none, true},
        {"a candidate with history shows a loss", vote(3, 2, 9, 0), founder, lost, false},
        {"also if it is 0.7 and never saw us", vote(3, 2, 9, 2), founder, lost, false},
        {"a later leader shows a loss", append(3, 2, 9), founder, lost, false},
        {"a commit behind the end shows a loss", heartbeat(2, 5), none, lost, false},
        {"a commit of an unknown term shows a loss", heartbeat(3, 4), none, lost, false},
        {"a new leader's heartbeat does not", heartbeat(3, 0), none, none, true},
        {"another committed entry is a fork", append(3, 3, 4), none, RAFT_DOUBT_FORKED, false},
        {"a lost member does not vote", vote(9, 8, 99, 0), lost, lost, false},
        {"except for its only peer", vote(3, 2, 4, RAFT_HINT_PAIR), lost, lost, true},
        {"a lost member does not acknowledge", append(2, 2, 4), lost, lost, false},
        {"a lost member confirms no read", heartbeat(2, 0), lost, lost, false},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct fixture f = start(rows[i].before, rows[i].before == founder ? 1 : 2, 3);
        if (promises(&f, rows[i].message) != rows[i].promises ||
            raft_doubt_of_vote(f.stored_vote) != rows[i].after) {
            fail_msg("%s", rows[i].claim);
        }
        stop(&f);
    }
}

/* PEER answers the question for a read index as the leader of `term`. */
static void confirm(struct fixture *f, uint64_t term, uint64_t index)
{
    struct raft_entry entry = {.data = f->question};
    (void)promises(f, (struct raft_message){.type = RAFT_MSG_READ_INDEX_RESP,
                                            .term = term,
                                            .index = index,
                                            .entries = &entry,
                                            .n_entries = 1});
}

/* PEER, as the leader of `term`, commits one more entry. */
static bool takes_entry(struct fixture *f, uint64_t term)
{
    struct raft_message m = append(term, status(f).last_term, status(f).last_index);
    struct raft_entry entry = {.index = ++m.commit, .term = term};
    m.entries = &entry;
    m.n_entries = 1;
    return promises(f, m);
}

static void a_lost_member_heals_above_the_confirmed_term(void **state)
{
    (void)state;
    for (size_t voters = 3; voters <= 5; voters += 2) {
        struct fixture f = start(RAFT_DOUBT_LOST, 2, voters);
        confirm(&f, 5, 4);
        assert_false(raft_doubt_refilling(f.raft)); /* the answer to another question */
        assert_false(promises(&f, heartbeat(5, 0)));
        confirm(&f, 5, 4);
        assert_false(promises(&f, append(5, 2, 4)));
        assert_true(promises(&f, append(7, 2, 4)));
        tick(&f, 1);
        assert_int_equal(raft_doubt(f.raft), RAFT_DOUBT_LOST);
        assert_true(takes_entry(&f, 7));
        assert_int_equal(f.stored_vote, SELF);
        stop(&f);
    }
}

static void no_time_ends_a_loss(void **state)
{
    (void)state;
    struct fixture f = start(RAFT_DOUBT_LOST, 1, 3);
    for (unsigned i = 0; i < 100; i++) {
        assert_false(promises(&f, vote(3 + i, 2, 4, 0)));
        tick(&f, ELECTION_TICKS);
    }
    assert_int_equal(f.n_campaigns, 0);
    assert_int_equal(f.told_index, 0);
    stop(&f);
}

/* Whether the member helps the leader of term 5 with the entry after its commit index, and with a
 * read. */
static bool helps(struct fixture *f)
{
    struct raft_message write = append(5, 5, status(f).last_index);
    write.entries = &(struct raft_entry){.index = write.index + 1, .term = 5};
    write.n_entries = 1;
    write.commit = status(f).hard_state.commit;
    bool acknowledges = promises(f, write) && f->acknowledged > write.index;
    struct raft_message read = heartbeat(5, 0);
    read.context_len = 8;
    assert_int_equal(promises(f, read) && f->confirms_read, acknowledges);
    return acknowledges;
}

static void a_new_member_catches_up_unconfirmed_and_votes_once_it_has_published(void **state)
{
    (void)state;
    struct fixture f = start(RAFT_DOUBT_LOST, 1, 5);
    struct raft_message first = append(5, 1, 3);
    first.entries = &(struct raft_entry){.index = 4, .term = 5};
    first.n_entries = 1;
    assert_true(promises(&f, first));
    assert_false(helps(&f)); /* it cannot know yet whether it has voted in a later term */
    assert_false(raft_doubt_is_new(f.raft));
    assert_true(takes_entry(&f, 5));
    assert_true(raft_doubt_is_new(f.raft));
    assert_true(helps(&f));
    raft_forget_leader(f.raft);
    assert_false(promises(&f, vote(6, 5, 99, 0)));
    raft_doubt_published(f.raft);
    assert_int_equal(status(&f).hard_state.term, 5);
    assert_true(promises(&f, vote(6, 5, 99, 0)));
    stop(&f);
}

/* In an idle cluster, the leader sends no append to a member that has acknowledged its snapshot. The
 * snapshot can be newer than the index that the leader then probes. */
static void a_new_member_makes_the_leader_probe_behind_a_snapshot(void **state)
{
    (void)state;
    for (unsigned round = 0; round < 4; round++) {
        struct fixture f = start(RAFT_DOUBT_LOST, 1, 3);
        struct raft_snapshot s = {.index = 9, .term = 5, .conf.voters = {2 + round / 2, {1, 2, 3}}};
        assert_false(
            promises(&f, (struct raft_message){.type = RAFT_MSG_SNAP, .term = 5, .snapshot = &s}));
        assert_true(promises(&f, heartbeat(5, 0)));
        struct raft_message probe = append(5, 5, 9);
        probe.index -= round % 2;
        assert_true(promises(&f, probe));
        assert_true(raft_doubt_is_new(f.raft));
        stop(&f);
    }
}

/* The first leader may have been deposed before the member's former publication. */
static void a_new_member_checks_each_leader_for_its_publication(void **state)
{
    (void)state;
    struct fixture f = start(RAFT_DOUBT_LOST, 1, 5);
    assert_true(takes_entry(&f, 5));
    assert_true(raft_doubt_is_new(f.raft));
    assert_true(promises(&f, heartbeat(7, 0)));
    assert_false(raft_doubt_is_new(f.raft));
    raft_doubt_published(f.raft);
    assert_true(raft_doubt_seeks_leader(f.raft));
    stop(&f);
}

static void a_new_member_does_not_hold_up_the_other_one_of_two_voters(void **state)
{
    (void)state;
    for (unsigned has_voted = 0; has_voted < 2; has_voted++) {
        struct fixture f = start(RAFT_DOUBT_LOST, 1, 2);
        assert_true(!has_voted || promises(&f, vote(5, 1, 3, RAFT_HINT_PAIR)));
        struct raft_message first = append(5, 1, 3);
        first.entries = &(struct raft_entry){.index = 4, .term = 5};
        first.n_entries = 1;
        assert_true(promises(&f, first));
        assert_int_equal(f.acknowledged, 3 + has_voted);
        assert_int_equal(promises(&f, heartbeat(5, 0)), has_voted);
        stop(&f);
    }
}

static void an_empty_member_that_has_run_needs_a_quorum_without_it(void **state)
{
    (void)state;
    for (unsigned is_credited = 0; is_credited < 2; is_credited++) {
        struct fixture f = start(RAFT_DOUBT_LOST, 1, 3);
        if (is_credited) {
            assert_false(promises(&f, heartbeat(5, 9)));
        } else {
            raft_doubt_published(f.raft); /* it has found that in an old entry */
        }
        assert_false(promises(&f, append(5, 1, 3)));
        assert_false(promises(&f, heartbeat(5, 0)));
        confirm(&f, 5, 5);
        assert_int_equal(status(&f).hard_state.term, 6);
        assert_true(takes_entry(&f, 6));
        assert_int_equal(f.stored_vote, SELF);
        stop(&f);
    }
}

static void no_campaign_is_more_than_one_term_ahead_of_a_quorum(void **state)
{
    (void)state;
    struct fixture f = start(RAFT_DOUBT_NONE, 2, 3);
    struct raft_message request = vote(9, 2, 4, 0);
    request.type = RAFT_MSG_PRE_VOTE;
    (void)promises(&f, request);
    assert_int_equal(status(&f).hard_state.term, 8);
    raft_campaign(f.raft);
    act(&f);
    struct raft_message grant = {.type = RAFT_MSG_PRE_VOTE_RESP, .term = 8};
    (void)promises(&f, grant);
    assert_int_equal(status(&f).role, RAFT_PRE_CANDIDATE); /* that was for an earlier campaign */
    grant.term = 9;
    (void)promises(&f, grant);
    assert_int_equal(status(&f).role, RAFT_CANDIDATE);
    stop(&f);
}

/* ---- a start. The member's log and PEER's end at 2/4. ---- */

static void a_start_waits_for_an_answer_a_refusal_or_an_election_timeout(void **state)
{
    (void)state;
    for (unsigned way = 0; way < 3; way++) {
        struct fixture f = boot(RAFT_DOUBT_NONE, 2, 3);
        raft_fast_forward(f.raft, 5 * ELECTION_TICKS);
        tick(&f, ELECTION_TICKS);
        assert_true(f.n_questions > 1);
        assert_int_equal(f.told_index, 4);
        assert_int_equal(f.n_campaigns, 0);
        assert_false(promises(&f, vote(3, 2, 4, 0)));
        if (way == 0) {
            tell(&f, THIRD, 2, 2, 4);
        } else if (way == 1) {
            raft_report_gone(f.raft, THIRD);
        } else {
            tick(&f, 1);
        }
        assert_true(promises(&f, vote(3, 2, 4, 0)));
        stop(&f);
    }
}

static void a_start_supports_only_the_best_log_by_term_and_then_index(void **state)
{
    (void)state;
    static const struct {
        uint64_t told_term, told_index, term, index;
        bool votes;
    } rows[] = {{2, 9, 2, 8, false}, {2, 9, 2, 9, true}, {2, 9, 3, 5, true}, {3, 5, 2, 9, false}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct fixture f = boot(RAFT_DOUBT_NONE, 2, 3);
        for (unsigned k = 0; k < 30; k++) {
            tell(&f, THIRD, 3, rows[i].told_term, rows[i].told_index);
            tick(&f, ELECTION_TICKS - 1);
        }
        assert_int_equal(f.n_campaigns, 0);
        assert_int_equal(raft_member_ahead(f.raft), THIRD);
        assert_int_equal(promises(&f, vote(4, rows[i].term, rows[i].index, 0)), rows[i].votes);
        stop(&f);
    }
}

static void an_answer_binds_only_while_its_sender_is_heard(void **state)
{
    (void)state;
    struct fixture f = boot(RAFT_DOUBT_NONE, 2, 3);
    struct raft_message request = vote(3, 2, 9, 0); /* as etcd gives its position */
    request.type = RAFT_MSG_PRE_VOTE;
    request.from = THIRD;
    (void)promises(&f, request);
    struct raft_message refusal = {
        .type = RAFT_MSG_PRE_VOTE_RESP, .from = THIRD, .term = 2, .reject = true};
    for (unsigned i = 0; i < 3; i++) {
        tick(&f, ELECTION_TICKS - 1);
        assert_int_equal(raft_member_ahead(f.raft), THIRD);
        (void)promises(&f, refusal);
    }
    raft_report_gone(f.raft, THIRD);
    assert_int_equal(raft_member_ahead(f.raft), RAFT_NONE);
    (void)promises(&f, refusal);
    assert_false(promises(&f, vote(3, 2, 4, 0)));
    tick(&f, ELECTION_TICKS);
    assert_true(promises(&f, vote(3, 2, 4, 0)));
    stop(&f);
}

static void a_start_follows_a_leader_at_once_and_then_asks_no_more(void **state)
{
    (void)state;
    struct fixture f = boot(RAFT_DOUBT_NONE, 2, 3);
    tell(&f, THIRD, 2, 2, 9);
    assert_true(promises(&f, heartbeat(3, 0)));
    assert_true(promises(&f, append(3, 2, 4)));
    assert_int_equal(raft_member_ahead(f.raft), THIRD);
    assert_true(takes_entry(&f, 3));
    tell(&f, THIRD, 3, 3, 9);
    tick(&f, 1);
    assert_int_equal(f.n_questions, 0);
    raft_forget_leader(f.raft);
    assert_true(promises(&f, vote(4, 3, 5, 0)));
    stop(&f);
}

static void a_start_leaves_a_deposed_leader_when_it_hears_of_a_better_log(void **state)
{
    (void)state;
    struct fixture f = boot(RAFT_DOUBT_NONE, 2, 3);
    tell(&f, THIRD, 9, 2, 4); /* a high term alone is no reason to disturb the leader */
    assert_true(promises(&f, heartbeat(2, 4)));
    tell(&f, THIRD, 3, 3, 5);
    assert_false(takes_entry(&f, 2));
    stop(&f);
}

/* Without pre-votes, a member that has campaigned alone is many terms ahead. */
static void a_start_tells_the_best_log_of_a_later_term(void **state)
{
    (void)state;
    struct fixture f = start(RAFT_DOUBT_NONE, 2, 3);
    (void)promises(&f, vote(400, 2, 4, 0));
    struct raft_message request = vote(3, 2, 9, 0);
    request.from = THIRD;
    assert_false(promises(&f, request));
    assert_int_equal(f.refused_term, 400);
    assert_false(promises(&f, vote(500, 2, 4, 0)));
    assert_int_equal(status(&f).hard_state.term, 500); /* or the two could never meet in a term */
    stop(&f);
}

static void a_question_hastens_the_campaign_of_the_best_log(void **state)
{
    (void)state;
    struct fixture f = start(RAFT_DOUBT_NONE, 2, 3);
    struct raft_message question = vote(2, 1, 3, RAFT_HINT_POSITION | RAFT_HINT_QUESTION);
    question.type = RAFT_MSG_PRE_VOTE;
    (void)promises(&f, question);
    assert_int_equal(f.told_index, 4);
    tick(&f, ELECTION_TICKS);
    assert_int_equal(f.n_campaigns, 1);
    (void)promises(&f, question);
    tick(&f, 1);
    assert_int_equal(f.n_campaigns, 2);
    stop(&f);
}

static void a_copy_that_release_0_7_has_marked_has_spent_its_vote(void **state)
{
    (void)state;
    struct fixture f = start((enum raft_doubt)2, 2, 3);
    assert_int_equal(raft_doubt(f.raft), RAFT_DOUBT_NONE);
    assert_false(promises(&f, vote(2, 2, 4, 0)));
    assert_true(promises(&f, vote(3, 2, 4, 0)));
    stop(&f);
}

/* Entry 6 removes THIRD, and 7 is a write. If THIRD's copy helped to commit 7, only one of the two
 * remaining voters would have it. */
static void the_old_quorum_commits_nothing_behind_a_change(void **state)
{
    (void)state;
    struct fixture f = start(RAFT_DOUBT_NONE, 2, 3);
    raft_campaign(f.raft);
    act(&f);
    (void)promises(&f, (struct raft_message){.type = RAFT_MSG_PRE_VOTE_RESP, .term = 3});
    (void)promises(&f, (struct raft_message){.type = RAFT_MSG_VOTE_RESP, .term = 3});
    struct raft_message ack = {.type = RAFT_MSG_APP_RESP, .from = THIRD, .term = 3, .index = 5};
    (void)promises(&f, ack);
    const struct raft_conf_change removal = {
        .v1 = true, .n_changes = 1, .changes = {{RAFT_CONF_REMOVE_NODE, THIRD}}};
    struct raft_entry entries[2] = {
        {.type = RAFT_ENTRY_CONF_CHANGE, .data = raft_conf_change_encode(&removal)}};
    assert_int_equal(raft_propose(f.raft, entries, 2), OK);
    buf_unref(&entries[0].data);
    act(&f);
    ack.index = 7;
    assert_int_equal(raft_receive(f.raft, &ack), OK);
    assert_int_equal(status(&f).hard_state.commit, 6);
    assert_int_equal(raft_apply_conf_change(f.raft, &removal, NULL, NULL), OK);
    act(&f);
    assert_int_equal(status(&f).hard_state.commit, 6);
    ack.from = PEER;
    (void)promises(&f, ack);
    assert_int_equal(status(&f).hard_state.commit, 7);
    stop(&f);
}

static void a_heartbeat_does_not_commit_the_tail_of_an_older_copy(void **state)
{
    (void)state;
    struct fixture f = start(RAFT_DOUBT_NONE, 2, 3);
    struct raft_entry entry = {.index = 5, .term = 2};
    struct raft_message tail = append(2, 2, 4);
    tail.entries = &entry;
    tail.n_entries = 1;
    assert_true(promises(&f, tail));
    assert_true(promises(&f, heartbeat(3, 0)));
    assert_true(promises(&f, heartbeat(3, 5)));
    assert_false(promises(&f, append(3, 3, 5)));
    assert_int_equal(raft_doubt(f.raft), RAFT_DOUBT_LOST); /* a commit would have made it a fork */
    stop(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_message_decides),
        cmocka_unit_test(a_lost_member_heals_above_the_confirmed_term),
        cmocka_unit_test(no_time_ends_a_loss),
        cmocka_unit_test(a_new_member_catches_up_unconfirmed_and_votes_once_it_has_published),
        cmocka_unit_test(a_new_member_makes_the_leader_probe_behind_a_snapshot),
        cmocka_unit_test(a_new_member_checks_each_leader_for_its_publication),
        cmocka_unit_test(a_new_member_does_not_hold_up_the_other_one_of_two_voters),
        cmocka_unit_test(an_empty_member_that_has_run_needs_a_quorum_without_it),
        cmocka_unit_test(no_campaign_is_more_than_one_term_ahead_of_a_quorum),
        cmocka_unit_test(a_start_waits_for_an_answer_a_refusal_or_an_election_timeout),
        cmocka_unit_test(a_start_supports_only_the_best_log_by_term_and_then_index),
        cmocka_unit_test(an_answer_binds_only_while_its_sender_is_heard),
        cmocka_unit_test(a_start_follows_a_leader_at_once_and_then_asks_no_more),
        cmocka_unit_test(a_start_leaves_a_deposed_leader_when_it_hears_of_a_better_log),
        cmocka_unit_test(a_start_tells_the_best_log_of_a_later_term),
        cmocka_unit_test(a_question_hastens_the_campaign_of_the_best_log),
        cmocka_unit_test(a_copy_that_release_0_7_has_marked_has_spent_its_vote),
        cmocka_unit_test(the_old_quorum_commits_nothing_behind_a_change),
        cmocka_unit_test(a_heartbeat_does_not_commit_the_tail_of_an_older_copy),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
