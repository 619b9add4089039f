/* test_endpoint.c - the cluster's names, and members that exchange addresses. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "cluster/record/endpoint.h"

static void an_endpoint_is_read_as_people_write_it(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    const char *const rows[][2] = {
        {"api.example.com", "https://api.example.com:6443"},
        {" API.Example.com.:443\r", "https://api.example.com:443"},
        {"https://api.example.com:8443/", "https://api.example.com:8443"},
        {"203.0.113.9", "https://203.0.113.9:6443"},
        {"2001:db8:0::1", "https://[2001:db8::1]:6443"},
        {"[2001:db8::1]:443", "https://[2001:db8::1]:443"},
        {"", ""},
        {"http://api.example.com", NULL},
        {"https://api.example.com/k8s", NULL},
        {"https://", NULL},
        {"*.example.com", NULL},
        {"a,b", NULL},
        {"kim@example.com", NULL},
        {"api:0", NULL},
        {"api:", NULL},
        {"api:65536", NULL},
        {"api:99999999999999999999", NULL},
        {"203.0.113.999", NULL},
        {"[::1", NULL},
        {"localhost", NULL},
        {"127.0.0.1", NULL},
        {"0.0.0.0", NULL},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct cluster_record record = {.endpoint = "https://old:1", .names = "old"};
        const char *refusal = endpoint_apply(a, &record, rows[i][0], 6443);
        assert_string_equal(record.endpoint, str_or(rows[i][1], "https://old:1"));
        assert_int_equal(refusal != NULL, rows[i][1] == NULL);
    }
    arena_destroy(&a);
}

static void the_endpoint_is_always_among_the_names(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    struct cluster_record record = {.names = "*.example.com,localhost,lb"};
    record_add_server(a, &record)->url = "https://192.0.2.1:7443";
    assert_string_equal(record_public_url(a, &record), "https://192.0.2.1:7443");
    for (int i = 0; i < 2; i++) {
        assert_null(endpoint_apply(a, &record, "api:443", 7443));
        assert_string_equal(record.names, "*.example.com,localhost,lb,api");
    }
    assert_string_equal(record_public_url(a, &record), "https://api:443");
    assert_string_equal(str_join(a, record_search_urls(a, &record, NULL), " "),
                        "https://192.0.2.1:7443 https://api:443 https://lb:7443");
    record.names = "a,b,c,d,e,f,g,h,i,j"; /* as after --change-cluster --tls-san */
    assert_null(endpoint_apply(a, &record, NULL, 7443));
    assert_true(str_ends(record.names, ",api"));
    assert_null(record_search_urls(a, &record, NULL)[2 + ENDPOINT_NAMES_MAX]);
    arena_destroy(&a);
}

/* Each member changes only its own URL, and the store refuses one that is in use. */
static void members_settle_in_any_order_of_addresses(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    const char *const urls[] = {"https://192.0.2.1:2380", "https://192.0.2.2:2380",
                                "https://[2001:db8::3]:2380"};
    STRINGS_EACH (order, STRINGS("012", "021", "102", "120", "201", "210")) {
        struct store_member members[] = {{.id = "a", .peer_url = urls[0]},
                                         {.id = "b", .peer_url = urls[1]},
                                         {.id = "c", .peer_url = urls[2]}};
        for (size_t turn = 0; turn < 9; turn++) {
            struct store_member *own = &members[turn % 3];
            const char *wanted = urls[(*order)[turn % 3] - '0'];
            const char *url = peer_url_to_publish(a, members, 3, own->id, wanted);
            for (size_t i = 0; url != NULL && i < 3; i++) {
                assert_string_not_equal(url, members[i].peer_url);
            }
            own->peer_url = str_or(url, own->peer_url);
            assert_true(peer_url_same(a, own->peer_url, wanted));
            assert_true(turn < 6 || (url == NULL && str_eq(own->peer_url, wanted)));
        }
    }
    assert_false(peer_url_same(a, urls[0], "https://192.0.2.1:23800"));
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_endpoint_is_read_as_people_write_it),
        cmocka_unit_test(the_endpoint_is_always_among_the_names),
        cmocka_unit_test(members_settle_in_any_order_of_addresses),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
