/* test_disk.c - what a member does as its disk or its quota fills up. */
#include "tests/raft/member/rig.h"

#include <stdio.h>
#include <string.h>

#include "raft/member/compression.h"

#define MIB SPACE_MIB
#define RESERVE DATA_DIR "/" SPACE_RESERVE_NAME

/* The room of each disk, with the reserve file. A negative one cannot be measured. */
static int64_t store_room, log_room;

static int64_t reserve_bytes(struct vfs *v)
{
    struct vfs_stat st;
    return v->ops->stat(v, RESERVE, &st, NULL) == OK ? (int64_t)st.size : 0;
}

static enum err free_bytes(struct vfs *v, const char *path, uint64_t *out, struct err_ctx *ec)
{
    (void)ec;
    int64_t room = strcmp(path, LOG_DIR) == 0 ? log_room : store_room;
    *out = room > reserve_bytes(v) ? (uint64_t)(room - reserve_bytes(v)) : 0;
    return room < 0 ? ERR_IO : OK;
}

/* The member keeps no reserve file until the test clears no_sync. */
static struct rig *watched(struct rig *r)
{
    static struct vfs_ops ops;
    rig_flush(r);
    ops = *r->f.disk->ops;
    ops.free_bytes = free_bytes;
    r->f.disk->ops = &ops;
    r->m->cfg.reserve_dir = DATA_DIR;
    r->m->cfg.no_sync = true;
    r->sizes = (struct backend_stats){.file_bytes = MIB, .in_use_bytes = MIB};
    return r;
}

static void set_room(struct rig *r, int64_t bytes)
{
    store_room = log_room = bytes;
    member_store_watch(r->m);
    rig_settle(r);
}

static bool is_alarmed(struct rig *r)
{
    return engine_alarm_active(r->m->engine, ALARM_NOSPACE);
}

static void compact(struct rig *r)
{
    rig_propose(r, (struct proposal){PROPOSE_COMPACT, .number = engine_revision(r->m->engine)});
}

/* --- measuring --- */

static void the_fuller_disk_counts_and_one_without_a_figure_is_ample(void **state)
{
    static const struct {
        int64_t store, log, reusable;
        const char *step;
    } rows[] = {{20, 99, 0, "low"}, {-1, -1, 0, NULL}, {99, 20, 0, "low"},
                {20, 20, 30, NULL}, {3, 3, 0, "full"}, {INT64_MAX / MIB, INT64_MAX / MIB, 9, NULL}};
    struct rig *r = watched(rig_follower(state, 3));
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        store_room = rows[i].store * MIB;
        log_room = rows[i].log * MIB;
        r->sizes.file_bytes = (1 + rows[i].reusable) * MIB;
        member_store_watch(r->m);
        rig_run(r, 2 * TICK);
        assert_true(rig_repair_is(r, REPAIR_SPACE, rows[i].step));
        assert_int_equal(r->leader->last[RAFT_MSG_HEARTBEAT_RESP]->vote,
                         rows[i].step != NULL ? DISK_SHORT : 0);
    }
    assert_int_equal(rig_logged(r, "the disk has 20 MiB left"), 2);
    assert_int_equal(reserve_bytes(r->f.disk), 0);
}

static const struct backend_ops *gate_ops;
static int64_t reserve_at_commit;

static enum err watch_commit(struct backend *b, struct err_ctx *ec)
{
    struct rig *r = CONTAINER_OF(b, struct rig, f.store.base);
    reserve_at_commit = reserve_bytes(r->f.disk);
    assert_int_equal(atomic_load(&r->m->disk.commit_since_ms), rig_now(r));
    return gate_ops->commit(b, ec);
}

static int64_t flush_and_see_reserve(struct rig *r)
{
    static struct backend_ops ops;
    ops = *(gate_ops = r->f.store.base.ops);
    ops.commit = watch_commit;
    r->f.store.base.ops = &ops;
    rig_flush(r);
    r->f.store.base.ops = gate_ops;
    assert_int_equal(atomic_load(&r->m->disk.commit_since_ms), 0);
    return reserve_at_commit;
}

