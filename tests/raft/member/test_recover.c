/* test_recover.c - starts from damaged, missing and copied logs, and forced starts. */
#include "tests/raft/member/rig.h"

#include <stdlib.h>
#include <string.h>

#include "wal/evidence.h"
#include "wal/note.h"

static struct wal_config log_config(struct rig *r)
{
    return (struct wal_config){
        .vfs = r->f.disk, .dir = LOG_DIR, .segment_bytes = WAL_SEGMENT_BYTES_MIN};
}

struct search {
    const char *suffix;
    unsigned n;
    char *path; /* of the last one; owned */
};

static void match_name(void *arg, const char *name)
{
    struct search *s = arg;
    size_t n = strlen(s->suffix);
    if (strlen(name) >= n && strcmp(name + strlen(name) - n, s->suffix) == 0) {
        s->n++;
        free(s->path);
        s->path = xasprintf(LOG_DIR "/%s", name);
    }
}

static struct search find_files(struct rig *r, const char *suffix)
{
    struct search s = {.suffix = suffix};
    assert_int_equal(r->f.disk->ops->list(r->f.disk, LOG_DIR, match_name, &s, NULL), OK);
    return s;
}

static unsigned n_files(struct rig *r, const char *suffix)
{
    struct search s = find_files(r, suffix);
    free(s.path);
    return s.n;
}

/* Closes the member, and flips a bit of the entry with this key. */
static void damage(struct rig *r, const char *key)
{
    struct bytes file = {0};
    rig_close(r);
    char *path = find_files(r, ".seg").path;
    assert_int_equal(vfs_read_file(r->f.disk, path, 1u << 24, &file, NULL), OK);
    const uint8_t *at = memmem(file.data, file.len, key, strlen(key));
    assert_non_null(at);
    assert_int_equal(vfs_mem_flip(r->f.disk, path, 8 * (uint64_t)(at - file.data)), OK);
    bytes_deinit(&file);
    free(path);
}

static void put_key(struct rig *r, const char *key)
{
    assert_answer(rig_propose(r, (struct proposal){.key = key}), OK);
}

/* The store holds the first key of five. Returns that entry's index. */
static uint64_t fill(struct rig *r)
{
    put_key(r, "key-0");
    rig_flush(r);
    put_key(r, "key-1");
    put_key(r, "key-2");
    put_key(r, "key-3");
    put_key(r, "key-4");
    return rig_raft(r).last_index - 4;
}

static void assert_refused(struct rig *r, enum err e, const char *text)
{
    struct err_ctx ec = {{0}};
    if (rig_try_open(r, &ec) != e || strstr(ec.text, text) == NULL) {
        fail_msg("\"%s\" instead of \"%s\"", ec.text, text);
    }
}

static void restart(struct rig *r)
{
    rig_close(r);
    rig_forget(r);
    rig_open(r);
}

/* Replaces the log by `n` puts of one term. */
static void forge_log(struct rig *r, uint64_t first, uint64_t n, uint64_t term)
{
    const struct wal_config wc = log_config(r);
    struct wal *w = NULL;
    rig_close(r);
    remove_log(&r->f);
    assert_int_equal(wal_create(&wc, (struct wal_identity){CLUSTER, MEMBER}, first, &w, NULL), OK);
    for (uint64_t i = 0; i < n; i++) {
        struct wal_entry e = {first + i, term,
                              .data = proposal_encode(&(struct proposal){.key = "k"}, 1)};
        assert_int_equal(
            wal_append(w, &(struct wal_batch){true, {.term = term}, .entries = &e, .n_entries = 1},
                       NULL, NULL),
            OK);
        buf_unref(&e.data);
    }
    wal_close(&w);
}

/* --- sound logs --- */

static void a_start_keeps_old_entries_only_for_other_members(void **state)
{
    static const struct {
        size_t n;
        uint64_t asked, kept;
    } rows[] = {{1, 3, 0}, {2, 3, 3}, {2, 0, 0}, {2, 99, 6}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct rig *r = rig_leader(state, rows[i].n);
        uint64_t stored = fill(r);
        r->catch_up_entries = rows[i].asked;
        rig_close(r);
        assert_int_equal(rig_try_open(r, NULL), OK);
        assert_int_equal(rig_raft(r).first_index, stored + 1 - rows[i].kept);
        assert_int_equal(rig_raft(r).last_index, stored + 4);
        assert_int_equal(rig_raft(r).hard_state.vote, MEMBER);
        assert_int_equal(r->m->catch_up.log_end, stored + 4);
        assert_int_equal(r->m->catch_up.rewritten_to, 0);
        assert_int_equal(r->m->n_positions, 1);
    }
}

