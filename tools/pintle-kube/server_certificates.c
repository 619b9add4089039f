/* server_certificates.c - what `server` issues for its own host.
 *
 *     pki/                   this host's certificates
 *     pki/issued-for         the names and CAs behind them; a change issues them again
 *     pki/service-address    of the Service `kubernetes`, if the flags do not lead to it
 *     pki/kubelet-ca.*       signs the serving certificates of nodes that have joined
 *     admin.kubeconfig
 */
#include <limits.h>
#include <unistd.h>

#include "api/kube/identity/cache.h"
#include "api/kube/object/names.h"
#include "api/tls/pem.h"
#include "base/files.h"
#include "base/ip.h"
#include "tools/lib/host/call.h"
#include "tools/lib/host/pki.h"
#include "tools/pintle-kube/apiserver.h"
#include "tools/pintle-kube/cluster/home.h"
#include "tools/pintle-kube/server.h"

#define SERVICE_ADDRESS_FILE "pki/service-address"

static const struct pki_certificate administrator = {
    "pki/admin", "authority/ca", "kubernetes-admin", "system:masters", NULL, "clientAuth", 0};

static struct slice read_file(struct program *p, const char *name)
{
    struct slice content = {0};
    struct err_ctx ec = {{0}};
    options_require(str_read_file(p->arena, plane_path(p, name), &content, &ec), &ec);
    return content;
}

static void write_file(struct program *p, const char *name, const char *content)
{
    options_check(datadir_write(p->arena, &p->host, name, slice_str(content)));
}

static void issue(struct arena *a, const struct program *p, struct pki_certificate wanted,
                  bool again)
{
    struct err_ctx ec = {{0}};
    wanted.stem = datadir_path(a, &p->host, wanted.stem);
    wanted.issuer_stem =
        wanted.issuer_stem != NULL ? datadir_path(a, &p->host, wanted.issuer_stem) : NULL;
    options_require((again ? pki_issue_certificate : pki_ensure_certificate)(a, &wanted, &ec), &ec);
}

/* A node chooses its own addresses, so the cluster's CA must not vouch for them: the node could
 * pose as the API. The key follows from that CA's, so all servers have it without a further file. */
static void ensure_kubelet_authority(struct program *p, bool again)
{
    struct arena *a = p->arena;
    if (!again && datadir_has(a, &p->host, "pki/kubelet-bundle.crt")) {
        return;
    }
    EVP_PKEY *root = tls_pem_private_key(read_file(p, "authority/ca.key"));
    options_check(root == NULL ? "authority/ca.key holds no key" : NULL);
    const struct credential_digest seed =
        credential_digest(slice_str(str_printf(a, "kubelet-ca\n%s", tls_pem_of_key(a, root).data)));
    EVP_PKEY *key =
        EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, seed.bytes, sizeof(seed.bytes));
    write_file(p, "pki/kubelet-ca.key", (const char *)tls_pem_of_key(a, key).data);
    EVP_PKEY_free(key);
    EVP_PKEY_free(root);
    issue(
        a, p,
        (struct pki_certificate){.stem = "pki/kubelet-ca", .common_name = "kubernetes-kubelet-ca"},
        true);
    write_file(p, "pki/kubelet-bundle.crt",
               str_printf(a, "%s%s", read_file(p, "pki/kubelet-ca.crt").data,
                          plane_public_authority(a, p)));
}

static void issue_certificates(struct program *p, const char *const *api_hosts,
                               const char *store_host, bool again)
{
    const struct pki_certificate rows[] = {
        {"pki/apiserver", "authority/ca", "kube-apiserver", NULL, api_hosts, "serverAuth", 0},
        administrator,
        {"pki/kubelet-client", "authority/ca", "kube-apiserver-kubelet-client", "system:masters",
         NULL, "clientAuth", 0},
        {"pki/front-proxy-client", "authority/front-proxy-ca", "front-proxy-client", NULL, NULL,
         "clientAuth", 0},
        {"pki/store", "authority/store-ca", "root", NULL,
         STRINGS("localhost", "127.0.0.1", store_host), "serverAuth,clientAuth", 0},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        issue(p->arena, p, rows[i], again);
    }
}

