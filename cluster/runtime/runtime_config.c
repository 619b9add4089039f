/* runtime_config.c - see runtime_config.h. */
#include "cluster/runtime/runtime_config.h"

#include "base/log.h"
#include "cluster/runtime/toml.h"

#define STALL_KEY "image_pull_progress_timeout"
/* The default time without progress after which a pull is ended. It is long, because a caching
 * registry may send nothing while it fetches a large layer. */
#define STALL_DEFAULT "5m"
#define TAG_CHARACTERS "0123456789."
/* If a handler's pod_annotations list these two, the kubelet lets pods share shims. See
 * node/kubelet/cri/shims.h. */
#define SHARED_SHIMS "\"io.containerd.runc.v2.group\", \"pintle.invalid/shared-shims\""
/* The fallback of the script that unpacks layers. containerd keeps running with this configuration
 * after a rollback to a release that lacks the command, and must still unpack layers, so gzip takes
 * over. */
#define OR_GZIP "s=$?; case $s in 1|2|126|127) exec gzip -dcf;; esac; exit $s"
#define LAYER_SCRIPT "\"$0\" " RUNTIME_LAYER_COMMAND "; " OR_GZIP

static const char *sync_settings(struct arena *a, const char *layer_program)
{
    if (layer_program == NULL) {
        return RUNTIME_CRI_TABLE
            ".image_pull_with_sync_fs = true\n"
            "plugins.\"io.containerd.service.v1.diff-service\".sync_fs = true\n";
    }
    const char *types = "";
    STRINGS_EACH (type, STRINGS("oci.image.layer.v1.tar", "oci.image.layer.v1.tar+gzip",
                                "oci.image.layer.v1.tar+zstd", "docker.image.rootfs.diff.tar",
                                "docker.image.rootfs.diff.tar.gzip")) {
        types = str_printf(a, "%s\"application/vnd.%s\", ", types, *type);
    }
    return str_printf(a,
                      "[stream_processors.pintle-sync]\n"
                      "accepts = [%s]\n"
                      "returns = \"application/vnd.oci.image.layer.v1.tar\"\n"
                      "path = \"/bin/sh\"\n"
                      "args = [\"-c\", '" LAYER_SCRIPT "', %s]\n",
                      types, str_quote(a, layer_program));
}

/* The paths of runc's state, NRI's socket and the folder opt are set, because their defaults are
 * the same for every containerd on a host. The CRI plugin is marked as required, so that a mistake
 * in its table stops containerd, and does not just disable the plugin. */
struct val *runtime_config_make(struct arena *a, const struct runtime_settings *s)
{
    const char *plugins = str_printf(
        a, s->takes_bin_dirs ? "cni.bin_dirs = [\"%s\"]" : "cni.bin_dir = \"%s\"", s->plugins);
    const char *text =
        str_printf(a,
                   "version = 2\n"
                   "root = \"%s\"\n"
                   "state = \"%s\"\n"
                   "required_plugins = [\"" RUNTIME_CRI_PLUGIN "\"]\n"
                   "grpc.address = \"%s\"\n"
                   "plugins.\"" RUNTIME_OPT_PLUGIN "\".path = \"%s/" RUNTIME_OPT_PLUGIN "\"\n"
                   "plugins.\"io.containerd.nri.v1.nri\".socket_path = \"%s/nri/nri.sock\"\n"
                   "[" RUNTIME_CRI_TABLE "]\n"
                   "sandbox_image = \"%s\"\n"
                   "restrict_oom_score_adj = %s\n"
                   "enable_unprivileged_ports = true\n"
                   "enable_unprivileged_icmp = true\n"
                   "enable_cdi = true\n"
                   "%s = \"" STALL_DEFAULT "\"\n"
                   "%s\n"
                   "cni.conf_dir = \"/etc/cni/net.d\"\n"
                   "registry.config_path = \"%s\"\n"
                   "containerd.snapshotter = \"%s\"\n"
                   "containerd.runtimes.runc.runtime_type = \"io.containerd.runc.v2\"\n"
                   "containerd.runtimes.runc.options.Root = \"%s/runc\"\n"
                   "containerd.runtimes.runc.options.SystemdCgroup = %s\n",
                   s->root, s->state, s->socket, s->root, s->state, s->sandbox_image,
                   s->keeps_oom_score ? "true" : "false", STALL_KEY, plugins, s->registries,
                   s->snapshotter, s->state, s->systemd_cgroups ? "true" : "false");
    if (s->crun != NULL) {
        text = str_printf(a,
                          "%scni.use_internal_loopback = true\n"
                          "containerd.runtimes.runc.options.BinaryName = \"%s\"\n",
                          text, s->crun);
    }
    if (s->shares_shims || s->crun != NULL) {
        text = str_printf(a,
                          "%scontainerd.runtimes.runc.pod_annotations = [" SHARED_SHIMS "]\n"
                          "[plugins.\"io.containerd.shim.v1.manager\"]\n"
                          "socket_dir = \"%s/" RUNTIME_SHIM_SOCKETS "\"\n",
                          text, s->state);
    }
    struct val *config = val_new_map(a);
    const char *error = toml_merge(a, config, slice_str(text));
    error = str_or(error, toml_merge(a, config, slice_str(sync_settings(a, s->layer_program))));
    ASSERT(error == NULL);
    return config;
}