static void a_start_knows_which_entries_the_files_hold_twice(void **state)
{
    struct rig *r = rig_leader(state, 2);
    r->peers[1].stuck = true;
    rig_put(r, 1);
    uint64_t last = rig_raft(r).last_index;
    r->leader = &r->peers[1];
    r->last_index = last - 1;
    r->last_term = 2;
    r->term = 3;
    rig_append(r, RAFT_ENTRY_NORMAL, NULL);
    rig_append(r, RAFT_ENTRY_NORMAL, NULL);
    restart(r);
    assert_int_equal(r->m->catch_up.rewritten_to, last);
    assert_int_equal(raft_term_of(r->m->raft, last), 3);
}

static void a_log_may_begin_anywhere_up_to_the_end_of_the_store(void **state)
{
    for (uint64_t overlap = 0; overlap <= 2; overlap++) {
        struct rig *r = rig_follower(state, 3);
        engine_set_witness(r->m->engine, 0, 0, 0); /* the forged log has another chain */
        rig_flush(r);
        uint64_t stored = rig_raft(r).applied;
        forge_log(r, stored + 1 - overlap, 4, 2);
        rig_open(r);
        assert_int_equal(rig_raft(r).first_index, overlap == 2 ? stored : stored + 1);
        assert_int_equal(raft_term_of(r->m->raft, stored), 2);
        assert_int_equal(rig_raft(r).last_index, stored + 4 - overlap);
        assert_int_equal(rig_logged(r, "self-healing"), 0);
    }
}

/* --- damaged logs --- */

static void a_damaged_log_keeps_what_is_readable_and_remembers_its_end(void **state)
{
    static const struct {
        const char *key;
        uint64_t catch_up_entries, n_kept;
    } rows[] = {
        {"key-0", 99, 0}, {"key-1", 99, 0}, {"key-2", 99, 1}, {"key-3", 0, 2}, {"key-3", 1, 2}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct rig *r = rig_follower(state, 3);
        uint64_t stored = fill(r);
        r->catch_up_entries = rows[i].catch_up_entries;
        damage(r, rows[i].key);
        rig_open(r);
        assert_true(rig_repair_is(r, REPAIR_LOG, "set-aside"));
        assert_logged(r, "kept as data/wal/*.seg.damaged");
        assert_int_equal(rig_logged(r, "detail:;"), 0);
        for (int start = 0; start < 2; start++) {
            assert_int_equal(rig_raft(r).last_index, stored + rows[i].n_kept);
            assert_int_equal(rig_raft(r).applied, stored + rows[i].n_kept);
            assert_int_equal(r->m->suspect.loss.index, stored + 4);
            assert_int_equal(raft_doubt(r->m->raft), RAFT_DOUBT_NONE);
            assert_true(suspect_incomplete(r->m));
            restart(r);
            assert_true(rig_repair_is(r, REPAIR_LOG, "fetch"));
        }
        rig_follow(r, 1);
        assert_true(rig_repair_is(r, REPAIR_LOG, NULL));
        assert_true(r->f.ready);
        restart(r);
        assert_int_equal(n_files(r, "LOSS"), 0);

        rig_follow(r, 1);
        put_key(r, "later");
        put_key(r, "last");
        damage(r, "later");
        rig_open(r);
        assert_int_equal(n_files(r, WAL_DAMAGED_SUFFIX), 1); /* only the latest evidence stays */
    }
}

static void a_loss_is_forgotten_when_the_log_reaches_it(void **state)
{
    static const struct {
        int index, term; /* beyond the log's end */
        bool stands;
    } rows[] = {{0, 0, false}, {1, 0, true}, {-1, 1, true}, {9, -1, false}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct rig *r = rig_follower(state, 3);
        const struct wal_config wc = log_config(r);
        const struct wal_end end = {.index = r->last_index + (uint64_t)rows[i].index,
                                    .term = r->term + (uint64_t)rows[i].term};
        assert_int_equal(wal_loss_write(&wc, &end, NULL), OK);
        restart(r);
        assert_int_equal(n_files(r, "LOSS"), rows[i].stands);
        assert_int_equal(rig_raft(r).suspect, rows[i].stands);
    }
}

