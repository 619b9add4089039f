/* registries.c - see registries.h. */
#include "cluster/runtime/act/registries.h"

#include <fcntl.h>
#include <openssl/x509.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/tls/issue.h"
#include "api/tls/pem.h"
#include "api/tls/pki.h"
#include "base/files.h"
#include "base/ip.h"
#include "base/linked.h"
#include "base/string_list.h"
#include "base/url.h"
#include "cluster/host/act/datadir.h"
#include "cluster/runtime/act/runtime.h"
#include "cluster/runtime/registry_file.h"
#include "cluster/up/act/flags_file.h"
#include "node/kubelet/host/address.h"
#include "node/kubelet/host/config.h"
#include "node/kubelet/kubelet.h"

#define VARIABLES_FILE "/etc/default/pintle-kube-host"
#define KEPT_FILE REGISTRIES_KEPT "/last-good.yaml"
#define KEPT_SUBNETS REGISTRIES_KEPT "/subnets"
#define STAGED REGISTRIES_STATE "/staged"
#define STARTED REGISTRIES_STATE "/started" /* a hash of what containerd has read at its start */
#define LOOK_MS 2000u
#define SETTLE_MS 250u

#define NOT_OWN                                                                                    \
    REGISTRIES_FILE " does not apply, because this host does not use Pintle's own containerd. "    \
                    "Fix: configure that runtime itself, and remove the file"

struct settings {
    struct slice text;
    struct registry_file file;
    struct registry_proxy proxy;
    const char *error; /* if this is set, `text` and `file` are the last good ones */
    const char *proxy_error;
};

static struct host host_at(const char *data_dir)
{
    return (struct host){.config.data_dir = data_dir};
}

static bool has_proxy(const struct registry_proxy *proxy)
{
    return proxy->http[0] != '\0' || proxy->https[0] != '\0';
}

/* Reads only a regular file, because opening a named pipe would block. */
static const char *read_regular(struct arena *a, const char *path, struct slice *text)
{
    struct stat status;
    struct err_ctx ec = {{0}};
    if (stat(path, &status) != 0) {
        return file_error(a, "read", path);
    }
    if (!S_ISREG(status.st_mode)) {
        return str_printf(a, "%s is not a regular file", path);
    }
    return str_read_file(a, path, text, &ec) == OK ? NULL : str_copy(a, ec.text);
}

static const char *read_optional(struct arena *a, const char *path, struct slice *text)
{
    *text = slice_str("");
    return files_exist(path) ? read_regular(a, path, text) : NULL;
}

static const char *check_ca(struct arena *a, const char *path)
{
    struct slice pem = {0};
    const char *error = read_regular(a, path, &pem);
    X509 *certificate = error == NULL ? tls_pem_certificate(pem) : NULL;
    if (error == NULL && certificate == NULL) {
        error = str_printf(a, "%s has no certificate in PEM format", path);
    }
    X509_free(certificate);
    return error;
}

static const char *check_pair(struct arena *a, const struct registry_config *c)
{
    struct slice certificate = {0};
    struct slice key = {0};
    const char *key_file = c->key_file[0] != '\0' ? c->key_file : c->cert_file;
    const char *error = read_regular(a, c->cert_file, &certificate);
    error = error != NULL ? error : read_regular(a, key_file, &key);
    if (error == NULL) {
        struct tls_pair pair;
        error = tls_pair_init(&pair, certificate, key);
        tls_pair_deinit(&pair);
    }
    return error;
}

/* Checks the files of the TLS settings now. If one is unusable, containerd fails every pull that
 * might use it. */
static const char *check_certificates(struct arena *a, const struct registry_file *file)
{
    LINKED_EACH (c, file->configs) {
        const char *error = c->ca_file[0] != '\0' ? check_ca(a, c->ca_file) : NULL;
        if (error != NULL) {
            return str_printf(a, "%s.tls.ca_file: %s", c->place, error);
        }
        error = c->cert_file[0] != '\0' ? check_pair(a, c) : NULL;
        if (error != NULL) {
            return str_printf(a, "%s.tls.cert_file and key_file: %s", c->place, error);
        }
    }
    return NULL;
}

