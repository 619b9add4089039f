/* rig.h - one real member among scripted peers, on a simulated clock.
 *
 * What        The peers, the log and the links answer in no time, and ticks fall on multiples of
 *             TICK, so a test can name the millisecond at which something must happen. The rig
 *             records the member's messages, log lines, metrics and repairs.
 * Callers     the tests of this folder. For several real members, see group.h.
 * Thread      the test's own.
 */
#ifndef TESTS_RAFT_MEMBER_RIG_H
#define TESTS_RAFT_MEMBER_RIG_H

#include "tests/raft/member/fixture.h"

#include "base/assert.h"
#include "base/mem.h"
#include "raft/core/positions.h"
#include "raft/member/internal.h"

/* The server's default times, in milliseconds. */
enum { TICK = 100, ELECTION = 1000, REQUEST_TIMEOUT = 7000 };
enum { RIG_PEERS = 5, RIG_MESSAGE_TYPES = RAFT_MSG_FORGET_LEADER + 1 };

/* The member with MEMBER_ID(i), as a test plays it. */
struct rig_peer {
    bool silent; /* it sends nothing */
    bool stuck;  /* only heartbeats and their answers pass */
    bool grants_votes;
    struct raft_report report;
    struct raft_stamp stamp;
    uint64_t troubles;
    uint64_t linked_since_ms;
    enum link_news check; /* the result of each check of its link */
    bool holds_checks;
    enum peer_proposals proposals;

    /* What it has got since rig_forget. */
    unsigned n_checks;
    unsigned n_got[RIG_MESSAGE_TYPES];
    struct raft_message *last[RIG_MESSAGE_TYPES]; /* owned */
};

struct rig {
    struct fixture f;
    struct member *m;
    struct rig_peer peers[RIG_PEERS];

    /* These go into the member's configuration at each open. */
    bool self_heal, joining, has_peers, has_run;
    enum raft_doubt doubt_if_empty;
    uint64_t catch_up_entries, memory_bytes, compaction_pause_ms;
    uint32_t max_learners;

    bool log_hangs;
    bool stops_at_pause;        /* rig_settle leaves a paused job for the next call */
    struct backend_stats sizes; /* the store claims these unless they are 0 */
    const char *version;        /* the lowest of the peers; NULL: they do not answer */
    bool version_is_partial;

    /* The peer that leads, if any, and the end of its log. */
    struct rig_peer *leader;
    uint64_t term, last_index, last_term;

    /* What the member has asked for since rig_forget. */
    struct rig_calls {
        unsigned n_kicks, n_urgent_kicks, n_retries, n_versions, n_members_changed;
        unsigned n_leader_changed, n_errands, n_releases;
        uint64_t released;
        int64_t restored;
    } calls;
    struct member_op *store_op; /* waits for rig_serve */
    struct wal *wal;
    struct wal_hard_state synced;

    /* Private. */
    struct member_transport transport;
    struct backend_mem_disk *snapshots;
    struct store_place place;
    const struct vfs_ops *disk_ops; /* a test may replace those of the disk */

    struct bytes requests, asks, lines;
    bool has_news;
    int log_fd;
    off_t log_offset;
    struct logger *log;
    struct repairs *repairs;
};

/* --- life. A new rig replaces the one in cmocka's `state`. --- */

#define RIG_TEST(test) cmocka_unit_test_teardown(test, rig_destroy)
struct rig *rig_create(void **state, size_t n_founders); /* the member is not open yet */
int rig_destroy(void **state);
/* A member that has led, or has followed peer 1, for ten seconds. All records are empty. */
struct rig *rig_leader(void **state, size_t n_founders);
struct rig *rig_follower(void **state, size_t n_founders);

enum err rig_try_open(struct rig *r, struct err_ctx *ec); /* takes no turn */
void rig_open(struct rig *r);
void rig_close(struct rig *r); /* the store loses what was not flushed */
void rig_elect(struct rig *r);
void rig_follow(struct rig *r, size_t i); /* peer `i` leads the next term */

