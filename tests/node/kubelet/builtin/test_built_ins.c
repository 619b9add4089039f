/* test_built_ins.c - the proof that a removal needs, and the ports that a host uses. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <sys/stat.h>

#include "node/kubelet/builtin/internal.h"
#include "tests/node/kubelet/host/scratch.h"

static void a_removal_needs_every_part_of_the_proof(void **state)
{
    struct arena *a = *state;
    const struct val *released =
        yaml(a, "{metadata: {name: pvc-1, annotations: {pv.kubernetes.io/provisioned-by: "
                "pintle/local-storage, pintle/local-storage-order: remove 1}}, status: {phase: "
                "Released}, spec: {persistentVolumeReclaimPolicy: Delete, claimRef: {uid: '1'}, "
                "local: {path: /v/pvc-1/data}}}");
    static const char *const spoilers[][4] = {
        {"status.phase", "Bound"},
        {"status.phase", "Available"},
        {"spec.persistentVolumeReclaimPolicy", "Retain"},
        {"spec.claimRef.uid", "2"},
        {"spec.claimRef.uid", ""},
        {"spec.local.path", "/v/pvc-2/data"},
        {"spec.local.path", "/v/pvc-1/other"},
        {"spec.local.path", "/etc/pvc-1"},
        {"metadata.annotations.pintle/local-storage-order", "make"},
        {"metadata.name", "home", "spec.local.path", "/v/home"},
        {"metadata.name", "pvc-1/../..", "spec.local.path", "/v/pvc-1/../.."},
    };
    assert_string_equal(folder_to_remove(a, "/v", released), "/v/pvc-1");
    assert_null(folder_to_make(a, "/v", released));
    assert_null(folder_to_remove(a, "/v", NULL));
    for (size_t i = 0; i < ARRAY_LEN(spoilers); i++) {
        struct val *volume = val_clone(a, released);
        for (size_t k = 0; k < ARRAY_LEN(spoilers[i]) && spoilers[i][k] != NULL; k += 2) {
            val_set_str(a, volume, spoilers[i][k], spoilers[i][k + 1]);
        }
        assert_null(folder_to_remove(a, "/v", volume));
    }
    struct val *older = val_clone(a, released);
    val_set_str(a, older, "spec.local.path", "/v/pvc-1");
    assert_string_equal(folder_to_remove(a, "/v", older), "/v/pvc-1");
    struct val *foreign = val_clone(a, released);
    meta_set_annotation(a, foreign, "pv.kubernetes.io/provisioned-by", "other");
    assert_null(folder_to_remove(a, "/v", foreign));
}

static void the_directory_is_absolute_and_not_the_root(void **state)
{
    (void)state;
    assert_null(node_built_ins_check(NULL));
    assert_null(node_built_ins_check("/var/lib/volumes/"));
    for (const char *const *bad = STRINGS("volumes", "/", "//", "/var/../etc"); *bad != NULL;
         bad++) {
        assert_non_null(node_built_ins_check(*bad));
    }
}

static mode_t mode_of(const char *path)
{
    struct stat status;
    assert_int_equal(stat(path, &status), 0);
    return status.st_mode & ALLPERMS;
}

static void make_with_mode(const char *path, mode_t mode)
{
    assert_int_equal(mkdir(path, 0), 0);
    assert_int_equal(chmod(path, mode), 0);
}

static void a_volume_is_private_in_a_directory_that_keeps_its_mode(void **state)
{
    if (geteuid() != 0) {
        skip(); /* only root can open the unfinished folder, whose mode is 0 */
    }
    make_with_mode("shared", 01777);
    assert_null(folder_make(*state, "shared/pvc-1"));
    assert_int_equal(mode_of("shared"), 01777);
    assert_int_equal(mode_of("shared/pvc-1"), 0700);
    assert_int_equal(mode_of("shared/pvc-1/data"), 0777);

    assert_int_equal(chmod("shared/pvc-1/data", 0750), 0); /* as a pod may */
    assert_null(folder_make(*state, "shared/pvc-1"));
    assert_int_equal(mode_of("shared/pvc-1/data"), 0750);
}

static void an_open_folder_or_a_link_does_not_become_a_volume(void **state)
{
    make_with_mode("pvc-open", 0755);
    assert_non_null(folder_make(*state, "pvc-open"));
    assert_int_equal(mode_of("pvc-open"), 0755);
    assert_int_equal(host_list(*state, "pvc-open")->len, 0);

    make_with_mode("private", 0700);
    assert_int_equal(symlink("private", "pvc-link"), 0);
    assert_non_null(folder_make(*state, "pvc-link"));
    assert_int_equal(host_list(*state, "private")->len, 0);
}

/* A row of the kernel's table. */
static const char *row(struct arena *a, const char *address, unsigned port, unsigned state)
{
    uint32_t w[4] = {0};
    bool six = strchr(address, ':') != NULL;
    assert_int_equal(inet_pton(six ? AF_INET6 : AF_INET, address, w), 1);
    return str_printf(a, "   0: %.*s:%04X 00000000:0000 %02X 00000000:00000000 00:00000000\n",
                      six ? 32 : 8, str_printf(a, "%08X%08X%08X%08X", w[0], w[1], w[2], w[3]), port,
                      state);
}

static const char *taken_in(struct arena *a, const char *protocol, const char *const *rows)
{
    const struct val *addresses =
        yaml(a, "[{address: node-1}, {address: 192.0.2.1}, {address: '2001:db8::1'}]");
    put_file(a, "table",
             str_printf(a, "  sl  local_address rem_address   st\n%s", str_join(a, rows, "")));
    struct dict taken = {.arena = a};
    assert_true(ports_read_table(a, "table", protocol, addresses, &taken));
    const char *text = "";
    DICT_EACH (entry, &taken) {
        text = str_printf(a, "%s%s ", text, (const char *)entry->key.data);
    }
    return text;
}

static void a_waiting_socket_takes_its_port_on_the_nodes_addresses(void **state)
{
    struct arena *a = *state;
    assert_string_equal(
        taken_in(a, "TCP",
                 STRINGS(row(a, "0.0.0.0", 1, TCP_LISTEN), row(a, "127.0.0.1", 2, TCP_LISTEN),
                         row(a, "192.0.2.1", 3, TCP_LISTEN), row(a, "::", 4, TCP_LISTEN),
                         row(a, "2001:db8::1", 5, TCP_LISTEN), row(a, "::1", 6, TCP_LISTEN),
                         row(a, "::ffff:192.0.2.1", 2222, TCP_LISTEN),
                         row(a, "192.0.2.1", 8, TCP_ESTABLISHED))),
        "TCP/2222 TCP/5 TCP/4 TCP/3 TCP/1 ");
    assert_string_equal(
        taken_in(a, "UDP",
                 STRINGS(row(a, "192.0.2.1", 1, TCP_ESTABLISHED),
                         row(a, "169.254.20.10", 53, TCP_CLOSE), row(a, "0.0.0.0", 68, TCP_CLOSE))),
        "UDP/68 ");
    assert_false(ports_read_table(a, ".", "TCP", NULL, &(struct dict){.arena = a}));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_removal_needs_every_part_of_the_proof),
        cmocka_unit_test(the_directory_is_absolute_and_not_the_root),
        cmocka_unit_test(a_volume_is_private_in_a_directory_that_keeps_its_mode),
        cmocka_unit_test(an_open_folder_or_a_link_does_not_become_a_volume),
        cmocka_unit_test(a_waiting_socket_takes_its_port_on_the_nodes_addresses),
    };
    return cmocka_run_group_tests(tests, scratch_open, scratch_close);
}