static void the_reserve_gives_what_a_commit_needs_and_grows_back(void **state)
{
    struct rig *r = watched(rig_follower(state, 3));
    r->m->cfg.no_sync = false;
    set_room(r, 6 * MIB);
    assert_int_equal(reserve_bytes(r->f.disk), 4 * MIB);
    rig_put(r, 1);
    assert_int_equal(flush_and_see_reserve(r), 3 * MIB);
    assert_int_equal(reserve_bytes(r->f.disk), 4 * MIB);
    compact(r);
    assert_int_equal(flush_and_see_reserve(r), 2 * MIB);
    rig_ask(r, (struct member_op){.kind = MEMBER_DEFRAG});
    rig_serve(r);
    assert_int_equal(reserve_bytes(r->f.disk), 3 * MIB);

    rig_put(r, 600000);
    rig_put(r, 600000);
    set_room(r, 3 * MIB);
    bool more = false;
    assert_int_equal(member_store_flush(r->m, true, &more), ERR_NO_SPACE);
    assert_true(more);
    assert_int_equal(reserve_bytes(r->f.disk), 3 * MIB);
    r->m->cfg.reserve_dir = "absent"; /* a reserve that cannot be made is no failure */
    set_room(r, 99 * MIB);
    assert_false(fixture_has_failed(&r->f));
}

/* --- full disks --- */

static void the_alarm_stands_while_no_quorum_has_room(void **state)
{
    struct rig *r = watched(rig_leader(state, 3));
    r->peers[1].troubles = DISK_SHORT;
    rig_run(r, ELECTION);
    r->peers[2].troubles = DISK_SHORT;
    assert_after(r, TICK, is_alarmed(r));
    assert_true(rig_repair_is(r, REPAIR_SPACE, "read-only"));
    assert_logged(r, "alarm raised,alarm:NOSPACE,from:6469736b");

    uint64_t last = rig_raft(r).last_index;
    assert_answer(rig_put(r, 1), ERR_NO_SPACE);
    assert_answer(rig_propose(r, (struct proposal){PROPOSE_TXN, .key = "k"}), ERR_NO_SPACE);
    assert_answer(rig_propose(r, (struct proposal){PROPOSE_GRANT, .number = 1}), ERR_NO_SPACE);
    assert_int_equal(rig_raft(r).last_index, last);
    assert_answer(rig_propose(r, (struct proposal){PROPOSE_DELETE, .key = "k"}), OK);
    assert_answer(rig_request(r, (struct request){.field = 6}), OK); /* a Txn without puts */
    assert_answer(rig_read(r), OK);

    r->peers[2].troubles = 0;
    assert_after(r, MEMBER_DUTY_RETRY_MS, !is_alarmed(r));
    assert_true(rig_repair_is(r, REPAIR_SPACE, NULL));
    set_room(r, 20 * MIB);
    assert_after(r, MEMBER_DUTY_RETRY_MS, is_alarmed(r));
}

static void a_new_leader_gives_a_silent_voter_time_before_the_alarm(void **state)
{
    struct rig *r = rig_create(state, 3);
    r->peers[1].troubles = DISK_SHORT;
    r->peers[2].silent = true;
    rig_open(r);
    rig_elect(r);
    assert_after(r, ELECTION + 1, is_alarmed(r));
}

static void other_alarms_are_not_taken_for_that_of_full_disks(void **state)
{
    struct rig *r = rig_leader(state, 1);
    rig_alarm(r, ALARM_RAISE, SPACE_ALARM_ID, ALARM_CORRUPT);
    rig_alarm(r, ALARM_RAISE, MEMBER, ALARM_NOSPACE);
    assert_int_equal(rig_logged(r, "self-healing"), 0);
}

/* Returns how many of `n` empty entries the member has taken. */
static uint64_t offer(struct rig *r, size_t n)
{
    uint64_t last = r->last_index;
    struct raft_message *append = rig_message(r, 1, RAFT_MSG_APP, n);
    append->index = last;
    append->log_term = r->term;
    append->commit = last + n;
    for (size_t i = 0; i < n; i++) {
        append->entries[i] = (struct raft_entry){.index = last + 1 + i, .term = r->term};
    }
    rig_deliver(r, append);
    r->last_index = rig_raft(r).last_index;
    return r->last_index - last;
}

