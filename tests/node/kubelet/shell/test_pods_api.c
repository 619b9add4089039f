/* test_pods_api.c - the socket that lists and watches the node's pods. */
#include "api/kube/object/protobuf.h"
#include "api/kube/object/words.h"
#include "node/kubelet/device/calls.h"
#include "node/kubelet/serve/pods_api.h"
#include "tests/node/kubelet/shell/rig.h"

struct client {
    struct rig *rig;
    const struct rpc_method *method;
    const struct val *request;
    struct val *events; /* "TYPE NAME PHASE" */
    struct rpc_result result;
    bool done;
};

static const char *describe(struct arena *a, const struct val *message)
{
    struct bytes whole = {0};
    size_t mark = kube_protobuf_envelope_begin(&whole, "v1", "Pod");
    bytes_add(&whole, val_slice(message, "").data, val_slice(message, "").len);
    kube_protobuf_envelope_end(&whole, mark);
    const struct val *pod = kube_protobuf_parse(a, bytes_slice(&whole), KUBE_RESOURCE(pods)->type,
                                                &(const char *){NULL});
    const char *text = str_printf(a, "%s %s", meta_name(pod), val_str(pod, "status.phase"));
    bytes_deinit(&whole);
    return text;
}

static void on_event(void *arg, struct arena *a, const struct val *event)
{
    struct client *c = arg;
    words_add(c->rig->a, c->events,
              str_trim(a, str_printf(a, "%s %s", val_str(event, "type"),
                                     describe(a, val_get(event, "pod")))));
}

static void run(struct task *task, void *arg)
{
    struct client *c = arg;
    struct rpc_channel *channel =
        rpc_channel_create(c->rig->loop,
                           c->method == &pod_resources_list ? RIG_ROOT "/pod-resources/kubelet.sock"
                                                            : RIG_ROOT "/pods-api/pods-api.sock",
                           RPC_NO_TIMEOUT);
    c->result = rpc_call_with(
        channel, task, c->rig->a, c->method, c->request,
        (struct rpc_options){.each = c->method == &pods_api_watch ? on_event : NULL, .arg = c});
    rpc_channel_destroy(&channel);
    c->done = true;
}

static struct rpc_result ask(struct rig *r, const struct rpc_method *method, const char *request)
{
    struct client c = {r, method, rig_yaml(r, "{%s}", request), .done = false};
    task_start(r->kubelet.tasks, run, &c);
    RIG_AWAIT(r, 5, c.done);
    return c.result;
}

static void pods_are_listed_and_watched(void **state)
{
    struct rig *r = *state;
    rig_add_pod(r, "b", "", "");
    rig_start(r, "");
    RIG_AWAIT(r, 10, rig_phase_is(r, "b", "Running"));
    rig_pass(r, 2); /* the kubelet's own status comes back to it as a change */
    struct client watch = {r, &pods_api_watch, .events = val_new_list(r->a)};
    task_start(r->kubelet.tasks, run, &watch);
    rig_pass(r, 30);
    assert_string_equal(words_join(r->a, watch.events, ","),
                        "ADDED b Running,INITIAL_SYNC_COMPLETE");

    rig_add_pod(r, "a", "", "");
    RIG_AWAIT(r, 10, rig_phase_is(r, "a", "Running"));
    const struct val *pods = val_get(ask(r, &pods_api_list, "").reply, "pods");
    assert_string_equal(describe(r->a, val_index(pods, 0)), "a Running");
    assert_string_equal(describe(r->a, val_index(pods, 1)), "b Running");
    assert_string_equal(describe(r->a, val_get(ask(r, &pods_api_get, "podUID: b").reply, "pod")),
                        "b Running");
    assert_int_equal(ask(r, &pods_api_get, "podUID: c").code, RPC_NOT_FOUND);
    RIG_AWAIT(r, 5, watch.events->len > 2);
    assert_true(str_starts(val_index(watch.events, 2)->string, "ADDED a"));

    api_patch(r, KUBE_RESOURCE(pods), "b", rig_yaml(r, "{metadata: {labels: {x: z}}}"));
    RIG_AWAIT(r, 5, val_contains(watch.events, "MODIFIED b Running"));
    rig_delete_pod(r, "a");
    RIG_AWAIT(r, 10, val_contains(watch.events, "DELETED a"));
    rig_stop(r);
    assert_true(watch.done);
}

static void no_list_is_given_before_all_pods_are_known(void **state)
{
    struct rig *r = *state;
    api_ignore(r, KUBE_RESOURCE(pods));
    rig_start(r, "");
    assert_int_equal(ask(r, &pods_api_list, "").code, GRPC_FAILED_PRECONDITION);
    assert_int_equal(ask(r, &pods_api_get, "podUID: a").code, GRPC_FAILED_PRECONDITION);
    assert_int_equal(ask(r, &pods_api_watch, "").code, GRPC_FAILED_PRECONDITION);
}

static void only_the_list_of_resources_leaves_out_a_finished_pod(void **state)
{
    struct rig *r = *state;
    rig_start(r, "");
    rig_add_pod(r, "a", "restartPolicy: Never", "");
    RIG_AWAIT(r, 10, rig_phase_is(r, "a", "Running"));
    assert_int_equal(val_count(ask(r, &pod_resources_list, "").reply, "pod_resources"), 1);
    runtime_end_container(r, "a");
    RIG_AWAIT(r, 10, !rig_phase_is(r, "a", "Running"));
    assert_int_equal(val_count(ask(r, &pod_resources_list, "").reply, "pod_resources"), 0);
    assert_int_equal(val_count(ask(r, &pods_api_list, "").reply, "pods"), 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_CASE(pods_are_listed_and_watched),
        RIG_CASE(only_the_list_of_resources_leaves_out_a_finished_pod),
        RIG_CASE(no_list_is_given_before_all_pods_are_known),
    };
    rig_isolate();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