static void a_sound_log_that_does_not_fit_the_store_is_kept(void **state)
{
    static const struct {
        uint64_t first, n, term; /* the store ends with entry 7 of term 2 */
        enum raft_doubt doubt;
    } rows[] = {{1, 6, 2, RAFT_DOUBT_LOST},
                {1, 9, 2, RAFT_DOUBT_LOST},
                {9, 0, 2, RAFT_DOUBT_LOST},
                {9, 2, 1, RAFT_DOUBT_LOST},
                {9, 2, 2, RAFT_DOUBT_NONE}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct rig *r = rig_follower(state, 3);
        assert_int_equal(fill(r), 7);
        forge_log(r, rows[i].first, rows[i].n, rows[i].term);
        rig_open(r);
        assert_int_equal(raft_doubt(r->m->raft), rows[i].doubt);
        assert_int_equal(rig_raft(r).last_index, 7);
        assert_logged(r, "*.seg.kept, and the log continues behind entry 7}");
        assert_int_equal(n_files(r, WAL_DAMAGED_SUFFIX), 0);
    }
}

static void lose_store(struct rig *r)
{
    rig_close(r);
    r->f.store.inner->ops->close(&r->f.store.inner);
    r->f.store.inner = backend_mem_create();
    r->has_peers = true;
}

static void a_second_repair_keeps_the_evidence_and_the_end_of_the_first(void **state)
{
    struct rig *r = rig_follower(state, 3);
    uint64_t stored = fill(r);
    damage(r, "key-3");
    rig_open(r);
    lose_store(r);
    restart(r);
    assert_int_equal(r->m->suspect.loss.index, stored + 4);
    assert_logged(r, "*.seg.damaged, and the log continues behind entry 0}");
    assert_int_equal(n_files(r, WAL_DAMAGED_SUFFIX), 2);
}

static void the_end_of_a_damaged_log_counts_unless_an_earlier_note_is_unreadable(void **state)
{
    for (int unreadable = 0; unreadable <= 1; unreadable++) {
        struct rig *r = rig_follower(state, 3);
        fill(r);
        rig_flush(r);
        damage(r, "key-2");
        if (unreadable) {
            assert_int_equal(vfs_write_file(r->f.disk, LOG_DIR "/LOSS", slice_str("?"), NULL), OK);
        }
        rig_open(r);
        assert_int_equal(raft_doubt(r->m->raft), unreadable ? RAFT_DOUBT_LOST : RAFT_DOUBT_NONE);
        assert_int_equal(r->m->suspect.log_replaced, unreadable);
    }
}

static void readable_entries_may_begin_a_new_term_or_the_whole_log(void **state)
{
    for (int stored = 0; stored <= 1; stored++) {
        struct rig *r = rig_follower(state, 3);
        r->has_peers = true;
        if (stored) {
            rig_flush(r);
        }
        rig_follow(r, 2);
        put_key(r, "key-0");
        put_key(r, "key-1");
        damage(r, "key-0");
        rig_open(r);
        assert_int_equal(rig_raft(r).last_index, r->last_index - 2);
    }
}

static void a_log_that_cannot_be_repaired_names_the_next_step(void **state)
{
    struct rig *r = rig_leader(state, 1);
    rig_change(r, MEMBER_ADD_LEARNER, 1);
    fill(r);
    damage(r, "key-3");
    assert_refused(r, ERR_CORRUPT, "start once with --force-new-cluster");
    r->f.force_new_cluster = true;
    rig_open(r);
    assert_int_equal(engine_revision(r->m->engine), 4);
    assert_true(r->f.ready);
    assert_int_equal(n_files(r, "LOSS"), 0);

    r = rig_follower(state, 3);
    fill(r);
    damage(r, "key-3");
    r->self_heal = false;
    assert_refused(r, ERR_CORRUPT, "; start with --self-heal");
    remove_log(&r->f);
    r->f.member_id = MEMBER_ID(4);
    assert_refused(r, ERR_CORRUPT, "the log is lost; the store does not list this member");

    r = rig_follower(state, 3);
    rig_close(r);
    char *path = find_files(r, ".seg").path;
    assert_int_equal(r->f.disk->ops->unlink(r->f.disk, path, NULL), OK);
    free(path);
    assert_refused(r, ERR_CORRUPT, "are missing: the log is lost; nothing is readable");
    r->has_peers = true;
    rig_open(r);
    assert_int_equal(rig_raft(r).last_index, 0);
    assert_true(rig_repair_is(r, REPAIR_LOG, "wait-for-quorum"));
}

