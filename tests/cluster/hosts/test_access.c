/* test_access.c - changes of the list of credentials, and the refusal of certificates. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/object/json.h"
#include "cluster/keys/access.h"

#define NOW_S 1000
#define KIM "{\"add\":{\"id\":\"k\",\"user\":\"kim\",\"role\":\"view\",\"expires\":2000}}"

static struct access_list *parse(struct arena *a, const char *json)
{
    return access_list_decode(a, kube_json_parse(a, slice_str(json), NULL));
}

static const char *apply(struct arena *a, struct access_list *list, const char *json)
{
    struct access_change change = {0};
    assert_true(
        shape_decode(a, access_change_shape, kube_json_parse(a, slice_str(json), NULL), &change));
    return access_apply(a, list, &change, NOW_S);
}

static void changes_decide_who_counts_also_when_repeated(void **state)
{
    (void)state;
    static const struct {
        const char *claim, *changes[4];
        struct access_bearer bearer;
        bool counts;
    } rows[] = {
        {"a listed credential counts", {KIM}, {"kim", "k", NULL}, true},
        {"an unknown one does not", {KIM}, {"kim", "x", NULL}, false},
        {"nor a revoked one", {KIM, "{\"revokeID\":\"k\"}"}, {"kim", "k", NULL}, false},
        {"an unlisted certificate counts",
         {KIM, "{\"revokeID\":\"k\"}"},
         {"kim", NULL, NULL},
         true},
        {"a bar stops it", {"{\"barUser\":\"kim\"}", KIM}, {"kim", NULL, NULL}, false},
        {"and listed ones", {KIM, "{\"barUser\":\"kim\"}"}, {"kim", "k", NULL}, false},
        {"but no later one", {"{\"barUser\":\"kim\"}", KIM}, {"kim", "k", NULL}, true},
        {"nor another user", {KIM, "{\"barUser\":\"ki\"}"}, {"kim", "k", NULL}, true},
        {"a bar can be undone",
         {"{\"barUser\":\"kim\"}", "{\"unbarUser\":\"kim\"}"},
         {"kim", NULL, NULL},
         true},
        {"a revoked key",
         {"{\"revokeKeys\":[\"1\",\"2\"]}"},
         {"kubernetes-admin", NULL, "2"},
         false},
        {"another key", {"{\"revokeKeys\":[\"1\"]}"}, {"kubernetes-admin", NULL, "2"}, true},
        {"an unknown key", {"{\"revokeKeys\":[\"1\"]}"}, {"kubernetes-admin", NULL, NULL}, false},
    };
    struct arena *a = xarena_create(0);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct access_list *list = parse(a, "{}");
        STRINGS_EACH (change, rows[i].changes) {
            assert_null(apply(a, list, *change));
            const char *once = kube_json_text(a, shape_encode(a, access_list_shape, list));
            list = parse(a, once);
            assert_null(apply(a, list, *change));
            assert_string_equal(kube_json_text(a, shape_encode(a, access_list_shape, list)), once);
        }
        if ((access_refusal(list, &rows[i].bearer) == NULL) != rows[i].counts) {
            fail_msg("%s", rows[i].claim);
        }
    }
    arena_destroy(&a);
}

static void a_bar_from_before_a_restore_spares_what_was_made_since(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    struct access_list *list = parse(a, "{}");
    assert_null(apply(a, list, KIM));
    assert_null(apply(a, list, "{\"add\":{\"id\":\"old\",\"user\":\"kim\",\"history\":\"0\"}}"));
    assert_null(apply(a, list, "{\"add\":{\"id\":\"new\",\"user\":\"kim\",\"history\":\"1\"}}"));
    const struct access_change repeated = {.bar_user = "kim", .spared_history = "1"};
    assert_null(access_apply(a, list, &repeated, NOW_S));
    assert_int_equal(list->n_credentials, 1);
    assert_non_null(access_find(list, "new"));
    assert_null(apply(a, list, "{\"barUser\":\"kim\"}"));
    assert_int_equal(list->n_credentials, 0);
    arena_destroy(&a);
}

static void a_full_list_drops_only_expired_credentials(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    struct access_list *list = parse(a, "{}");
    for (size_t i = 0; i < ACCESS_ENTRIES_MAX - 1; i++) {
        list->credentials[list->n_credentials++] =
            (struct credential){.id = str_printf(a, "%zu", i),
                                .user = "u",
                                .expires_s = i == 7 ? NOW_S - 1 : NOW_S + 1};
    }
    assert_null(apply(a, list, KIM));
    assert_non_null(access_find(list, "7"));
    assert_null(apply(a, list, "{\"add\":{\"id\":\"a\",\"user\":\"ann\",\"expires\":2000}}"));
    assert_null(access_find(list, "7"));
    assert_non_null(apply(a, list, "{\"add\":{\"id\":\"b\",\"user\":\"bo\"}}"));
    assert_null(apply(a, list, "{\"revokeID\":\"a\"}"));
    arena_destroy(&a);
}

static void the_cluster_cannot_bar_itself_and_keeps_unknown_members(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    struct access_list *list = parse(a, "{\"later\":1}");
    assert_non_null(apply(a, list, "{\"barUser\":\"kubernetes-admin\"}"));
    assert_non_null(apply(a, list, "{\"barUser\":\"system:node:a\"}"));
    assert_null(apply(a, list, KIM));
    assert_int_equal(val_int(shape_encode(a, access_list_shape, list), "later"), 1);
    arena_destroy(&a);
}

static void a_damaged_list_is_not_an_empty_one(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    assert_non_null(parse(a, "{}"));
    STRINGS_EACH (text, STRINGS("", "[]", "{\"credentials\":[{\"id\":")) {
        assert_null(parse(a, *text));
    }
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(changes_decide_who_counts_also_when_repeated),
        cmocka_unit_test(a_damaged_list_is_not_an_empty_one),
        cmocka_unit_test(a_bar_from_before_a_restore_spares_what_was_made_since),
        cmocka_unit_test(a_full_list_drops_only_expired_credentials),
        cmocka_unit_test(the_cluster_cannot_bar_itself_and_keeps_unknown_members),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