static void a_full_follower_takes_a_last_mebibyte_and_stalls(void **state)
{
    enum { N_FIT = SPACE_LAST_BYTES / 256 };
    struct rig *r = watched(rig_follower(state, 3));
    for (unsigned round = 1; round <= 2; round++) {
        set_room(r, 3 * MIB);
        assert_answer(rig_put(r, 1), ERR_NO_SPACE);
        assert_int_equal(offer(r, N_FIT), N_FIT);
        assert_answer(rig_propose(r, (struct proposal){PROPOSE_DELETE, .key = "k"}), ERR_NO_SPACE);
        struct raft_message *forwarded = rig_message(r, 2, RAFT_MSG_PROP, 1);
        forwarded->term = 0;
        rig_deliver(r, forwarded);
        assert_int_equal(r->leader->n_got[RAFT_MSG_PROP], 0);
        assert_answer(rig_read(r), OK);

        assert_int_equal(offer(r, 1) + offer(r, 1), 0);
        assert_int_equal(rig_logged(r, "step:stalled"), round);
        assert_int_equal(member_status(r->m).leader, RAFT_NONE);
        assert_answer(rig_read(r), ERR_NO_LEADER);
        assert_after(r, TICK, member_status(r->m).unfit == UNFIT_FULL);
        set_room(r, 20 * MIB);
        assert_after(r, TICK, member_status(r->m).unfit == FIT);
    }
}

/* --- rewriting --- */

static struct rig *rewriting(void **state)
{
    struct rig *r = rig_create(state, 1);
    r->f.quota_bytes = 1000 * MIB;
    rig_open(r);
    watched(r)->m->cfg.reserve_dir = NULL;
    r->m->cfg.rewrite_dir = DATA_DIR;
    store_room = INT64_MAX;
    return r;
}

static void remove_history(struct rig *r, int64_t file, int64_t in_use, int64_t removed)
{
    r->sizes = (struct backend_stats){.file_bytes = file, .in_use_bytes = in_use};
    rewrite_note_compaction(&r->m->rewrite, removed, rig_now(r));
    rig_flush(r);
}

static unsigned rewrites_after(struct rig *r, uint64_t ms)
{
    rig_run(r, ms);
    rig_flush(r);
    return (unsigned)atomic_load(&r->f.store.n_defrags);
}

static void a_store_is_rewritten_if_the_gain_is_large_and_the_copy_fits(void **state)
{
    static const struct {
        const char *claim;
        int64_t file, in_use, removed, room;
        enum { NEVER, LATER, AT_ONCE } when;
    } rows[] = {
        {"the least gain is a fifth", 160 * MIB, 128 * MIB, 0, 1280 * MIB, LATER},
        {"the disk is near its end", 160 * MIB, 128 * MIB, 0, 1280 * MIB - 1, AT_ONCE},
        {"the copy just fits", 160 * MIB, 128 * MIB, 0, 640 * MIB, AT_ONCE},
        {"the copy does not fit", 160 * MIB, 128 * MIB, 0, 640 * MIB - 1, NEVER},
        {"the room is unknown", 160 * MIB, 128 * MIB, 0, -1, NEVER},
        {"less than a fifth", 200 * MIB, 160 * MIB + 1, 0, INT64_MAX, NEVER},
        {"less than the least gain", 64 * MIB, 32 * MIB + 1, 0, INT64_MAX, NEVER},
        {"half-empty pages count", 64 * MIB, 64 * MIB, 32 * MIB, INT64_MAX, LATER},
        {"a small file", 32 * MIB - 1, MIB, 32 * MIB, INT64_MAX, NEVER},
        {"the copy is a fifth", 160 * MIB, 32 * MIB, 0, INT64_MAX, AT_ONCE},
        {"the copy is more", 160 * MIB, 32 * MIB + 1, 0, INT64_MAX, LATER},
        {"the next writes may near the quota", 600 * MIB, 600 * MIB, 200 * MIB, INT64_MAX, AT_ONCE},
        {"they stay below that", 600 * MIB, 600 * MIB, 200 * MIB - 1, INT64_MAX, LATER},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct rig *r = rewriting(state);
        store_room = rows[i].room;
        remove_history(r, rows[i].file, rows[i].in_use, rows[i].removed);
        if (rewrites_after(r, REWRITE_WAIT_MS_MIN - 1) != (rows[i].when == AT_ONCE) ||
            rewrites_after(r, 1) != (rows[i].when != NEVER) ||
            rewrites_after(r, REWRITE_WAIT_MS_MIN) != (rows[i].when != NEVER)) {
            fail_msg("%s", rows[i].claim);
        }
    }
}

