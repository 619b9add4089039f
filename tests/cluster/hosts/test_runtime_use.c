/* test_runtime_use.c - which mounts and settings miss the pods' runtime, and which are ordinary. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "api/kube/object/yaml.h"
#include "cluster/checks/checks.h"
#include "cluster/runtime/runtime_config.h"
#include "cluster/runtime/toml.h"

#define CRI "[plugins.\"io.containerd.grpc.v1.cri\""
#define OWN RUNTIME_SOCKET
#define USUAL "/run/containerd/containerd.sock"
#define NVIDIA CRI ".containerd.runtimes.nvidia]\nruntime_type = 'io.containerd.runc.v2'\n"

/* `words` is NULL if there must be no warning. */
static void expect(struct arena *a, struct runtime_use_facts use, const char *row,
                   const char *words)
{
    const struct findings *found = checks_run(a, &(struct check_facts){.runtime_use = use});
    const char *text = str_or(findings_message(a, found, FINDING_WARNING), "");
    if (found->n_items != (words != NULL) || strstr(text, str_or(words, "")) == NULL) {
        fail_msg("%s: \"%s\"", row, text);
    }
}

/* `volumes` has words of the form NAME=PATH or NAME=PATH=SUBPATH. "idle" is not mounted. */
static struct val *pod_with(struct arena *a, const char *volumes)
{
    struct val *pod = kube_yaml_parse(
        a, slice_str("{metadata: {namespace: ns, name: p}, spec: {containers: [{name: c}]}}"),
        &(const char *){NULL});
    STRINGS_EACH (word, str_split(a, volumes, ' ')) {
        const char *const *parts = str_split(a, *word, '=');
        struct val *volume = val_append_map(a, pod, "spec.volumes");
        val_set_str(a, volume, "name", parts[0]);
        val_set_str(a, volume, "hostPath.path", parts[1]);
        if (!str_eq(parts[0], "idle")) {
            struct val *mount =
                val_append_map(a, val_first(val_at(pod, "spec.containers")), "volumeMounts");
            val_set_str(a, mount, "name", parts[0]);
            val_set_str(a, mount, "subPath", str_or(parts[2], ""));
        }
    }
    return pod;
}

static void a_pod_is_named_only_if_it_looks_for_another_runtime(void **state)
{
    static const char *const rows[][3] = {
        {OWN, "v=" USUAL, "ns/p mounts " USUAL " to reach"},
        {OWN, "v=" USUAL, "Fix: give it " OWN " instead"},
        {OWN, "v=/var/run//containerd/", "mounts /run/containerd to"},
        {OWN, "v=/run=containerd/containerd.sock", "mounts " USUAL},
        {OWN, "v=/run/k3s", "mounts /run/k3s to"},
        {OWN, "a=/var/run b=/run/crio c=/run/containerd d=/", "mounts /run/crio to"},
        {OWN, "runtimesocketdir=/var/run", "mounts /run to"},
        {OWN, "v=/var/run/nri", "give it " RUNTIME_NRI_SOCKET},
        {USUAL, "v=" OWN, "give it " USUAL},
        {"/run/crio/crio.sock", "v=" USUAL, "give it /run/crio/crio.sock"},

        {OWN, "root=/ proc=/proc v=/var w=/var/run", NULL},
        {OWN, "runtime=/var/run/docker.sock", NULL},
        {OWN, "idle=" USUAL, NULL},
        {OWN, "v=/run/containerd-shim w=/var/lib/containerd x=/run/containerd/s", NULL},
        {OWN, "v=" OWN, NULL},
        {OWN, "v=" USUAL " w=/var" RUNTIME_STATE " runtime=/run x=/run/nri", NULL},
        {USUAL, "v=" USUAL " w=/run/crio/crio.sock x=/run/nri", NULL},
        {USUAL, "runtimesocketdir=/var/run", NULL},
        {"/var" USUAL, "v=/run/containerd", NULL},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct runtime_use_facts use = {.socket = rows[i][0],
                                              .is_own = str_eq(rows[i][0], OWN),
                                              .pod = pod_with(*state, rows[i][1])};
        expect(*state, use, rows[i][1], rows[i][2]);
    }
    const struct runtime_use_facts linked = {
        .socket = OWN, .aliases = STRINGS(USUAL), .pod = pod_with(*state, "v=" USUAL)};
    expect(*state, linked, "the operator's link", NULL);
}