static void no_failed_call_hides_a_loss(void **state)
{
    bool is_whole = false;
    for (uint64_t n = 1; !is_whole; n++) {
        struct rig *r = rig_create(state, 2);
        struct err_ctx ec = {{0}};
        rig_open(r);
        rig_elect(r);
        fill(r);
        damage(r, "key-3");
        fixture_set_fault(
            &r->f, &(struct vfs_fault_plan){.fail_at = n, .writes_only = true, .with = ERR_IO});
        enum err e = rig_try_open(r, &ec);
        is_whole = vfs_fault_calls(r->f.fault) < n;
        assert_true(e == OK || (e == ERR_IO && !is_whole));
        rig_close(r);
        fixture_clear_fault(&r->f);
        rig_open(r);
        assert_true(suspect_incomplete(r->m));
    }
}

/* --- doubts --- */

static void a_member_says_whose_log_keeps_it_from_voting(void **state)
{
    struct rig *r = rig_follower(state, 3);
    rig_flush(r);
    restart(r);
    for (unsigned i = 0; i < 5 * ELECTION / TICK; i++) {
        struct raft_message *position = rig_message(r, 2, RAFT_MSG_PRE_VOTE, 0);
        position->reject_hint = RAFT_HINT_POSITION;
        position->log_term = position->term;
        position->index = 99;
        rig_deliver(r, position);
        rig_run(r, TICK);
        assert_int_equal(rig_raft(r).role, RAFT_FOLLOWER);
    }
    assert_logged(r, "member-ahead:");
    assert_true(rig_repair_is(r, REPAIR_DIRECTORY, NULL));
    rig_link(r, 2, LINK_NEWS_GONE);
    rig_run(r, TICK);
    assert_int_equal(rig_raft(r).role, RAFT_PRE_CANDIDATE);
}

static void a_slow_start_is_not_reported_as_a_wait(void **state)
{
    struct rig *r = rig_create(state, 3);
    r->doubt_if_empty = RAFT_DOUBT_LOST;
    assert_int_equal(rig_try_open(r, NULL), OK);
    rig_jump(r, 5 * ELECTION);
    assert_after(r, 3 * ELECTION, rig_repair_is(r, REPAIR_DIRECTORY, "wait-for-quorum"));
}

static void a_new_member_is_reported_only_if_it_finds_no_leader(void **state)
{
    struct rig *r = rig_create(state, 3);
    r->doubt_if_empty = RAFT_DOUBT_LOST;
    r->self_heal = false;
    r->peers[2].linked_since_ms = 0;
    rig_open(r);
    assert_after(r, 3 * ELECTION, rig_repair_is(r, REPAIR_DIRECTORY, "wait-for-quorum"));
    assert_logged(r, "`pintle recover`");
    assert_logged(r, "connected), ");
    assert_logged(r, "absent).");
    r->peers[1].linked_since_ms = 0;
    rig_run(r, 20 * ELECTION);
    assert_logged(r, "absent), ");
    assert_int_equal(raft_doubt(r->m->raft), RAFT_DOUBT_LOST);
}

static void a_new_member_is_reported_if_its_leader_commits_nothing(void **state)
{
    struct rig *r = rig_create(state, 3);
    r->doubt_if_empty = RAFT_DOUBT_LOST;
    rig_open(r);
    struct raft_status s = rig_raft(r);
    struct raft_message *first = rig_message(r, 1, RAFT_MSG_APP, 1);
    first->term = 5;
    first->index = first->commit = s.last_index;
    first->log_term = s.last_term;
    first->entries[0] = (struct raft_entry){.index = s.last_index + 1, .term = 5};
    rig_deliver(r, first);
    for (uint64_t ms = 0; ms < 4 * ELECTION; ms += TICK) {
        rig_deliver(r, rig_message(r, 1, RAFT_MSG_HEARTBEAT, 0));
        rig_run(r, TICK);
    }
    assert_int_not_equal(rig_raft(r).leader, RAFT_NONE);
    assert_true(rig_repair_is(r, REPAIR_DIRECTORY, "wait-for-quorum"));
}

