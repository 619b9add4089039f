/* test_reports.c - the runtime's messages, from the wire to structs and from trees to the wire. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/kubelet/cluster/node_object.h"
#include "node/kubelet/cri/cri.h"
#include "tests/node/kubelet/host/scratch.h"

static const struct val *over_the_wire(struct arena *a, const struct rpc_method *method,
                                       const char *text)
{
    struct bytes wire = {0};
    assert_null(rpc_encode(&wire, method->reply, yaml(a, text)));
    const struct val *reply = rpc_decode(a, method->reply, bytes_slice(&wire));
    bytes_deinit(&wire);
    return reply;
}

static void a_status_outlives_its_message(void **state)
{
    struct arena *scratch = xarena_create(0);
    const struct val *reply = over_the_wire(
        scratch, &cri_container_status,
        "{info: {info: '{\"pid\": 7}'}, status: {id: x, metadata: {name: web, attempt: 2},"
        " state: CONTAINER_EXITED, exit_code: 3, started_at: 5000, log_path: /log,"
        " annotations: {io.kubernetes.container.hash: abc},"
        " user: {linux: {uid: 1, gid: 2, supplemental_groups: [4]}},"
        " mounts: [{container_path: /m, host_path: /theirs}, {container_path: /m, host_path: "
        "/own}]}}");
    const struct cri_item *run = cri_item_copy(*state, cri_item_of(scratch, reply, "/m"));
    arena_destroy(&scratch);
    assert_true(run->state == CRI_EXITED && run->attempt == 2 && run->exit_code == 3);
    assert_true(run->pid == 7 && run->started_us == 5 && run->user == 1 && run->group == 2);
    assert_int_equal(val_int(val_first(run->groups), ""), 4);
    assert_string_equal(str_join(*state,
                                 STRINGS(run->id, run->name, run->log_path, run->hash,
                                         run->message_path, run->reason),
                                 ","),
                        "x,web,/log,abc,/own,");
}

static void a_sandbox_runs_while_it_is_ready(void **state)
{
    const struct cri_item *ready =
        cri_items_of(*state, over_the_wire(*state, &cri_list_pod_sandbox,
                                           "items: [{id: a, labels: {io.kubernetes.pod.uid: u}}, "
                                           "{id: b, state: SANDBOX_NOTREADY}]"));
    assert_true(cri_is(ready, CRI_RUNNING) && cri_is(ready->next, CRI_EXITED));
    assert_string_equal(ready->labels.pod_uid, "u");
    const struct val *reply =
        over_the_wire(*state, &cri_pod_sandbox_status,
                      "status: {network: {ip: 10.0.0.1, additional_ips: [{ip: 'fd00::1'}]}}");
    const struct cri_item *copy = cri_item_copy(*state, cri_item_of(*state, reply, ""));
    assert_string_equal(str_join(*state, copy->ips, ","), "10.0.0.1,fd00::1");
}

static void the_node_shows_its_largest_images(void **state)
{
    const struct cri_image *images = cri_images_of(
        *state,
        over_the_wire(
            *state, &cri_list_images,
            "images: [{size: 1, repo_tags: [a]}, {size: 3, repo_tags: [b], repo_digests: [c]}]"));
    assert_true(val_equal(node_object_images(*state, images, 1),
                          yaml(*state, "[{names: [c, b], sizeBytes: 3}]")));
    assert_int_equal(node_object_images(*state, images, 0)->len, 0);
    assert_int_equal(node_object_images(*state, images, -1)->len, 2);
}

static void a_misspelt_request_is_refused_by_name(void **state)
{
    static const char *const rows[][2] = {
        {"config: {mounts: [{host_pth: /}]}", "host_pth"},
        {"config: {mounts: [{propagation: SHARED}]}", "SHARED"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct bytes wire = {0};
        const char *unknown =
            rpc_encode(&wire, cri_create_container.request, yaml(*state, rows[i][0]));
        assert_string_equal(unknown, rows[i][1]);
        bytes_deinit(&wire);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_status_outlives_its_message),
        cmocka_unit_test(a_sandbox_runs_while_it_is_ready),
        cmocka_unit_test(the_node_shows_its_largest_images),
        cmocka_unit_test(a_misspelt_request_is_refused_by_name),
    };
    return cmocka_run_group_tests(tests, scratch_open, scratch_close);
}
