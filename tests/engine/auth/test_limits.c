/* test_limits.c - the bounds of users and roles, and the guards around their changes. */
#include "auth_fixture.h"
#include "base/wire.h"
#include "engine/auth_internal.h"
#include "engine/auth_touch.h"

static void count_call(void *n)
{
    ++*(uint64_t *)n;
}

static void what_may_take_a_right_away_is_counted(void **state)
{
    (void)state;
    struct world w;
    uint64_t n_calls = 0;
    world_init(&w);
    auth_on_revocation(w.auth, count_call, &n_calls);
    assert_false(user_add(&w, "u") || role_add(&w, "r") || user_grant(&w, "u", "r") ||
                 auth_status(&w));
    assert_int_equal(user_delete(&w, "nobody"), ERR_USER_NOT_FOUND);
    assert_int_equal(n_calls, 0);
    assert_false(role_grant(&w, "r", READ, "k", "") || role_revoke(&w, "r", "k", "") ||
                 user_password(&w, "u", "YQ==") || user_revoke(&w, "u", "r") ||
                 role_delete(&w, "r") || user_delete(&w, "u"));
    assert_int_equal(n_calls, 6);
    world_enable(&w);
    struct auth *other = world_restored(&w);
    auth_replace(w.auth, &other);
    assert_null(other);
    assert_int_equal(n_calls, 8);
    assert_int_equal(auth_revocations(w.auth), n_calls);
    world_deinit(&w);
}

static void the_mark_of_a_password_follows_its_hash(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    assert_int_equal(auth_password_mark(w.auth, "u"), 0);
    assert_false(user_add(&w, "u") || user_password(&w, "u", ""));
    assert_int_equal(auth_password_mark(w.auth, "u"), 1);
    assert_int_equal(user_password(&w, "u", "YQ=="), OK);
    uint64_t mark = auth_password_mark(w.auth, "u");
    assert_int_equal(user_password(&w, "u", "YWJj!!!!"), ERR_NO_PASSWORD_USER);
    assert_int_equal(auth_password_mark(w.auth, "u"), mark);
    assert_int_equal(user_password(&w, "u", "Yg=="), OK);
    assert_int_not_equal(auth_password_mark(w.auth, "u"), mark);
    world_deinit(&w);
}

static enum err check_token(struct auth *auth, uint64_t revision)
{
    return auth_check_token(auth, &(struct auth_identity){"u", revision});
}

static void a_token_is_good_from_the_revision_of_its_password(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    world_enable(&w);
    assert_int_equal(user_add(&w, "u"), OK);
    uint64_t added = auth_revision(w.auth);
    assert_false(role_add(&w, "r") || user_password(&w, "root", "YQ=="));
    assert_int_equal(user_password(&w, "u", "YWJj!!!!"), ERR_NO_PASSWORD_USER);
    assert_int_equal(check_token(w.auth, added - 1), ERR_AUTH_OLD_REVISION);
    assert_int_equal(check_token(w.auth, added), OK);

    assert_int_equal(user_password(&w, "u", "YQ=="), OK);
    uint64_t changed = auth_revision(w.auth);
    assert_int_equal(role_add(&w, "s"), OK);
    assert_int_equal(check_token(w.auth, changed - 1), ERR_AUTH_OLD_REVISION);
    assert_int_equal(check_token(w.auth, changed), OK);

    /* Rows do not say when a password was set. */
    struct auth *restored = world_restored(&w);
    auth_replace(w.auth, &restored);
    assert_int_equal(role_add(&w, "t"), OK);
    assert_int_equal(check_token(w.auth, changed), ERR_AUTH_OLD_REVISION);
    assert_int_equal(check_token(w.auth, changed + 1), OK);
    world_deinit(&w);
}

static void hashes_and_tokens_have_a_longest_form(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    world_enable(&w);
    auth_set_events(w.auth, NULL, NULL);
    for (size_t over = 0; over <= 1; over++) {
        char text[1026] = "";
        memset(text, 'x', 1024 + over);
        assert_int_equal(login(&w, "root", text), over ? ERR_AUTH_FAILED : OK);
        struct bytes *stored = &user_find(&w.auth->users, "root")->password;
        bytes_reset(stored);
        bytes_add(stored, text, AUTH_HASH_BYTES - 1 + over);
        assert_int_equal(auth_password_of(w.auth, "root", text, &(uint64_t){0}), OK);
        assert_int_equal(strlen(text), over ? 0 : stored->len);
    }
    world_deinit(&w);
}

