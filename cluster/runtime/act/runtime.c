/* runtime.c - see runtime.h. */
#include "cluster/runtime/act/runtime.h"

#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include "api/task/child.h"
#include "base/connect.h"
#include "base/files.h"
#include "base/string_list.h"
#include "cluster/host/act/datadir.h"
#include "cluster/up/act/flags_file.h"
#include "node/kubelet/host/config.h"

#define OWNER RUNTIME_ROOT "/" RUNTIME_CLAIM
#define ENDPOINT "containerRuntimeEndpoint"

/* The last value of a flag; NULL when it is not among the words. */
static const char *value_of(struct arena *a, const char *const *words, const char *flag)
{
    const char *value = NULL;
    STRINGS_EACH (word, words) {
        value = str_eq(*word, flag)                             ? word[1]
                : str_starts(*word, str_printf(a, "%s=", flag)) ? *word + strlen(flag) + 1
                                                                : value;
    }
    return value;
}

/* Merges a kubelet configuration file, or a folder of drop-ins, into `config`. A missing or
 * malformed file is skipped, because the node itself reports that. */
static void merge_config(struct arena *a, struct val *config, const char *path, bool is_drop_in)
{
    struct stat status;
    struct slice text;
    if (lstat(path, &status) == 0 && S_ISDIR(status.st_mode)) {
        STRINGS_EACH (name, file_list(a, path, NULL)) {
            merge_config(a, config, path_join(a, path, *name), true);
        }
    } else if ((!is_drop_in || str_ends(path, ".conf")) &&
               str_read_file(a, path, &text, NULL) == OK) {
        (void)!node_config_merge(a, config, text);
    }
}

/* The runtime's socket as the node's flags or configuration files name it, or NULL if they name
 * none. An empty value stands for the kubelet's default. */
static const char *named_socket(struct arena *a, const char *const *words)
{
    struct val *config = val_new_map(a);
    const char *folder = str_or(value_of(a, words, "--config-dir"), "");
    merge_config(a, config, str_or(value_of(a, words, "--config"), ""), false);
    merge_config(a, config, folder[0] != '\0' ? path_join(a, folder, ".") : "", true);
    const char *endpoint =
        str_or(value_of(a, words, "--container-runtime-endpoint"), val_get_str(config, ENDPOINT));
    return endpoint == NULL      ? NULL
           : endpoint[0] == '\0' ? RUNTIME_SYSTEM_SOCKET
                                 : runtime_socket_of(endpoint);
}

static const char *const *node_words(struct arena *a, const struct host *host)
{
    struct val *flags = NULL;
    return host->config.runs_node                     ? host->config.node_flags
           : flags_file_load(a, host, &flags) == NULL ? flags_file_node_words(a, flags)
                                                      : NULL;
}

struct host_runtime runtime_of_host(struct arena *a, const struct host *host)
{
    const char *const *words = node_words(a, host);
    const char *named = named_socket(a, words);
    bool names_own = named != NULL && str_eq(named, RUNTIME_SOCKET);
    const char *error = NULL;
    struct runtime_facts facts = {
        .names_socket = named != NULL && !names_own,
        .requested =
            names_own ? RUNTIME_OWN : runtime_kind_of(str_or(value_of(a, words, "--runtime"), "")),
        .kept = runtime_kept(a, host, &error),
        .is_noted = datadir_find(a, host, RUNTIME_FILE, &error),
        .has_joined = datadir_find(a, host, DATADIR_HOST, &error),
        .has_store = datadir_find(a, host, "store", &error),
    };
    if (runtime_settled(&facts).kind == RUNTIME_NONE) {
        facts.system = runtime_inspect_system(a, host->task);
    }
    const struct runtime_choice choice = runtime_choose(a, &facts);
    return (struct host_runtime){
        .kind = choice.kind,
        .socket =
            choice.kind == RUNTIME_OWN ? RUNTIME_SOCKET : str_or(named, RUNTIME_SYSTEM_SOCKET),
        .reason = choice.reason,
        .is_new = facts.kept == RUNTIME_NONE,
        .error = error,
    };
}

