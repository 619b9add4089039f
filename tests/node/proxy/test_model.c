/* test_model.c - what a change costs, and who wins an address. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/object/words.h"
#include "api/kube/object/yaml.h"
#include "node/proxy/model.h"

#define PORTS "ports: [{name: p, protocol: TCP, port: 80}]"

struct bench {
    struct arena *arena;
    struct reserved_ports reserved;
    struct svc_settings settings;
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
    struct arena *a = xarena_create(0);
    struct bench *b = *state = xarena_calloc(a, 1, sizeof(*b));
    b->arena = a;
    b->settings = (struct svc_settings){.node_name = "here", .reserved = &b->reserved};
    svc_model_init(&b->model, &b->settings, SVC_FAMILIES);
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

static void external_ips_can_be_turned_off(void **state)
{
    ((struct bench *)*state)->settings.ignore_external_ips = true;
    put_service(*state, 1, "externalIPs: [192.0.2.1]");
    assert_null(strstr(script(*state, 1, 0), "192.0.2.1"));
    ((struct bench *)*state)->settings.ignore_external_ips = false;
    put_service(*state, 1, "externalIPs: [192.0.2.1]");
    assert_non_null(strstr(script(*state, 1, 0), "192.0.2.1"));
}

static void text_that_is_no_address_enters_no_rule(void **state)
{
    put_slice(*state, 7, "10.1.0.2; flush ruleset");
    assert_null(strstr(script(*state, 1, 0), "ruleset"));
}

static void reserve(struct bench *b, const char *address, enum reserved_scope scope)
{
    struct reserved_port port = {.protocol = "TCP", .port = 80, .owner = "a test", .scope = scope};
    assert_true(ip_parse(slice_str(address), &port.address));
    b->reserved = reserved_plan(b->arena, &(struct reserved_facts){.needed = &port},
                                (struct reserved_ports){0});
}

static const char *conflict_of(const struct bench *b, const char *key)
{
    const struct svc_status *status = dict_get(&b->model.statuses, slice_str(key));
    return status != NULL && dict_get(&b->model.conflicts, slice_str(key)) ? status->conflict : "";
}

static void no_destination_takes_a_reserved_port(void **state)
{
    struct bench *b = *state;
    static const char *const rows[][3] = {
        {"192.0.2.1", "externalIPs: [192.0.2.1]}, status: {", "a test"},
        {"192.0.2.1", "}, status: {loadBalancer: {ingress: [{ip: 192.0.2.1}]}", "a test"},
        {"127.0.0.2", "}, status: {loadBalancer: {ingress: [{ip: 127.0.0.2}]}", "each host"},
        {"169.254.20.10", "}, status: {loadBalancer: {ingress: [{ip: 169.254.20.10}]}",
         "each host"},
    };
    reserve(b, "192.0.2.1", RESERVED_ELSEWHERE);
    assert_non_null(strstr(script(b, 200, 0), "reserved { 192.0.2.1 . tcp . 80 }"));
    for (unsigned i = 0; i < ARRAY_LEN(rows); i++) {
        put_service(b, i, rows[i][1]);
        assert_null(strstr(script(b, 1, 0), rows[i][0]));
        assert_string_equal(conflict_of(b, str_printf(b->arena, "d/s%u", i)),
                            str_printf(b->arena,
                                       "port TCP/80 of %s is not served: it is reserved for %s",
                                       rows[i][0], rows[i][2]));
    }
    reserve(b, "10.0.0.9", RESERVED_ELSEWHERE);
    const char *text = script(b, 200, 0);
    assert_non_null(
        strstr(text, "add element ip pintle-proxy served-ips { 192.0.2.1 . tcp . 80 :"));
    assert_non_null(
        strstr(text, "delete element ip pintle-proxy served-ips { 10.0.0.9 . tcp . 80 }"));
}

static void reserve_here(struct bench *b, const char *text)
{
    struct reserved_port port;
    assert_true(reserved_parse(text, &port));
    const struct reserved_facts facts = {.addresses = STRINGS("192.0.2.1"), .needed = &port};
    b->reserved = reserved_plan(b->arena, &facts, (struct reserved_ports){0});
}

static void no_health_check_takes_a_reserved_port(void **state)
{
    struct bench *b = *state;
    put_service(b, 1, "healthCheckNodePort: 30022");
    put_service(b, 2, "healthCheckNodePort: 30023");
    reserve_here(b, "TCP/30022");
    script(b, 200, 0);
    const struct svc_status *refused = dict_get(&b->model.statuses, slice_str("d/s1"));
    const struct svc_status *served = dict_get(&b->model.statuses, slice_str("d/s2"));
    assert_int_equal(refused->health_port, 0);
    assert_int_equal(served->health_port, 30023);
    assert_non_null(strstr(conflict_of(b, "d/s1"), "health check port TCP/30022"));
}

static void flows_to_a_reserved_node_port_leave_the_service(void **state)
{
    struct bench *b = *state;
    observe(b, SVC_SERVICES, "MODIFIED", 1,
            "spec: {clusterIPs: [10.0.0.1], ports: [{protocol: UDP, port: 9, nodePort: 31820}]}");
    reserve_here(b, "UDP/31820");
    script(b, 200, 0);
    assert_string_equal(str_or(ruleset_note(b->model.rules, "ip", "192.0.2.1/31820"), "none"), "");
}

static void a_service_range_may_be_link_local(void **state)
{
    observe(*state, SVC_SERVICES, "MODIFIED", 1, "spec: {clusterIPs: [169.254.64.1], " PORTS "}");
    assert_non_null(strstr(script(*state, 1, 0), "served-ips { 169.254.64.1 . tcp . 80 :"));
}

static void a_name_of_the_api_is_served_to_others(void **state)
{
    reserve(*state, "192.0.2.1", RESERVED_OWN_CALLS);
    put_service(*state, 1, "externalIPs: [192.0.2.1]");
    const char *text = script(*state, 200, 0);
    assert_non_null(strstr(text, "reserved-outgoing { 192.0.2.1 . tcp . 80 }"));
    assert_non_null(strstr(text, "served-ips { 192.0.2.1 . tcp . 80 :"));
}

static void the_ports_of_another_node_are_left_to_it(void **state)
{
    struct bench *b = *state;
    assert_false(svc_model_awaits_nodes(&b->model));
    observe(b, SVC_SERVICES, "MODIFIED", 1,
            "spec: {clusterIPs: [10.0.0.1], externalIPs: [192.0.2.2, 192.0.2.9], ports: ["
            "{name: a, protocol: UDP, port: 8472}, {name: b, protocol: TCP, port: 11250}, "
            "{name: c, protocol: TCP, port: 443}]}");
    svc_model_update(&b->model);
    assert_true(svc_model_awaits_nodes(&b->model));
    cache_list_begin(b->model.all_nodes);
    cache_list_put(
        b->model.all_nodes,
        kube_yaml_parse(b->arena,
                        slice_str("{metadata: {name: far, resourceVersion: '1'}, status: "
                                  "{addresses: [{address: 192.0.2.2}], daemonEndpoints: "
                                  "{kubeletEndpoint: {Port: 11250}}}}"),
                        NULL));
    cache_list_end(b->model.all_nodes, 1);
    const char *text = script(b, 1, 0);
    assert_false(svc_model_awaits_nodes(&b->model));
    assert_null(strstr(text, "192.0.2.2 . udp . 8472"));
    assert_null(strstr(text, "192.0.2.2 . tcp . 11250"));
    assert_non_null(strstr(text, "192.0.2.2 . tcp . 443"));
    assert_non_null(strstr(text, "192.0.2.9 . udp . 8472"));
}

/* The rules of the chain of sources in one family. */
static const char *sources_in(struct bench *b, const char *text, const char *family)
{
    const char *prefix = str_printf(b->arena, "add rule %s pintle-proxy sources-d/x ", family);
    const char *rules = "";
    STRINGS_EACH (line, str_split(b->arena, text, '\n')) {
        if (str_starts(*line, prefix)) {
            rules = str_printf(b->arena, "%s%s; ", rules, *line + strlen(prefix));
        }
    }
    return rules;
}

