/* test_archiver.c - the archiver behind a real write-ahead log, against a model of a follower.
 *
 * The follower gets entries, sees uncommitted ones replaced, applies the committed ones, restarts from
 * an older state of its store, and installs snapshots. The frames must have exactly the committed
 * entries, and may skip only those that the log's files have lost.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/param.h>

#include <cmocka.h>

#include "base/assert.h"
#include "base/mem.h"
#include "recovery/backup/archive.h"
#include "recovery/backup/archiver.h"
#include "tests/recovery/offsite/draw.h"

#define SEEDS 60u
#define STEPS 250u
#define ENTRIES_MAX 65536u
#define BATCH_MAX 64u
#define DIR "wal"

struct counts {
    uint64_t entries, points, confirmed, replaced, backlogs, checks, gaps, unknown_revisions;
};

struct world {
    uint64_t seed, random, now_ms;
    size_t data_bytes_max;
    struct vfs *vfs;
    struct wal *wal;
    struct archiver *archiver;
    /* The log. Entries up to `committed` are final, and the files have those up to `written`. */
    uint64_t terms[ENTRIES_MAX];
    uint64_t term, last, written, committed, applied;
    uint64_t stored; /* the store's file has the entries up to this one */
    uint64_t lost;   /* the files may lack the entries up to this one */
    /* When this process applied each entry, and last confirmed it; 0: it has not. */
    uint64_t applied_ms[ENTRIES_MAX], confirmed_ms[ENTRIES_MAX];
    uint64_t archived, mark; /* the last entry of the archive */
    struct counts n;
};

