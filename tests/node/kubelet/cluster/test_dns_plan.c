/* test_dns_plan.c - the address that pods get for DNS, and those that the node answers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/object/json.h"
#include "api/kube/object/yaml.h"
#include "node/kubelet/network/dns_plan.h"

#define NAME "namespace: kube-system, name: kube-dns"
#define LABEL "labels: {app.kubernetes.io/managed-by: pintle-node}"
#define LABELED(spec) "{metadata: {" NAME ", " LABEL "}, spec: {" spec "}}"
#define OWN LABELED("clusterIPs: [10.96.0.10]")
#define SELECTING LABELED("clusterIPs: [10.96.0.10], selector: {a: b}")
#define FOREIGN(ips) "{metadata: {" NAME "}, spec: {clusterIPs: [" ips "]}}"
#define GATEWAY "gateways: {IPv4: 10.244.1.1}"
#define SERVING "{given: 10.96.0.10, served: [10.96.0.10], " GATEWAY "}"
#define LEFT(until) "former: {10.96.0.10: " #until "}, served: [10.96.0.10], " GATEWAY
#define NOW_S 1000

/* How a row differs from a node of a new cluster. */
enum {
    RELEASED = 1,
    NO_SERVICE = 2,
    NO_PROXY = 4,
    NO_NETWORK = 8,
    OWN_FLAG = 16,
    API_DOWN = 32,
    OLD_POD = 64,
    TAKEN = 128, /* another Service has 10.96.0.10 */
};

static const struct {
    const char *claim;
    unsigned traits;
    const char *service, *before, *after;
} rows[] = {
    {"pods get the Service's address", 0, OWN, "{}", SERVING},
    {"a released cluster only redirects it", RELEASED, OWN, "{}", "{served: [10.96.0.10]}"},
    {"nor that, if its pods ask elsewhere", RELEASED | OWN_FLAG, OWN, "{}", "{}"},
    {"--cluster-dns wins", OWN_FLAG, OWN, "{}", "{served: [10.96.0.10], " GATEWAY "}"},
    {"a selector takes the address over", 0, SELECTING, SERVING,
     "{given: 10.96.0.10, " GATEWAY "}"},
    {"a released cluster keeps its pods", RELEASED, SELECTING, "{}", "{}"},
    {"a headless Service has no address", 0, FOREIGN("None"), "{}", "{" GATEWAY "}"},
    {"the node's family counts", 0, FOREIGN("'fd00::a', 10.0.0.10"), "{}",
     "{given: 10.0.0.10, " GATEWAY "}"},
    {"pods could not reach another family", 0, FOREIGN("'fd00::a'"), "{}", "{" GATEWAY "}"},
    {"another proxy may see the address first", NO_PROXY, OWN, "{}",
     "{served: [10.96.0.10], " GATEWAY "}"},
    {"so may another network, which owns the range", NO_NETWORK, OWN, "{" GATEWAY "}",
     "{served: [10.96.0.10]}"},
    {"both lead to real pods", NO_NETWORK | NO_PROXY | NO_SERVICE, SELECTING, "{}",
     "{given: 10.96.0.10}"},
    {"without the servers nothing changes", API_DOWN, "null", SERVING, SERVING},
    {"a deleted Service still answers", 0, "null", SERVING, "{" LEFT(1300) "}"},
    {"so does one that is switched off", NO_SERVICE, OWN, SERVING, "{" LEFT(1300) "}"},
    {"and one in a former range", 0, FOREIGN("10.0.0.10"), SERVING,
     "{given: 10.0.0.10, " LEFT(1300) "}"},
    {"while a pod of that time runs", OLD_POD, "null", "{" LEFT(900) "}", "{" LEFT(900) "}"},
    {"or may be starting", 0, "null", "{" LEFT(1001) "}", "{" LEFT(1001) "}"},
    {"and no longer", 0, "null", "{" LEFT(900) "}", "{" GATEWAY "}"},
    {"the address yields to its next owner", OLD_POD | TAKEN, "null", "{" LEFT(900) "}",
     "{former: {10.96.0.10: 900}, " GATEWAY "}"},
    {"a new Service brings it back", 0, OWN, "{" LEFT(900) "}", SERVING},
    {"a damaged memory is dropped", 0, OWN, "{given: 'x; drop', former: 3, served: 4}", SERVING},
};

