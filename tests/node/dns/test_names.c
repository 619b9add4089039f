/* test_names.c - the work for a name does not follow ports times endpoints. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/dns/plugins/kubernetes.h"
#include "tests/node/dns/mock_host.h"

#define N 200

static struct val *parse(struct arena *a, const char *text)
{
    return kube_yaml_parse(a, slice_str(text), NULL);
}

static void a_headless_service_with_many_ports_gives_each_address_once(void **state)
{
    (void)state;
    struct mock_host m;
    mock_host_init(&m);
    struct arena *a = m.arena;
    struct val *slice = parse(a, "{metadata: {name: wide, namespace: shop, labels: "
                                 "{kubernetes.io/service-name: wide}}}");
    for (int i = 1; i <= N; i++) {
        val_append(a, slice, "ports",
                   parse(a, str_printf(a, "{name: p%d, port: %d, protocol: UDP}", i, i)));
        val_append(a, slice, "endpoints", parse(a, str_printf(a, "{addresses: [10.2.0.%d]}", i)));
    }
    cache_list_put(m.view.tables[DNS_SLICES], slice);
    cache_list_put(
        m.view.tables[DNS_SERVICES],
        parse(a, "{metadata: {name: wide, namespace: shop}, spec: {clusterIPs: [None]}}"));
    const struct cluster_names k = {.view = &m.view, .address.wants_slices = true};

    assert_int_equal(cluster_find_name(&k, a, slice_str("wide.shop.svc."), false).n, N);
    struct cluster_found of_port =
        cluster_find_name(&k, a, slice_str("_p7._udp.wide.shop.svc."), true);
    assert_int_equal(of_port.n, N);
    assert_int_equal(of_port.last->port, 7);
    assert_in_range(cluster_find_name(&k, a, slice_str("wide.shop.svc."), true).n, 4096, 8192);
    mock_host_deinit(&m);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_headless_service_with_many_ports_gives_each_address_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