static struct val *cri_of(const struct val *config)
{
    return val_get(val_get(config, "plugins"), RUNTIME_CRI_PLUGIN);
}

uint64_t runtime_config_stall_ms(struct arena *a, const struct val *config)
{
    const char *text = toml_string(a, val_get(cri_of(config), STALL_KEY));
    int64_t ns = 0;
    enum err e = go_duration_parse(text[0] != '\0' ? text : STALL_DEFAULT, &ns);
    return e == OK && ns > 0 ? (uint64_t)ns / 1000000 : 0;
}

static const char *check_drop_in(struct arena *a, const struct val *added)
{
    bool is_newer = val_has(added, "version") && !val_str_is(added, "version", "2");
    VAL_EACH (plugin, val_get(added, "plugins")) {
        is_newer = is_newer || str_starts(plugin->key, "io.containerd.cri.v1.");
    }
    if (is_newer) {
        return "write it in version 2 of containerd's format, with the table " RUNTIME_CRI_TABLE;
    }
    STRINGS_EACH (path, STRINGS("root", "state", "grpc.address", "imports")) {
        if (val_has(added, *path)) {
            return str_printf(a, "it must not set %s", *path);
        }
    }
    return NULL;
}

/* The kubelet has one cgroup driver for all pods. So each further handler of runc's type gets
 * runc's setting, unless it has its own. */
static void share_cgroup_driver(struct arena *a, const struct val *config)
{
    const struct val *runtimes = val_at(cri_of(config), "containerd.runtimes");
    const struct val *runc = val_get(runtimes, "runc");
    VAL_EACH (runtime, val_has(runc, "options.SystemdCgroup") ? runtimes : NULL) {
        if (str_eq(toml_string(a, val_get(runtime, "runtime_type")), "io.containerd.runc.v2") &&
            !val_has(runtime, "options.SystemdCgroup")) {
            val_carry(a, runtime, runc, "options.SystemdCgroup");
        }
    }
}

const char *runtime_config_add(struct arena *a, struct val *config, struct slice text)
{
    struct val *added = val_new_map(a);
    const char *error = toml_merge(a, added, text);
    if (error == NULL) {
        error = check_drop_in(a, added);
    }
    if (error == NULL) {
        error = toml_merge(a, config, text);
    }
    share_cgroup_driver(a, config);
    return error;
}

bool runtime_is_drop_in(const char *name)
{
    return str_ends(name, ".toml") && name[0] != '.';
}

bool runtime_is_cri_plugin(const char *key)
{
    return str_in(key, STRINGS("cri", RUNTIME_CRI_PLUGIN)) ||
           str_starts(key, "io.containerd.cri.v1.");
}

/* Whether this is the default sandbox image of some version of containerd. */
static bool is_usual_pause(const char *image)
{
    STRINGS_EACH (start, STRINGS("registry.k8s.io/pause:", "k8s.gcr.io/pause:")) {
        const char *tag = str_starts(image, *start) ? image + strlen(*start) : "";
        if (tag[0] != '\0' && tag[strspn(tag, TAG_CHARACTERS)] == '\0') {
            return true;
        }
    }
    return false;
}

const char *runtime_missing_pause(struct arena *a, const char *error)
{
    /* Only the quoted parts are examined, because the words around them differ between versions. */
    STRINGS_EACH (quoted, str_split(a, error, '"')) {
        if (is_usual_pause(*quoted)) {
            return *quoted;
        }
    }
    return NULL;
}

/* Describes `member` if it is a setting that an operator has changed from its default; else NULL.
 * It goes by the key alone, because keys have the same names in all versions of the format, but lie
 * in different tables. */
