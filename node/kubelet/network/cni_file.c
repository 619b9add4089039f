/* cni_file.c - see cni_file.h. */
#include "node/kubelet/network/cni_file.h"

#include <sys/stat.h>
#include <unistd.h>

#include "api/kube/object/json.h"
#include "base/files.h"
#include "base/string_list.h"
#include "node/kubelet/network/pod_network.h"

struct val *cni_parse(struct arena *a, struct slice text)
{
    struct val *network =
        text.len <= CNI_FILE_BYTES_MAX ? kube_json_parse(a, str_to_utf8(a, text), NULL) : NULL;
    return val_is(network, VAL_MAP) ? network : NULL;
}

static void set_own_fields(struct arena *a, struct val *ptp, const struct val *ranges, int mtu)
{
    val_set_str(a, ptp, "type", "ptp");
    val_set_int(a, ptp, "mtu", mtu);
    struct val *ipam = val_ensure(a, ptp, "ipam", VAL_MAP);
    val_set_str(a, ipam, "type", "host-local");
    val_set_str(a, ipam, "dataDir", POD_NETWORK_STATE);
    struct val *sets = val_put(a, ipam, "ranges", val_new_list(a));
    struct val *routes = val_put(a, ipam, "routes", val_new_list(a));
    VAL_EACH (range, ranges) {
        struct val *set = val_push(sets, val_new_list(a));
        val_set_str(a, val_push(set, val_new_map(a)), "subnet", range->string);
        val_set_str(a, val_push(routes, val_new_map(a)), "dst",
                    strchr(range->string, ':') != NULL ? "::/0" : "0.0.0.0/0");
    }
}

/* A file without ptp is not Pintle's with additions, so nothing of it is kept. The node serves host
 * ports itself, so portmap is dropped from a stored file that chains it. */
struct val *cni_merge(struct arena *a, const struct val *present, const struct val *ranges, int mtu)
{
    const struct val *chain = val_get(present, "plugins");
    bool extends = val_is(chain, VAL_LIST) && val_find(chain, "type", "ptp") != NULL;
    struct val *network = extends ? val_clone(a, present) : val_new_map(a);
    if (val_str(network, "cniVersion")[0] == '\0') {
        val_set_str(a, network, "cniVersion", "1.0.0");
    }
    val_set_str(a, network, "name", POD_NETWORK_NAME);
    struct val *plugins = val_ensure(a, network, "plugins", VAL_LIST);
    struct val *kept = NULL;
    VAL_EACH (plugin, plugins) {
        if (val_str_is(plugin, "type", "portmap")) {
            val_detach_after(plugins, kept);
        } else {
            kept = plugin;
        }
    }
    set_own_fields(a,
                   extends ? val_find(plugins, "type", "ptp") : val_push(plugins, val_new_map(a)),
                   ranges, mtu);
    return network;
}

static const char *const *with_name(struct arena *a, const char *const *names, const char *name)
{
    return name[0] == '\0' || str_in(name, names) || string_list_count(names) == CNI_PLUGINS_MAX
               ? names
               : string_list_with(a, names, name);
}

/* Flannel's plugin hands the work to two others, which its file usually does not name. */
static const char *const *with_plugin(struct arena *a, const char *const *names,
                                      const struct val *plugin)
{
    names =
        with_name(a, with_name(a, names, val_str(plugin, "type")), val_str(plugin, "ipam.type"));
    if (val_str_is(plugin, "type", "flannel")) {
        names =
            with_name(a, names, str_or(val_get_str(val_get(plugin, "delegate"), "type"), "bridge"));
        names = with_name(a, names, val_has(plugin, "ipam.type") ? "" : "host-local");
    }
    return names;
}

const char *const *cni_plugins(struct arena *a, const struct val *network)
{
    const char *const *names = with_plugin(a, NULL, network); /* a .conf file has no list */
    VAL_EACH (plugin, val_get(network, "plugins")) {
        names = with_plugin(a, names, plugin);
    }
    return names;
}

bool cni_limits_bandwidth(const struct val *network)
{
    bool limits = false;
    VAL_EACH (plugin, val_get(network, "plugins")) {
        limits = limits || val_bool(plugin, "capabilities.bandwidth");
    }
    return limits;
}

/* containerd 2.1 has a list in place of the one folder. */
const char *const *cni_plugin_folders(struct arena *a, const struct val *table)
{
    const char *const *folders = NULL;
    VAL_EACH (folder, val_get(table, "binDirs")) {
        folders = with_name(a, folders, val_str(folder, ""));
    }
    return with_name(a, folders, val_str(table, "binDir"));
}

const char *cni_lack_text(struct arena *a, const struct cni_lack *lack)
{
    const char *const *usual = STRINGS(CNI_PLUGIN_FOLDERS);
    const char *target = lack->folders != NULL ? lack->folders[0] : usual[2];
    bool has_all = string_list_count(lack->elsewhere) == string_list_count(lack->missing);
    const char *link =
        str_printf(a, "link %s into %s", str_join(a, lack->elsewhere, " and "), target);
    const char *install =
        str_printf(a, "install %s into %s, or remove that file if it is a leftover",
                   lack->elsewhere != NULL ? "the rest" : "what is missing", target);
    return str_printf(
        a, "no pod can start: %s needs the CNI plugin%s %s, and the runtime looks only in %s; %s",
        lack->file, lack->missing[1] != NULL ? "s" : "", str_join(a, lack->missing, ", "),
        str_join(a, lack->folders != NULL ? lack->folders : usual, ", "),
        has_all                   ? link
        : lack->elsewhere == NULL ? install
                                  : str_printf(a, "%s, and %s", link, install));
}

struct val *cni_read(struct arena *a, const char *path)
{
    struct stat file;
    bool is_small = stat(path, &file) == 0 && S_ISREG(file.st_mode) &&
                    file.st_size <= (off_t)CNI_FILE_BYTES_MAX;
    const char *unread = NULL; /* the runtime cannot use that file either */
    return is_small ? cni_parse(a, file_read(a, path, &unread)) : NULL;
}

/* As in the CNI library, which all runtimes use. */
static const char *first_file(struct arena *a, const char *folder, const char *except)
{
    STRINGS_EACH (name, file_list(a, folder, NULL)) {
        if (!str_eq(*name, except) && (str_ends(*name, ".conf") || str_ends(*name, ".conflist") ||
                                       str_ends(*name, ".json"))) {
            return *name;
        }
    }
    return NULL;
}

const char *cni_foreign_file(struct arena *a, const char *folder)
{
    return first_file(a, folder, CNI_OWN_FILE);
}

const char *cni_active_file(struct arena *a, const char *folder)
{
    return first_file(a, folder, "");
}

const char *cni_earlier_file(struct arena *a, const char *folder)
{
    const char *name = cni_foreign_file(a, folder);
    return name != NULL && strcmp(name, CNI_OWN_FILE) < 0 ? path_join(a, folder, name) : NULL;
}

bool cni_is_set_aside(struct arena *a, const char *folder)
{
    const char *const *names = file_list(a, folder, NULL);
    bool has_copy = false;
    STRINGS_EACH (name, names) {
        has_copy = has_copy || str_starts(*name, CNI_OWN_FILE ".");
    }
    return has_copy && !str_in(CNI_OWN_FILE, names) && cni_earlier_file(a, folder) != NULL;
}

bool cni_is_managed(struct arena *a, const char *root_dir)
{
    return access(path_join(a, root_dir, CNI_MARK_FILE), F_OK) == 0;
}