static void a_rewrite_waits_while_compactions_remove_much(void **state)
{
    static const struct {
        const char *claim;
        int64_t removed;
        unsigned n_compactions; /* before the rewrite */
    } rows[] = {{"small compactions do not delay it", 8 * MIB - 1, 2},
                {"large ones do, until they have removed eight times the store", 8 * MIB, 64}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct rig *r = rewriting(state);
        unsigned n = 0;
        do {
            remove_history(r, 128 * MIB, 64 * MIB, rows[i].removed);
            rewrite_note_commit(&r->m->rewrite, rows[i].removed);
            n++;
        } while (rewrites_after(r, REWRITE_WAIT_MS_MIN / 2) == 0 && n < 100);
        if (n != rows[i].n_compactions) {
            fail_msg("%s: %u", rows[i].claim, n);
        }
    }
}

static void scattered_pages_are_given_up_once_they_have_cost_as_much_as_the_copy(void **state)
{
    struct rig *r = rewriting(state);
    remove_history(r, 200 * MIB, 190 * MIB, 10 * MIB);
    r->sizes.search_cost_bytes = 190 * MIB;
    r->sizes.last_search_bytes = MIB;
    assert_int_equal(rewrites_after(r, REWRITE_WAIT_MS_MIN), 0);
    assert_int_equal(atomic_load(&r->m->commit_pace.search_bytes), MIB);
    r->sizes.search_cost_bytes++;
    assert_int_equal(rewrites_after(r, 1), 1);
}

static struct rig *defragmenting(void **state, int64_t room)
{
    struct rig *r = rig_create(state, 1);
    rig_open(r);
    set_room(watched(r), room);
    r->f.store.stalls_defrag = true;
    defrag_begin(r->m);
    return r;
}

static void a_copy_is_given_up_before_it_makes_the_disk_short(void **state)
{
    struct rig *r = defragmenting(state, 1000 * MIB);
    store_room = log_room = SPACE_LOW_BYTES + DEFRAG_STEP_BYTES;
    rig_flush(r);
    assert_true(r->m->defrag.is_running);
    store_room--;
    rig_flush(r);
    assert_false(r->m->defrag.is_running);
    assert_logged(r, "no room for a copy");
    assert_false(is_alarmed(r));

    r = defragmenting(state, SPACE_LOW_BYTES - 1);
    rig_flush(r);
    assert_true(r->m->defrag.is_running); /* there, the copy is the cure */
}

/* The running copy may have passed records that the second caller has compacted since. */
static void a_request_during_a_defragmentation_gets_the_next_one(void **state)
{
    struct rig *r = defragmenting(state, 1000 * MIB);
    struct ask *request = rig_ask(r, (struct member_op){.kind = MEMBER_DEFRAG});
    rig_serve(r);
    r->f.store.stalls_defrag = false;
    rig_flush(r);
    assert_true(r->m->defrag.is_running);
    rig_flush(r);
    assert_answer(request, OK);
    assert_int_equal(atomic_load(&r->f.store.n_defrags), 2);
}