static const char *read_variables(struct arena *a, struct registry_proxy *proxy)
{
    struct slice text;
    *proxy = (struct registry_proxy){"", "", ""};
    const char *error = read_optional(a, VARIABLES_FILE, &text);
    if (error != NULL) {
        return error;
    }
    error = registry_proxy_parse(a, text, proxy);
    return error != NULL ? str_printf(a, VARIABLES_FILE ": %s", error) : NULL;
}

static struct settings load(struct arena *a, const struct host *host)
{
    struct settings s = {0};
    s.error = read_optional(a, REGISTRIES_FILE, &s.text);
    if (s.error == NULL) {
        const char *error = registry_file_parse(a, s.text, &s.file);
        error = error != NULL ? error : check_certificates(a, &s.file);
        s.error = error != NULL ? str_printf(a, REGISTRIES_FILE ": %s", error) : NULL;
    }
    if (s.error != NULL) {
        s.text = datadir_read(a, host, KEPT_FILE, &s.error);
        if (registry_file_parse(a, s.text, &s.file) != NULL) {
            s.file = (struct registry_file){0};
        }
    }
    if (s.file.proxy != NULL) {
        s.proxy = *s.file.proxy;
    } else {
        s.proxy_error = read_variables(a, &s.proxy);
    }
    return s;
}

static const char *const *with_all(struct arena *a, const char *const *list, const char *commas)
{
    return string_list_concat(a, list, str_split(a, commas, ','));
}

/* The cluster's own names and address ranges, which must bypass the proxy. Flags come before the
 * record, because the runtime starts before a new cluster has a record, and because the flags may
 * be about to change it. */
static const char *const *cluster_exemptions(struct arena *a, const struct host *host)
{
    const struct cluster_record usual = {
        .service_ranges = "", .pod_ranges = "", .domain = RECORD_DOMAIN};
    const struct cluster_record *record = datadir_record(a, host);
    record = record != NULL ? record : &usual;
    struct val *flags = NULL;
    if (flags_file_load(a, host, &flags) != NULL) {
        flags = NULL;
    }
    const char *const names[] = {"service-cluster-ip-range", "cluster-cidr", "cluster-domain"};
    const char *const recorded[] = {record->service_ranges, record->pod_ranges, record->domain};
    const char *const *list = with_all(a, NULL, "localhost,127.0.0.0/8,::1,.svc");
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        const struct val *flag = val_get(flags, names[i]);
        const char *given = val_is(flag, VAL_LIST) ? flags_file_join(a, flag) : val_str(flag, "");
        list = with_all(a, list, given[0] != '\0' ? given : recorded[i]);
    }
    return list;
}

/* The host's own subnets, which must bypass the proxy. They are saved on disk, because at boot the
 * runtime starts before the host has its address. */
static const char *own_subnets(struct arena *a, const struct host *host)
{
    const char *const *subnets = NULL;
    /* After an error the list may be incomplete, so the saved one is used instead. */
    const char *error = NULL;
    STRINGS_EACH (name, STRINGS(DATADIR_KEPT_IPV4, DATADIR_KEPT_IPV6)) {
        bool ipv6 = str_eq(*name, DATADIR_KEPT_IPV6);
        const char *kept = str_trim(a, str_of_slice(a, datadir_read(a, host, *name, &error)));
        struct cidr subnet;
        if (host_segment_of(a, kept, &subnet) ||
            (host_is_connected(a, ipv6) && host_segment_of(a, host_address(a, ipv6), &subnet))) {
            subnets = string_list_with(a, subnets, cidr_text(a, &subnet));
        }
    }
    const char *text = str_join(a, subnets, ",");
    return error == NULL && subnets != NULL &&
                   datadir_update(a, host, KEPT_SUBNETS, slice_str(text)) == NULL
               ? text
               : str_of_slice(a, datadir_read(a, host, KEPT_SUBNETS, &error));
}

