/* test_failures.c - each call of the backend fails in turn, under each operation of the engine.
 *
 * An operation must report the failure, release what it holds, and leave a state from which a
 * restart reaches the same end as a run without the failure.
 */
#include "backend_probe.h"
#include "engine/bolt_store.h"
#include "engine/check.h"
#include "engine/engine_internal.h"
#include "engine/resync.h"
#include "install_support.h"

#define LARGE_VALUE_BYTES 30000 /* a range of three such values is read in steps */

static unsigned n_damage_reports;

static void count_damage(void *arg, const char *what)
{
    assert_ptr_equal(arg, &n_damage_reports);
    assert_non_null(what);
    n_damage_reports++;
}

static void fill(struct fixture *f, bool with_large_values)
{
    static char large[LARGE_VALUE_BYTES];
    memset(large, 'v', sizeof(large) - 1);
    fixture_init(f, ON_MEMORY);
    install_fill(f, 6);
    for (char key[] = "x0"; key[1] < '5'; key[1]++) {
        (void)fixture_put(f, key, with_large_values ? large : "v");
    }
    engine_set_history_name(f->e, (struct history){.name = 3});
    engine_set_witness(f->e, f->index, 1, 2);
    fixture_flush(f);
    engine_on_damage(f->e, count_damage, &n_damage_reports);
    probe_attach(f->backend);
}

static void plant(uint64_t n, enum err failure)
{
    probe = (struct backend_probe){.fail_in = n, .failure = failure};
    n_damage_reports = 0;
}

/* Whether the planted failure happened. */
static bool has_struck(struct fixture *f)
{
    bool struck = probe.fail_in == 0;
    probe.fail_in = 0;
    assert_int_equal(probe.n_open, 0);
    if (f->e != NULL) {
        fixture_expect_idle(f->e);
    }
    return struck;
}

/* --- reads --- */

static enum err read_range(struct fixture *f, unsigned variant)
{
    static const char *const ends[] = {"", "x1", "y"};
    Etcdserverpb__RangeRequest q = fixture_range_request("x0", ends[variant % 3], 0);
    q.keys_only = variant > 15; /* only keys that are sorted by value need their records */
    q.sort_order = (Etcdserverpb__RangeRequest__SortOrder)(variant / 3 % 2 * 2);
    q.sort_target = (Etcdserverpb__RangeRequest__SortTarget)(variant / 6 * 2);
    enum err err;
    protobuf_c_message_free_unpacked((ProtobufCMessage *)fixture_range(f, &q, &err), NULL);
    return err;
}

static enum err read_chunks(struct fixture *f, unsigned variant)
{
    Etcdserverpb__RangeRequest q = fixture_range_request("x", "y", 0);
    struct range_read *read = NULL;
    struct range_info info;
    struct bytes out = {0};
    enum err err = engine_range_open(f->e, &q, 0, &read, &info, NULL);
    for (size_t n = 1; err == OK && n > 0;) {
        err = engine_range_chunk(read, 1 + variant, SIZE_MAX, &out, &n);
    }
    engine_range_close(&read);
    bytes_deinit(&out);
    return err;
}

static Etcdserverpb__Compare values_are_not_empty(void)
{
    Etcdserverpb__Compare c = ETCDSERVERPB__COMPARE__INIT;
    c.key = fixture_bytes("x");
    c.range_end = fixture_bytes("y");
    c.target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE;
    c.result = ETCDSERVERPB__COMPARE__COMPARE_RESULT__NOT_EQUAL;
    return c;
}

static enum err read_txn(struct fixture *f, unsigned variant)
{
    Etcdserverpb__RangeRequest range = fixture_range_request("x0", variant == 0 ? "" : "y", 0);
    Etcdserverpb__RequestOp op = fixture_op(&range.base);
    Etcdserverpb__Compare compare = values_are_not_empty();
    Etcdserverpb__TxnRequest q = ETCDSERVERPB__TXN_REQUEST__INIT;
    q.compare = (Etcdserverpb__Compare *[]){&compare, &compare};
    q.success = (Etcdserverpb__RequestOp *[]){&op, &op};
    q.n_compare = 1 + variant;
    q.n_success = 2;
    struct bytes body = {0};
    int64_t revision;
    enum err err = engine_txn_read(f->e, &q, 0, &body, &revision, NULL);
    assert_int_equal(body.len > 0, err == OK);
    bytes_deinit(&body);
    return err;
}