static void compression_stays_while_the_plain_store_would_not_fit(void **state)
{
    static const struct {
        int64_t saved, former, room;
        const char *warning; /* NULL: the member stops compressing */
    } rows[] = {
        {0, 0, 0, NULL},
        {800 * MIB - 1, 0, INT64_MAX, NULL},
        {800 * MIB, 0, INT64_MAX, "would exceed the quota"},
        {350 * MIB - 1, 0, 500 * MIB + SPACE_LOW_BYTES, NULL},
        {350 * MIB, 0, 500 * MIB + SPACE_LOW_BYTES, "would not fit the disk"},
        {400 * MIB, 0, -1, NULL},
        {0, 900 * MIB - 1, INT64_MAX, "until a defragmentation"},
        {0, 900 * MIB, INT64_MAX, "would exceed the quota"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct rig *r = rewriting(state);
        r->m->cfg.store_dir = DATA_DIR;
        r->m->former_plain_bytes = rows[i].former;
        r->sizes = (struct backend_stats){
            .file_bytes = 100 * MIB, .in_use_bytes = 100 * MIB, .saved_bytes = rows[i].saved};
        store_room = rows[i].room;
        assert_int_equal(member_review_compression(r->m), rows[i].warning != NULL);
        if (rows[i].warning != NULL) {
            assert_logged(r, rows[i].warning);
        }
    }
}

/* Runs a requested defragmentation to its end. *obstacle is that of its answer. Returns how many
 * copies were begun. */
static unsigned copies_for_request(struct rig *r, bool must_convert, const char **obstacle)
{
    unsigned before = (unsigned)atomic_load(&r->f.store.n_defrags);
    struct ask *request =
        rig_ask(r, (struct member_op){.kind = MEMBER_DEFRAG, .must_convert = must_convert});
    rig_serve(r);
    for (int i = 0; i < 100 && r->m->defrag.is_running; i++) {
        rig_flush(r);
    }
    rig_settle(r);
    assert_answer(request, OK);
    *obstacle = request->op.obstacle;
    return (unsigned)atomic_load(&r->f.store.n_defrags) - before;
}

static void a_conversion_goes_by_the_real_size_of_its_copy(void **state)
{
    struct rig *r = rig_create(state, 1);
    r->f.quota_bytes = MIB;
    rig_open(r);
    const char *obstacle = NULL;

    /* The estimate is too high. */
    r->sizes = (struct backend_stats){.file_bytes = 100, .in_use_bytes = 100, .saved_bytes = MIB};
    assert_int_equal(copies_for_request(r, false, &obstacle), 1);
    assert_non_null(obstacle);
    assert_int_equal(copies_for_request(r, true, &obstacle), 1);
    assert_null(obstacle);
    assert_false(engine_compresses(r->m->engine));

    /* It is too low. A compressed copy follows the plain one, which only pintlectl repeats. */
    r->sizes.saved_bytes = 100;
    for (int i = 0; i < 10; i++) {
        rig_put(r, MIB / 10);
        rig_flush(r);
    }
    assert_int_equal(copies_for_request(r, false, &obstacle), 2);
    assert_string_equal(obstacle, format_obstacle_text(CHOICE_KEPT_FOR_QUOTA));
    assert_true(engine_compresses(r->m->engine));
    assert_int_equal(copies_for_request(r, false, &obstacle), 1);
    assert_int_equal(copies_for_request(r, true, &obstacle), 2);
    assert_non_null(obstacle);
}

static void only_space_that_outlasts_an_interval_between_compactions_is_rewritten(void **state)
{
    struct rig *r = rewriting(state);
    rig_run(r, 20000);
    for (int i = 0; i < 4; i++) {
        remove_history(r, 160 * MIB, 120 * MIB, 32 * MIB);
        remove_history(r, 160 * MIB, 120 * MIB, 0); /* by a second client */
        assert_int_equal(rewrites_after(r, 20000), 0);
        r->sizes.in_use_bytes = 160 * MIB;
        rig_put(r, 1);
        rig_flush(r);
        rewrite_note_commit(&r->m->rewrite, 32 * MIB);
    }
    r->sizes.in_use_bytes = 120 * MIB;
    compact(r);
    rig_flush(r);
    assert_int_equal(rewrites_after(r, 20000), 0);
    remove_history(r, 160 * MIB, 120 * MIB, 0);
    assert_int_equal(rewrites_after(r, 9000), 0);
    assert_int_equal(rewrites_after(r, 2000), 1);

    /* Writes that do not fit into the half-empty pages bring the file near the quota. */
    remove_history(r, 500 * MIB, 500 * MIB, 200 * MIB);
    rewrite_note_commit(&r->m->rewrite, 300 * MIB);
    assert_int_equal(rewrites_after(r, TICK), 1);
    r->sizes = (struct backend_stats){.file_bytes = 800 * MIB, .in_use_bytes = 800 * MIB};
    assert_int_equal(rewrites_after(r, TICK), 2);
}

/* --- the quota --- */

static struct rig *under_quota(void **state)
{
    struct rig *r = rig_create(state, 1);
    r->f.quota_bytes = 1000000;
    r->f.quota_alarm_clears = true;
    rig_open(r);
    return r;
}

static void a_quota_alarm_is_raised_once_and_cleared_after_an_unbroken_calm(void **state)
{
    struct rig *r = under_quota(state);
    r->sizes.file_bytes = 1000000;
    member_raise_nospace(r->m);
    member_raise_nospace(r->m);
    rig_settle(r);
    member_raise_nospace(r->m);
    rig_flush(r);
    assert_logged(r, "message exceeded backend quota; raising alarm");
    assert_logged(r, "the alarm clears itself below 80%");

    rig_close(r);
    rig_open(r);
    assert_logged(r, "writes are refused until there is room");
    r->m->cfg.rewrite_dir = DATA_DIR;
    rig_flush(r);
    assert_int_equal(atomic_load(&r->f.store.n_defrags), 1);

    r->sizes.file_bytes = 799999;
    rig_run(r, QUOTA_CALM_MS);
    r->sizes.file_bytes = 800000;
    rig_run(r, TICK);
    r->sizes.file_bytes = 799999;
    assert_after(r, TICK + QUOTA_CALM_MS, !is_alarmed(r));
    assert_logged(r, "the store has room again");
    r->sizes.file_bytes = 2000000;
    rig_flush(r);
    assert_true(rig_put(r, 1)->op.result.over_quota);
    assert_true(is_alarmed(r));
}

static void a_quota_alarm_names_the_three_largest_prefixes(void **state)
{
    static const char *const rows[] = {"/a/k", "/b/k", "/c/k", "/d/k"};
    static const uint8_t value[4000];
    struct rig *r = under_quota(state);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        rig_propose(r, (struct proposal){.key = rows[i], .value = {value, 1000 * (i + 1)}});
        rig_forget(r);
        rig_alarm(r, ALARM_RAISE, 1, ALARM_NOSPACE);
        rig_run(r, TICK);
        rig_alarm(r, ALARM_DISARM, 1, ALARM_NOSPACE);
        assert_logged(r, "the largest prefixes under the NOSPACE alarm");
        assert_int_equal(rig_logged(r, " of history"), i < 3 ? i + 1 : 3);
    }
    assert_logged(r, "prefixes:[/d/k: 4.0 kB live, 0 B of history,/c/k");
}