static const char *setting_in(struct arena *a, const struct val *member)
{
    static const struct {
        const char *key, *usual, *words;
    } values[] = {
        {"BinaryName", "runc", "another program than runc"},
        {"base_runtime_spec", "", "a base specification for containers"},
        {"snapshotter", "overlayfs", "another snapshotter"},
        {"conf_dir", "/etc/cni/net.d", "another directory for CNI files"},
    };
    const char *text = toml_string(a, member);
    if (val_is(member, VAL_MAP) && member->len > 0) {
        bool has_others = member->len > 1 || !str_eq(member->first->key, "runc");
        return str_eq(member->key, "mirrors")                     ? "mirrors"
               : str_in(member->key, STRINGS("configs", "auths")) ? "settings for registries"
               : str_eq(member->key, "runtimes") && has_others    ? "further runtimes"
                                                                  : NULL;
    }
    for (size_t i = 0; text[0] != '\0' && i < ARRAY_LEN(values); i++) {
        if (str_eq(member->key, values[i].key) && !str_eq(text, values[i].usual)) {
            return values[i].words;
        }
    }
    bool is_image = str_in(member->key, STRINGS("sandbox_image", "sandbox")) && text[0] != '\0';
    return is_image && !is_usual_pause(text) ? "a sandbox image of its own" : NULL;
}

static void read_table(struct arena *a, const struct val *table, struct runtime_reading *out)
{
    VAL_EACH (member, val_is(table, VAL_MAP) ? table : NULL) {
        out->settings = str_or(out->settings, setting_in(a, member));
        if (str_eq(member->key, "config_path") && out->registries == NULL) {
            out->registries = str_split(a, toml_string(a, member), ':');
        }
        read_table(a, member, out);
    }
}

struct runtime_reading runtime_config_read(struct arena *a, const struct val *config)
{
    const char *const *disabled = toml_strings(a, val_get(config, "disabled_plugins"));
    const char *root = toml_string(a, val_get(config, "root"));
    struct runtime_reading out = {
        .root = root[0] != '\0' ? root : RUNTIME_SYSTEM_ROOT,
        .has_cri = !str_in("cri", disabled) && !str_in(RUNTIME_CRI_PLUGIN, disabled),
    };
    VAL_EACH (plugin, val_get(config, "plugins")) {
        if (runtime_is_cri_plugin(plugin->key)) {
            read_table(a, plugin, &out);
        }
    }
    if (out.settings == NULL && !str_eq(out.root, RUNTIME_SYSTEM_ROOT)) {
        out.settings = "another directory for its data";
    }
    return out;
}

struct runtime_choice runtime_settled(const struct runtime_facts *facts)
{
    if (facts->names_socket) {
        return (struct runtime_choice){RUNTIME_NAMED, "the node's settings name it"};
    }
    if (facts->requested != RUNTIME_NONE) {
        return (struct runtime_choice){facts->requested, "--runtime asks for it"};
    }
    return (struct runtime_choice){facts->kept, "this host has chosen it before"};
}

/* Why the host should keep using the system's containerd; NULL if nothing would be lost by using
 * Pintle's own. */
static const char *why_keep(struct arena *a, const struct runtime_facts *facts)
{
    const struct system_runtime *system = &facts->system;
    if (system->holds_pods) {
        return "it holds pods";
    }
    if (!system->is_installed || !system->has_cri) {
        return NULL;
    }
    if (system->settings != NULL) {
        return str_printf(a, "its configuration has %s", system->settings);
    }
    if (facts->has_store && !facts->has_joined && !facts->is_noted) {
        return "`pintle-kube server` has run on this host";
    }
    return system->has_served ? "it has had pods, or has images for them" : NULL;
}

struct runtime_choice runtime_choose(struct arena *a, const struct runtime_facts *facts)
{
    const struct runtime_choice settled = runtime_settled(facts);
    if (settled.kind != RUNTIME_NONE) {
        return settled;
    }
    const char *reason = why_keep(a, facts);
    if (reason != NULL) {
        return (struct runtime_choice){RUNTIME_SYSTEM, reason};
    }
    return (struct runtime_choice){RUNTIME_OWN, facts->system.is_installed
                                                    ? "the system's is not set up for pods"
                                                    : "this host has no other"};
}

enum runtime_kind runtime_kind_of(const char *word)
{
    return str_eq(word, "own")      ? RUNTIME_OWN
           : str_eq(word, "system") ? RUNTIME_SYSTEM
                                    : RUNTIME_NONE;
}

const char *runtime_kind_name(enum runtime_kind kind)
{
    return kind == RUNTIME_OWN ? "own" : kind == RUNTIME_SYSTEM ? "system" : "none";
}
