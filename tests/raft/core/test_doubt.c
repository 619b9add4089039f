/* test_doubt.c - what a member in doubt answers, message by message. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/assert.h"
#include "raft/core/doubt.h"

enum { SELF = 1, PEER = 2, THIRD = 3, ELECTION_TICKS = 10, FOUNDING_ENTRIES = 3 };

struct fixture {
    struct raft *raft;
    bool promised;        /* it sent a vote, an acknowledgement or the answer to a heartbeat */
    struct buf *question; /* the context of its last MsgReadIndex */
    uint64_t stored_vote;
};

/* The log holds the founding entries and, in a term above 1, one committed entry of that term. */
static struct fixture start(enum raft_doubt doubt, uint64_t term, size_t voters)
{
    const struct raft_entry entry = {.index = FOUNDING_ENTRIES + 1, .term = term};
    size_t n = term > 1 ? 1 : 0;
    uint64_t vote = doubt == RAFT_DOUBT_NONE ? RAFT_NONE : raft_doubt_vote(doubt);
    struct raft_config config = {.id = SELF,
                                 .election_ticks = ELECTION_TICKS,
                                 .heartbeat_ticks = 1,
                                 .max_inflight = 1,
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
    } else if (m->type == RAFT_MSG_VOTE_RESP || m->type == RAFT_MSG_HEARTBEAT_RESP ||
               (m->type == RAFT_MSG_APP_RESP && m->index > 0)) {
        f->promised = f->promised || !m->reject;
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
    raft_fast_forward(f->raft, ticks);
    act(f);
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
    const enum raft_doubt unproven = RAFT_DOUBT_UNPROVEN;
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
        {"unless it never saw us", vote(3, 2, 9, RAFT_HINT_NEWCOMER), founder, unproven, false},
        {"a later leader shows a loss", append(3, 2, 9), founder, lost, false},
        {"a commit behind the end shows a loss", heartbeat(2, 5), none, lost, false},
        {"a commit of an unknown term shows a loss", heartbeat(3, 4), none, lost, false},
        {"a new leader's heartbeat does not", heartbeat(3, 0), none, none, true},
        {"another committed entry is a fork", append(3, 3, 4), none, RAFT_DOUBT_FORKED, false},
        {"a lost member does not vote", vote(9, 8, 99, 0), lost, lost, false},
        {"except for its only peer", vote(3, 2, 4, RAFT_HINT_PAIR), lost, lost, true},
        {"a lost member does not acknowledge", append(2, 2, 4), lost, lost, false},
        {"a lost member confirms no read", heartbeat(2, 0), lost, lost, false},
        {"an unproven member delays its vote", vote(3, 2, 4, 0), unproven, unproven, false},
        {"a leader proves it", append(2, 2, 4), unproven, none, true},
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

static void a_lost_member_heals_above_the_confirmed_term(void **state)
{
    (void)state;
    for (size_t voters = 3; voters <= 5; voters += 2) {
        struct fixture f = start(RAFT_DOUBT_LOST, 2, voters);
        assert_false(promises(&f, heartbeat(5, 4)));
        struct raft_entry entry = {0};
        struct raft_message answer = {
            .type = RAFT_MSG_READ_INDEX_RESP, .term = 5, .entries = &entry, .n_entries = 1};
        assert_false(promises(&f, answer));
        assert_false(raft_doubt_refilling(f.raft)); /* the answer to another question */
        entry.data = f.question;
        assert_false(promises(&f, answer));
        assert_false(promises(&f, append(5, 2, 4)));
        assert_true(promises(&f, append(7, 2, 4)));
        tick(&f, 1);
        assert_int_equal(raft_doubt(f.raft), RAFT_DOUBT_LOST);
        entry = (struct raft_entry){.index = 5, .term = 7};
        struct raft_message rest = append(7, 2, 4);
        rest.entries = &entry;
        rest.n_entries = 1;
        rest.commit = 5;
        assert_true(promises(&f, rest));
        tick(&f, 1);
        if (voters == 5) { /* it outwaits a candidate that may hold its forgotten vote */
            assert_int_equal(raft_doubt(f.raft), RAFT_DOUBT_LOST);
            tick(&f, 3 * ELECTION_TICKS - 2);
        }
        assert_int_equal(f.stored_vote, SELF);
        stop(&f);
    }
}

static void an_unproven_member_votes_for_the_longest_log_or_after_a_wait(void **state)
{
    (void)state;
    struct fixture f = start(RAFT_DOUBT_UNPROVEN, 2, 3);
    struct raft_message longer = vote(4, 2, 9, 0);
    longer.from = THIRD;
    assert_false(promises(&f, longer));
    assert_false(promises(&f, vote(3, 2, 4, 0)));
    assert_true(promises(&f, longer));
    /* After a restart it listens again, unless it has that log by then. */
    assert_int_equal(raft_doubt_of_vote(f.stored_vote), RAFT_DOUBT_UNPROVEN);
    struct raft_entry entry = {.index = 5, .term = 4};
    struct raft_message rest = append(4, 2, 4);
    rest.from = THIRD;
    rest.entries = &entry;
    rest.n_entries = 1;
    assert_true(promises(&f, rest));
    assert_int_equal(f.stored_vote, THIRD);
    stop(&f);

    f = start(RAFT_DOUBT_UNPROVEN, 2, 3);
    tick(&f, RAFT_UNPROVEN_TIMEOUTS * ELECTION_TICKS); /* time alone does not count */
    assert_false(promises(&f, vote(3, 2, 4, 0)));
    tick(&f, RAFT_UNPROVEN_TIMEOUTS * ELECTION_TICKS);
    assert_true(promises(&f, vote(3, 2, 4, 0)));
    stop(&f);
}

static void a_leader_that_may_lack_the_longest_log_starts_a_later_term(void **state)
{
    (void)state;
    struct fixture f = start(RAFT_DOUBT_UNPROVEN, 2, 3);
    struct raft_message longer = vote(4, 3, 59, 0);
    longer.from = THIRD;
    assert_false(promises(&f, longer));
    assert_false(promises(&f, vote(3, 2, 4, 0)));
    (void)promises(&f, heartbeat(3, 0));
    struct raft_status status;
    raft_status(f.raft, &status);
    assert_int_equal(status.hard_state.term, 4);
    assert_true(promises(&f, append(4, 2, 4)));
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
        cmocka_unit_test(an_unproven_member_votes_for_the_longest_log_or_after_a_wait),
        cmocka_unit_test(a_leader_that_may_lack_the_longest_log_starts_a_later_term),
        cmocka_unit_test(a_heartbeat_does_not_commit_the_tail_of_an_older_copy),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
