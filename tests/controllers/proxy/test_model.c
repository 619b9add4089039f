/* test_model.c - what a change costs, and who wins an address. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/object/yaml.h"
#include "controllers/proxy/model.h"

#define PORTS "ports: [{name: p, protocol: TCP, port: 80}]"

struct bench {
    struct arena *arena;
    struct svc_model model;
    unsigned revision;
};

static void observe(struct bench *b, enum svc_table table, const char *type, unsigned n,
                    const char *fields)
{
    const char *text = str_printf(b->arena,
                                  "{metadata: {name: s%u, namespace: d, resourceVersion: '%u',"
                                  " labels: {kubernetes.io/service-name: s%u}}, %s}",
                                  n, ++b->revision, n, fields);
    cache_observe(b->model.tables[table], type, kube_yaml_parse(b->arena, slice_str(text), NULL));
}

static void put_service(struct bench *b, unsigned n, const char *more)
{
    observe(b, SVC_SERVICES, "MODIFIED", n,
            str_printf(b->arena, "spec: {clusterIPs: [10.0.0.%u], " PORTS ", %s}", n, more));
}

static void put_slice(struct bench *b, unsigned n, const char *address)
{
    observe(b, SVC_SLICES, "MODIFIED", n,
            str_printf(b->arena,
                       "addressType: IPv4, " PORTS ", "
                       "endpoints: [{nodeName: far, addresses: ['%s']}]",
                       address));
}

static const char *script(struct bench *b, size_t n_planned, uint64_t now_ms)
{
    struct bytes text = {0};
    assert_int_equal(svc_model_update(&b->model), n_planned);
    ruleset_script(b->model.rules, false, now_ms, &text);
    return str_take_bytes(b->arena, &text);
}

static int set_up(void **state)
{
    static const struct svc_settings settings = {.node_name = "here"};
    struct arena *a = xarena_create(0);
    struct bench *b = *state = xarena_calloc(a, 1, sizeof(*b));
    b->arena = a;
    svc_model_init(&b->model, &settings, SVC_FAMILIES);
    for (unsigned n = 0; n < 200; n++) {
        put_service(b, n, "");
        put_slice(b, n, "10.1.0.1");
    }
    script(b, 200, 0);
    return 0;
}

static int tear_down(void **state)
{
    struct bench *b = *state;
    struct arena *a = b->arena;
    svc_model_deinit(&b->model);
    arena_destroy(&a);
    return 0;
}

static void only_what_differs_is_written(void **state)
{
    put_slice(*state, 6, "10.1.0.1");
    put_slice(*state, 7, "10.1.0.2");
    assert_string_equal(script(*state, 2, 0), "flush chain ip pintle-proxy service-d/s7/tcp/p\n"
                                              "add rule ip pintle-proxy service-d/s7/tcp/p "
                                              "meta l4proto tcp dnat to 10.1.0.2:80\n");
}

static void a_chain_is_deleted_after_a_while(void **state)
{
    observe(*state, SVC_SERVICES, "DELETED", 7, "");
    assert_null(strstr(script(*state, 1, 0), "delete chain"));
    assert_string_equal(script(*state, 0, RULESET_RETIRE_MS),
                        "delete chain ip pintle-proxy service-d/s7/tcp/p\n");
}

static void an_external_ip_waits_for_the_owner_of_the_address(void **state)
{
    put_service(*state, 1, "externalIPs: [10.0.0.7]");
    assert_null(strstr(script(*state, 1, 0), "10.0.0.7"));
    observe(*state, SVC_SERVICES, "DELETED", 7, "");
    assert_non_null(strstr(script(*state, 1, 0), "10.0.0.7 . tcp . 80 : goto external-d/s1/"));
}

static void text_that_is_no_address_enters_no_rule(void **state)
{
    put_slice(*state, 7, "10.1.0.2; flush ruleset");
    assert_null(strstr(script(*state, 1, 0), "ruleset"));
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(only_what_differs_is_written),
        CASE(a_chain_is_deleted_after_a_while),
        CASE(an_external_ip_waits_for_the_owner_of_the_address),
        CASE(text_that_is_no_address_enters_no_rule),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