static void source_ranges_bind_the_built_in_balancer_in_both_families(void **state)
{
    struct bench *b = *state;
    static const struct {
        const char *claim, *annotation, *rest, *ipv4, *ipv6;
    } rows[] = {
        {"a family without a range admits nobody", "", "loadBalancerSourceRanges: [10.9.0.0/16]",
         "ip saddr 10.9.0.0/16 return; drop; ", "drop; "},
        {"the annotation counts", " 10.9.0.0/16 , fd00::/8", "",
         "ip saddr 10.9.0.0/16 return; drop; ", "ip6 saddr fd00::/8 return; drop; "},
        {"the field comes first", "10.9.0.0/16", "loadBalancerSourceRanges: ['fd00::/8']", "drop; ",
         "ip6 saddr fd00::/8 return; drop; "},
        {"text that is no range admits nobody", "all; accept", "", "drop; ", "drop; "},
        {"a blank annotation sets no limit", " ", "", "", ""},
        {"another class is as with kube-proxy", "10.9.0.0/16", "loadBalancerClass: a/b", "", ""},
        {"and so is another's address", "10.9.0.0/16",
         "}, status: {loadBalancer: {ingress: [{ip: 192.0.2.9}]}", "", ""},
    };
    b->settings.has_node_balancer = true;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const char *service = str_printf(
            b->arena,
            "{metadata: {name: x, namespace: d, resourceVersion: '%u', annotations: {%s: '%s'}}, "
            "spec: {type: LoadBalancer, clusterIPs: [10.0.1.1, 'fd00::1'], " PORTS ", %s}}",
            ++b->revision, "service.beta.kubernetes.io/load-balancer-source-ranges",
            rows[i].annotation, rows[i].rest);
        cache_observe(b->model.tables[SVC_SERVICES], "MODIFIED",
                      kube_yaml_parse(b->arena, slice_str(service), NULL));
        struct bytes script = {0};
        svc_model_update(&b->model);
        ruleset_script(b->model.rules, true, 0, &script);
        const char *text = str_take_bytes(b->arena, &script);
        if (!str_eq(sources_in(b, text, "ip"), rows[i].ipv4) ||
            !str_eq(sources_in(b, text, "ip6"), rows[i].ipv6)) {
            fail_msg("%s: %s| %s", rows[i].claim, sources_in(b, text, "ip"),
                     sources_in(b, text, "ip6"));
        }
    }
}

