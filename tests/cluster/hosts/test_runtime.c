/* test_runtime.c - the choice of a runtime, and containerd's configuration. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "cluster/runtime/runtime_config.h"
#include "cluster/runtime/toml.h"

#define CRI "[plugins.\"io.containerd.grpc.v1.cri\""
#define STOCK .is_installed = true, .has_cri = true

static void a_host_keeps_only_a_containerd_that_is_in_use(void **state)
{
    static const struct {
        struct runtime_facts facts;
        enum runtime_kind kind;
        const char *reason;
    } rows[] = {
        {{0}, RUNTIME_OWN, "no other"},
        {{.system = {STOCK}}, RUNTIME_OWN, "not set up"},
        {{.system = {.is_installed = true, .has_served = true, .settings = "mirrors"}},
         RUNTIME_OWN,
         "not set up"},
        {{.system = {.has_cri = true, .has_served = true}}, RUNTIME_OWN, "no other"},
        {{.system = {STOCK, .settings = "mirrors"}}, RUNTIME_SYSTEM, "has mirrors"},
        {{.system = {STOCK, .has_served = true}}, RUNTIME_SYSTEM, "has had pods"},
        {{.system.holds_pods = true}, RUNTIME_SYSTEM, "holds pods"},
        {{.has_joined = true, .has_store = true, .system = {STOCK}}, RUNTIME_OWN, "not set up"},
        {{.has_joined = true, .is_noted = true, .has_store = true, .system = {STOCK}},
         RUNTIME_OWN,
         "not set up"},
        {{.has_store = true, .system = {STOCK}}, RUNTIME_SYSTEM, "server"},
        {{.has_store = true}, RUNTIME_OWN, "no other"},
        {{.kept = RUNTIME_OWN, .is_noted = true, .has_joined = true, .system.holds_pods = true},
         RUNTIME_OWN,
         "before"},
        {{.kept = RUNTIME_SYSTEM, .is_noted = true}, RUNTIME_SYSTEM, "before"},
        {{.requested = RUNTIME_OWN, .has_joined = true}, RUNTIME_OWN, "--runtime"},
        {{.requested = RUNTIME_SYSTEM, .kept = RUNTIME_OWN}, RUNTIME_SYSTEM, "--runtime"},
        {{.names_socket = true, .requested = RUNTIME_OWN}, RUNTIME_NAMED, "name it"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct runtime_choice choice = runtime_choose(*state, &rows[i].facts);
        if (choice.kind != rows[i].kind || strstr(choice.reason, rows[i].reason) == NULL) {
            fail_msg("row %zu: %d, because %s", i, choice.kind, choice.reason);
        }
    }
}

static struct runtime_reading reading_of(struct arena *a, const char *text)
{
    struct val *config = val_new_map(a);
    assert_string_equal(str_or(toml_merge(a, config, slice_str(text)), ""), "");
    return runtime_config_read(a, config);
}

static void stock_files_have_no_settings(void **state)
{
    static const char *const rows[][2] = {
        {"", ""},
        {CRI ".cni]\nbin_dir = '/usr/lib/cni'\nconf_dir = '/etc/cni/net.d'", ""},
        {CRI "]\nsandbox_image = \"registry.k8s.io/pause:3.6\"\n" CRI ".registry.mirrors]\n" CRI
             ".containerd.runtimes.runc.options]\nBinaryName = \"\"\nSystemdCgroup = true",
         ""},
        {"[[plugins.'io.containerd.transfer.v1.local'.unpack_config]]\nsnapshotter = 'zfs'", ""},
        {"# " CRI ".registry.mirrors.\"docker.io\"]", ""},
        {CRI ".registry.mirrors.\"docker.io\"]", "mirrors"},
        {"[plugins.cri.registry.configs.local.auth]", "settings for registries"},
        {CRI "]\ncontainerd = {runtimes = {runc = {}, runsc = {}}}", "further runtimes"},
        {"[plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.nvidia]", "further runtimes"},
        {"[plugins.'io.containerd.cri.v1.images'.pinned_images]\nsandbox = 'local/pause:3'",
         "a sandbox image of its own"},
        {CRI ".containerd]\r\nsnapshotter = \"zfs\" # pool\r\n", "another snapshotter"},
        {"root = \"/data/containerd\"", "another directory for its data"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_string_equal(str_or(reading_of(*state, rows[i][0]).settings, ""), rows[i][1]);
    }
    assert_false(reading_of(*state, "disabled_plugins = [\"cri\"]").has_cri);
    assert_true(reading_of(*state, "disabled_plugins = [\n  # \"cri\",\n  'zfs',\n]").has_cri);
    assert_string_equal(reading_of(*state, CRI ".registry]\nconfig_path = '/a:/b'").registries[1],
                        "/b");
}

static struct val *own_config(struct arena *a)
{
    const struct runtime_settings settings = {"/root",  "/state", "/socket", "/plugins", "/hosts",
                                              "native", "pause",  true,      false,      NULL,
                                              false,    false,    NULL};
    return runtime_config_make(a, &settings);
}

static void a_drop_in_changes_only_its_own_keys(void **state)
{
    struct arena *a = *state;
    struct val *config = own_config(a);
    assert_null(runtime_config_add(
        a, config,
        slice_str("version = 2\n" CRI ".containerd]\nsnapshotter = 'zfs'\n" CRI
                  ".containerd.runtimes]\ncrun.runtime_type = 'io.containerd.runc.v2'\n"
                  "runsc.runtime_type = 'io.containerd.runsc.v1'\n")));
    const struct val *cri = val_get(val_get(config, "plugins"), "io.containerd.grpc.v1.cri");
    assert_string_equal(val_str(cri, "containerd.snapshotter"), "'zfs'");
    assert_string_equal(val_str(cri, "cni.bin_dir"), "\"/plugins\"");
    assert_string_equal(val_str(cri, "containerd.runtimes.crun.options.SystemdCgroup"), "true");
    assert_false(val_has(cri, "containerd.runtimes.runsc.options"));
}

static void a_bad_drop_in_is_refused_with_its_cause(void **state)
{
    static const char *const rows[][2] = {
        {"version = 3", "version 2"},
        {"[plugins.'io.containerd.cri.v1.images']", "version 2"},
        {"root = '/data'", "must not set root"},
        {"[grpc]\naddress = '/x'", "must not set grpc.address"},
        {"\n\n[a", "line 3: expected ]"},
        {"a = \"open\nb = 1", "line 1: a string has no end"},
        {"a = [1,\n", "an array has no end"},
        {"a =\n", "expected a value"},
        {"a = /usr/bin/crun", "line 1: expected a value; a string needs quotes"},
        {"a: 1", "expected KEY = VALUE"},
        {"[a] b = 1", "the end of the line"},
        {"a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a = 1", "too deeply"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const char *error = runtime_config_add(*state, own_config(*state), slice_str(rows[i][0]));
        if (strstr(str_or(error, ""), rows[i][1]) == NULL) {
            fail_msg("%s: %s", rows[i][0], str_or(error, "accepted"));
        }
    }
}

static void values_are_written_as_they_were_read(void **state)
{
    struct arena *a = *state;
    struct val *root = val_new_map(a);
    assert_null(toml_merge(a, root,
                           slice_str("'a.b'.c = \"x\\\"#]\" # note\nd = '''\n[e]\n''''\n"
                                     "[[f]]\ng = [[1], # ]\n 2]\n[[f]]\nh = {i = 1}\n")));
    assert_string_equal(toml_write(a, root), "d = '''\n[e]\n''''\n[\"a.b\"]\nc = \"x\\\"#]\"\n"
                                             "[[f]]\ng = [[1], # ]\n 2]\n[[f]]\n[f.h]\ni = 1\n");
}

static void only_containerds_default_image_gets_a_stand_in(void **state)
{
    static const char *const rows[][2] = {
        {"registry.k8s.io/pause:3.10.1", "registry.k8s.io/pause:3.10.1"},
        {"k8s.gcr.io/pause:3.6", "k8s.gcr.io/pause:3.6"},
        {"local.example/pause:3.6", ""},
        {"registry.k8s.io/pause:3.6@sha256:ab", ""},
        {"registry.k8s.io/pause:", ""},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const char *error = str_printf(*state, "failed to get sandbox image \"%s\": x", rows[i][0]);
        assert_string_equal(str_or(runtime_missing_pause(*state, error), ""), rows[i][1]);
        error = str_printf(*state, "sandbox \"1a\": failed to pull image \"%s\": x", rows[i][0]);
        assert_string_equal(str_or(runtime_missing_pause(*state, error), ""), rows[i][1]);
    }
    assert_null(runtime_missing_pause(*state, "failed to setup network"));
}

static void a_drop_in_sets_the_patience_with_pulls(void **state)
{
    struct val *config = own_config(*state);
    assert_int_equal(runtime_config_stall_ms(*state, NULL), 300000);
    assert_int_equal(runtime_config_stall_ms(*state, config), 300000);
    assert_null(
        runtime_config_add(*state, config, slice_str(CRI "]\nimage_pull_progress_timeout = '0s'")));
    assert_int_equal(runtime_config_stall_ms(*state, config), 0);
}

static int set_up(void **state)
{
    *state = xarena_create(0);
    return 0;
}

static int tear_down(void **state)
{
    arena_destroy((struct arena **)state);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_host_keeps_only_a_containerd_that_is_in_use),
        cmocka_unit_test(a_drop_in_sets_the_patience_with_pulls),
        cmocka_unit_test(stock_files_have_no_settings),
        cmocka_unit_test(a_drop_in_changes_only_its_own_keys),
        cmocka_unit_test(a_bad_drop_in_is_refused_with_its_cause),
        cmocka_unit_test(values_are_written_as_they_were_read),
        cmocka_unit_test(only_containerds_default_image_gets_a_stand_in),
    };
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
