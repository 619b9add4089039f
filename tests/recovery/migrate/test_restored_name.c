/* test_restored_name.c - a restore from a member's own store file leaves that member's history. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "engine/engine_internal.h"
#include "engine/history_name.h"
#include "recovery/migrate/layout.h"
#include "recovery/migrate/migrate.h"

#define NAME UINT64_C(0x1234)

static struct backend *open_store(const char *dir)
{
    struct backend *b = NULL;
    assert_int_equal(backend_lmdb_open(dir, BACKEND_MAP_BYTES_DEFAULT, true, &b, NULL), OK);
    return b;
}

static void write_named_store(const char *dir)
{
    uint8_t row[HISTORY_ROW_BYTES];
    history_encode((struct history){.name = NAME, .origin = HISTORY_ORIGIN_EMPTY}, row);
    struct backend *b = open_store(dir);
    assert_int_equal(b->ops->begin(b, NULL), OK);
    assert_int_equal(b->ops->put(b, BUCKET_PINTLE, slice_str(ROW_HISTORY),
                                 slice_of(row, sizeof(row)), (struct slice){0}, false, NULL),
                     OK);
    assert_int_equal(b->ops->commit(b, NULL), OK);
    b->ops->close(&b);
}

static uint64_t name_in(const char *dir)
{
    struct engine_config config = {.backend = open_store(dir), .quota_bytes = INT64_MAX};
    struct engine *engine = NULL;
    assert_int_equal(engine_open(&config, &engine, NULL), OK);
    uint64_t name = engine_history_name(engine).name;
    engine_close(&engine);
    return name;
}

static void a_restored_store_has_no_name(void **state)
{
    (void)state;
    char old[] = "/tmp/pintle-named-XXXXXX";
    char restored[] = "/tmp/pintle-restored-XXXXXX";
    assert_non_null(mkdtemp(old));
    assert_non_null(mkdtemp(restored));
    write_named_store(old);
    assert_int_equal(name_in(old), NAME);

    const char *const urls[] = {"http://127.0.0.1:2380", NULL};
    struct member_peer founder = {.id = 1, .name = "a", .peer_urls = urls};
    struct founding founding = {.cluster_id = 1, .peers = &founder, .n_peers = 1, .member_id = 1};
    struct member_dirs dirs = {files_join(restored, "."), files_join(restored, "wal")};
    struct store_file file;
    assert_int_equal(store_file_open(files_join(old, LAYOUT_STORE).text, &file, NULL), OK);
    assert_int_equal(migrate_found(&file, &founding, &dirs, NULL), OK);
    store_file_close(&file);

    assert_int_equal(name_in(restored), 0);
    files_remove(old);
    files_remove(restored);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_restored_store_has_no_name)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