static void a_long_survey_sums_up_the_small_prefixes_and_ends_with_its_alarm(void **state)
{
    struct rig *r = under_quota(state);
    for (int i = 0; i < 3000; i++) {
        char key[16];
        (void)snprintf(key, sizeof(key), i % 2 == 0 ? "/a/%d" : "%d", i);
        rig_propose(r, (struct proposal){.key = key});
    }
    rig_alarm(r, ALARM_RAISE, 1, ALARM_NOSPACE);
    assert_logged(r, "other keys: ");
    assert_logged(r, "/a/ (rest): ");
    for (int round = 0; round < 2; round++) { /* the member's end frees the last survey */
        rig_alarm(r, ALARM_DISARM, 1, ALARM_NOSPACE);
        r->m->budgets.tail_bytes = 0;
        rig_alarm(r, ALARM_RAISE, 1, ALARM_NOSPACE);
        r->m->budgets.tail_bytes = SIZE_MAX;
        assert_true(member_turn(r->m));
        assert_logged(r, "the largest prefixes");
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(the_fuller_disk_counts_and_one_without_a_figure_is_ample),
        RIG_TEST(the_reserve_gives_what_a_commit_needs_and_grows_back),
        RIG_TEST(the_alarm_stands_while_no_quorum_has_room),
        RIG_TEST(a_new_leader_gives_a_silent_voter_time_before_the_alarm),
        RIG_TEST(other_alarms_are_not_taken_for_that_of_full_disks),
        RIG_TEST(a_full_follower_takes_a_last_mebibyte_and_stalls),
        RIG_TEST(a_store_is_rewritten_if_the_gain_is_large_and_the_copy_fits),
        RIG_TEST(a_rewrite_waits_while_compactions_remove_much),
        RIG_TEST(scattered_pages_are_given_up_once_they_have_cost_as_much_as_the_copy),
        RIG_TEST(a_copy_is_given_up_before_it_makes_the_disk_short),
        RIG_TEST(a_request_during_a_defragmentation_gets_the_next_one),
        RIG_TEST(compression_stays_while_the_plain_store_would_not_fit),
        RIG_TEST(a_conversion_goes_by_the_real_size_of_its_copy),
        RIG_TEST(only_space_that_outlasts_an_interval_between_compactions_is_rewritten),
        RIG_TEST(a_quota_alarm_is_raised_once_and_cleared_after_an_unbroken_calm),
        RIG_TEST(a_quota_alarm_names_the_three_largest_prefixes),
        RIG_TEST(a_long_survey_sums_up_the_small_prefixes_and_ends_with_its_alarm),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