static struct val *yaml(struct arena *a, const char *text)
{
    struct val *tree = kube_yaml_parse(a, slice_str(text), NULL);
    return val_is(tree, VAL_MAP) ? tree : NULL;
}

static struct dns_facts facts_of(struct arena *a, unsigned traits, const char *service)
{
    static const char *const ranges[] = {"10.244.0.0/16", NULL};
    const struct val **others = xarena_calloc(a, 1, sizeof(*others));
    others[0] = yaml(a, "{metadata: {name: coredns}, spec: {clusterIP: 10.96.0.10}}");
    return (struct dns_facts){
        .settings = {.has_service = !(traits & NO_SERVICE),
                     .is_usual = !(traits & RELEASED),
                     .has_proxy = !(traits & NO_PROXY),
                     .is_default = !(traits & OWN_FLAG),
                     .is_used = !(traits & OWN_FLAG)},
        .ranges = ranges,
        .connects_pods = !(traits & NO_NETWORK),
        .port = 10053,
        .node = traits & API_DOWN ? NULL : yaml(a, "{spec: {podCIDRs: [10.244.1.0/24]}}"),
        .knows_services = !(traits & API_DOWN),
        .service = yaml(a, service),
        .services = {.items = others, .n = (traits & TAKEN) != 0},
        .now_s = NOW_S,
        .oldest_sandbox_s = traits & OLD_POD ? 800 : INT64_MAX};
}

static void addresses_follow_the_service(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct dns_facts facts = facts_of(a, rows[i].traits, rows[i].service);
        facts.memory = yaml(a, rows[i].before);
        const struct dns_plan plan = dns_plan_make(a, &facts);
        facts.memory = plan.memory;
        if (!val_equal(plan.memory, yaml(a, rows[i].after)) ||
            !val_equal(plan.memory, dns_plan_make(a, &facts).memory)) {
            fail_msg("%s: %s", rows[i].claim, kube_json_text(a, plan.memory));
        }
        assert_non_null(strstr(plan.rules, "ip daddr 169.254.20.10 "));
        assert_int_equal(strstr(plan.rules, "10.96.0.10") != NULL, val_has(plan.memory, "served"));
        assert_int_equal(strstr(plan.rules, "9153") != NULL,
                         !(rows[i].traits & (RELEASED | NO_NETWORK)) &&
                             (val_has(plan.memory, "served") || val_has(plan.memory, "gateways")));
    }
    arena_destroy(&a);
}

static void both_families_have_their_rules(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    struct dns_facts facts = facts_of(a, 0, LABELED("clusterIPs: ['fd00:96::a']"));
    facts.ranges = STRINGS("10.244.0.0/16", "fd00:244::/56");
    facts.node = yaml(a, "{spec: {podCIDRs: [10.244.1.0/24, 'fd00:244:0:1::/64']}}");
    const struct dns_plan plan = dns_plan_make(a, &facts);
    assert_string_equal(val_str(plan.memory, "given"), "fd00:96::a");
    STRINGS_EACH (address, STRINGS("fd69:254:20::10", "fd00:96::a", "fd00:244:0:1::1")) {
        assert_non_null(
            strstr(plan.rules, str_printf(a,
                                          "ip6 daddr %s meta l4proto { tcp, udp } th dport 53 "
                                          "dnat ip6 to [fd69:254:20::10]:10053\n",
                                          *address)));
    }
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(addresses_follow_the_service),
        cmocka_unit_test(both_families_have_their_rules),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
