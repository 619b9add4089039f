/* up_check.c - validates new flags by running `server` and `node` with --check in child processes,
 * so that their real parsers decide. */
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "api/kube/object/json.h"
#include "api/kube/object/yaml.h"
#include "api/task/child.h"
#include "api/tls/pki.h"
#include "base/files.h"
#include "base/string_list.h"
#include "cluster/host/act/datadir.h"
#include "cluster/keys/act/set_aside.h"
#include "cluster/record/sni_flag.h"
#include "cluster/runtime/act/runtime.h"
#include "cluster/up/act/up.h"

#define CHECK_MS 60000u
#define ERROR_MARK "Error: "

/* Extracts the error message from a child's output. That is the text after "Error: " if there is
 * any. The store's flag parser instead prints its complaint before a page of usage, or logs it as
 * JSON. */
static const char *complaint_in(struct arena *a, const char *output)
{
    const char *last = "it gave no reason";
    STRINGS_EACH (line, str_split(a, output, '\n')) {
        const struct val *logged = kube_json_parse(a, slice_str(*line), NULL);
        if (str_starts(*line, ERROR_MARK)) {
            return str_trim(a, strstr(output, *line) + strlen(ERROR_MARK));
        }
        if (str_starts(*line, "Usage")) {
            break;
        }
        last = logged != NULL                  ? str_or(val_get_str(logged, "error"), last)
               : str_trim(a, *line)[0] != '\0' ? *line
                                               : last;
    }
    return last;
}

static const char *run(struct arena *a, const struct host *host, const char *const *words,
                       const char *input, const char **output)
{
    char room[PATH_MAX];
    int in = memfd_create("flags", MFD_CLOEXEC);
    int out = memfd_create("output", MFD_CLOEXEC);
    pid_t pid = 0;
    const char *error = NULL;
    if (in < 0 || out < 0 || pwrite(in, input, strlen(input), 0) < 0 ||
        task_spawn(task_own_program(room), words, in, out, &pid) != 0) {
        error = str_printf(a, "cannot start `pintle-kube %s` to check the flags", words[1]);
    } else {
        bool has_failed = task_reap(host->task, pid, CHECK_MS) != 0;
        *output = file_read_text(a, str_printf(a, "/proc/self/fd/%d", out), &error);
        if (has_failed) {
            error =
                str_printf(a, "the %s refuses its flags: %s", words[1], complaint_in(a, *output));
        }
    }
    file_close(in);
    file_close(out);
    return error;
}

/* A server that has never run has no keys and certificates yet, and the check needs them. It then
 * runs in a temporary data directory, where it can generate some. */
const char *up_check_server(struct arena *a, const struct host *host, const struct val *flags,
                            bool joins)
{
    char *scratch = NULL;
    if (!datadir_has(a, host, "pki/issued-for")) {
        scratch = str_printf(a, "%s/pintle-check-XXXXXX", str_or(getenv("TMPDIR"), "/tmp"));
        if (mkdtemp(scratch) == NULL) {
            return file_error(a, "create", scratch);
        }
    }
    struct val *own = val_clone(a, flags);
    if (scratch != NULL && (joins || datadir_has(a, host, DATADIR_RECORD))) {
        val_remove_all(own, STRINGS("service-cluster-ip-range", "cluster-cidr"));
    }
    struct bytes text = {0};
    kube_yaml_write(&text, own);
    const char *error =
        run(a, host,
            STRINGS("pintle-kube", "server", "--check=/dev/stdin", "--node=false", "--expect-nodes",
                    "--logging-format=json",
                    str_printf(a, "--data-dir=%s", str_or(scratch, host->config.data_dir))),
            str_take_bytes(a, &text), &(const char *){NULL});
    if (scratch != NULL) {
        files_remove(scratch);
    }
    return error;
}

/* It refuses only what is certain to fail. So it passes over files that cannot be read, further
 * certificates that may serve the hosts, and one in pki/ that the server would replace. */
const char *up_check_certificate(struct arena *a, const struct host *host, const struct val *flags,
                                 bool founds)
{
    const char *given = val_str(flags, "tls-cert-file");
    const char *path = is_set(given) ? given : datadir_path(a, host, "pki/apiserver.crt");
    const char *unread = NULL;
    struct slice pem = file_read(a, path, &unread);
    struct slice trusted = datadir_read(a, host, "authority/ca.crt", &unread);
    if (unread != NULL || (trusted.len == 0 ? !founds : !pki_is_whole(trusted)) ||
        val_has(flags, SNI_FLAG) || pki_dates_of(pem).until_s <= pki_now_s() ||
        (!is_set(given) && set_aside_looks_own(a, pem))) {
        return NULL;
    }
    STRINGS_EACH (link, pki_split(a, pem)) {
        STRINGS_EACH (authority, pki_split(a, trusted)) {
            if (pki_is_signed_by(slice_str(*link), slice_str(*authority))) {
                return NULL;
            }
        }
    }
    return str_printf(a,
                      "hosts and pods could not verify the API, because the cluster's CA has not "
                      "signed %s. %s give it to --" SNI_FLAG
                      ", which presents it only under its own names",
                      path,
                      is_set(given) ? "Drop --tls-cert-file, and"
                                    : "Move it and its key away, run `pintle-kube up`, and then");
}

struct findings *up_check_host(struct arena *a, const struct host *host,
                               const char *const *node_flags, const char *name, const char **error)
{
    const char *const *words =
        STRINGS("pintle-kube", "node", "--check", "--check-host",
                str_printf(a, "--data-dir=%s", host->config.data_dir),
                name != NULL ? str_printf(a, "--hostname-override=%s", name) : NULL);
    /* The choice of runtime may not have been saved yet, so pass it as a flag. */
    if (runtime_of_host(a, host).kind == RUNTIME_OWN) {
        words = string_list_with(a, words, "--runtime=own");
    }
    STRINGS_EACH (word, node_flags) {
        if (str_in(*word, STRINGS("-h", "--help", "--help-all", "--version", "--check"))) {
            *error = str_printf(a, "--node-flag=%s would end the node at once", *word);
            return NULL;
        }
        words = string_list_with(a, words, *word);
    }
    /* The cluster record may not say yet that the pod network is off, so pass that as a flag
     * too. */
    if (str_in("pod-network", host->config.requested.disable)) {
        words = string_list_with(a, words, "--cni-conf-dir=");
    }
    const char *output = "";
    *error = run(a, host, words, "", &output);
    struct findings *findings = NULL;
    /* The findings are one line of JSON among the lines of the child's log. */
    STRINGS_EACH (line, *error == NULL ? str_split(a, output, '\n') : NULL) {
        findings = findings != NULL ? findings : findings_parse(a, *line);
    }
    return findings;
}
