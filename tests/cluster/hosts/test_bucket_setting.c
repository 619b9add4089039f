/* test_bucket_setting.c - which bucket each server uses, as servers start with their flags. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "cluster/record/bucket_setting.h"

/* A record as release 0.7 stores it. */
#define RECORD "{\"id\":\"x\",\"serviceRanges\":\"10.96.0.0/16\",\"domain\":\"d\"}"

/* A start is "NAME", or "NAME=URL" with a final '!' for --share-bucket. Returns the URL that the
 * server uses. The record passes through its JSON, as it does in the store. */
static const char *start(struct arena *a, struct cluster_record **record, const char *words)
{
    char *rest = str_copy(a, words);
    rest[strcspn(rest, "!")] = '\0';
    const char *name = strsep(&rest, "=");
    struct bucket_flags own = bucket_flags_of(a, rest, "age1", false);
    own.shares = strchr(words, '!') != NULL;
    const char *url = str_or(bucket_setting_in_use(*record, &own, name).url, "");
    bucket_setting_apply(*record, &own, name);
    *record = record_copy(a, *record);
    assert_string_equal(url, str_or(bucket_setting_in_use(*record, &own, name).url, ""));
    return url;
}

static void each_start_has_its_bucket(void **state)
{
    static const char *const rows[][3] = {
        {"the only bucket is adopted", "b a=1 b", " 1 1"},
        {"different buckets stay, and a new server gets the first", "a=1 b=2 c a=1", "1 2 1 1"},
        {"a replacement without the flag ends nothing", "a=1 a a= b", "1 1 1 1"},
        {"an edit counts on the server that has set it", "a=1 b=2 a=3 c b=2", "1 2 3 3 2"},
        {"a change overrides kept flags", "a=1 b=2! a=1 c", "1 2 2 2"},
        {"sharing ends the differences", "a=1 b=2 a=1! b=2", "1 2 1 1"},
        {"kept flags do not begin ended uploads again", "a=1 b=! a=1", "1  "},
        {"--share-bucket without a URL does nothing", "a=1 b! a", "1 1 1"},
    };
    struct arena *a = *state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct cluster_record *record = record_parse(a, slice_str(RECORD));
        const char *used = NULL;
        STRINGS_EACH (words, str_split(a, rows[i][1], ' ')) {
            const char *url = start(a, &record, *words);
            used = used != NULL ? str_printf(a, "%s %s", used, url) : url;
        }
        if (!str_eq(used, rows[i][2])) {
            fail_msg("%s: \"%s\"", rows[i][0], used);
        }
    }
}

static void paths_and_profiles_stay_on_the_host(void **state)
{
    struct arena *a = *state;
    const struct bucket_flags own = bucket_flags_of(
        a, "s3://b/p?ca-file=/c&region=r&profile=x&credentials-file=%2Fk&sse=AES256", "", true);
    assert_string_equal(own.setting.url, "s3://b/p?region=r&sse=AES256");
    assert_string_equal(bucket_url_with(a, "s3://c", own.options),
                        "s3://c?ca-file=/c&profile=x&credentials-file=%2Fk");
}

static void recipients_that_cannot_be_read_permit_no_plain_upload(void **state)
{
    assert_true(bucket_flags_of(*state, "s3://b", "", true).setting.unencrypted);
    assert_false(bucket_flags_of(*state, "s3://b", "age1", true).setting.unencrypted);
    assert_false(bucket_flags_of(*state, "s3://b", NULL, true).setting.unencrypted);
}

static void a_restore_keeps_the_later_bucket_and_a_copy_has_none(void **state)
{
    struct arena *a = *state;
    struct cluster_record *record = record_parse(a, slice_str(RECORD));
    start(a, &record, "a=1");
    struct cluster_record *backup = record_copy(a, record);
    start(a, &record, "b=2!");
    bucket_setting_keep_later(record, backup);
    bucket_setting_keep_later(backup, record);
    assert_string_equal(start(a, &backup, "a=1"), "2");
    backup->id = "copy";
    bucket_setting_keep_later(backup, record);
    assert_string_equal(start(a, &backup, "b"), "");
}

int main(void)
{
    struct arena *a = xarena_create(0);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_prestate(each_start_has_its_bucket, a),
        cmocka_unit_test_prestate(paths_and_profiles_stay_on_the_host, a),
        cmocka_unit_test_prestate(recipients_that_cannot_be_read_permit_no_plain_upload, a),
        cmocka_unit_test_prestate(a_restore_keeps_the_later_bucket_and_a_copy_has_none, a),
    };
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    arena_destroy(&a);
    return failed;
}
