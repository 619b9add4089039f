/* test_repair.c - the witness, the end behind the damage, and a crash during a replacement. */
#include "tests/wal/support.h"

#include "wal/evidence.h"
#include "wal/repair.h"
#include "wal/wal_internal.h"

#define FIRST_SEGMENT "wal/0000000000000001.seg"
#define N_BATCHES 3u

static const struct wal_identity owner = {7, 9};

/* A log of a killed process: no mark follows the last batch. Batch i has index and term i. */
static struct wal_config killed_log(struct wal_witness *witness)
{
    struct wal_config cfg = {
        .vfs = vfs_mem_create(), .dir = "wal", .segment_bytes = WAL_SEGMENT_BYTES_MIN};
    struct wal *w = NULL;
    assert_int_equal(wal_create(&cfg, owner, 1, &w, NULL), OK);
    assert_int_equal(wal_witness_begin(w, 0, NULL), OK);
    for (uint64_t i = 1; i <= N_BATCHES; i++) {
        struct wal_entry entry = {.index = i, .term = i};
        struct wal_batch batch = {
            .has_hard_state = true, .hard_state = {i, i, 0}, .entries = &entry, .n_entries = 1};
        assert_int_equal(wal_append(w, &batch, NULL, NULL), OK);
    }
    wal_free(&w);
    assert_int_equal(wal_witness_read(cfg.vfs, cfg.dir, witness, NULL), OK);
    return cfg;
}

static void every_flipped_byte_is_found_and_only_a_sound_end_is_trusted(void **state)
{
    (void)state;
    struct wal_witness witness;
    struct wal_config cfg = killed_log(&witness);
    for (uint64_t at = WAL_SEGMENT_HEAD_BYTES - 1; at < witness.end; at++) {
        struct wal *w = NULL;
        struct wal_end end = {0};
        bool sound_end = at < witness.begin;
        assert_int_equal(vfs_mem_flip(cfg.vfs, FIRST_SEGMENT, 8 * at), OK);
        assert_int_equal(wal_open(&cfg, NULL, &w, NULL, NULL), ERR_CORRUPT);
        assert_int_equal(wal_verify(cfg.vfs, cfg.dir, NULL, NULL), ERR_CORRUPT);
        assert_int_equal(wal_find_end(&cfg, &end, NULL), sound_end ? OK : ERR_NOT_FOUND);
        assert_int_equal(end.index, sound_end ? N_BATCHES : 0);
        assert_int_equal(end.hard_state.vote, end.index);
        assert_int_equal(vfs_mem_flip(cfg.vfs, FIRST_SEGMENT, 8 * at), OK);
    }
    assert_int_equal(wal_verify(cfg.vfs, cfg.dir, NULL, NULL), OK);
    vfs_mem_destroy(&cfg.vfs);
}

static void a_damaged_witness_is_ignored_and_a_damaged_note_is_not(void **state)
{
    (void)state;
    struct wal_witness witness;
    struct wal_config cfg = killed_log(&witness);
    struct wal *w = NULL;
    assert_int_equal(vfs_mem_flip(cfg.vfs, "wal/WITNESS", 200), OK); /* a later sequence */
    assert_int_equal(wal_open(&cfg, NULL, &w, NULL, NULL), OK);
    wal_close(&w);
    struct wal_end end = {0};
    assert_int_equal(wal_loss_write(&cfg, &(struct wal_end){.index = 5, .term = 4}, NULL), OK);
    assert_int_equal(wal_loss_read(&cfg, &end, NULL), OK);
    assert_true(end.index == 5 && end.term == 4);
    assert_int_equal(vfs_mem_flip(cfg.vfs, "wal/LOSS", 0), OK);
    assert_int_equal(wal_loss_read(&cfg, &end, NULL), ERR_CORRUPT);
    vfs_mem_destroy(&cfg.vfs);
}

static void a_crash_leaves_the_damage_or_the_new_hard_state(void **state)
{
    (void)state;
    const struct wal_batch batch = {
        .has_hard_state = true, .hard_state = {8, 77, 1}, .restart_at = 2};
    enum err replaced = ERR_IO;
    for (uint64_t call = 1; replaced != OK; call++) {
        struct wal_witness witness;
        struct wal_config cfg = killed_log(&witness);
        assert_int_equal(vfs_mem_flip(cfg.vfs, FIRST_SEGMENT, 0), OK);
        struct vfs_fault_plan plan = {.fail_at = call, .sticky = true, .with = ERR_IO};
        struct wal_config faulty = cfg;
        faulty.vfs = vfs_fault_create(cfg.vfs, &plan);
        replaced = wal_replace(&faulty, owner, &batch, NULL);
        vfs_fault_destroy(&faulty.vfs);
        vfs_mem_crash(cfg.vfs, call);
        struct wal *w = NULL;
        enum err opened = wal_open(&cfg, NULL, &w, NULL, NULL);
        assert_true(opened == OK ? w->hard_state.vote == batch.hard_state.vote
                                 : opened == ERR_CORRUPT && replaced != OK);
        wal_close(&w);
        vfs_mem_destroy(&cfg.vfs);
    }
}