/* The second of two voters begins as a full member. At its next start, no peer may answer. */
static void a_blank_log_keeps_the_decision_of_its_first_start(void **state)
{
    for (unsigned has_run = 0; has_run < 2; has_run++) {
        struct rig *r = rig_create(state, 2);
        r->joining = true;
        r->doubt_if_empty = RAFT_DOUBT_NONE;
        rig_open(r);
        struct raft_message *heartbeat = rig_message(r, 1, RAFT_MSG_HEARTBEAT, 0);
        heartbeat->term = 5;
        rig_deliver(r, heartbeat);
        rig_close(r);
        r->doubt_if_empty = RAFT_DOUBT_LOST;
        r->has_run = has_run;
        rig_open(r);
        assert_int_equal(raft_doubt(r->m->raft), has_run ? RAFT_DOUBT_LOST : RAFT_DOUBT_NONE);
    }
}

static void an_empty_log_takes_the_doubt_that_the_peers_suggest(void **state)
{
    static const struct {
        size_t n;
        bool joining;
        enum raft_doubt doubt;
    } rows[] = {
        {1, false, RAFT_DOUBT_NONE}, {3, false, RAFT_DOUBT_LOST}, {3, true, RAFT_DOUBT_LOST}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct rig *r = rig_create(state, rows[i].n);
        r->joining = rows[i].joining;
        r->doubt_if_empty = RAFT_DOUBT_LOST;
        r->f.force_new_cluster = true; /* it means nothing without a log */
        rig_open(r);
        assert_int_equal(raft_doubt(r->m->raft), rows[i].doubt);
    }
}

static void a_damaged_note_of_a_loss_means_that_anything_may_be_lost(void **state)
{
    struct rig *r = rig_follower(state, 3);
    rig_flush(r);
    assert_int_equal(vfs_write_file(r->f.disk, LOG_DIR "/LOSS", slice_str("?"), NULL), OK);
    restart(r);
    assert_true(rig_repair_is(r, REPAIR_DIRECTORY, "wait-for-quorum"));
    r->leader = &r->peers[1];
    assert_after(r, TICK, rig_repair_is(r, REPAIR_DIRECTORY, "fetch"));
    rig_follow(r, 1);
    assert_true(r->f.ready);
}

static void contradict(struct rig *r, size_t i)
{
    struct raft_message *heartbeat = rig_message(r, i, RAFT_MSG_HEARTBEAT, 0);
    heartbeat->term++;
    heartbeat->commit = 99;
    rig_deliver(r, heartbeat);
}

static void a_member_that_cannot_heal_stops_once_its_doubt_is_durable(void **state)
{
    static const struct {
        size_t n;
        const char *text;
    } rows[] = {{1, "committed writes that its cluster lacks"}, {3, SUSPECT_HEALING_OFF}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct rig *r = rig_leader(state, rows[i].n);
        rig_flush(r);
        r->self_heal = r->m->cfg.self_heal = false;
        r->log_hangs = true;
        contradict(r, 1);
        rig_settle(r);
        assert_false(fixture_has_failed(&r->f));
        r->log_hangs = false;
        rig_run(r, 2 * TICK);
        assert_int_equal(r->f.n_failed, 1);
        assert_non_null(strstr(r->f.failed_text, rows[i].text));
        rig_close(r);
        assert_refused(r, ERR_INVALID, rows[i].text);

        r->f.force_new_cluster = true;
        rig_open(r);
        contradict(r, 1);
        assert_answer(rig_put(r, 1), OK);
    }
}

static void requests_for_votes_carry_hints_for_members_in_doubt(void **state)
{
    for (size_t n = 2; n <= 3; n++) {
        struct rig *r = rig_follower(state, n);
        rig_publish(r, 1);
        rig_flush(r);
        if (n == 2) {
            restart(r);
        }
        rig_elect(r);
        unsigned hint = n == 2 ? RAFT_HINT_PAIR : 0;
        assert_int_equal(r->peers[n - 1].last[RAFT_MSG_PRE_VOTE]->reject_hint, hint);
        assert_int_equal(r->peers[n - 1].last[RAFT_MSG_VOTE]->reject_hint, hint);
    }
}

