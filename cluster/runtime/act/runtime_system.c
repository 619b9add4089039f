/* runtime_system.c - look at the system's containerd, which may be stopped. */
#include <glob.h>
#include <stdlib.h>
#include <unistd.h>

#include "api/kube/object/words.h"
#include "base/files.h"
#include "base/string_list.h"
#include "cluster/runtime/act/runtime.h"
#include "cluster/runtime/runtime_config.h"
#include "cluster/runtime/toml.h"
#include "cluster/system/bundle.h"

#define USUAL_CONFIG "/etc/containerd/config.toml"
/* Installers put files there, and containerd 2.2 imports it. */
#define USUAL_DROP_INS "/etc/containerd/conf.d"
#define USUAL_REGISTRIES "/etc/containerd/certs.d"
#define DOCKERS_REGISTRIES "/etc/docker/certs.d" /* among the defaults of containerd 2 */
#define UNIT_DROP_INS "/etc/systemd/system/" RUNTIME_SYSTEM_UNIT ".d"
#define IMPORT_DEPTH_MAX 3u /* deeper files are not read */
#define LIST_MS 10000u

static const char *config_of(struct arena *a, pid_t pid)
{
    const char *path = USUAL_CONFIG;
    STRINGS_EACH (word, pid > 0 ? runtime_words_of(a, pid) : NULL) {
        if (str_in(*word, STRINGS("-c", "-config", "--config")) && word[1] != NULL) {
            path = word[1];
        } else if (str_starts(*word, "--config=")) {
            path = *word + strlen("--config=");
        }
    }
    return path;
}

/* Merges a file and its imports into `config`, and puts the tree of each into `files`. Returns
 * whether all are absent or could be read. */
static bool read_config(struct arena *a, struct val *config, struct val *files, const char *path,
                        unsigned depth)
{
    struct slice text;
    struct val *tree = val_new_map(a);
    enum err e = str_read_file(a, path, &text, NULL);
    if (e != OK || toml_merge(a, config, text) != NULL || toml_merge(a, tree, text) != NULL) {
        return e == ERR_NOT_FOUND;
    }
    val_put(a, files, path, tree);
    const struct val *imports = val_remove(config, "imports");
    bool good = true;
    STRINGS_EACH (pattern, depth < IMPORT_DEPTH_MAX ? toml_strings(a, imports) : NULL) {
        int n_before = **pattern == '/' ? 0 : (int)(basename(path) - path);
        glob_t found = {0};
        (void)glob(str_printf(a, "%.*s%s", n_before, path, *pattern), 0, NULL, &found);
        for (size_t i = 0; i < found.gl_pathc; i++) {
            good = read_config(a, config, files, str_copy(a, found.gl_pathv[i]), depth + 1) && good;
        }
        globfree(&found);
    }
    return good;
}

static const char *settings_in_files(struct arena *a, const char *const *registries)
{
    const char *error = NULL;
    STRINGS_EACH (folder, registries != NULL && registries[0] != NULL ? registries
                                                                      : STRINGS(USUAL_REGISTRIES)) {
        if (!str_eq(*folder, DOCKERS_REGISTRIES) && file_list(a, *folder, &error)[0] != NULL) {
            return str_printf(a, "registries in %s", *folder);
        }
    }
    STRINGS_EACH (name, file_list(a, UNIT_DROP_INS, &error)) {
        if (strcasestr(file_read_text(a, path_join(a, UNIT_DROP_INS, *name), &error), "_proxy=") !=
            NULL) {
            return "a proxy";
        }
    }
    return error != NULL ? "text that Pintle cannot read" : NULL;
}

static bool has_program(struct arena *a)
{
    STRINGS_EACH (folder, str_split(a, str_or(getenv("PATH"), ""), ':')) {
        if (!str_ends(*folder, BUNDLE_FOLDER "/bin") &&
            access(path_join(a, *folder, "containerd"), X_OK) == 0) {
            return true;
        }
    }
    return false;
}

static bool has_images(struct arena *a, struct task *task)
{
    const char *names = "";
    (void)!runtime_ctr(a, task, RUNTIME_SYSTEM_SOCKET, STRINGS("images", "list", "--quiet"),
                       slice_str(""), LIST_MS, &names); /* a failure lists none */
    return names[0] != '\0';
}

struct system_runtime runtime_inspect_system(struct arena *a, struct task *task)
{
    pid_t pid = runtime_listener(RUNTIME_SYSTEM_SOCKET);
    struct val *config = val_new_map(a);
    bool is_understood = read_config(a, config, val_new_map(a), config_of(a, pid), 0);
    const struct runtime_reading reading = runtime_config_read(a, config);
    return (struct system_runtime){
        .is_installed = pid >= 0 || has_program(a),
        .answers = pid >= 0,
        .has_cri = reading.has_cri,
        .holds_pods = runtime_holds_pods(a, reading.root),
        .has_served = files_exist(path_join(a, reading.root, RUNTIME_SANDBOXES)) ||
                      (task != NULL && pid >= 0 && reading.has_cri && has_images(a, task)),
        .settings = is_understood
                        ? str_or(reading.settings, settings_in_files(a, reading.registries))
                        : "text that Pintle cannot read",
    };
}

struct val *runtime_system_files(struct arena *a)
{
    struct val *files = val_new_map(a);
    (void)read_config(a, val_new_map(a), files, USUAL_CONFIG, 0);
    STRINGS_EACH (name, file_list(a, USUAL_DROP_INS, NULL)) {
        if (runtime_is_drop_in(*name)) {
            (void)read_config(a, val_new_map(a), files, path_join(a, USUAL_DROP_INS, *name), 0);
        }
    }
    return files;
}

/* In a folder's name, containerd also accepts HOST_PORT_ for HOST:PORT. */
const char *const *runtime_registries_in(struct arena *a, const char *folder)
{
    const char *const *names = NULL;
    STRINGS_EACH (entry, file_list(a, folder, NULL)) {
        char *name = str_copy(a, *entry);
        char *mark = strchr(name, '_');
        if (str_ends(name, "_") && mark[1] != '\0') {
            *mark = ':';
            name[strlen(name) - 1] = '\0';
        }
        if (file_list(a, path_join(a, folder, *entry), NULL)[0] != NULL) {
            names = string_list_with(a, names, name);
        }
    }
    return names;
}

struct val *runtime_system_registries(struct arena *a, const struct val *files)
{
    const char *const *folders = string_list_with(a, NULL, USUAL_REGISTRIES);
    VAL_EACH (file, files) {
        folders = string_list_union(a, folders, runtime_config_read(a, file).registries);
    }
    struct val *lists = val_new_map(a);
    STRINGS_EACH (folder, folders) {
        if (!str_eq(*folder, DOCKERS_REGISTRIES)) {
            val_put(a, lists, *folder, words_of(a, runtime_registries_in(a, *folder)));
        }
    }
    return lists;
}
