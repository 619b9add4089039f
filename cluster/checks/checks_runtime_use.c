/* checks_runtime_use.c - finds pods and settings that are meant for the runtime that runs the pods,
 * but point at another socket or lie in a file that it does not read.
 *
 * Each finding is only a warning, because another runtime on the host may really be meant. See
 * cluster/README.md, "Add-ons that miss the runtime".
 */
#include "api/kube/object/meta.h"
#include "api/kube/object/words.h"
#include "base/files.h"
#include "base/string_list.h"
#include "cluster/checks/checks_internal.h"
#include "cluster/runtime/runtime_config.h"
#include "cluster/runtime/toml.h"

#define USUAL_NRI_SOCKET "/run/nri/nri.sock"
#define NOT_READ ", but Pintle's own containerd runs the pods here, and does not read "

/* Docker's socket is absent on purpose: a pod that mounts it usually wants Docker. */
const char *const checks_runtime_sockets[] = {
    RUNTIME_SYSTEM_SOCKET,
    RUNTIME_SOCKET,
    "/run/crio/crio.sock",
    "/run/k3s/containerd/containerd.sock",
    "/run/k0s/containerd.sock",
    "/var/snap/microk8s/common/run/containerd.sock",
    NULL,
};

/* --- mounts --- */

/* Normalizes a host path, with /var/run as /run. It does not touch the file system, because the
 * path may be on a mount that hangs. */
static const char *plain_path(struct arena *a, const char *path)
{
    const char *plain = str_printf(a, "/%s", str_or(path_relative(a, "/", path), ""));
    bool is_in_run = str_eq(plain, "/var/run") || str_starts(plain, "/var/run/");
    return is_in_run ? plain + strlen("/var") : plain;
}

/* Whether `path` is the socket or a folder above it. Many pods mount /, /run or /var for other
 * reasons, so those do not count. */
static bool leads_to(struct arena *a, const char *path, const char *socket)
{
    return strchr(path + 1, '/') != NULL &&
           (str_eq(path, socket) || path_relative(a, path, socket) != NULL);
}

static void add_mounts_of(struct arena *a, const struct val *containers, const struct val *volume,
                          struct val *mounts)
{
    const char *name = val_str(volume, "name");
    VAL_EACH (container, containers) {
        VAL_EACH (mount, val_at(container, "volumeMounts")) {
            if (val_str_is(mount, "name", name)) {
                const char *path = str_printf(a, "%s/%s", val_str(volume, "hostPath.path"),
                                              val_str(mount, "subPath"));
                val_put(a, mounts, plain_path(a, path), val_new_str(a, name));
            }
        }
    }
}

/* The host paths that a pod's containers mount, each mapped to the name of its volume. */
static struct val *host_mounts(struct arena *a, const struct val *pod)
{
    struct val *mounts = val_new_map(a);
    VAL_EACH (volume, val_at(pod, "spec.volumes")) {
        if (val_has(volume, "hostPath")) {
            add_mounts_of(a, val_at(pod, "spec.initContainers"), volume, mounts);
            add_mounts_of(a, val_at(pod, "spec.containers"), volume, mounts);
        }
    }
    return mounts;
}

/* The first mount that leads to one of `sockets`; NULL if there is none. */
static const char *mount_of(struct arena *a, const struct val *mounts, const char *const *sockets)
{
    VAL_EACH (mount, mounts) {
        STRINGS_EACH (socket, sockets) {
            if (leads_to(a, mount->key, plain_path(a, *socket))) {
                return mount->key;
            }
        }
    }
    return NULL;
}

/* Whether the pod mounts /run in order to look for a runtime's socket. Datadog's agent does so with
 * a volume named `runtimesocketdir`. Only a volume name like that tells such an agent from the
 * other pods that mount /run. */
static bool searches_run(const struct val *mounts)
{
    const char *volume = str_or(val_get_str(mounts, "/run"), "");
    return strstr(volume, "runtime") != NULL || strstr(volume, "containerd") != NULL;
}

static void add_mount(struct arena *a, const struct val *pod, const char *path, const char *socket,
                      struct findings *out)
{
    ADD_FINDING(out, FINDING_WARNING,
                str_printf(a,
                           "the pod %s/%s mounts %s to reach a container runtime, but not the "
                           "socket of the one that runs the pods here",
                           meta_namespace(pod), meta_name(pod), path),
                str_printf(a,
                           "give it %s instead; see \"Agents that use the runtime's socket\" in "
                           "docs/kubernetes/add-ons.md",
                           socket));
}

