/* test_servers.c - when clients move on to another server. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "controllers/client/servers.h"

struct watch {
    struct server_user user;
    int n_left;
};

static void leave(struct server_user *user)
{
    CONTAINER_OF(user, struct watch, user)->n_left++;
}

static void only_a_failure_of_the_current_server_counts(void **state)
{
    (void)state;
    struct kube_servers servers = {0};
    struct watch watch = {.user.leave = leave};
    LIST_INSERT_HEAD(&servers.users, &watch.user, in_list);
    kube_servers_set(&servers, STRINGS("a", "b", "c"), 3, 0);
    kube_servers_judge(&servers, 404, 10, 20);
    assert_string_equal(servers.urls[servers.current], "a");
    kube_servers_judge(&servers, 0, 10, 20);
    kube_servers_judge(&servers, 0, 15, 25); /* another call to a */
    assert_string_equal(servers.urls[servers.current], "b");
    assert_int_equal(watch.n_left, 1);
    kube_servers_judge(&servers, 500, 30, 31); /* as a dead webhook causes on every server */
    assert_int_equal(watch.n_left, 1);
    kube_servers_judge(&servers, 503, 30, 31 + KUBE_SERVERS_STAY_MS);
    assert_string_equal(servers.urls[servers.current], "c");
    assert_int_equal(watch.n_left, 2);
    kube_servers_deinit(&servers);
}

static void a_new_list_keeps_the_current_server_if_it_can(void **state)
{
    (void)state;
    struct kube_servers servers = {0};
    struct watch watch = {.user.leave = leave};
    LIST_INSERT_HEAD(&servers.users, &watch.user, in_list);
    kube_servers_set(&servers, STRINGS("a", "b"), 1, 0);
    kube_servers_set(&servers, STRINGS("b", "c", "d"), 1, 10);
    assert_string_equal(servers.urls[servers.current], "b");
    assert_int_equal(watch.n_left, 0);
    kube_servers_set(&servers, STRINGS("c", "d"), 1, 20);
    assert_int_equal(watch.n_left, 1);
    kube_servers_judge(&servers, 0, 15, 25); /* a call to b */
    assert_string_equal(servers.urls[servers.current], "d");
    kube_servers_set(&servers, STRINGS("e"), 7, 30);
    kube_servers_judge(&servers, 0, 40, 50);
    assert_string_equal(servers.urls[servers.current], "e");
    assert_int_equal(watch.n_left, 2);
    kube_servers_deinit(&servers);
}

struct counted_servers {
    struct kube_servers servers;
    int n_troubles;
};

static void count_trouble(struct kube_servers *servers)
{
    CONTAINER_OF(servers, struct counted_servers, servers)->n_troubles++;
}

static void the_owner_hears_of_trouble_and_may_choose_a_server(void **state)
{
    (void)state;
    struct counted_servers counted = {.servers.troubled = count_trouble};
    struct kube_servers *servers = &counted.servers;
    kube_servers_set(servers, STRINGS("a"), 0, 0);
    kube_servers_judge(servers, 0, 10, 20);
    kube_servers_judge(servers, 403, 10, 20);
    assert_int_equal(counted.n_troubles, 1);
    kube_servers_set(servers, STRINGS("a", "b", "c"), 0, 30);
    kube_servers_judge(servers, 401, 40, 50);
    assert_string_equal(servers->urls[servers->current], "a");
    kube_servers_judge(servers, 421, 40, 50);
    assert_string_equal(servers->urls[servers->current], "b");
    assert_int_equal(counted.n_troubles, 3);
    kube_servers_move_to(servers, "unlisted", 60);
    kube_servers_move_to(servers, "a", 60);
    kube_servers_judge(servers, 0, 55, 70); /* a call to b */
    assert_string_equal(servers->urls[servers->current], "a");
    assert_int_equal(counted.n_troubles, 3);
    kube_servers_deinit(servers);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_failure_of_the_current_server_counts),
        cmocka_unit_test(a_new_list_keeps_the_current_server_if_it_can),
        cmocka_unit_test(the_owner_hears_of_trouble_and_may_choose_a_server),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
