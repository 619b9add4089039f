/* server_files.c - between the flags of `server` and the files of its data directory. */
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

#include "api/kube/object/names.h"
#include "base/files.h"
#include "base/ip.h"
#include "cluster/host/act/call.h"
#include "cluster/host/act/datadir.h"
#include "cluster/keys/act/authority.h"
#include "cluster/keys/act/keys.h"
#include "cluster/settings/act/settings.h"
#include "cluster/settings/encryption.h"
#include "tools/pintle-kube/apiserver.h"
#include "tools/pintle-kube/server.h"

/* Of the Service `kubernetes`, if the flags do not lead to it. */
#define SERVICE_ADDRESS_FILE "pki/service-address"

/* Defaults of flags. Files are in the data directory. */
static const struct flag_default {
    const struct flag_key *flag;
    const char *value;
} default_files[] = {
    {OPT_TLS_CERT_FILE, "pki/apiserver.crt"},
    {OPT_TLS_PRIVATE_KEY_FILE, "pki/apiserver.key"},
    {OPT_CLIENT_CA_FILE, "authority/ca.crt"},
    {OPT_SERVICE_ACCOUNT_KEY_FILE, CERTIFICATES_TOKEN_KEYS},
    {OPT_SERVICE_ACCOUNT_SIGNING_KEY_FILE, "authority/sa.key"},
    {OPT_KUBELET_CLIENT_CERTIFICATE, "pki/kubelet-client.crt"},
    {OPT_KUBELET_CLIENT_KEY, "pki/kubelet-client.key"},
    {OPT_REQUESTHEADER_CLIENT_CA_FILE, "authority/front-proxy-ca.crt"},
    {OPT_PROXY_CLIENT_CERT_FILE, "pki/front-proxy-client.crt"},
    {OPT_PROXY_CLIENT_KEY_FILE, "pki/front-proxy-client.key"},
    {OPT_ROOT_CA_FILE, "authority/ca.crt"},
    {OPT_CLUSTER_SIGNING_CERT_FILE, "authority/ca.crt"},
    {OPT_CLUSTER_SIGNING_KEY_FILE, "authority/ca.key"},
};
static const struct flag_default default_values[] = {
    {OPT_SERVICE_ACCOUNT_ISSUER, SETTINGS_DEFAULT_ISSUER},
    {OPT_REQUESTHEADER_ALLOWED_NAMES, "front-proxy-client"},
    {OPT_REQUESTHEADER_USERNAME_HEADERS, "X-Remote-User"},
    {OPT_REQUESTHEADER_GROUP_HEADERS, "X-Remote-Group"},
    {OPT_REQUESTHEADER_EXTRA_HEADERS_PREFIX, "X-Remote-Extra-"},
    {OPT_KUBELET_PREFERRED_ADDRESS_TYPES, "InternalIP,ExternalIP,Hostname"},
};

static bool exists(struct program *p, const char *name)
{
    const char *error = NULL;
    bool is_there = datadir_find(p->arena, &p->host, name, &error);
    options_check(error);
    return is_there;
}

/* Backups and new servers need the operator's file too, so its place is noted. */
static void use_encryption(struct program *p)
{
    struct arena *a = p->arena;
    const char *given = option_text(p->flags, OPT_ENCRYPTION_PROVIDER_CONFIG);
    char path[PATH_MAX];
    const char *noted = given != NULL && realpath(given, path) != NULL ? path : "";
    /* The API server reports a file that is absent, and a pipe has no place to note. */
    const char *error =
        given != NULL && noted[0] == '\0' && errno != ENOENT ? file_error(a, "find", given) : NULL;
    bool is_noted =
        slice_eq(slice_str(noted), datadir_read(a, &p->host, KEYS_ENCRYPTION_PATH, &error));
    options_check(error);
    if (!option_given(p->flags, OPT_CHECK) && !is_noted) {
        options_check(datadir_write(a, &p->host, KEYS_ENCRYPTION_PATH, slice_str(noted)));
    }
    STRINGS_EACH (name, STRINGS(ENCRYPTION_OWN, ENCRYPTION_GIVEN)) {
        if (exists(p, *name)) {
            option_default(p->flags, OPT_ENCRYPTION_PROVIDER_CONFIG,
                           datadir_path(p->arena, &p->host, *name));
        }
    }
}

const char *plane_unused_encryption(struct program *p)
{
    const char *own = datadir_path(p->arena, &p->host, ENCRYPTION_OWN);
    return exists(p, ENCRYPTION_OWN) &&
                   !files_same(own, flag_text(p->flags, OPT_ENCRYPTION_PROVIDER_CONFIG))
               ? own
               : NULL;
}