/* --- forced starts --- */

/* Returns how many entries the start has written. */
static uint64_t force(struct rig *r)
{
    uint64_t last = rig_raft(r).last_index;
    r->f.force_new_cluster = true;
    restart(r);
    const struct raft_conf_state *conf = raft_conf(r->m->raft);
    assert_int_equal(conf->voters.n + conf->learners.n, 1);
    assert_answer(rig_put(r, 1), OK);
    assert_logged(r, "forcing restart member");
    assert_logged(r, "history named");
    return r->m->force.last_index - last;
}

static bool is_renamed(struct rig *r)
{
    return history_is_forced(engine_history_name(r->m->engine).name);
}

static void a_forced_start_takes_the_whole_log_for_committed(void **state)
{
    enum { STORED, COMMITTED, LOGGED };
    static const struct {
        size_t n, target;
        enum member_change_kind kind;
        int stage;
        uint64_t n_written;
        bool renames;
    } rows[] = {
        {2, 2, MEMBER_ADD, LOGGED, 2, true},         {2, 2, MEMBER_ADD_LEARNER, COMMITTED, 2, true},
        {2, 2, MEMBER_ADD_LEARNER, STORED, 2, true}, {3, 1, MEMBER_REMOVE, LOGGED, 1, true},
        {2, 1, MEMBER_REMOVE, LOGGED, 0, true},      {2, 1, MEMBER_REMOVE, COMMITTED, 0, false},
        {1, 0, MEMBER_REMOVE, COMMITTED, 0, false},  {1, 1, MEMBER_UPDATE, COMMITTED, 0, false},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct rig *r = rig_leader(state, rows[i].n);
        r->peers[1].stuck = r->peers[2].stuck = rows[i].stage == LOGGED;
        rig_change(r, rows[i].kind, rows[i].target);
        if (rows[i].stage == STORED) {
            rig_flush(r);
        }
        assert_int_equal(force(r), rows[i].n_written);
        assert_int_equal(is_renamed(r), rows[i].renames);
        assert_int_equal(n_files(r, "FORCING"), rows[i].renames);
        const struct history history = engine_history_name(r->m->engine);
        r->f.force_new_cluster = false;
        restart(r);
        assert_int_equal(engine_history_name(r->m->engine).name, history.name);
        assert_int_equal(engine_history_name(r->m->engine).origin, history.origin);
        rig_flush(r);
        restart(r);
        assert_int_equal(n_files(r, "FORCING"), 0);
    }
}

static void a_learner_or_a_member_that_is_not_listed_yet_can_be_forced(void **state)
{
    for (int listed = 0; listed <= 1; listed++) {
        struct rig *r = rig_create(state, 2);
        r->joining = true;
        rig_open(r);
        rig_follow(r, 1);
        rig_change(r, MEMBER_ADD, 1);
        if (listed) {
            rig_change(r, MEMBER_ADD_LEARNER, 0);
        }
        assert_int_equal(force(r), 2);
        rig_link(r, 1, LINK_NEWS_REMOVED);
        assert_int_equal(r->f.n_removed, 0);
    }
}

static void a_removed_member_cannot_be_forced(void **state)
{
    for (int stored = 0; stored <= 1; stored++) {
        struct rig *r = rig_follower(state, 2);
        rig_change(r, MEMBER_REMOVE, 0);
        if (stored) {
            rig_flush(r);
        }
        rig_close(r);
        r->f.force_new_cluster = true;
        assert_refused(r, ERR_INVALID, "cannot bring back a member that was removed");
    }
}

static void a_forced_founder_lets_its_first_election_name_the_history(void **state)
{
    struct rig *r = rig_create(state, 3);
    rig_open(r);
    assert_int_equal(force(r), 2);
    assert_false(is_renamed(r));
    assert_int_equal(n_files(r, "FORCING"), 0);
}

static void an_interrupted_forced_start_is_finished_if_it_reached_the_log(void **state)
{
    for (unsigned reached = 0; reached <= 1; reached++) {
        struct rig *r = rig_leader(state, 2);
        const uint64_t note[4] = {rig_raft(r).last_index + !reached};
        assert_int_equal(wal_note_write(r->f.disk, LOG_DIR, "FORCING", note, ARRAY_LEN(note), NULL),
                         OK);
        restart(r);
        assert_int_equal(rig_logged(r, "finishing an interrupted start"), reached);
        assert_int_equal(is_renamed(r), reached);
        assert_int_equal(n_files(r, "FORCING"), reached);
        assert_int_equal(rig_raft(r).first_index, reached ? 4 : 1); /* entry 3 has the old name */
    }
}