static bool has_file(const struct wal_config *cfg, const char *path)
{
    struct vfs_stat st;
    return cfg->vfs->ops->stat(cfg->vfs, path, &st, NULL) == OK;
}

static const struct wal_batch new_start = {
    .has_hard_state = true, .hard_state = {8, 77, 1}, .restart_at = 2};

static void only_a_damaged_log_is_dropped(void **state)
{
    (void)state;
    for (int damaged = 0; damaged <= 1; damaged++) {
        struct wal_witness witness;
        struct wal_config cfg = killed_log(&witness);
        if (damaged) {
            assert_int_equal(vfs_mem_flip(cfg.vfs, FIRST_SEGMENT, 0), OK);
        }
        assert_int_equal(wal_replace(&cfg, owner, &new_start, NULL), OK);
        assert_int_equal(wal_keep_sound_evidence(&cfg, NULL), OK);
        assert_int_equal(has_file(&cfg, FIRST_SEGMENT ".damaged"), damaged);
        assert_int_equal(wal_drop_evidence(&cfg, NULL), OK);
        assert_false(has_file(&cfg, FIRST_SEGMENT ".damaged"));
        assert_int_equal(has_file(&cfg, FIRST_SEGMENT ".kept"), !damaged);
        vfs_mem_destroy(&cfg.vfs);
    }
}

static void a_kept_segment_is_not_replaced(void **state)
{
    (void)state;
    struct wal_witness witness;
    struct wal_config cfg = killed_log(&witness);
    struct vfs_file *older = NULL;
    assert_int_equal(cfg.vfs->ops->open(cfg.vfs, FIRST_SEGMENT ".kept", VFS_CREATE, &older, NULL),
                     OK);
    older->ops->close(older);
    assert_int_equal(wal_replace(&cfg, owner, &new_start, NULL), OK);
    assert_int_equal(wal_keep_sound_evidence(&cfg, NULL), OK);
    assert_true(has_file(&cfg, FIRST_SEGMENT ".kept-2"));
    vfs_mem_destroy(&cfg.vfs);
}

static void a_crash_at_any_step_loses_no_sound_log(void **state)
{
    (void)state;
    enum err e = ERR_IO;
    for (uint64_t call = 1; e != OK; call++) {
        struct wal_witness witness;
        struct wal_config cfg = killed_log(&witness);
        struct vfs_fault_plan plan = {.fail_at = call, .sticky = true, .with = ERR_IO};
        struct wal_config faulty = cfg;
        faulty.vfs = vfs_fault_create(cfg.vfs, &plan);
        e = wal_replace(&faulty, owner, &new_start, NULL);
        e = e == OK ? wal_keep_sound_evidence(&faulty, NULL) : e;
        vfs_fault_destroy(&faulty.vfs);
        vfs_mem_crash(cfg.vfs, call);
        struct wal *w = NULL;
        assert_int_equal(wal_finish_replace(cfg.vfs, cfg.dir, NULL), OK);
        assert_int_equal(wal_open(&cfg, NULL, &w, NULL, NULL), OK);
        bool in_use = wal_last(w).index == N_BATCHES;
        wal_close(&w);
        assert_int_equal(wal_keep_sound_evidence(&cfg, NULL), OK);
        assert_int_equal(wal_drop_evidence(&cfg, NULL), OK);
        assert_true(in_use || has_file(&cfg, FIRST_SEGMENT ".kept"));
        vfs_mem_destroy(&cfg.vfs);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_flipped_byte_is_found_and_only_a_sound_end_is_trusted),
        cmocka_unit_test(a_damaged_witness_is_ignored_and_a_damaged_note_is_not),
        cmocka_unit_test(a_crash_leaves_the_damage_or_the_new_hard_state),
        cmocka_unit_test(only_a_damaged_log_is_dropped),
        cmocka_unit_test(a_kept_segment_is_not_replaced),
        cmocka_unit_test(a_crash_at_any_step_loses_no_sound_log),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
