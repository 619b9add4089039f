/* test_sum.c - the hash of users and roles follows their meaning, and not how they were stored. */
#include "auth_fixture.h"

#define SUMS_MAX 32u

struct sums {
    uint64_t v[SUMS_MAX];
    size_t n;
};

/* The change has given a sum that no earlier state had, and a restart gives the same. */
static void expect_new(const struct world *w, enum err changed, struct sums *seen)
{
    assert_int_equal(changed, OK);
    struct auth *restored = world_restored(w);
    assert_int_equal(auth_sum(restored), auth_sum(w->auth));
    auth_destroy(&restored);
    for (size_t i = 0; i < seen->n; i++) {
        assert_int_not_equal(seen->v[i], auth_sum(w->auth));
    }
    seen->v[seen->n++] = auth_sum(w->auth);
}

static void each_change_of_rights_changes_the_sum(void **state)
{
    (void)state;
    struct world w;
    struct sums seen = {.n = 1};
    world_init(&w);
    expect_new(&w, user_add(&w, "root"), &seen);
    expect_new(&w, user_grant(&w, "root", "root"), &seen);
    expect_new(&w, user_add(&w, "u"), &seen);
    expect_new(&w, role_add(&w, "u"), &seen);
    expect_new(&w, role_grant(&w, "u", READ, "a", ""), &seen);
    expect_new(&w, role_grant(&w, "u", WRITE, "a", ""), &seen);
    expect_new(&w, role_grant(&w, "u", WRITE, "a", "b"), &seen);
    expect_new(&w, role_revoke(&w, "u", "a", ""), &seen);
    expect_new(&w, user_grant(&w, "u", "u"), &seen);
    expect_new(&w, auth_on(&w), &seen);
    w.as = "root";
    expect_new(&w, role_delete(&w, "u"), &seen);
    expect_new(&w, user_delete(&w, "u"), &seen);
    assert_int_equal(auth_off(&w), OK);
    assert_int_equal(auth_sum(w.auth), seen.v[2]);
    world_deinit(&w);
}

#define ROW(text) slice_of(text, sizeof(text) - 1)

static void rows_that_etcd_writes_differently_have_the_same_sum(void **state)
{
    (void)state;
    struct world w;
    world_init(&w);
    assert_int_equal(user_add(&w, "u"), OK);
    assert_int_equal(role_add(&w, "r"), OK);
    assert_int_equal(role_grant(&w, "r", READWRITE, "a", ""), OK);
    assert_int_equal(role_grant(&w, "r", READ, "a", "b"), OK);

    /* The user has another password hash and no options. The role lists the key `a` twice, once
     * for reading and once for writing, with the range in between. */
    struct slice user = ROW("\n\1u\22\4salt");
    struct slice role = ROW("\n\1r"
                            "\22\3\22\1a"
                            "\22\6\22\1a\32\1b"
                            "\22\5\10\1\22\1a");
    struct auth *a = auth_create();
    assert_int_equal(auth_restore_row(a, BUCKET_AUTH_USERS, slice_str("u"), user), OK);
    assert_int_equal(auth_restore_row(a, BUCKET_AUTH_ROLES, slice_str("r"), role), OK);
    assert_int_equal(auth_restore_row(a, BUCKET_AUTH, slice_str("authEnabled"), ROW("\0")), OK);
    assert_int_equal(auth_sum(a), auth_sum(w.auth));
    auth_destroy(&a);
    world_deinit(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_change_of_rights_changes_the_sum),
        cmocka_unit_test(rows_that_etcd_writes_differently_have_the_same_sum),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