static enum err read_key(struct fixture *f, unsigned variant)
{
    struct buf *kv = NULL;
    enum err err = engine_kv_at(f->e, slice_str("x0"), engine_revision(f->e) - variant, &kv, NULL);
    assert_int_equal(kv != NULL, err == OK);
    buf_unref(&kv);
    return err;
}

static void ignore_change(void *arg, const struct change *c)
{
    (void)arg;
    (void)c;
}

static enum err read_history(struct fixture *f, unsigned variant)
{
    int64_t next = 0;
    enum err err =
        engine_history(f->e, 2, 5 + 100 * variant, 100, SIZE_MAX, ignore_change, NULL, &next, NULL);
    assert_int_equal(next != 0, err == OK);
    return err;
}

static enum err read_hash(struct fixture *f, unsigned variant)
{
    struct hash_kv h;
    uint64_t origin;
    return variant == 0   ? engine_hash(f->e, &h.hash, &h.live_revision, NULL)
           : variant == 1 ? engine_hash_kv(f->e, 0, &h, NULL)
                          : engine_origin(f->e, &origin, NULL);
}

static enum err read_snapshot(struct fixture *f, unsigned variant)
{
    static uint8_t piece[1u << 16];
    struct engine_snapshot *s = NULL;
    struct snapshot_info info;
    enum err err = engine_snapshot_open(f->e, &s, &info, NULL);
    for (size_t n = 1; err == OK && n > 0;) {
        err = engine_snapshot_read(s, piece, sizeof(piece) >> variant, &n, NULL);
    }
    engine_snapshot_close(&s);
    assert_null(s);
    return err;
}

static void fail_each_call(struct fixture *f, enum err (*read)(struct fixture *, unsigned),
                           unsigned variant, enum err failure)
{
    unsigned n_reported = 0;
    for (uint64_t n = 1;; n++) {
        plant(n, failure);
        enum err err = read(f, variant);
        if (!has_struck(f)) {
            assert_int_equal(err, OK);
            break;
        }
        assert_int_equal(err, failure == ERR_IO ? ERR_IO : ERR_CORRUPT);
        n_reported += n_damage_reports;
    }
    assert_int_equal(n_reported > 0, failure != ERR_IO);
}

static void a_read_reports_the_failure_and_holds_nothing(void **state)
{
    (void)state;
    static const struct {
        enum err (*read)(struct fixture *f, unsigned variant);
        unsigned n_variants;
        bool uses_index; /* so it knows that a record is missing */
    } reads[] = {
        {read_range, 18, true},    {read_chunks, 2, true}, {read_txn, 2, true},
        {read_key, 2, true},       {read_hash, 3, false},  {read_history, 2, false},
        {read_snapshot, 1, false},
    };
    struct fixture f;
    fill(&f, true);
    for (size_t i = 0; i < ARRAY_LEN(reads); i++) {
        for (unsigned variant = 0; variant < reads[i].n_variants; variant++) {
            fail_each_call(&f, reads[i].read, variant, ERR_IO);
            fail_each_call(&f, reads[i].read, variant, ERR_CORRUPT);
            if (reads[i].uses_index) {
                fail_each_call(&f, reads[i].read, variant, ERR_NOT_FOUND);
            }
        }
    }
    assert_int_equal(f.n_failed, 0);
    fixture_deinit(&f);
}

/* --- entries --- */