static struct val *tree_of(struct arena *a, const char *text)
{
    struct val *tree = val_new_map(a);
    assert_null(toml_merge(a, tree, slice_str(text)));
    return tree;
}

static struct runtime_use_facts own_with(struct arena *a, const char *running, const char *drop_ins)
{
    return (struct runtime_use_facts){.socket = OWN,
                                      .is_own = true,
                                      .running = tree_of(a, running),
                                      .drop_ins = tree_of(a, drop_ins)};
}

static void the_systems_file_is_named_only_for_what_pods_lack(void **state)
{
    static const char *const rows[][3] = {
        {NVIDIA, "", "config.toml has the runtime handler nvidia, but"},
        {"disabled_plugins = ['cri']\n" NVIDIA, "", "put that into " RUNTIME_DROP_INS},
        {"[plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.runsc]", NVIDIA, "runsc"},
        {NVIDIA CRI ".containerd]\ndefault_runtime_name = 'nvidia'", NVIDIA,
         "has default_runtime_name = nvidia,"},
        {CRI ".containerd.runtimes.runc.options]\nBinaryName = 'crun'", "", "BinaryName = crun"},
        {CRI "]\ndevice_ownership_from_security_context = true", "", "_context = true"},
        {CRI ".registry.mirrors.'quay.io']", "", "registry settings for quay.io,"},

        {"version = 2\n" CRI ".cni]\nbin_dir = '/usr/lib/cni'\nconf_dir = '/etc/cni/net.d'", "",
         NULL},
        {"disabled_plugins = ['cri']\nroot = '/data'\n[metrics]\naddress = ':1338'", "", NULL},
        {CRI "]\nmax_concurrent_downloads = 3\nsandbox_image = 'local/pause'\n" CRI
             ".containerd.runtimes.runc]\nsnapshotter = ''\noptions.SystemdCgroup = true",
         "", NULL},
        {CRI ".registry.mirrors.'docker.io']\nendpoint = ['https://registry-1.docker.io']", "",
         NULL},
        {CRI ".registry.mirrors.'*']\n" CRI ".registry.configs.known.auth]", "", NULL},
        {"[plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.nvidia]", NVIDIA, NULL},
        {"[plugins.cri.containerd]\nsnapshotter = 'zfs'", CRI "]\ncontainerd.snapshotter = \"zfs\"",
         NULL},
    };
    struct arena *a = *state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct runtime_use_facts use = own_with(a, rows[i][1], rows[i][1]);
        struct val *files = val_new_map(a);
        val_put(a, files, "/etc/containerd/config.toml", tree_of(a, rows[i][0]));
        use.system_files = files;
        use.registries = STRINGS("_default", "known");
        expect(a, use, rows[i][0], rows[i][2]);
    }
}

static void a_drop_in_is_named_until_it_is_in_effect(void **state)
{
    struct arena *a = *state;
    expect(a, own_with(a, "oom_score = 1", NVIDIA), "new", "Fix: run `pintle-kube up`");
    expect(a, own_with(a, "oom_score = 1", "oom_score = 2"), "changed", "have changed");
    expect(a, own_with(a, "oom_score = 1\n" NVIDIA, NVIDIA), "applied", NULL);

    struct runtime_use_facts use = own_with(a, "", "");
    use.drop_in_names = STRINGS("a.toml", "a.toml.bak", "README", ".b.toml");
    expect(a, use, "set aside", NULL);
    use.drop_in_names = STRINGS("gpu.TOML");
    expect(a, use, "letter case", "gpu.TOML is not read");
    use.drop_in_names = NULL;
    use.drop_in_error = "bad.toml: line 1";
    expect(a, use, "malformed", "will not start again: bad.toml: line 1");

    use = (struct runtime_use_facts){.socket = USUAL, .drop_in_names = STRINGS("a.toml", "b.bak")};
    expect(a, use, "another runtime", "a.toml has no effect");
    use.is_own = true;
    expect(a, use, "before the first start", NULL);
}

int main(void)
{
    struct arena *a = xarena_create(0);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_prestate(a_pod_is_named_only_if_it_looks_for_another_runtime, a),
        cmocka_unit_test_prestate(the_systems_file_is_named_only_for_what_pods_lack, a),
        cmocka_unit_test_prestate(a_drop_in_is_named_until_it_is_in_effect, a),
    };
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    arena_destroy(&a);
    return failed;
}