void checks_runtime_mounts(struct arena *a, const struct check_facts *facts, struct findings *out)
{
    const struct runtime_use_facts *use = &facts->runtime_use;
    const struct val *mounts = host_mounts(a, use->pod);
    if (mounts->len == 0) {
        return;
    }
    const char *nri = use->is_own ? mount_of(a, mounts, STRINGS(USUAL_NRI_SOCKET)) : NULL;
    if (nri != NULL && mount_of(a, mounts, STRINGS(RUNTIME_NRI_SOCKET)) == NULL) {
        add_mount(a, use->pod, nri, RUNTIME_NRI_SOCKET, out);
    }
    if (mount_of(a, mounts, string_list_with(a, use->aliases, use->socket)) != NULL) {
        return;
    }
    const char *path = mount_of(a, mounts, checks_runtime_sockets);
    if (path != NULL || (use->is_own && searches_run(mounts))) {
        add_mount(a, use->pod, str_or(path, "/run"), use->socket, out);
    }
}

/* --- settings --- */

/* The members of `list` that `other` lacks, as a phrase; NULL if there is none. */
static const char *lacking(struct arena *a, const char *const *list, const char *const *other)
{
    const char *const *lacked = NULL;
    STRINGS_EACH (item, list) {
        lacked = str_in(*item, other) ? lacked : string_list_with(a, lacked, *item);
    }
    return lacked != NULL ? checks_listed(a, lacked) : NULL;
}

static void add_registries(struct arena *a, const struct runtime_use_facts *use, const char *place,
                           const char *const *names, struct findings *out)
{
    const char *lacked = lacking(a, names, use->registries);
    if (lacked != NULL) {
        ADD_FINDING(out, FINDING_WARNING,
                    str_printf(a, "%s has registry settings for %s" NOT_READ "them", place, lacked),
                    "put them into /etc/pintle-kube/registries.yaml, and run `pintle-kube up`; see "
                    "docs/kubernetes/images.md");
    }
}

static void check_system_files(struct arena *a, const struct runtime_use_facts *use,
                               struct findings *out)
{
    const struct runtime_extras own = runtime_config_extras(a, use->running);
    VAL_EACH (file, use->system_files) {
        const struct runtime_extras extras = runtime_config_extras(a, file);
        const char *lacked = lacking(a, extras.settings, own.settings);
        if (lacked != NULL) {
            ADD_FINDING(out, FINDING_WARNING,
                        str_printf(a, "%s has %s" NOT_READ "that file", file->key, lacked),
                        "put that into " RUNTIME_DROP_INS "/NAME.toml, and run `pintle-kube up`; "
                        "see \"Adding settings\" in docs/reference/kubernetes/runtime.md");
        }
        add_registries(a, use, file->key, extras.registries, out);
    }
    VAL_EACH (folder, use->system_registries) {
        add_registries(a, use, folder->key, words_array(a, folder), out);
    }
}

/* Whether `whole` has all the values of `part`. */
static bool includes(const struct val *whole, const struct val *part)
{
    if (!val_is(part, VAL_MAP) || !val_is(whole, VAL_MAP)) {
        return val_equal(whole, part);
    }
    VAL_EACH (member, part) {
        if (!includes(val_get(whole, member->key), member)) {
            return false;
        }
    }
    return true;
}

static void check_drop_ins(struct arena *a, const struct runtime_use_facts *use,
                           struct findings *out)
{
    if (use->drop_in_error != NULL) {
        ADD_FINDING(
            out, FINDING_WARNING,
            str_printf(a, "Pintle's containerd will not start again: %s", use->drop_in_error),
            "correct or remove that file, and run `pintle-kube up`");
    } else if (!includes(use->running, use->drop_ins)) {
        ADD_FINDING(out, FINDING_WARNING,
                    "the files in " RUNTIME_DROP_INS " have changed since containerd started",
                    "run `pintle-kube up`, which restarts no pod");
    }
    STRINGS_EACH (name, use->drop_in_names) {
        const char *lower = str_lower(a, *name);
        bool is_meant = **name != '.' && (str_ends(lower, ".toml") || str_ends(lower, ".conf"));
        if (is_meant && !runtime_is_drop_in(*name)) {
            ADD_FINDING(out, FINDING_WARNING,
                        str_printf(a, RUNTIME_DROP_INS "/%s is not read", *name),
                        "give it the ending .toml, and run `pintle-kube up`");
        }
    }
}

void checks_runtime_settings(struct arena *a, const struct check_facts *facts, struct findings *out)
{
    const struct runtime_use_facts *use = &facts->runtime_use;
    if (use->running != NULL) {
        check_system_files(a, use, out);
        check_drop_ins(a, use, out);
        return;
    }
    STRINGS_EACH (name, use->is_own ? NULL : use->drop_in_names) {
        if (runtime_is_drop_in(*name)) {
            ADD_FINDING(out, FINDING_WARNING,
                        str_printf(a,
                                   RUNTIME_DROP_INS "/%s has no effect, because the pods here run "
                                                    "in the runtime at %s",
                                   *name, use->socket),
                        "move its settings into that runtime's configuration, such as "
                        "/etc/containerd/config.toml, and restart that runtime");
        }
    }
}
