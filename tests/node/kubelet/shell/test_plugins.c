/* test_plugins.c - the registration of plugins beside others that are slow or mute. */
#include <stdio.h>

#include "tests/node/kubelet/shell/rig.h"

static bool csi_node_has(struct rig *r, const char *driver)
{
    const struct val *node = api_get(r, KUBE_RESOURCE(csinodes), "n1");
    return val_find(val_at(node, "spec.drivers"), "name", driver) != NULL;
}

static bool node_offers(struct rig *r, const char *resource)
{
    const struct val *node = api_get(r, KUBE_RESOURCE(nodes), "n1");
    return val_str_is(val_get(val_at(node, "status.allocatable"), resource), "", "1");
}

static void mute_sockets_hold_up_no_other_plugin(void **state)
{
    struct rig *r = *state;
    rig_start(r, "");
    rig_pass(r, 1);
    struct fake *mute = fake_csi_driver(r, "a-mute");
    struct fake *slow = fake_csi_driver(r, "b-slow");
    fake_break(mute, "GetInfo", "", FAULT_STALLS);
    fake_break(slow, "NodeGetInfo", "", FAULT_STALLS);
    fake_csi_driver(r, "disks");
    fake_device_plugin(r, GPU);
    RIG_AWAIT(r, 5, csi_node_has(r, "disks") && node_offers(r, GPU));
    assert_false(csi_node_has(r, "b-slow"));

    rig_pass(r, 15);
    fake_mend(mute);
    fake_mend(slow);
    RIG_AWAIT(r, 5, csi_node_has(r, "a-mute") && csi_node_has(r, "b-slow"));
    assert_int_equal(fake_count(slow, "GetInfo", ""), 1);
}

static void a_silent_api_server_holds_up_no_plugin(void **state)
{
    struct rig *r = *state;
    api_ignore(r, KUBE_RESOURCE(resourceslices));
    rig_start(r, "");
    RIG_AWAIT(r, 5, api_has_unanswered(r));
    fake_csi_driver(r, "disks");
    RIG_AWAIT(r, 5, csi_node_has(r, "disks"));
}

static void a_device_plugin_that_is_slow_to_hear_its_verdict_stays(void **state)
{
    struct rig *r = *state;
    struct fake *plugin = fake_device_plugin(r, GPU);
    fake_break(plugin, "NotifyRegistrationStatus", "", FAULT_STALLS);
    rig_start(r, "");
    rig_pass(r, 3);
    fake_mend(plugin);
    rig_pass(r, 3);
    assert_true(node_offers(r, GPU));
    assert_int_equal(fake_count(plugin, "ListAndWatch", ""), 1);
}

static void slow_drivers_keep_their_objects_through_a_restart_of_the_kubelet(void **state)
{
    struct rig *r = *state;
    struct fake *drivers[] = {fake_csi_driver(r, "disks"), fake_dra_driver(r, "cards")};
    rig_start(r, "");
    RIG_AWAIT(r, 5, csi_node_has(r, "disks"));
    rig_stop(r);
    api_put(r, KUBE_RESOURCE(resourceslices),
            rig_yaml(r, "{metadata: {name: s}, spec: {driver: cards, nodeName: n1}}"));
    fake_break(drivers[0], "GetInfo", "", FAULT_STALLS);
    fake_break(drivers[1], "GetInfo", "", FAULT_STALLS);
    rig_start(r, "");
    rig_pass(r, 3);
    assert_true(csi_node_has(r, "disks"));
    fake_mend(drivers[0]);
    fake_mend(drivers[1]);
    rig_pass(r, 45);
    assert_non_null(api_get(r, KUBE_RESOURCE(resourceslices), "s"));

    fake_stop(drivers[0]);
    fake_stop(drivers[1]);
    RIG_AWAIT(r, 5, !csi_node_has(r, "disks"));
    RIG_AWAIT(r, 45, api_get(r, KUBE_RESOURCE(resourceslices), "s") == NULL);
}

static void a_driver_that_hangs_at_the_start_is_left_out(void **state)
{
    struct rig *r = *state;
    fake_break(fake_csi_driver(r, "a-hung"), "NodeGetInfo", "", FAULT_STALLS);
    fake_csi_driver(r, "disks");
    rig_start(r, "");
    RIG_AWAIT(r, 20, csi_node_has(r, "disks"));
    assert_false(csi_node_has(r, "a-hung"));
}

static void a_plugin_that_leaves_during_its_greeting_is_not_registered(void **state)
{
    struct rig *r = *state;
    struct fake *driver = fake_csi_driver(r, "disks");
    fake_break(driver, "NotifyRegistrationStatus", "", FAULT_STALLS);
    rig_start(r, "");
    RIG_AWAIT(r, 5, fake_count_stalled(driver) == 1);
    assert_int_equal(remove(driver->path), 0);
    rig_pass(r, 1);
    fake_mend(driver);
    rig_pass(r, 5);
    assert_non_null(api_get(r, KUBE_RESOURCE(csinodes), "n1"));
    assert_false(csi_node_has(r, "disks"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_CASE(mute_sockets_hold_up_no_other_plugin),
        RIG_CASE(a_silent_api_server_holds_up_no_plugin),
        RIG_CASE(a_device_plugin_that_is_slow_to_hear_its_verdict_stays),
        RIG_CASE(slow_drivers_keep_their_objects_through_a_restart_of_the_kubelet),
        RIG_CASE(a_driver_that_hangs_at_the_start_is_left_out),
        RIG_CASE(a_plugin_that_leaves_during_its_greeting_is_not_registered),
    };
    rig_isolate();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
