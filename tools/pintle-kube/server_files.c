/* server_files.c - the keys and certificates in the data directory of `server`.
 *
 *     authority/        the same on all hosts: three authorities and the key that signs tokens
 *     pki/              this host's certificates
 *     pki/issued-for    the names and authorities behind them; a change issues them again
 *     pki/service-address    of the Service `kubernetes`, if the flags do not lead to it
 *     admin.kubeconfig
 */
#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/ip.h"
#include "base/replace.h"
#include "tools/pintle-kube/apiserver.h"
#include "tools/pintle-kube/pki.h"
#include "tools/pintle-kube/server.h"
#include "tools/pintle/dirs.h"

#define SERVICE_ADDRESS_FILE "pki/service-address"

static const char *const authorities[] = {"authority/ca", "authority/store-ca",
                                          "authority/front-proxy-ca"};

/* Defaults of flags. Files are in the data directory. */
static const char *const default_files[][2] = {
    {"tls-cert-file", "pki/apiserver.crt"},
    {"tls-private-key-file", "pki/apiserver.key"},
    {"client-ca-file", "authority/ca.crt"},
    {"service-account-key-file", "authority/sa.key"},
    {"service-account-signing-key-file", "authority/sa.key"},
    {"kubelet-client-certificate", "pki/kubelet-client.crt"},
    {"kubelet-client-key", "pki/kubelet-client.key"},
    {"requestheader-client-ca-file", "authority/front-proxy-ca.crt"},
    {"proxy-client-cert-file", "pki/front-proxy-client.crt"},
    {"proxy-client-key-file", "pki/front-proxy-client.key"},
    {"root-ca-file", "authority/ca.crt"},
    {"cluster-signing-cert-file", "authority/ca.crt"},
    {"cluster-signing-key-file", "authority/ca.key"},
};
static const char *const default_values[][2] = {
    {"service-account-issuer", "https://kubernetes.default.svc.cluster.local"},
    {"requestheader-allowed-names", "front-proxy-client"},
    {"requestheader-username-headers", "X-Remote-User"},
    {"requestheader-group-headers", "X-Remote-Group"},
    {"requestheader-extra-headers-prefix", "X-Remote-Extra-"},
    {"kubelet-preferred-address-types", "InternalIP,ExternalIP,Hostname"},
};

const char *plane_path(struct program *p, const char *name)
{
    const char *directory = option_text(p->flags, "data-dir");
    if (directory == NULL) {
        options_fail("--data-dir must not be empty");
    }
    return str_printf(p->arena, "%s/%s", directory, name);
}

static bool exists(struct program *p, const char *name)
{
    return access(plane_path(p, name), F_OK) == 0;
}

static struct slice read_file(struct program *p, const char *name)
{
    struct slice content = {0};
    struct err_ctx ec = {{0}};
    options_require(str_read_file(p->arena, plane_path(p, name), &content, &ec), &ec);
    return content;
}

static void write_file(struct program *p, const char *name, const char *content)
{
    struct err_ctx ec = {{0}};
    enum err e = replace_file(plane_path(p, name), slice_str(content), 0600, &ec);
    options_require(e, &ec);
}

static const char *certificate_of(struct program *p, const char *stem)
{
    return str_printf(p->arena, "%s.crt", stem);
}

void plane_lock(struct program *p)
{
    const char *directory = option_text(p->flags, "data-dir");
    struct err_ctx ec = {{0}};
    options_require(dirs_make(vfs_real(), directory, NULL, &ec), &ec);
    int fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0 || flock(fd, LOCK_EX | LOCK_NB) != 0) {
        options_fail("--data-dir %s: %s", directory,
                     errno == EWOULDBLOCK ? "in use by another process" : strerror(errno));
    }
}

/* The key for tokens is written last, so it stands for the whole folder. */
void plane_ensure_authority(struct program *p, bool may_create)
{
    struct err_ctx ec = {{0}};
    if (exists(p, "authority/sa.key")) {
        return;
    }
    if (!may_create) {
        options_fail("%s is missing. Run \"pintle-kube server --create-authority\" on one host "
                     "and copy its folder \"authority\" to all hosts.",
                     plane_path(p, "authority/sa.key"));
    }
    if (exists(p, "store") && !option_on(p->flags, "create-authority")) {
        options_fail("%s is missing, although there is data. Restore the folder from a backup, "
                     "or run with --create-authority to replace all credentials.",
                     plane_path(p, "authority/sa.key"));
    }
    for (size_t i = 0; i < ARRAY_LEN(authorities); i++) {
        const struct pki_certificate wanted = {
            .stem = plane_path(p, authorities[i]),
            .common_name = str_printf(p->arena, "kubernetes-%s", basename(authorities[i]))};
        options_require(pki_ensure_certificate(p->arena, &wanted, &ec), &ec);
    }
    options_require(pki_ensure_key(p->arena, plane_path(p, "authority/sa"), &ec), &ec);
    options_require(vfs_real()->ops->sync_dir(vfs_real(), plane_path(p, "authority"), &ec), &ec);
}