static const char *relay_target(struct bench *b, int64_t port)
{
    return str_or(svc_relay_target(b->model.rules, b->arena, port), "none");
}

static void put_relayed(struct bench *b, const char *cluster_ips, const char *protocol,
                        const char *balancer)
{
    const char *node = str_printf(b->arena,
                                  "{metadata: {name: here, resourceVersion: '%u'}, status: "
                                  "{addresses: [{type: InternalIP, address: 192.0.2.1}]}}",
                                  ++b->revision);
    struct val *object = kube_yaml_parse(b->arena, slice_str(node), NULL);
    cache_observe(b->model.tables[SVC_NODES], "MODIFIED", object);
    const char *ports = str_printf(
        b->arena, "ports: [{name: p, protocol: %s, port: 80, nodePort: 32000}]", protocol);
    observe(
        b, SVC_SERVICES, "MODIFIED", 1,
        str_printf(b->arena,
                   "spec: {clusterIPs: [%s], %s}, status: {loadBalancer: {ingress: [{ip: %s}]}}",
                   cluster_ips, ports, balancer));
    observe(
        b, SVC_SLICES, "MODIFIED", 1,
        str_printf(b->arena, "addressType: IPv4, %s, endpoints: [{addresses: [10.1.0.1]}]", ports));
    svc_model_update(&b->model);
}