static void a_forced_member_ignores_its_old_cluster_until_it_is_alone(void **state)
{
    struct rig *r = rig_leader(state, 2);
    rig_close(r);
    r->f.force_new_cluster = true;
    assert_int_equal(rig_try_open(r, NULL), OK);
    struct raft_message heartbeat = {RAFT_MSG_HEARTBEAT, .from = MEMBER_ID(1)};
    r->m->budgets.tail_bytes = 1; /* one entry for each commit */
    while (rig_raft(r).applied < r->m->force.last_index) {
        assert_false(history_admits(r->m, &heartbeat));
        rig_flush(r);
        rig_settle(r);
        assert_int_equal(rig_raft(r).first_index > 3,
                         rig_raft(r).applied >= 3); /* entry 3 has the old name */
    }
    assert_true(history_admits(r->m, &heartbeat));
}

static void a_forced_start_ignores_changes_that_were_refused(void **state)
{
    struct rig *r = rig_follower(state, 2);
    rig_append(r, RAFT_ENTRY_CONF_CHANGE,
               change_entry(RAFT_CONF_ADD_NODE, MEMBER_ID(3), 0, slice_str("?")));
    rig_flush(r);
    rig_append(r, RAFT_ENTRY_CONF_CHANGE,
               change_entry(RAFT_CONF_ADD_NODE, RAFT_NONE, 0, slice_str("")));
    rig_change(r, MEMBER_REMOVE, 1);
    rig_append(r, RAFT_ENTRY_CONF_CHANGE,
               change_entry(RAFT_CONF_REMOVE_NODE, MEMBER, 0, slice_str("")));
    assert_int_equal(force(r), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(a_start_keeps_old_entries_only_for_other_members),
        RIG_TEST(a_start_knows_which_entries_the_files_hold_twice),
        RIG_TEST(a_log_may_begin_anywhere_up_to_the_end_of_the_store),
        RIG_TEST(a_damaged_log_keeps_what_is_readable_and_remembers_its_end),
        RIG_TEST(a_loss_is_forgotten_when_the_log_reaches_it),
        RIG_TEST(a_sound_log_that_does_not_fit_the_store_is_kept),
        RIG_TEST(a_second_repair_keeps_the_evidence_and_the_end_of_the_first),
        RIG_TEST(the_end_of_a_damaged_log_counts_unless_an_earlier_note_is_unreadable),
        RIG_TEST(readable_entries_may_begin_a_new_term_or_the_whole_log),
        RIG_TEST(a_log_that_cannot_be_repaired_names_the_next_step),
        RIG_TEST(no_failed_call_hides_a_loss),
        RIG_TEST(a_member_says_whose_log_keeps_it_from_voting),
        RIG_TEST(a_slow_start_is_not_reported_as_a_wait),
        RIG_TEST(a_new_member_is_reported_only_if_it_finds_no_leader),
        RIG_TEST(a_new_member_is_reported_if_its_leader_commits_nothing),
        RIG_TEST(a_blank_log_keeps_the_decision_of_its_first_start),
        RIG_TEST(an_empty_log_takes_the_doubt_that_the_peers_suggest),
        RIG_TEST(a_damaged_note_of_a_loss_means_that_anything_may_be_lost),
        RIG_TEST(a_member_that_cannot_heal_stops_once_its_doubt_is_durable),
        RIG_TEST(requests_for_votes_carry_hints_for_members_in_doubt),
        RIG_TEST(a_forced_start_takes_the_whole_log_for_committed),
        RIG_TEST(a_learner_or_a_member_that_is_not_listed_yet_can_be_forced),
        RIG_TEST(a_removed_member_cannot_be_forced),
        RIG_TEST(a_forced_founder_lets_its_first_election_name_the_history),
        RIG_TEST(an_interrupted_forced_start_is_finished_if_it_reached_the_log),
        RIG_TEST(a_forced_member_ignores_its_old_cluster_until_it_is_alone),
        RIG_TEST(a_forced_start_ignores_changes_that_were_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
