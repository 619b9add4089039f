/* test_cni_file.c - Pintle's fields in a CNI file that others edit, and the files beside it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/object/json.h"
#include "node/kubelet/network/cni_file.h"
#include "node/kubelet/network/pod_network.h"
#include "tests/node/kubelet/host/scratch.h"

#define IPAM                                                                                       \
    "type: host-local, dataDir: " POD_NETWORK_STATE                                                \
    ", ranges: [[{subnet: 10.244.1.0/24}]], routes: [{dst: 0.0.0.0/0}]"
#define PTP "{type: ptp, mtu: 1450, ipam: {" IPAM "}}"
#define CHAIN(plugins) "{cniVersion: 1.0.0, name: pintle, plugins: [" plugins "]}"

static void only_pintles_own_fields_change(void **state)
{
    struct arena *a = *state;
    static const struct {
        const char *claim, *before, *after;
    } rows[] = {
        {"a new file", NULL, CHAIN(PTP)},
        {"a chained plugin outlasts a new range and MTU",
         CHAIN("{type: ptp, mtu: 9000, ipam: {ranges: [[{subnet: 10.9.0.0/24}]]}}, {type: mesh, x: "
               "1}"),
         CHAIN(PTP ", {type: mesh, x: 1}")},
        {"foreign fields stay at each level",
         "{cniVersion: 0.4.0, name: x, disableCheck: true, plugins: [{type: ptp, dns: {}, ipam: "
         "{resolvConf: /r}}]}",
         "{cniVersion: 0.4.0, name: pintle, disableCheck: true, plugins: [{type: ptp, mtu: 1450, "
         "dns: {}, ipam: {resolvConf: /r, " IPAM "}}]}"},
        {"portmap goes",
         CHAIN("{type: portmap}, " PTP ", {type: portmap}, {type: portmap}, {type: mesh}"),
         CHAIN(PTP ", {type: mesh}")},
        {"a file without ptp is replaced", CHAIN("{type: bridge}"), CHAIN(PTP)},
        {"so is one without a list", "{plugins: {x: {type: ptp}}}", CHAIN(PTP)},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct val *before = rows[i].before != NULL ? yaml(a, rows[i].before) : NULL;
        const struct val *after = cni_merge(a, before, yaml(a, "[10.244.1.0/24]"), 1450);
        if (!val_equal(after, yaml(a, rows[i].after))) {
            fail_msg("%s: %s", rows[i].claim, kube_json_text(a, after));
        }
    }
}

static void a_byte_order_mark_and_crlf_change_nothing(void **state)
{
    struct arena *a = *state;
    assert_true(val_equal(cni_parse(a, slice_str("\xef\xbb\xbf{\r\n\r\n\"name\": \"x\"}\r\n")),
                          yaml(a, "{name: x}")));
    assert_null(cni_parse(a, slice_str("{\"name\": ")));
    assert_null(cni_parse(a, slice_str("[]")));
}

static void a_file_names_the_programs_that_it_needs(void **state)
{
    struct arena *a = *state;
    static const char *const rows[][2] = {
        {CHAIN(PTP ", {type: mesh}, {type: mesh}"), "ptp host-local mesh"},
        {"{type: calico, ipam: {type: calico-ipam}}", "calico calico-ipam"},
        {CHAIN("{type: flannel}, {type: portmap}"), "flannel bridge host-local portmap"},
        {"{type: flannel, delegate: {type: ipvlan}, ipam: {type: dhcp}}", "flannel dhcp ipvlan"},
        {CHAIN("7, {type: 7}"), ""},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_string_equal(str_join(a, cni_plugins(a, yaml(a, rows[i][0])), " "), rows[i][1]);
    }
}

static void the_fix_links_what_the_host_has_and_installs_the_rest(void **state)
{
    struct arena *a = *state;
    struct cni_lack lack = {"/n/f", STRINGS("x"), STRINGS("/usr/lib/cni"),
                            STRINGS("/opt/cni/bin/x")};
    assert_true(str_ends(cni_lack_text(a, &lack), "; link /opt/cni/bin/x into /usr/lib/cni"));
    lack.missing = STRINGS("x", "y");
    assert_non_null(strstr(cni_lack_text(a, &lack), ", and install the rest into /usr/lib/cni"));
    lack.folders = lack.elsewhere = NULL;
    assert_non_null(strstr(cni_lack_text(a, &lack), "; install what is missing into /opt/cni/bin"));
}

static void the_first_file_by_name_is_the_active_one(void **state)
{
    struct arena *a = *state;
    static const struct {
        const char *files, *active;
        bool is_earlier, is_set_aside;
    } rows[] = {
        {"00-old.conflist.bak " CNI_OWN_FILE " 87-podman.conflist", CNI_OWN_FILE, false, false},
        {"10-flannel.conflist " CNI_OWN_FILE, "10-flannel.conflist", true, false},
        {"00-multus.conf", "00-multus.conf", true, false},
        {"05-cilium.conflist " CNI_OWN_FILE ".cilium_bak", "05-cilium.conflist", true, true},
        {CNI_OWN_FILE ".cilium_bak", "", false, false},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const char *folder = str_printf(a, "%zu", i);
        STRINGS_EACH (name, str_split(a, rows[i].files, ' ')) {
            put_file(a, path_join(a, folder, *name), "");
        }
        assert_string_equal(str_or(cni_active_file(a, folder), ""), rows[i].active);
        assert_int_equal(cni_earlier_file(a, folder) != NULL, rows[i].is_earlier);
        assert_int_equal(cni_is_set_aside(a, folder), rows[i].is_set_aside);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_pintles_own_fields_change),
        cmocka_unit_test(a_byte_order_mark_and_crlf_change_nothing),
        cmocka_unit_test(a_file_names_the_programs_that_it_needs),
        cmocka_unit_test(the_fix_links_what_the_host_has_and_installs_the_rest),
        cmocka_unit_test(the_first_file_by_name_is_the_active_one),
    };
    return cmocka_run_group_tests(tests, scratch_open, scratch_close);
}
