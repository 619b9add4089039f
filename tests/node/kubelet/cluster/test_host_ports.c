/* test_host_ports.c - from pods to the rules of host ports. */
#include <netinet/in.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/linked.h"
#include "node/kubelet/network/port_rules.h"
#include "tests/node/kubelet/host/scratch.h"

#define WEB_PORTS "ports: [{host_port: 8080, container_port: 80}]"
#define WEB "{uid: web, ips: [{ip: 10.244.0.2}], " WEB_PORTS "}"
#define WEB_RULE "meta nfproto ipv4 tcp dport 8080 dnat ip to 10.244.0.2:80\n"

/* The result has been through the file that a new process reads. */
static struct port_rules plan_of(struct arena *a, struct port_rules before, const char *pods,
                                 bool has_all)
{
    struct port_owner *owners = NULL;
    struct port_owner **tail = &owners;
    VAL_EACH (pod, yaml(a, str_printf(a, "[%s]", pods))) {
        LINKED_APPEND(owner, a, tail);
        *owner = (struct port_owner){.uid = val_str(pod, "uid"),
                                     .is_unknown = val_bool(pod, "unknown"),
                                     .ports = val_get(pod, "ports"),
                                     .addresses = val_get(pod, "ips")};
    }
    return port_rules_decode(
        a, slice_str(port_rules_encode(a, port_rules_plan(a, before, owners, has_all))));
}

static struct port_rules rules_of(struct arena *a, const char *pods)
{
    return plan_of(a, (struct port_rules){0}, pods, true);
}

/* The rules of the table's first chain. */
static const char *translations(struct arena *a, struct port_rules rules)
{
    const char *table = port_rules_table(a, rules, NULL);
    const char *first = table[0] != '\0' ? strchr(table, '\n') + 1 : "";
    return str_printf(a, "%.*s", (int)strcspn(first, "}"), first);
}

static void pods_give_rules(void **state)
{
    struct arena *a = *state;
    static const struct {
        const char *claim, *before, *pods;
        bool has_all;
        const char *rules;
    } rows[] = {
        {"a port is published in each family of its pod", "",
         "{uid: a, ips: [{ip: 10.244.0.2}, {ip: 'fd00::2'}], "
         "ports: [{protocol: SCTP, host_port: 9, container_port: 7}, {container_port: 80}]}",
         true,
         "meta nfproto ipv6 sctp dport 9 dnat ip6 to [fd00::2]:7\n"
         "meta nfproto ipv4 sctp dport 9 dnat ip to 10.244.0.2:7\n"},
        {"a hostIP chooses the family, and comes before all addresses", "",
         "{uid: a, ips: [{ip: 10.244.0.2}, {ip: 'fd00::2'}], ports: ["
         "{host_ip: 0.0.0.0, host_port: 9, container_port: 1}, "
         "{host_ip: 192.0.2.1, host_port: 9, container_port: 2}]}",
         true,
         "ip daddr 192.0.2.1 tcp dport 9 dnat ip to 10.244.0.2:2\n"
         "meta nfproto ipv4 tcp dport 9 dnat ip to 10.244.0.2:1\n"},
        {"text that is no address or protocol, and a number that is no port, give no rule", "",
         "{uid: a, ips: [{ip: 10.244.0.2}, {ip: localhost}], ports: ["
         "{host_ip: '192.0.2.1 accept', host_port: 9, container_port: 1}, "
         "{protocol: ICMP, host_port: 9, container_port: 1}, {host_port: 65545, container_port: "
         "1}]}",
         true, ""},
        {"a pod that is gone loses its rules", WEB, "", true, ""},
        {"so does one that has given up its address", WEB, "{uid: web, " WEB_PORTS "}", false, ""},
        {"a pod that is not listed yet keeps them", WEB, "", false, WEB_RULE},
        {"so does one that is held, or not observed yet", WEB, "{uid: web, unknown: true}", true,
         WEB_RULE},
        {"unless another pod has its address", WEB, "{uid: b, ips: [{ip: 10.244.0.2}]}", false, ""},
        {"or its port", WEB, "{uid: b, ips: [{ip: 10.244.0.3}], " WEB_PORTS "}", false,
         "meta nfproto ipv4 tcp dport 8080 dnat ip to 10.244.0.3:80\n"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct port_rules rules =
            plan_of(a, rules_of(a, rows[i].before), rows[i].pods, rows[i].has_all);
        assert_string_equal(str_printf(a, "%s|%s", rows[i].claim, translations(a, rules)),
                            str_printf(a, "%s|%s", rows[i].claim, rows[i].rules));
    }
    STRINGS_EACH (text, STRINGS("", "{}", "[1, {}]", "[{\"host_port\": 1")) {
        assert_int_equal(port_rules_decode(a, slice_str(*text)).n, 0);
    }
}

static void flows_end_when_their_port_changes_hands(void **state)
{
    struct arena *a = *state;
    static const char pod[] =
        "{uid: a, ips: [{ip: 10.244.0.2}], ports: [{host_port: 9, "
        "container_port: 9}, {protocol: UDP, host_port: 9, container_port: 9}]}";
    static const struct {
        const char *claim, *before, *after, *reached;
        uint8_t protocol;
        bool is_local, ends;
    } rows[] = {
        {"an older UDP flow would miss the pod", "", pod, "192.0.2.1", IPPROTO_UDP, true, true},
        {"a TCP connection to the host goes on", "", pod, "192.0.2.1", IPPROTO_TCP, true, false},
        {"a flow to the pod goes on", pod, pod, "10.244.0.2", IPPROTO_UDP, true, false},
        {"a flow to another host is left alone", "", pod, "192.0.2.1", IPPROTO_UDP, false, false},
        {"no UDP flow outlives its pod", pod, "", "10.244.0.2", IPPROTO_UDP, true, true},
        {"nor does a TCP connection", pod, "", "10.244.0.2", IPPROTO_TCP, true, true},
        {"a Service's flow at a former port stays", pod, "", "10.244.0.7", IPPROTO_UDP, true,
         false},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct flow flow = {.protocol = rows[i].protocol, .asked.port = 9, .reached.port = 9};
        assert_true(ip_parse(slice_str("192.0.2.1"), &flow.asked.ip));
        assert_true(ip_parse(slice_str(rows[i].reached), &flow.reached.ip));
        if (port_rules_end_flow(rules_of(a, rows[i].before), rules_of(a, rows[i].after), &flow,
                                rows[i].is_local, NULL) != rows[i].ends) {
            fail_msg("%s", rows[i].claim);
        }
    }

    /* Once the host reserves the port, the pod's flows end and the host's go on. */
    const struct port_rules rules = rules_of(a, pod);
    struct reserved_port port = {.protocol = "UDP", .port = 9};
    assert_true(ip_parse(slice_str("192.0.2.1"), &port.address));
    const struct reserved_ports reserved = {.first = &port};
    struct flow flow = {.protocol = IPPROTO_UDP, .asked = {port.address, 9}};
    flow.reached = flow.asked;
    assert_false(port_rules_end_flow(rules, rules, &flow, true, &reserved));
    flow.reached = rules.items[0].pod;
    assert_true(port_rules_end_flow(rules, rules, &flow, true, &reserved));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(pods_give_rules),
        cmocka_unit_test(flows_end_when_their_port_changes_hands),
    };
    return cmocka_run_group_tests(tests, scratch_open, scratch_close);
}