#define CHECK(w, condition)                                                                        \
    do {                                                                                           \
        if (!(condition)) {                                                                        \
            fail_msg("PINTLE_SEED=%llu: %s", (unsigned long long)(w)->seed, #condition);           \
        }                                                                                          \
    } while (0)

static uint64_t below(struct world *w, uint64_t bound)
{
    return draw(&w->random, bound);
}

static int64_t revision_at(uint64_t index)
{
    return (int64_t)(1 + index / 2);
}

/* The caller unrefs the data, which may be NULL. */
static struct wal_entry entry_at(const struct world *w, uint64_t index)
{
    uint64_t random = index << 20 | w->terms[index];
    struct wal_entry entry = {index, w->terms[index], (uint32_t)draw(&random, 3), NULL};
    if (draw(&random, 10) != 0) {
        entry.data = buf_create(1 + draw(&random, w->data_bytes_max));
        memset(entry.data->data, (int)draw(&random, 256), entry.data->len);
    }
    return entry;
}

static uint64_t mark_at(const struct world *w, uint64_t index)
{
    struct wal_entry entry = entry_at(w, index);
    uint64_t mark = backup_mark(index, entry.term, buf_slice(entry.data));
    buf_unref(&entry.data);
    return mark;
}

/* --- the follower --- */

static void write_log(struct world *w, uint64_t restart_at)
{
    while (w->written < w->last) {
        struct wal_entry entries[BATCH_MAX];
        struct wal_batch batch = {.restart_at = restart_at, .entries = entries};
        for (size_t n = 1 + below(w, BATCH_MAX); n > 0 && w->written < w->last; n--) {
            entries[batch.n_entries++] = entry_at(w, ++w->written);
        }
        assert_int_equal(wal_append(w->wal, &batch, NULL, NULL), OK);
        for (size_t i = 0; i < batch.n_entries; i++) {
            buf_unref(&entries[i].data);
        }
        restart_at = 0;
    }
}

static void receive(struct world *w, uint64_t n)
{
    ASSERT(w->last + n < ENTRIES_MAX);
    while (n-- > 0) {
        w->terms[++w->last] = w->term;
    }
}

/* A new leader replaces the uncommitted entries from a random one on. */
static void change_leader(struct world *w)
{
    uint64_t kept = w->committed + below(w, w->last - w->committed + 1);
    w->n.replaced += w->written - MIN(w->written, kept);
    w->written = MIN(w->written, kept);
    w->last = kept;
    w->term++;
    receive(w, 1);
}

static struct archiver_state state_at(const struct world *w, uint64_t index)
{
    return (struct archiver_state){index, w->terms[index], .revision = revision_at(index)};
}

static void apply(struct world *w, uint64_t index, uint64_t pause_ms)
{
    struct wal_entry entry = entry_at(w, index);
    w->applied_ms[index] = w->now_ms += pause_ms;
    w->applied = index;
    w->committed = MAX(w->committed, index);
    (void)archiver_applied(w->archiver, state_at(w, index), buf_slice(entry.data).len, w->now_ms);
    buf_unref(&entry.data);
}

static void apply_to(struct world *w, uint64_t index, uint64_t pause_ms)
{
    while (w->applied < index) {
        apply(w, w->applied + 1, pause_ms);
    }
}

static void confirm(struct world *w)
{
    apply_to(w, w->committed, 1);
    archiver_confirmed(w->archiver, w->confirmed_ms[w->applied] = ++w->now_ms);
}

static void install_snapshot(struct world *w)
{
    change_leader(w);
    receive(w, below(w, 5));
    w->lost = w->stored = w->written = w->last;
    apply(w, w->last, 1);
    receive(w, 1);
    write_log(w, w->last);
}

/* The member keeps the archive's last entry, unless that `exceeds` its bound. */
static void release(struct world *w, bool exceeds)
{
    w->stored = MIN(w->applied, w->written);
    uint64_t index = exceeds ? w->stored : MIN(w->stored, MAX(w->archived, 1) - 1);
    assert_int_equal(wal_release(w->wal, index, NULL), OK);
    w->lost = MAX(w->lost, index);
}

static void start(struct world *w)
{
    archiver_destroy(&w->archiver);
    memset(w->applied_ms, 0, (w->last + 1) * sizeof(uint64_t));
    memset(w->confirmed_ms, 0, (w->last + 1) * sizeof(uint64_t));
    w->applied = w->stored;
    w->applied_ms[w->applied] = w->now_ms += 5000;
    w->archiver = archiver_create(w->vfs, DIR, state_at(w, w->applied), w->now_ms);
    archiver_seek(w->archiver, w->archived, w->mark);
}

static struct wal_config config_of(const struct world *w)
{
    return (struct wal_config){.vfs = w->vfs, .dir = DIR, .segment_bytes = WAL_SEGMENT_BYTES_MIN};
}

static void restart(struct world *w)
{
    write_log(w, 0);
    wal_close(&w->wal);
    const struct wal_config config = config_of(w);
    assert_int_equal(wal_open(&config, NULL, &w->wal, &(struct wal_identity){0}, NULL), OK);
    w->n.backlogs += w->archived + 1 < w->stored;
    start(w);
}

static struct world *world_create(uint64_t seed, size_t data_bytes_max)
{
    struct world *w = xcalloc(1, sizeof(*w));
    w->seed = w->random = seed;
    w->data_bytes_max = data_bytes_max;
    w->term = 1;
    w->vfs = vfs_mem_create();
    const struct wal_config config = config_of(w);
    assert_int_equal(wal_create(&config, (struct wal_identity){1, 2}, 1, &w->wal, NULL), OK);
    start(w);
    return w;
}

static void world_destroy(struct world *w)
{
    archiver_destroy(&w->archiver);
    wal_close(&w->wal);
    vfs_mem_destroy(&w->vfs);
    free(w);
}

/* --- the archive --- */

static enum err check_entry(void *arg, const struct wal_entry *entry, uint64_t chain)
{
    (void)chain;
    struct world *w = arg;
    CHECK(w, entry->index == ++w->archived && entry->index <= MIN(w->applied, w->written));
    struct wal_entry expected = entry_at(w, entry->index);
    CHECK(w, entry->term == expected.term && entry->type == expected.type);
    CHECK(w, slice_eq(buf_slice(entry->data), buf_slice(expected.data)));
    buf_unref(&expected.data);
    w->n.entries++;
    return OK;
}

/* A point may carry the confirmation of any state up to its own, but of no later one. */
static void check_point(struct world *w, struct time_point point)
{
    CHECK(w, point.index <= w->archived && point.revision == revision_at(point.index));
    CHECK(w, point.applied_ms == w->applied_ms[point.index]);
    uint64_t index = point.index;
    while (point.confirmed_ms != 0 && index > 0 && w->confirmed_ms[index] == 0) {
        index--;
    }
    CHECK(w, point.confirmed_ms <= w->confirmed_ms[index]);
    w->n.points++;
    w->n.confirmed += point.confirmed_ms != 0;
}

static void check_frame(struct world *w, struct slice bytes)
{
    struct log_frame frame;
    size_t torn_bytes = 0;
    const struct frame_summary *summary = &frame.summary;
    CHECK(w, log_frame_parse(bytes, &frame) && frame.bytes == bytes.len);
    CHECK(w, bytes.len <= ARCHIVER_FRAME_BYTES_MAX + 2 * w->data_bytes_max);
    CHECK(w, summary->first == w->archived + 1 && summary->mark_before == w->mark);
    CHECK(w, archive_decode(bytes, &(struct wal_visitor){.entry = check_entry, .arg = w},
                            &torn_bytes, NULL) == OK);
    CHECK(w, summary->last == w->archived && summary->mark == mark_at(w, w->archived));
    CHECK(w, summary->revision == 0 || summary->revision == revision_at(w->archived));
    CHECK(w, summary->time_ms >= w->applied_ms[w->archived]);
    struct time_point point = {0};
    while (log_frame_take_point(&frame.points, &point)) {
        check_point(w, point);
    }
    CHECK(w, (point.index == w->archived) == (summary->revision != 0));
    w->n.unknown_revisions += summary->revision == 0;
    w->mark = summary->mark;
}

static enum err cut_frame(struct world *w)
{
    struct bytes frame = {0};
    bool was_checking = archiver_is_checking(w->archiver);
    enum err e = archiver_next(w->archiver, w->written, &frame, NULL);
    w->n.checks += was_checking && !archiver_is_checking(w->archiver);
    if (e == OK) {
        check_frame(w, bytes_slice(&frame));
    }
    CHECK(w, (e == OK) == (frame.len > 0) && archiver_cursor(w->archiver) == w->archived);
    bytes_deinit(&frame);
    return e;
}

/* After a gap, the archive goes on as it does behind a new snapshot. */
static void archive(struct world *w, uint64_t n_frames)
{
    enum err e = OK;
    while (e == OK && n_frames-- > 0) {
        e = cut_frame(w);
    }
    if (e == ERR_NOT_FOUND) {
        CHECK(w, w->archived + !archiver_is_checking(w->archiver) <= w->lost);
        archiver_skip(w->archiver);
        w->archived = w->applied;
        w->mark = 0;
        w->n.gaps++;
    } else {
        CHECK(w, e == OK || e == ERR_END);
    }
}

static void archive_all(struct world *w)
{
    write_log(w, 0);
    apply_to(w, w->last, 1);
    archive(w, 2 * ENTRIES_MAX); /* a frame has at least one entry */
    CHECK(w, w->archived == w->last && !archiver_is_checking(w->archiver));
}

/* --- the tests --- */

static void step(struct world *w, bool has_gaps)
{
    uint64_t chance = below(w, 100);
    if (chance < 25) {
        receive(w, 1 + below(w, 12));
    } else if (chance < 45) {
        write_log(w, 0);
    } else if (chance < 55) {
        change_leader(w);
    } else if (chance < 72) {
        apply_to(w, w->applied + below(w, w->last - w->applied + 1), below(w, 70));
    } else if (chance < 77) {
        confirm(w);
    } else if (chance < 86) {
        release(w, has_gaps && below(w, 3) == 0);
    } else if (chance < 90) {
        restart(w);
    } else if (chance < 91 && has_gaps) {
        install_snapshot(w);
    } else if (below(w, 1 + w->seed % 5) == 0) {
        archive(w, 1 + below(w, 3));
    }
}

static void the_frames_are_exactly_the_committed_entries(void **state)
{
    (void)state;
    struct counts n = {0};
    for (uint64_t seed = first_seed(); seed - first_seed() < SEEDS; seed++) {
        struct world *w = world_create(seed, seed % 4 < 2 ? 100 : 4000);
        w->n = n;
        for (size_t i = 0; i < STEPS; i++) {
            step(w, seed % 2 == 0);
        }
        archive_all(w);
        CHECK(w, seed % 2 == 0 || w->n.gaps == n.gaps);
        n = w->n;
        world_destroy(w);
    }
    assert_true(n.entries > 100 * SEEDS && n.points > 20 * SEEDS && n.replaced > 20 * SEEDS);
    assert_true(n.backlogs > SEEDS && n.checks > SEEDS && n.gaps > SEEDS / 4);
    assert_true(n.confirmed > SEEDS);
}

/* Applies at least `n` entries, of many terms and between replaced ones. */
static void fall_behind(struct world *w, uint64_t n, uint64_t pause_ms)
{
    for (uint64_t end = w->applied + n; w->applied < end; change_leader(w)) {
        receive(w, 1 + n / 20);
        write_log(w, 0);
        apply_to(w, w->last - below(w, 1 + n / 100), pause_ms);
    }
}

static void a_dropped_file_behind_the_cursor_is_no_gap(void **state)
{
    (void)state;
    struct world *w = world_create(1, 4000);
    /* The cursor is at each entry in turn, and so also at the last one of each file. */
    for (size_t i = 0; i < 200; i++) {
        receive(w, 2);
        write_log(w, 0);
        release(w, true);
        apply_to(w, w->applied + 1, 1);
        archive(w, 1);
    }
    assert_int_equal(w->n.gaps, 0);
    world_destroy(w);
}

static void entries_outlast_their_forgotten_points(void **state)
{
    (void)state;
    struct world *w = world_create(first_seed(), 8);
    for (int round = 0; round < 2; round++) {
        fall_behind(w, ARCHIVER_POINTS_MAX + 1, ARCHIVER_POINT_MS);
        archive(w, 2);
    }
    archive_all(w);
    assert_int_equal(w->n.entries, w->last);
    assert_in_range(w->n.points, ARCHIVER_POINTS_MAX / 2, w->last - ARCHIVER_POINTS_MAX / 2);
    world_destroy(w);
}

static void a_large_backlog_is_cut_into_bounded_frames(void **state)
{
    (void)state;
    struct world *w = world_create(first_seed(), ARCHIVER_FRAME_BYTES_MAX / 64);
    fall_behind(w, 400, 1);
    release(w, false);
    restart(w);
    archive(w, 1);
    restart(w);
    archive_all(w);
    assert_int_equal(w->n.entries, w->last);
    assert_true(w->n.unknown_revisions >= 2);
    world_destroy(w);
}

static void a_resume_refuses_a_store_that_is_not_the_archived_one(void **state)
{
    (void)state;
    const struct {
        const char *claim;
        uint64_t stored, archived; /* the log has 20 entries, which the member applies */
        bool differs, is_confirmed;
        enum err result;
    } rows[] = {
        {"the same entry, applied before", 15, 10, false, false, OK},
        {"the same entry, applied again", 5, 10, false, false, OK},
        {"the same entry, and no later one", 20, 20, false, true, ERR_END},
        {"another entry, applied before", 15, 10, true, false, ERR_FOREIGN},
        {"another entry, the store's last", 10, 10, true, false, ERR_FOREIGN},
        {"another entry, applied again", 5, 10, true, false, ERR_FOREIGN},
        {"a missing entry may still come", 15, 21, false, false, ERR_END},
        {"a confirmed store lacks the entry", 15, 21, false, true, ERR_FOREIGN},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct world *w = world_create(1, 100);
        receive(w, 20);
        w->stored = rows[i].stored;
        w->archived = rows[i].archived;
        w->mark = mark_at(w, w->archived) + (rows[i].differs ? 2 : 0);
        restart(w);
        apply_to(w, w->last - 1, 1);
        if (rows[i].is_confirmed) {
            confirm(w);
        }
        apply_to(w, w->last, ARCHIVER_POINT_MS);
        if (cut_frame(w) != rows[i].result) {
            fail_msg("%s", rows[i].claim);
        }
        /* Until the check has passed, no confirmation may extend the archive's last state. */
        assert_int_equal(archiver_point_at_cursor(w->archiver).index != 0,
                         w->archived == 20 && !rows[i].differs);
        world_destroy(w);
    }
}

static void only_a_current_member_confirms_by_applying(void **state)
{
    (void)state;
    for (int is_current = 0; is_current <= 1; is_current++) {
        struct world *w = world_create(1, 100);
        receive(w, 2);
        apply(w, 1, 1);
        archiver_skip(w->archiver);
        struct archiver_state next = state_at(w, 2);
        next.was_current = is_current;
        (void)archiver_applied(w->archiver, next, 0, 90000);
        assert_int_equal(archiver_point_at_cursor(w->archiver).confirmed_ms,
                         is_current ? 89999 : 0);
        /* The new point repeats that confirmation, which lies before its own time. */
        assert_int_equal(archiver_latest(w->archiver).confirmed_ms, is_current ? 89999 : 0);
        world_destroy(w);
    }
}

/* After a start, the entries 2 and 3 are applied in the same millisecond as the archive's last one,
 * and leave the revision as it is. A change of users is such an entry, and is not inert. */
static void only_inert_entries_take_the_time_of_the_archived_state(void **state)
{
    (void)state;
    struct world *w = world_create(1, 100);
    receive(w, 3);
    write_log(w, 0);
    for (uint64_t i = 1; i <= 3; i++) {
        const struct archiver_state next = {i, w->term, 7, .is_inert = i == 2};
        (void)archiver_applied(w->archiver, next, 0, 90000);
    }
    archiver_seek(w->archiver, 1, mark_at(w, 1));
    archiver_backdate(w->archiver, (struct time_point){1, 7, 1000, 0});
    struct bytes bytes = {0};
    struct log_frame frame;
    struct time_point point;
    assert_int_equal(archiver_next(w->archiver, 3, &bytes, NULL), OK);
    assert_true(log_frame_parse(bytes_slice(&bytes), &frame));
    size_t n_backdated = 0;
    while (log_frame_take_point(&frame.points, &point)) {
        n_backdated += point.applied_ms == 1000;
        assert_int_equal(point.applied_ms, point.index == 3  ? 90000
                                           : point.index > 0 ? 1000
                                                             : 5000);
    }
    assert_true(n_backdated > 0);
    assert_int_equal(point.index, 3);
    bytes_deinit(&bytes);
    world_destroy(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_frames_are_exactly_the_committed_entries),
        cmocka_unit_test(a_dropped_file_behind_the_cursor_is_no_gap),
        cmocka_unit_test(entries_outlast_their_forgotten_points),
        cmocka_unit_test(a_large_backlog_is_cut_into_bounded_frames),
        cmocka_unit_test(a_resume_refuses_a_store_that_is_not_the_archived_one),
        cmocka_unit_test(only_a_current_member_confirms_by_applying),
        cmocka_unit_test(only_inert_entries_take_the_time_of_the_archived_state),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