/* If a record decides what the entry does, the engine halts. Otherwise only the reply is lost. */
static void fail_entry(const ProtobufCMessage *request, bool halts, uint64_t n_calls)
{
    uint32_t sound = 0;
    for (uint64_t n = 0; n <= n_calls; n++) {
        struct fixture f;
        fill(&f, false);
        int64_t before = engine_revision(f.e);
        plant(n, n % 2 == 0 ? ERR_NOT_FOUND : ERR_IO);
        struct apply_result result = fixture_send(&f, request);
        assert_true(has_struck(&f));
        assert_int_equal(result.err, n == 0 ? OK : n % 2 == 0 ? ERR_CORRUPT : ERR_IO);
        assert_true(n == 0 || result.body == NULL);
        buf_unref(&result.body);
        bool halted = halts && n > 0;
        assert_int_equal(f.n_failed, halted);
        assert_int_equal(engine_revision(f.e), before + !halted);
        assert_int_equal(fixture_grant(&f, 99, 99), halted ? ERR_IO : OK);
        assert_int_equal(engine_applied_index(f.e), halted ? f.index - 2 : f.index);
        if (halted) {
            fixture_reopen(&f);
        }
        sound = n == 0 ? fixture_hash_kv(&f, 0) : sound;
        assert_int_equal(fixture_hash_kv(&f, 0), sound);
        fixture_deinit(&f);
    }
}

static void an_entry_is_applied_whole_or_halts_the_engine(void **state)
{
    (void)state;
    Etcdserverpb__RangeRequest range = fixture_range_request("x4", "", 0);
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    Etcdserverpb__DeleteRangeRequest erase = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
    put.key = fixture_bytes("x0");
    erase.key = fixture_bytes("x1");
    put.prev_kv = erase.prev_kv = true;
    fail_entry(&put.base, false, 2);
    fail_entry(&erase.base, false, 2);
    erase.range_end = fixture_bytes("x3");
    fail_entry(&erase.base, false, 3);

    Etcdserverpb__TxnRequest inner = ETCDSERVERPB__TXN_REQUEST__INIT;
    Etcdserverpb__TxnRequest outer = ETCDSERVERPB__TXN_REQUEST__INIT;
    Etcdserverpb__RequestOp ops[] = {fixture_op(&range.base), fixture_op(&inner.base),
                                     fixture_op(&put.base), fixture_op(&erase.base)};
    outer.success = (Etcdserverpb__RequestOp *[]){&ops[0], &ops[1]};
    inner.success = (Etcdserverpb__RequestOp *[]){&ops[2], &ops[3]};
    outer.n_success = inner.n_success = 2;
    fail_entry(&outer.base, false, 7);

    put.ignore_value = true;
    fail_entry(&put.base, true, 2);
    fail_entry(&outer.base, true, 2);
    Etcdserverpb__Compare compare = values_are_not_empty();
    inner.compare = (Etcdserverpb__Compare *[]){&compare};
    inner.n_compare = 1;
    fail_entry(&outer.base, true, 8);
}

/* --- the store --- */

static void a_failed_flush_is_final_and_loses_nothing(void **state)
{
    (void)state;
    uint32_t sound = 0;
    bool struck = true;
    for (uint64_t n = 0; struck; n++) {
        struct fixture f;
        fill(&f, false);
        assert_int_equal(fixture_revoke(&f, 7), OK);
        assert_int_equal(fixture_grant(&f, 9, 100), OK);
        assert_true(fixture_delete(&f, "*", "*") > 0);
        assert_int_equal(fixture_compact(&f, engine_revision(f.e)), OK);
        bool more = true;
        /* To the caller ERR_BUSY would mean that it may try again. */
        plant(n, n % 2 == 0 ? ERR_BUSY : ERR_NO_DISK);
        enum err err = engine_flush(f.e, false, &more, NULL);
        struck = has_struck(&f);
        assert_false(more);
        assert_false(probe.is_writing);
        assert_int_equal(err, n == 0 || !struck ? OK : n % 2 == 0 ? ERR_LIMIT : ERR_NO_DISK);
        assert_int_equal(f.n_passes, err == OK);
        assert_int_equal(f.stored_index == f.index, probe.n_commits > 0);
        more = true;
        assert_int_equal(engine_flush(f.e, true, &more, NULL), err == OK ? OK : ERR_IO);
        assert_false(more);
        assert_int_equal(fixture_defrag(f.e, NULL), err == OK ? OK : ERR_IO);
        assert_int_equal(f.n_failed, err != OK);
        fixture_reopen(&f);
        fixture_settle(&f);
        sound = n == 0 ? fixture_hash(f.e) : sound;
        assert_int_equal(fixture_hash(f.e), sound);
        fixture_deinit(&f);
    }
}