enum runtime_kind runtime_kept(struct arena *a, const struct host *host, const char **error)
{
    return runtime_kind_of(
        str_trim(a, str_of_slice(a, datadir_read(a, host, RUNTIME_FILE, error))));
}

const char *runtime_keep(struct arena *a, const struct host *host, enum runtime_kind kind)
{
    return datadir_update(a, host, RUNTIME_FILE,
                          slice_str(str_printf(a, "%s\n", runtime_kind_name(kind))));
}

bool runtime_is_claimed(struct arena *a, const struct host *host, const char **error)
{
    return files_same(file_read_text(a, OWNER, error), host->config.data_dir);
}

const char *runtime_take_over(struct arena *a, const struct host *host, bool only_checks)
{
    const char *error = NULL;
    const char *owner = file_read_text(a, OWNER, &error);
    if (error != NULL || files_same(owner, host->config.data_dir)) {
        return error;
    }
    if (owner[0] != '\0' && (files_exist(path_join(a, owner, DATADIR_HOST)) ||
                             files_exist(path_join(a, owner, DATADIR_RECORD)))) {
        return str_printf(a,
                          "Pintle's containerd runs the pods of --data-dir %s; reset that first, "
                          "or give --node=false",
                          owner);
    }
    char path[PATH_MAX];
    if (only_checks) {
        return NULL;
    }
    if (realpath(host->config.data_dir, path) == NULL) {
        return file_error(a, "find", host->config.data_dir);
    }
    error = file_make_dirs(a, RUNTIME_ROOT, 0711);
    return error != NULL ? error : private_file_write(a, OWNER, slice_str(path));
}

pid_t runtime_listener(const char *path)
{
    int fd = connect_to_path(path).fd;
    struct ucred peer = {.pid = fd >= 0 ? 0 : -1};
    if (fd >= 0) {
        (void)getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){sizeof(peer)});
    }
    file_close(fd);
    return peer.pid;
}

const char *const *runtime_words_of(struct arena *a, pid_t pid)
{
    /* An error means that the process has exited. file_read_kernel is not used, because its result
     * would end at the first NUL. */
    const char *unread = NULL;
    struct slice line = file_read(a, str_printf(a, "/proc/%d/cmdline", pid), &unread);
    const char **words = xarena_calloc(a, line.len + 1, sizeof(*words));
    for (size_t at = 0, n = 0; at < line.len; at += strlen(words[n++]) + 1) {
        words[n] = (const char *)line.data + at;
    }
    return words;
}

bool runtime_holds_pods(struct arena *a, const char *root)
{
    const char *error = NULL;
    return file_list(a, path_join(a, root, RUNTIME_SANDBOXES), &error)[0] != NULL || error != NULL;
}

const char *runtime_pods_in_the_way(struct arena *a, const struct host *host)
{
    const char *const *words = node_words(a, host);
    const char *folder =
        path_join(a, str_or(value_of(a, words, "--root-dir"), "/var/lib/kubelet"), "pods");
    bool takes_over = str_in("--take-over-pods", words) || str_in("--take-over-pods=true", words);
    const char *error = NULL;
    return !takes_over && (file_list(a, folder, &error)[0] != NULL || error != NULL) ? folder
                                                                                     : NULL;
}

const char *runtime_socket_of(const char *endpoint)
{
    return endpoint + (str_starts(endpoint, "unix://") ? strlen("unix://") : 0);
}

const char *runtime_ctr(struct arena *a, struct task *task, const char *socket,
                        const char *const *words, struct slice input, uint64_t timeout_ms,
                        const char **output)
{
    struct bytes printed = {0};
    struct task_program program = {.words =
                                       STRINGS("ctr", "--address", socket, "--namespace", "k8s.io"),
                                   .input = input,
                                   .output = &printed,
                                   .timeout_ms = timeout_ms};
    program.words = string_list_concat(a, program.words, words);
    struct err_ctx ec = {{0}};
    enum err e = task_ask_program(task, &program, &ec);
    const char *text = str_take_bytes(a, &printed);
    if (output != NULL) {
        *output = text;
    }
    return e == OK ? NULL : str_copy(a, ec.text);
}