static const char *const *all_exemptions(struct arena *a, const struct host *host)
{
    char name[HOST_NAME_MAX + 1] = "";
    (void)gethostname(name, HOST_NAME_MAX); /* an empty name adds nothing */
    const char *const *list = with_all(a, cluster_exemptions(a, host), name);
    const struct cluster_record *record = datadir_record(a, host);
    STRINGS_EACH (url, record_urls(a, record, record != NULL ? record->endpoint : NULL)) {
        list = with_all(a, list, str_of_slice(a, url_split(slice_str(*url)).host.name));
    }
    return with_all(a, list, own_subnets(a, host));
}

/* A hash of the settings that containerd reads only at its start. The hosts' addresses are left out
 * of it, so that adding a server does not restart every runtime. */
static const char *start_hash(struct arena *a, const struct host *host, const struct settings *s)
{
    const char *const *variables =
        has_proxy(&s->proxy) ? registry_environment_of(a, &s->proxy, cluster_exemptions(a, host))
                             : NULL;
    const char *text = str_printf(a, "%s%s", registry_credentials_of(a, &s->file, ""),
                                  str_join(a, variables, "\n"));
    return pki_digest(a, slice_str(text));
}

static bool is_stale(struct arena *a, const struct host *host, const struct settings *s)
{
    /* Ignored: without the hash no change is known, and the runtime is not restarted. */
    const char *unread = NULL;
    const char *started = file_read_text(a, STARTED, &unread);
    return started[0] != '\0' && !str_eq(started, start_hash(a, host, s));
}

/* The new folder is built aside and swapped in atomically, so that no pull sees only some of the
 * mirrors. */
static const char *write_hosts(struct arena *a, const struct registry_file *file)
{
    files_remove(STAGED);
    const char *error = file_make_dirs(a, STAGED, 0700);
    if (error != NULL) {
        goto done;
    }
    error = file_make_dirs(a, REGISTRIES_HOSTS, 0700);
    if (error != NULL) {
        goto done;
    }
    LINKED_EACH (hosts, registry_hosts_of(a, file)) {
        const char *folder = path_join(a, STAGED, hosts->folder);
        const char *path = path_join(a, folder, "hosts.toml");
        error = file_make_dirs(a, folder, 0700);
        if (error != NULL) {
            goto done;
        }
        error = file_write(a, path, slice_str(hosts->text), 0600);
        if (error != NULL) {
            goto done;
        }
    }
    if (renameat2(AT_FDCWD, STAGED, AT_FDCWD, REGISTRIES_HOSTS, RENAME_EXCHANGE) != 0) {
        error = file_error(a, "replace", REGISTRIES_HOSTS);
    }
done:
    files_remove(STAGED);
    return error;
}

static const char *keep(struct arena *a, const struct host *host, const struct settings *s)
{
    if (s->error != NULL) {
        return NULL;
    }
    return s->text.len > 0 ? datadir_update(a, host, KEPT_FILE, s->text)
                           : datadir_remove(a, host, KEPT_FILE);
}