static void a_store_that_cannot_be_read_does_not_open(void **state)
{
    (void)state;
    bool struck = true;
    for (uint64_t n = 1; struck; n++) {
        struct fixture f;
        fill(&f, false);
        fixture_release(&f);
        plant(n, ERR_IO);
        const struct engine_config config = {.backend = f.backend, .quota_bytes = 1};
        enum err err = engine_open(&config, &f.e, NULL);
        struck = has_struck(&f);
        assert_int_equal(err, struck ? ERR_IO : OK);
        assert_int_equal(f.e == NULL, struck);
        fixture_deinit(&f);
    }
}

/* --- copies --- */

static enum err read_or_fail(void *file, uint64_t offset, uint8_t *to, size_t n, struct err_ctx *ec)
{
    /* The bytes are right even so, and only the result tells of the failure. */
    memcpy(to, ((const struct bytes *)file)->data + offset, n);
    return probe_fails() ? err_set(ec, probe.failure, "planted failure") : OK;
}

static enum err stage_or_fail(const struct store_place *p, struct backend **out, struct err_ctx *ec)
{
    enum err err = probe_fails() ? probe.failure : store_place_mem(p->disk).stage(p, out, ec);
    if (err == OK) {
        probe_attach(*out);
    }
    return err;
}

static void a_snapshot_that_cannot_be_copied_is_not_staged(void **state)
{
    (void)state;
    struct fixture f;
    struct target t;
    struct bytes file = {0};
    struct snapshot_info info;
    fill(&f, true);
    install_take(f.e, &file, &info);
    target_init(&t, ON_MEMORY);
    t.place.stage = stage_or_fail;
    const struct bolt_source source = {read_or_fail, &file, file.len};
    const struct snapshot_origin origin = {
        .index = info.index, .term = info.term, .conf = info.conf};
    for (int use = 0; use < 3; use++) {
        bool struck = true;
        for (uint64_t n = 1; struck; n++) {
            struct staged *staged = NULL;
            struct bolt_store_status status;
            struct hash_kv hash;
            plant(n, ERR_IO);
            enum err err = use == 0 ? bolt_store_status(&source, &status, NULL)
                           : use == 1
                               ? bolt_store_hash_kv(&source, 0, &hash, NULL)
                               : engine_stage_of(&t.cfg, &t.place, &source, &origin, &staged, NULL);
            struck = has_struck(&f);
            assert_int_equal(err, struck ? ERR_IO : OK);
            staged_discard(&staged);
            assert_null(staged);
        }
    }
    target_deinit(&t);
    bytes_deinit(&file);
    fixture_deinit(&f);
}

static enum err ask(void *source, struct slice question, struct bytes *answer, struct err_ctx *ec)
{
    return engine_resync_answer(source, question, answer, ec);
}

static bool give_up(void *source)
{
    (void)source;
    return false;
}

static void a_resync_fails_or_copies_everything(void **state)
{
    (void)state;
    struct fixture members[2];
    for (size_t i = 0; i < ARRAY_LEN(members); i++) {
        fill(&members[i], false);
        (void)fixture_put(&members[i], "x2", i == 0 ? "wrong" : "right");
        (void)fixture_put(&members[i], "x3", "the same");
        fixture_flush(&members[i]);
    }
    struct resync resync = {.ask = ask, .wait = give_up, .arg = members[1].e};
    bool struck = true;
    for (uint64_t n = 1; struck; n++) {
        struct engine_config config = {.backend = backend_mem_create(), .quota_bytes = 1};
        probe_attach(config.backend);
        plant(n, ERR_IO);
        enum err err = engine_resync(members[0].e, &resync, config.backend, NULL);
        struck = has_struck(&members[0]);
        assert_int_equal(members[0].e->holds_log, err == OK);
        assert_int_equal(err, struck ? ERR_IO : OK);
        if (err != OK) {
            config.backend->ops->close(&config.backend);
            continue;
        }
        struct engine *copy = NULL;
        assert_int_equal(engine_open(&config, &copy, NULL), OK);
        assert_int_equal(fixture_hash(copy), fixture_hash(members[1].e));
        assert_int_equal(engine_history_name(copy).name, 0);
        engine_close(&copy);
    }
    assert_int_equal(resync.index, members[1].index);
    assert_int_equal(resync.n_buckets, 1);
    assert_int_equal(resync.n_records, 2);
    fixture_deinit(&members[0]);
    fixture_deinit(&members[1]);
}