const char *plane_kubeconfig(struct program *p, const char *url, const char *user,
                             struct slice certificate, struct slice key)
{
    struct arena *a = p->arena;
    return str_printf(a,
                      "apiVersion: v1\n"
                      "kind: Config\n"
                      "current-context: pintle\n"
                      "contexts:\n"
                      "- name: pintle\n"
                      "  context: {cluster: pintle, user: %s}\n"
                      "clusters:\n"
                      "- name: pintle\n"
                      "  cluster:\n"
                      "    server: %s\n"
                      "    certificate-authority-data: %s\n"
                      "users:\n"
                      "- name: %s\n"
                      "  user:\n"
                      "    client-certificate-data: %s\n"
                      "    client-key-data: %s\n",
                      user, url,
                      str_base64(a, slice_str(plane_public_authority(a, p)), BASE64_PADDED), user,
                      str_base64(a, certificate, BASE64_PADDED), str_base64(a, key, BASE64_PADDED));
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

/* With commas between them. The Service keeps its address when its range changes. */
static const char *names_of(struct program *p, const struct kube_settings *settings,
                            const struct val *record, const char *service)
{
    struct arena *a = p->arena;
    const char *const *usual = apiserver_hosts(p, settings);
    if (service != NULL && !str_in(service, usual)) {
        log_warn(p->log, "the Service kubernetes keeps an address from another service range",
                 F_STR("address", service), F_STRS("range", settings->service_ranges));
        write_file(p, SERVICE_ADDRESS_FILE, service);
    }
    char host[HOST_NAME_MAX + 1] = "";
    (void)gethostname(host, HOST_NAME_MAX); /* an empty name is left out */
    const char *name = str_lower(a, host);
    return str_printf(a, "%s,%s,kubernetes.default.svc.%s,%s,%s", str_join(a, usual, ","),
                      name_is_valid(NAME_DNS_SUBDOMAIN, name) ? name : "",
                      val_str(record, "domain"), val_str(record, "names"),
                      str_trim(a, file_read(a, plane_path(p, SERVICE_ADDRESS_FILE))));
}

bool plane_credentials_are_due(struct arena *a, const struct program *p)
{
    const struct pki_certificate authority = {.stem = datadir_path(a, &p->host, "authority/ca"),
                                              .common_name = "kubernetes-ca"};
    return pki_is_due(pki_validity_of_files(a, datadir_path(a, &p->host, "pki/admin"))) ||
           pki_authority_is_due(a, &authority);
}

void plane_ensure_certificates(struct program *p, const struct plane_member *member,
                               const struct val *record, const char *service)
{
    struct arena *a = p->arena;
    const struct kube_settings settings = apiserver_settings(p);
    const char *address = own_address(p);
    const char *url = cluster_url_of(a, address, settings.secure_port);
    const char *hosts =
        str_printf(a, "%s,%s,%s", address, member->host, names_of(p, &settings, record, service));
    const char *basis =
        str_printf(a, "%s\n%s\n%s%s%s", url, hosts, read_file(p, "authority/ca.crt").data,
                   read_file(p, "authority/store-ca.crt").data,
                   read_file(p, "authority/front-proxy-ca.crt").data);
    bool changed = !str_eq(file_read(a, plane_path(p, "pki/issued-for")), basis) ||
                   plane_credentials_are_due(a, p);
    issue_certificates(p, str_split(a, hosts, ','), member->host, changed);
    if (val_has(record, "podRanges")) {
        ensure_kubelet_authority(p, changed);
    }
    if (changed || !datadir_has(a, &p->host, "admin.kubeconfig")) {
        write_file(p, "admin.kubeconfig",
                   plane_kubeconfig(p, url, "pintle-admin", read_file(p, "pki/admin.crt"),
                                    read_file(p, "pki/admin.key")));
        write_file(p, "pki/issued-for", basis);
    }
}