/* It takes a file lock, because the node and `pintle-kube runtime` may do this at the same time. */
static const char *apply(struct arena *a, const struct host *host, const struct settings *s)
{
    const char *error = file_make_dirs(a, REGISTRIES_STATE, 0755);
    if (error != NULL) {
        return error;
    }
    int lock = open(REGISTRIES_STATE, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (lock < 0 || flock(lock, LOCK_EX) != 0) {
        error = file_error(a, "lock", REGISTRIES_STATE);
        goto unlock;
    }
    error = write_hosts(a, &s->file);
    if (error != NULL) {
        goto unlock;
    }
    error = keep(a, host, s);
unlock:
    file_close(lock);
    return error;
}

struct registries_setup registries_prepare(struct arena *a, const char *data_dir, const char *table)
{
    const struct host host = host_at(data_dir);
    const struct settings s = load(a, &host);
    const char *error = apply(a, &host, &s);
    error = str_or(error, private_file_write(a, STARTED, slice_str(start_hash(a, &host, &s))));
    return (struct registries_setup){
        .credentials = registry_credentials_of(a, &s.file, table),
        .environment = has_proxy(&s.proxy) || s.file.proxy != NULL
                           ? registry_environment_of(a, &s.proxy, all_exemptions(a, &host))
                           : NULL,
        .error = str_or(s.error, str_or(s.proxy_error, error)),
    };
}

const char *registries_check(struct arena *a, const char *data_dir)
{
    const struct host host = host_at(data_dir);
    const struct settings s = load(a, &host);
    return str_or(s.error, s.proxy_error);
}

bool registries_need_restart(struct arena *a, const char *data_dir)
{
    const struct host host = host_at(data_dir);
    const struct settings s = load(a, &host);
    return is_stale(a, &host, &s);
}

static bool has_settings(struct arena *a)
{
    struct slice text;
    struct registry_file file = {0};
    return read_optional(a, REGISTRIES_FILE, &text) != NULL ||
           registry_file_parse(a, text, &file) != NULL || file.mirrors != NULL ||
           file.configs != NULL || file.proxy != NULL;
}

static const char *proxy_variable(void)
{
    STRINGS_EACH (name, STRINGS("HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "http_proxy")) {
        if (str_or(getenv(*name), "")[0] != '\0') {
            return *name;
        }
    }
    return NULL;
}

const char *const *registries_remarks(struct arena *a, const char *data_dir, bool has_own_runtime,
                                      bool by_service)
{
    const char *const *remarks = NULL;
    if (!has_own_runtime && has_settings(a)) {
        remarks = string_list_with(a, remarks, NOT_OWN);
    }
    struct registry_proxy variables;
    if (!has_own_runtime && read_variables(a, &variables) == NULL && has_proxy(&variables)) {
        remarks = string_list_with(a, remarks,
                                   "the proxy in " VARIABLES_FILE " does not apply to image pulls, "
                                   "because this host does not use Pintle's own containerd");
    }
    const struct host host = host_at(data_dir);
    const struct settings s = load(a, &host);
    if (by_service && proxy_variable() != NULL && has_own_runtime && !has_proxy(&s.proxy)) {
        remarks = string_list_with(
            a, remarks,
            str_printf(a,
                       "%s is set here, but services do not see it. To pull images through that "
                       "proxy, set it under proxy in " REGISTRIES_FILE,
                       proxy_variable()));
    }
    return remarks;
}

/* A new content is applied only when two polls in a row have seen it, because an editor may still
 * be writing the file. */
static uint64_t look(void *arg, struct task *task, struct arena *a)
{
    (void)task;
    struct registries_watch *w = arg;
    if (!w->has_own_runtime) {
        node_problem_update(&w->problem, has_settings(a) ? NOT_OWN : NULL);
        return LOOK_MS;
    }
    const struct host host = host_at(w->data_dir);
    const struct settings s = load(a, &host);
    uint64_t hash =
        val_hash(val_new_slice(a, s.text)) ^ val_hash(val_new_str(a, str_or(s.error, "-")));
    if (hash != w->seen) {
        w->seen = hash;
        return SETTLE_MS;
    }
    const char *error = hash != w->applied ? apply(a, &host, &s) : NULL;
    w->applied = error == NULL ? hash : w->applied;
    if (s.error != NULL) {
        error = str_printf(a, "%s; %s. Fix: correct the file", s.error,
                           s.text.len > 0 ? "the last good file stays in effect"
                                          : "none of the file is in effect");
    } else if (error != NULL || s.proxy_error != NULL) {
        error = str_printf(a, "%s. Fix: remove that cause", str_or(error, s.proxy_error));
    } else if (is_stale(a, &host, &s)) {
        error = "the credentials or the proxy for image pulls have changed, and containerd has "
                "the earlier ones. Fix: run `pintle-kube up`, which restarts no pod";
    }
    node_problem_update(&w->problem, error);
    return LOOK_MS;
}

void registries_watch_start(struct registries_watch *watch, struct kubelet *k, const char *data_dir)
{
    const char *endpoint = val_str(k->settings->config, "containerRuntimeEndpoint");
    *watch = (struct registries_watch){.data_dir = data_dir,
                                       .has_own_runtime =
                                           str_eq(runtime_socket_of(endpoint), RUNTIME_SOCKET)};
    node_problem_start(&watch->problem, k, "RegistriesProblem", "RegistriesNotApplied");
    periodic_start(&watch->periodic, k->tasks, look, watch);
}

void registries_watch_deinit(struct registries_watch *watch)
{
    node_problem_deinit(&watch->problem);
}