/* --- what other threads do in the middle of a read --- */

static struct fixture *interrupted;

static void lose_pins(void)
{
    pins_lose(&interrupted->e->pins);
}

static void replace_store(void)
{
    interrupted->e->generation++;
}

static void compact_all(void)
{
    assert_int_equal(fixture_compact(interrupted, engine_revision(interrupted->e)), OK);
}

static void a_read_in_steps_notices_that_its_state_is_gone(void **state)
{
    (void)state;
    static const struct {
        enum err (*read)(struct fixture *f, unsigned variant);
        unsigned variant;
    } reads[] = {{read_range, 2},  {read_range, 5}, {read_range, 8}, {read_range, 14},
                 {read_chunks, 0}, {read_txn, 0},   {read_txn, 1},   {read_hash, 1}};
    static struct fixture f;
    fill(interrupted = &f, true);
    for (size_t i = 0; i < ARRAY_LEN(reads); i++) {
        probe.interruption = lose_pins;
        assert_int_equal(reads[i].read(&f, reads[i].variant), ERR_COMPACTED);
        probe.interruption = replace_store;
        assert_int_equal(reads[i].read(&f, reads[i].variant), ERR_LEADER_CHANGED);
        fixture_expect_idle(f.e);
    }
    /* A record that is missing after the pin was lost is no damage. */
    for (int in_txn = 0; in_txn <= 1; in_txn++) {
        plant(2, ERR_NOT_FOUND);
        probe.interruption = lose_pins;
        assert_int_equal(in_txn ? read_txn(&f, 0) : read_range(&f, 2), ERR_COMPACTED);
        assert_int_equal(n_damage_reports, 0);
    }
    probe.interruption = compact_all;
    assert_int_equal(read_history(&f, 0), ERR_COMPACTED);
    fixture_deinit(&f);
}

/* A transaction of the backend is held in memory, so a large copy must take several. */
static void a_large_copy_is_committed_in_parts(void **state)
{
    (void)state;
    static char mebibyte[1u << 20];
    memset(mebibyte, 'v', sizeof(mebibyte) - 1);
    struct fixture f;
    fill(&f, false);
    for (int i = 0; i < 34; i++) {
        (void)fixture_put(&f, "k", mebibyte);
    }
    fixture_flush(&f);
    struct backend *copy = backend_mem_create();
    probe_attach(copy);
    plant(0, OK);
    assert_int_equal(engine_resync(f.e, &(struct resync){.ask = ask, .arg = f.e}, copy, NULL), OK);
    assert_int_equal(probe.n_commits, 3);
    copy->ops->close(&copy);

    struct target t;
    struct bytes file = {0};
    struct snapshot_info info;
    install_take(f.e, &file, &info);
    target_init(&t, ON_MEMORY);
    t.place.stage = stage_or_fail;
    plant(0, OK);
    target_install(&t, &file);
    assert_int_equal(probe.n_commits, 2);
    assert_int_equal(install_hash(t.e), install_hash(f.e));
    target_deinit(&t);
    bytes_deinit(&file);
    fixture_deinit(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_read_reports_the_failure_and_holds_nothing),
        cmocka_unit_test(an_entry_is_applied_whole_or_halts_the_engine),
        cmocka_unit_test(a_failed_flush_is_final_and_loses_nothing),
        cmocka_unit_test(a_store_that_cannot_be_read_does_not_open),
        cmocka_unit_test(a_snapshot_that_cannot_be_copied_is_not_staged),
        cmocka_unit_test(a_resync_fails_or_copies_everything),
        cmocka_unit_test(a_read_in_steps_notices_that_its_state_is_gone),
        cmocka_unit_test(a_large_copy_is_committed_in_parts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