const char *plane_own_key_flag(struct program *p)
{
    for (size_t i = 0; i < ARRAY_LEN(default_files); i++) {
        if (option_given(p->flags, default_files[i].flag)) {
            return default_files[i].flag->name;
        }
    }
    FLAG_KEYS_EACH (key, FLAG_KEYS(OPT_SERVICE_ACCOUNT_PRIVATE_KEY_FILE,
                                   OPT_SERVICE_ACCOUNT_SIGNING_ENDPOINT,
                                   OPT_KUBELET_CERTIFICATE_AUTHORITY,
                                   OPT_CLUSTER_SIGNING_KUBE_APISERVER_CLIENT_KEY_FILE,
                                   OPT_CLUSTER_SIGNING_KUBELET_CLIENT_KEY_FILE,
                                   OPT_CLUSTER_SIGNING_KUBELET_SERVING_KEY_FILE,
                                   OPT_CLUSTER_SIGNING_LEGACY_UNKNOWN_KEY_FILE)) {
        if (option_given(p->flags, *key)) {
            return (*key)->name;
        }
    }
    return NULL;
}

void plane_use_authority(struct program *p)
{
    use_encryption(p);
    plane_default_keys(p);
}

void plane_default_keys(struct program *p)
{
    /* The cluster's own key, which is added below, cannot verify what another one signs. */
    const char *signer = option_text(p->flags, OPT_SERVICE_ACCOUNT_SIGNING_KEY_FILE);
    if (signer != NULL &&
        !files_same(signer, datadir_path(p->arena, &p->host, "authority/sa.key"))) {
        option_default(p->flags, OPT_SERVICE_ACCOUNT_KEY_FILE, signer);
    }
    bool signs_elsewhere = option_text(p->flags, OPT_SERVICE_ACCOUNT_SIGNING_ENDPOINT) != NULL;
    for (size_t i = 0; i < ARRAY_LEN(default_files); i++) {
        if (signs_elsewhere && str_starts(default_files[i].flag->name, "service-account-")) {
            continue;
        }
        const char *name = default_files[i].value;
        /* --check writes nothing, and a data directory may lack that file. */
        name =
            str_eq(name, CERTIFICATES_TOKEN_KEYS) && !exists(p, name) ? AUTHORITY_TOKEN_KEY : name;
        option_default(p->flags, default_files[i].flag, datadir_path(p->arena, &p->host, name));
    }
    for (size_t i = 0; i < ARRAY_LEN(default_values); i++) {
        option_default(p->flags, default_values[i].flag, default_values[i].value);
    }
    const char *token_key = option_text(p->flags, OPT_SERVICE_ACCOUNT_SIGNING_KEY_FILE);
    option_default(p->flags, OPT_SERVICE_ACCOUNT_PRIVATE_KEY_FILE,
                   token_key != NULL ? token_key : "");
}

/* The address at which this host reaches its own API server. */
static const char *own_address(struct program *p)
{
    const char *bound = option_text(p->flags, OPT_BIND_ADDRESS);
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
                            const struct cluster_record *record, const char *service)
{
    struct arena *a = p->arena;
    const char *const *usual = apiserver_hosts(p, settings);
    if (service != NULL && !str_in(service, usual)) {
        log_warn(p->log, "the Service kubernetes keeps an address from another service range",
                 F_STR("address", service), F_STRS("range", settings->service_ranges));
        options_check(datadir_write(a, &p->host, SERVICE_ADDRESS_FILE, slice_str(service)));
    }
    char host[HOST_NAME_MAX + 1] = "";
    (void)gethostname(host, HOST_NAME_MAX); /* an empty name is left out */
    const char *name = str_lower(a, host);
    const char *error = NULL;
    struct slice kept = datadir_read(a, &p->host, SERVICE_ADDRESS_FILE, &error);
    options_check(error);
    return str_printf(a, "%s,%s,kubernetes.default.svc.%s,%s,%s", str_join(a, usual, ","),
                      name_is_valid(NAME_DNS_SUBDOMAIN, name) ? name : "", record->domain,
                      record->names, str_trim(a, (const char *)kept.data));
}

void plane_ensure_certificates(struct program *p, struct server_certificates *c,
                               const struct plane_member *member,
                               const struct cluster_record *record, const char *service)
{
    struct arena *a = p->arena;
    const struct kube_settings settings = apiserver_settings(p);
    const char *address = own_address(p);
    c->host = &p->host;
    c->url = cluster_url_of(a, address, settings.secure_port);
    c->api_hosts =
        str_printf(a, "%s,%s,%s", address, member->host, names_of(p, &settings, record, service));
    c->store_host = member->host;
    c->has_nodes = record->pod_ranges[0] != '\0';
    const char *flag = plane_own_key_flag(p);
    c->obstacle = flag != NULL ? str_printf(a, "has its own --%s; drop that flag", flag) : NULL;
    options_check(certificates_ensure(a, c));
}