/* --- time --- */

uint64_t rig_now(struct rig *r);
void rig_settle(struct rig *r); /* takes turns until nothing is left to do; no time passes */
void rig_run(struct rig *r, uint64_t ms);
void rig_jump(struct rig *r, uint64_t ms); /* the member stands still meanwhile */
/* One step that stops just before and at `due_ms`. Returns false when that is long past. */
bool rig_approach(struct rig *r, uint64_t due_ms);

/* The condition first holds after exactly `ms` of simulated time. */
#define assert_after(r, ms, condition)                                                             \
    do {                                                                                           \
        uint64_t since_ms_ = rig_now(r);                                                           \
        uint64_t wait_ms_ = (uint64_t)(ms);                                                        \
        while (!(condition) && rig_approach(r, since_ms_ + wait_ms_)) {                            \
        }                                                                                          \
        assert_int_equal(rig_now(r) - since_ms_, wait_ms_);                                        \
    } while (0)

/* --- events. Each function that delivers something also settles. --- */

/* A message of peer `i` in the member's term. */
struct raft_message *rig_message(struct rig *r, size_t i, enum raft_message_type type,
                                 size_t n_entries);
void rig_deliver(struct rig *r, struct raft_message *message);
void rig_link(struct rig *r, size_t i, enum link_news news);
/* The leading peer commits an entry. `data` is taken. */
void rig_append(struct rig *r, enum raft_entry_type type, struct buf *data);
void rig_flush(struct rig *r);
void rig_serve(struct rig *r);
/* Peer 1 sends a copy of the member's own store as its snapshot. */
struct ask *rig_snapshot(struct rig *r, uint64_t index, uint64_t term);
/* The same, staged but not yet submitted. */
struct member_op rig_snapshot_op(struct rig *r, uint64_t index, uint64_t term);

/* Fields of InternalRaftRequest. */
enum { REQUEST_ALARM = 10, REQUEST_VERSION = 1300, REQUEST_DOWNGRADE = 1302 };
/* Any request. Element i of either array is its field i + 1. */
struct request {
    uint32_t field;
    const char *texts[5];
    uint64_t numbers[5];
};
enum { ALARM_RAISE = 1, ALARM_DISARM = 2, ALARM_NOSPACE = 1, ALARM_CORRUPT = 2 };

/* The rig owns the asks. */
struct ask *rig_ask(struct rig *r, struct member_op op);
struct member_op rig_proposal(struct rig *r, struct proposal p);
struct ask *rig_propose(struct rig *r, struct proposal p);
struct ask *rig_put(struct rig *r, size_t value_bytes);
struct ask *rig_read(struct rig *r);
struct ask *rig_request(struct rig *r, struct request request);
struct ask *rig_alarm(struct rig *r, uint64_t action, uint64_t id, uint64_t type);
struct ask *rig_change(struct rig *r, enum member_change_kind kind, size_t i);
void rig_publish(struct rig *r, size_t i); /* peer `i` gets a name and a client URL */

/* --- records --- */

void rig_forget(struct rig *r);
struct raft_status rig_raft(struct rig *r);
struct raft_peer rig_progress(struct rig *r, size_t i);
const char *rig_answer(const struct ask *a); /* the error's text, or "waiting" */
#define assert_answer(ask, e) assert_string_equal(rig_answer(ask), err_text(e))
/* How often `text` occurs in the log. The JSON has lost its quotes: "alarm raised,from:a1}". */
unsigned rig_logged(struct rig *r, const char *text);
bool rig_logged_once(struct rig *r, const char *text); /* prints the log if not */
#define assert_logged(r, text) assert_true(rig_logged_once(r, text))
/* The value of a series, whose labels have no quotes either; -1 if there is none. */
int64_t rig_metric(struct rig *r, const char *series);
/* Whether the repair of `subject` is at `step`. NULL stands for no repair. */
bool rig_repair_is(struct rig *r, enum repair_subject subject, const char *step);

#endif