static void issue_certificates(struct program *p, const char *const *api_hosts,
                               const char *store_host, bool again)
{
    const struct pki_certificate rows[] = {
        {"pki/apiserver", "authority/ca", "kube-apiserver", NULL, api_hosts, "serverAuth"},
        {"pki/admin", "authority/ca", "kubernetes-admin", "system:masters", NULL, "clientAuth"},
        {"pki/kubelet-client", "authority/ca", "kube-apiserver-kubelet-client", "system:masters",
         NULL, "clientAuth"},
        {"pki/front-proxy-client", "authority/front-proxy-ca", "front-proxy-client", NULL, NULL,
         "clientAuth"},
        {"pki/store", "authority/store-ca", "root", NULL,
         STRINGS("localhost", "127.0.0.1", store_host), "serverAuth,clientAuth"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct pki_certificate wanted = rows[i];
        struct err_ctx ec = {{0}};
        wanted.stem = plane_path(p, wanted.stem);
        wanted.issuer_stem = plane_path(p, wanted.issuer_stem);
        if (again && unlink(certificate_of(p, wanted.stem)) != 0 && errno != ENOENT) {
            options_fail("remove %s.crt: %s", wanted.stem, strerror(errno));
        }
        options_require(pki_ensure_certificate(p->arena, &wanted, &ec), &ec);
    }
}

static void write_kubeconfig(struct program *p, const char *url)
{
    struct arena *a = p->arena;
    write_file(p, "admin.kubeconfig",
               str_printf(a,
                          "apiVersion: v1\n"
                          "kind: Config\n"
                          "current-context: pintle\n"
                          "contexts:\n"
                          "- name: pintle\n"
                          "  context: {cluster: pintle, user: pintle-admin}\n"
                          "clusters:\n"
                          "- name: pintle\n"
                          "  cluster:\n"
                          "    server: %s\n"
                          "    certificate-authority-data: %s\n"
                          "users:\n"
                          "- name: pintle-admin\n"
                          "  user:\n"
                          "    client-certificate-data: %s\n"
                          "    client-key-data: %s\n",
                          url, str_base64(a, read_file(p, "authority/ca.crt"), BASE64_PADDED),
                          str_base64(a, read_file(p, "pki/admin.crt"), BASE64_PADDED),
                          str_base64(a, read_file(p, "pki/admin.key"), BASE64_PADDED)));
}

/* The address at which this host reaches its own API server. */
static const char *own_address(struct program *p)
{
    const char *bound = option_text(p->flags, "bind-address");
    struct ip ip;
    if (bound == NULL || !ip_parse(slice_str(bound), &ip)) {
        options_fail("--bind-address must be an IP address");
    }
    if (!ip_is_unspecified(&ip)) {
        return bound;
    }
    return str_eq(ip_family(&ip), "IPv4") ? "127.0.0.1" : "::1";
}

static void ensure_certificates(struct program *p, const struct plane_member *member)
{
    struct arena *a = p->arena;
    const struct kube_settings settings = apiserver_settings(p);
    const char *address = own_address(p);
    const char *url = strchr(address, ':') != NULL
                          ? str_printf(a, "https://[%s]:%d", address, settings.secure_port)
                          : str_printf(a, "https://%s:%d", address, settings.secure_port);
    const char *hosts = str_printf(a, "%s,%s,%s", address, member->host,
                                   str_join(a, apiserver_hosts(p, &settings), ","));
    if (exists(p, SERVICE_ADDRESS_FILE)) {
        hosts = str_printf(a, "%s,%s", hosts,
                           str_trim(a, (const char *)read_file(p, SERVICE_ADDRESS_FILE).data));
    }
    const char *basis = str_printf(a, "%s\n%s\n", url, hosts);
    for (size_t i = 0; i < ARRAY_LEN(authorities); i++) {
        basis = str_printf(a, "%s%s", basis, read_file(p, certificate_of(p, authorities[i])).data);
    }
    bool changed =
        !exists(p, "pki/issued-for") || !slice_eq(read_file(p, "pki/issued-for"), slice_str(basis));
    issue_certificates(p, str_split(a, hosts, ','), member->host, changed);
    if (changed || !exists(p, "admin.kubeconfig")) {
        write_kubeconfig(p, url);
        write_file(p, "pki/issued-for", basis);
    }
}

/* The Service keeps its address when --service-cluster-ip-range changes, and pods connect to it. */
void plane_cover_service(struct program *p, const struct plane_member *member, const char *address)
{
    const struct kube_settings settings = apiserver_settings(p);
    if (address == NULL || str_in(address, apiserver_hosts(p, &settings))) {
        return;
    }
    log_warn(p->log, "the Service kubernetes keeps an address from another service range",
             F_STR("address", address), F_STRS("range", settings.service_ranges));
    write_file(p, SERVICE_ADDRESS_FILE, address);
    ensure_certificates(p, member);
}

void plane_ensure_credentials(struct program *p, const struct plane_member *member)
{
    ensure_certificates(p, member);
    for (size_t i = 0; i < ARRAY_LEN(default_files); i++) {
        option_default(p->flags, default_files[i][0], plane_path(p, default_files[i][1]));
    }
    for (size_t i = 0; i < ARRAY_LEN(default_values); i++) {
        option_default(p->flags, default_values[i][0], default_values[i][1]);
    }
    const char *token_key = option_text(p->flags, "service-account-signing-key-file");
    option_default(p->flags, "service-account-private-key-file",
                   token_key != NULL ? token_key : "");
}