static void roles_of_a_user_and_permissions_of_a_role_are_bounded(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    assert_false(user_add(&w, "u") || role_add(&w, "r") || role_add(&w, "s"));
    struct user *user = user_find(&w.auth->users, "u");
    user->roles = xcalloc(AUTH_ROLES_OF_USER_MAX, sizeof(*user->roles));
    for (unsigned i = 1; i < AUTH_ROLES_OF_USER_MAX; i++) {
        user->roles[user->n_roles++] = xasprintf("%05u", i);
    }
    for (unsigned i = 1; i < AUTH_PERMISSIONS_MAX; i++) {
        const uint8_t key[] = {0, (uint8_t)(i >> 8), (uint8_t)i};
        permission_insert(role_find(&w.auth->roles, "r"), READ, slice_of(key, sizeof(key)),
                          end_of(""));
    }
    assert_int_equal(user_grant(&w, "u", "r"), OK);
    assert_int_equal(user_grant(&w, "u", "s"), ERR_LIMIT);
    assert_int_equal(role_grant(&w, "r", READ, "a", ""), OK);
    assert_int_equal(role_grant(&w, "r", WRITE, "a", ""), OK);
    assert_int_equal(role_grant(&w, "r", READ, "b", ""), ERR_LIMIT);
    world_deinit(&w);
}

static void only_names_must_not_contain_a_zero_byte(void **state)
{
    (void)state;
    static const struct {
        uint32_t request, field;
        bool fits;
    } rows[] = {{100, 2, false},  {100, 3, true},  {999, 1, true},   {1000, 1, false},
                {1299, 2, false}, {1300, 1, true}, {1100, 2, false}, {1100, 3, true},
                {1203, 1, false}, {1203, 2, true}, {1203, 3, false}, {1204, 1, false},
                {1204, 2, true},  {1204, 3, true}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct bytes entry = {0};
        wire_add_message_head(&entry, rows[i].request, 3);
        wire_add_message(&entry, rows[i].field, slice_of("", 1));
        assert_int_equal(auth_strings_fit(bytes_slice(&entry)), rows[i].fits);
        assert_false(auth_strings_fit(slice_of(entry.data, entry.len - 1)));
        bytes_deinit(&entry);
    }
}

/* Each letter is a key. */
static bool is_demanded(const Etcdserverpb__InternalRaftRequest *r, const char *keys)
{
    struct change changes[8] = {0};
    for (size_t i = 0; keys[i] != '\0'; i++) {
        changes[i].key = slice_of(&keys[i], 1);
    }
    return auth_touched_is_demanded(r, changes, strlen(keys));
}

static void a_write_beyond_the_demands_is_noticed(void **state)
{
    (void)state;
    Etcdserverpb__PutRequest put = {.key = pb("a")};
    Etcdserverpb__RangeRequest range = {.key = pb("b")};
    Etcdserverpb__DeleteRangeRequest erase = {.key = pb("c"), .range_end = pb("e")};
    Etcdserverpb__RequestOp ops[] = {
        {.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT, .request_put = &put},
        {.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE, .request_range = &range},
        {.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE,
         .request_delete_range = &erase},
    };
    Etcdserverpb__TxnRequest txn = {
        .n_success = 3, .success = (Etcdserverpb__RequestOp *[]){ops, ops + 1, ops + 2}};
    const struct {
        Etcdserverpb__InternalRaftRequest request;
        const char *demanded, *beyond;
    } rows[] = {
        {{.put = &put}, "a", "ab"},
        {{.delete_range = &erase}, "cd", "cde"},
        {{.txn = &txn}, "acdac", "cb"},
        {{.range = &range}, "", "b"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_true(is_demanded(&rows[i].request, rows[i].demanded));
        assert_false(is_demanded(&rows[i].request, rows[i].beyond));
    }
}

static void the_longest_name_outlives_a_restart(void **state)
{
    (void)state;
    struct world w;
    char name[AUTH_NAME_BYTES_MAX + 1] = "";
    memset(name, 'n', AUTH_NAME_BYTES_MAX);
    world_init(&w);
    assert_int_equal(role_add(&w, name), OK);
    assert_int_equal(role_grant(&w, name, READ, "k", ""), OK);
    struct auth *restored = world_restored(&w);
    /* A member that did not propose the entry wants no reply. */
    Etcdserverpb__AuthRoleGetRequest get = {.role = name};
    const Etcdserverpb__InternalRaftRequest request = {.auth_role_get = &get};
    assert_int_equal(auth_apply(restored, &request, 1, &w.rows, NULL), OK);
    assert_int_equal(may(&w, "nobody", DEMAND_WRITE, "k", ""), OK); /* authentication is off */
    auth_destroy(&restored);
    world_deinit(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_may_take_a_right_away_is_counted),
        cmocka_unit_test(the_mark_of_a_password_follows_its_hash),
        cmocka_unit_test(a_token_is_good_from_the_revision_of_its_password),
        cmocka_unit_test(hashes_and_tokens_have_a_longest_form),
        cmocka_unit_test(roles_of_a_user_and_permissions_of_a_role_are_bounded),
        cmocka_unit_test(only_names_must_not_contain_a_zero_byte),
        cmocka_unit_test(a_write_beyond_the_demands_is_noticed),
        cmocka_unit_test(the_longest_name_outlives_a_restart),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