static void the_relay_gets_the_tcp_ports_that_this_node_serves(void **state)
{
    static const struct {
        const char *claim, *ranges, *cluster_ip, *protocol, *balancer, *node_port, *port;
    } rows[] = {
        {"both go to the node's address", "all", "10.0.0.1", "TCP", "192.0.2.1", "192.0.2.1:32000",
         "192.0.2.1:80"},
        {"another's balancer is not served", "all", "10.0.0.1", "TCP", "192.0.2.9",
         "192.0.2.1:32000", "none"},
        {"nor is UDP", "all", "10.0.0.1", "UDP", "192.0.2.1", "none", "none"},
        {"nor a family without endpoints", "all", "'fd00::1'", "TCP", "192.0.2.1", "none", "none"},
        {"the ranges have to cover 127.0.0.1", "primary", "10.0.0.1", "TCP", "192.0.2.1", "none",
         "none"},
        {"the cluster IP stands in for the node's address", "localhost", "10.0.0.1", "TCP",
         "192.0.2.1", "10.0.0.1:80", "192.0.2.1:80"},
    };
    struct bench *b = *state;
    b->settings.relay_port = 40000;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        b->settings.node_port_ranges = str_split(b->arena, rows[i].ranges, ',');
        put_relayed(b, rows[i].cluster_ip, rows[i].protocol, rows[i].balancer);
        if (!str_eq(relay_target(b, 32000), rows[i].node_port) ||
            !str_eq(relay_target(b, 80), rows[i].port)) {
            fail_msg("%s: %s, %s", rows[i].claim, relay_target(b, 32000), relay_target(b, 80));
        }
    }
    reserve_here(b, "TCP/32000");
    svc_model_update(&b->model);
    assert_string_equal(relay_target(b, 32000), "none");
}

static const char *script_with_sockets(struct bench *b, const struct reserved_port *sockets,
                                       uint64_t now_ms)
{
    const struct reserved_facts facts = {.sockets = sockets, .now_ms = now_ms};
    b->reserved = reserved_plan(b->arena, &facts, b->reserved);
    return script(b, 0, 0);
}

static void a_port_stays_the_hosts_while_its_program_restarts(void **state)
{
    struct bench *b = *state;
    b->settings.relay_port = 40000;
    b->settings.node_port_ranges = str_split(b->arena, "all", ',');
    b->reserved = reserved_plan(b->arena, &(struct reserved_facts){0}, b->reserved);
    put_relayed(b, "10.0.0.1", "TCP", "192.0.2.1");
    assert_non_null(strstr(script(b, 0, 0), "relayed-ports { 80 }"));
    const struct reserved_port sockets[] = {
        {&sockets[1], {.len = 16}, "TCP", .port = 80},
        {&sockets[2], {.len = 4}, "TCP", .port = 81},
        {NULL, {.bytes = {127, 0, 0, 53}, .len = 4}, "TCP", .port = 32000}};
    assert_string_equal(script_with_sockets(b, sockets, 0),
                        "add element ip pintle-proxy host-listeners { 80 }\n");
    assert_string_equal(script_with_sockets(b, NULL, RESERVED_HOLD_MS - 1), "");
    assert_string_equal(script_with_sockets(b, NULL, RESERVED_HOLD_MS),
                        "delete element ip pintle-proxy host-listeners { 80 }\n");
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

static void keywords_and_ranges_say_where_node_ports_are(void **state)
{
    static const char *const rows[][2] = {
        {"primary", "192.0.2.1/32"},  {"10.0.0.0/8,primary", "10.0.0.0/8 192.0.2.1/32"},
        {"localhost", "127.0.0.0/8"}, {"localhost,all", "0.0.0.0/0"},
        {"fd00::/8", "0.0.0.0/0"},
    };
    struct bench *b = *state;
    b->settings.node_address = "192.0.2.1";
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        b->settings.node_port_ranges = str_split(b->arena, rows[i][0], ',');
        assert_int_equal(svc_settings_check(&b->settings, NULL), OK);
        struct svc_plan plan = svc_model_plan(&b->model, b->arena, 0);
        assert_string_equal(words_join(b->arena, svc_node_port_ranges(&plan), " "), rows[i][1]);
    }
}

static void a_range_of_services_is_dropped_unless_the_node_needs_a_part_of_it(void **state)
{
    struct bench *b = *state;
    b->settings.pod_ranges = str_split(b->arena, "10.244.0.0/16", ',');
    b->settings.host_ranges = str_split(b->arena, "192.168.1.0/24", ',');
    static const struct {
        const char *range;
        bool is_dropped;
    } rows[] = {{"10.97.0.0/16", true},    {"10.0.0.0/8", false},   {"10.244.3.0/24", false},
                {"192.168.0.0/16", false}, {"127.0.0.0/16", false}, {"fd00::/112", true}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const char *text = str_printf(
            b->arena, "{metadata: {name: more, resourceVersion: '%u'}, spec: {cidrs: ['%s']}}",
            ++b->revision, rows[i].range);
        cache_observe(b->model.tables[SVC_RANGES], "MODIFIED",
                      kube_yaml_parse(b->arena, slice_str(text), NULL));
        const char *rule = str_printf(b->arena, "daddr %s drop", rows[i].range);
        assert_int_equal(strstr(script(b, 0, 0), rule) != NULL, rows[i].is_dropped);
        assert_int_equal(strstr(b->model.overlap, rows[i].range) == NULL, rows[i].is_dropped);
    }
}

static size_t scratch_of_ports_and_endpoints(struct bench *b, unsigned n)
{
    struct arena *a = b->arena;
    struct val *service = kube_yaml_parse(a, slice_str("spec: {clusterIPs: [10.0.1.1]}"), NULL);
    struct val *slice = kube_yaml_parse(a, slice_str("addressType: IPv4"), NULL);
    for (unsigned i = 1; i <= n; i++) {
        const char *port = str_printf(a, "{name: p%u, protocol: UDP, port: %u}", i, i);
        val_append(a, service, "spec.ports", kube_yaml_parse(a, slice_str(port), NULL));
        val_append(a, slice, "ports", kube_yaml_parse(a, slice_str(port), NULL));
        val_append_str(a, val_append_map(a, slice, "endpoints"), "addresses",
                       str_printf(a, "10.1.1.%u", i));
    }
    struct svc_plan plan = svc_model_plan(&b->model, a, 0);
    plan.owner = "d/wide";
    size_t before = arena_used(a);
    const struct val *slices[] = {slice};
    svc_plan_service(&plan, service, (struct objects){slices, 1}, &(const char *){""});
    size_t used = arena_used(a) - before;
    assert_non_null(strstr(script(b, 0, 0), str_printf(a, "10.0.1.1 . udp . %u : goto", n)));
    return used;
}

static void scratch_memory_does_not_follow_ports_times_endpoints(void **state)
{
    size_t small = scratch_of_ports_and_endpoints(*state, 10);
    assert_in_range(scratch_of_ports_and_endpoints(*state, 100), 0, 20 * small);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(the_relay_gets_the_tcp_ports_that_this_node_serves),
        CASE(a_port_stays_the_hosts_while_its_program_restarts),
        cmocka_unit_test_setup_teardown(keywords_and_ranges_say_where_node_ports_are, set_up,
                                        tear_down),
        CASE(only_what_differs_is_written),
        CASE(a_chain_is_deleted_after_a_while),
        CASE(an_external_ip_waits_for_the_owner_of_the_address),
        CASE(text_that_is_no_address_enters_no_rule),
        CASE(external_ips_can_be_turned_off),
        CASE(no_destination_takes_a_reserved_port),
        CASE(no_health_check_takes_a_reserved_port),
        CASE(flows_to_a_reserved_node_port_leave_the_service),
        CASE(a_service_range_may_be_link_local),
        CASE(a_name_of_the_api_is_served_to_others),
        CASE(the_ports_of_another_node_are_left_to_it),
        CASE(source_ranges_bind_the_built_in_balancer_in_both_families),
        CASE(a_range_of_services_is_dropped_unless_the_node_needs_a_part_of_it),
        CASE(scratch_memory_does_not_follow_ports_times_endpoints),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
