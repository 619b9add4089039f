/* certificates.c - see certificates.h. */
#include "cluster/keys/act/certificates.h"

#include <errno.h>
#include <stdio.h>
#include <sys/param.h>

#include "api/kube/kubeconfig/kubeconfig.h"
#include "api/tls/issue.h"
#include "api/tls/pem.h"
#include "api/tls/pki.h"
#include "base/files.h"
#include "base/hash.h"
#include "cluster/host/act/datadir.h"
#include "cluster/keys/act/authority.h"
#include "cluster/keys/act/damage.h"
#include "cluster/keys/act/keys.h"
#include "cluster/keys/act/set_aside.h"
#include "cluster/system/rsa_keys.h"

#define ISSUED_FOR "pki/issued-for"
#define KUBECONFIG "admin.kubeconfig"
#define SCRATCH "pki/next" /* the stem of a pair that is not in place yet */
#define EMBEDDED_KEY "client-key-data"
#define CHECK_MS 500u
#define RETRY_MAX_MS 60000u

static const struct pki_certificate administrator = {.stem = "pki/admin",
                                                     .issuer_stem = "authority/ca",
                                                     .common_name = "kubernetes-admin",
                                                     .organization = "system:masters",
                                                     .usage = "clientAuth"};

static struct slice read_of(struct arena *a, const struct host *host, const char *stem,
                            const char *extension, const char **error)
{
    return datadir_read(a, host, str_printf(a, "%s.%s", stem, extension), error);
}

static struct pki_validity life_of(struct arena *a, const struct host *host, const char *stem,
                                   const char **error)
{
    return pki_validity_of_files(a, datadir_path(a, host, stem), error);
}

/* Removes a key that was made ahead of time, so that it is not the next one to be certified.
 * Usually there is no such file. */
static const char *drop_unused_key(struct arena *a, const char *path)
{
    return remove(path) == 0 || errno == ENOENT ? NULL : file_error(a, "remove", path);
}

static const char *subject_part(struct arena *a, struct slice pem, int nid)
{
    X509 *certificate = tls_pem_certificate(pem);
    char text[ub_common_name + 1] = "";
    if (certificate != NULL) {
        (void)X509_NAME_get_text_by_NID(X509_get_subject_name(certificate), nid, text,
                                        sizeof(text));
    }
    X509_free(certificate);
    return str_copy(a, text);
}

/* Whether `pem` is a certificate that neither the CA `issuer_stem` has signed, nor a CA that Pintle
 * had made and has replaced since the last certificates were issued. */
static bool is_foreign(struct arena *a, const struct host *host, struct slice pem,
                       const char *issuer_stem, const char **error)
{
    if (pki_dates_of(pem).until_s == 0 ||
        pki_is_signed_by(pem, read_of(a, host, issuer_stem, "crt", error))) {
        return false;
    }
    STRINGS_EACH (former, pki_split(a, datadir_read(a, host, ISSUED_FOR, error))) {
        if (authority_own_name(a, slice_str(*former), basename(issuer_stem)) != NULL &&
            pki_is_signed_by(pem, slice_str(*former))) {
            return false;
        }
    }
    return true;
}

static const char *set_pair_aside(struct arena *a, const struct host *host, const char *stem)
{
    return set_aside(a, host, SET_ASIDE_OF_SERVER,
                     STRINGS(str_printf(a, "%s.crt", stem), str_printf(a, "%s.key", stem)));
}

static const char *set_foreign_aside(struct arena *a, const struct host *host,
                                     const struct pki_certificate *wanted)
{
    const char *error = NULL;
    struct slice old = read_of(a, host, wanted->stem, "crt", &error);
    return is_foreign(a, host, old, wanted->issuer_stem, &error) && error == NULL
               ? set_pair_aside(a, host, wanted->stem)
               : error;
}

/* If the administrator's key is lost, this adds its fingerprint to CERTIFICATES_FORMER_KEYS. Copies
 * of the kubeconfig still have that key, so `revoke admin` has to be able to name it. */
static const char *note_lost_person_key(struct arena *a, const struct host *host)
{
    const char *error = NULL;
    struct slice old = read_of(a, host, administrator.stem, "crt", &error);
    if (life_of(a, host, administrator.stem, &error).until_s != 0 ||
        !str_eq(subject_part(a, old, NID_commonName), administrator.common_name)) {
        return error;
    }
    const char *key = str_or(pki_fingerprint(a, old), "");
    const char *former = (const char *)datadir_read(a, host, CERTIFICATES_FORMER_KEYS, &error).data;
    return error != NULL || strstr(former, key) != NULL
               ? error
               : datadir_write(a, host, CERTIFICATES_FORMER_KEYS,
                               slice_str(str_printf(a, "%s%s\n", former, key)));
}

/* Under `up` the administrator gets an RSA key, because every client can read those. Otherwise this
 * leaves it to pki_issue_certificate to make the key. */
static const char *ensure_person_key(struct arena *a, const struct host *host, const char *stem)
{
    const char *name = str_printf(a, "%s.key", stem);
    const char *next = datadir_path(a, host, AUTHORITY_NEXT_ADMIN_KEY);
    const char *path = datadir_path(a, host, name);
    const char *error = note_lost_person_key(a, host);
    if (error != NULL || !tls_key_file_is_lost(a, path) ||
        !datadir_find(a, host, DATADIR_HOST, &error) ||
        (rename(next, path) == 0 && !tls_key_file_is_lost(a, path))) {
        return error;
    }
    /* `up` and its server may both get here. The faster one may have saved and certified its key
     * while this one was making another, so the file is checked again. */
    struct slice key = pki_make_rsa_key(a, NULL);
    return tls_key_file_is_lost(a, path) ? datadir_write(a, host, name, key) : NULL;
}

/* `wanted` has its stems relative to the data directory. */
static const char *issue(struct arena *a, const struct host *host, struct pki_certificate wanted)
{
    struct err_ctx ec = {{0}};
    const char *error = str_eq(wanted.common_name, administrator.common_name)
                            ? ensure_person_key(a, host, wanted.stem)
                            : NULL;
    if (error != NULL) {
        return error;
    }
    wanted.stem = datadir_path(a, host, wanted.stem);
    wanted.issuer_stem =
        wanted.issuer_stem != NULL ? datadir_path(a, host, wanted.issuer_stem) : NULL;
    return pki_issue_certificate(a, &wanted, &ec) == OK ? NULL : str_copy(a, ec.text);
}

/* Other processes may read the key and the certificate at any time, so both new files are made
 * before either is renamed into place. A crash between the two renames leaves a pair that does not
 * match, which is then issued again. */
static const char *issue_with_new_key(struct arena *a, const struct host *host,
                                      struct pki_certificate wanted)
{
    const char *from = datadir_path(a, host, SCRATCH);
    const char *to = datadir_path(a, host, wanted.stem);
    const char *error = set_foreign_aside(a, host, &wanted);
    if (error == NULL) {
        error = drop_unused_key(a, str_printf(a, "%s.key", from));
    }
    if (error != NULL) {
        return error;
    }
    wanted.stem = SCRATCH;
    error = issue(a, host, wanted);
    if (error != NULL) {
        return error;
    }
    STRINGS_EACH (extension, STRINGS(".key", ".crt")) {
        const char *path = str_printf(a, "%s%s", to, *extension);
        if (rename(str_printf(a, "%s%s", from, *extension), path) != 0) {
            return file_error(a, "replace", path);
        }
    }
    return NULL;
}

/* Whether the CA is another one than when the last certificates were issued. The first certificate
 * in ISSUED_FOR is that of the main CA, which a renewal or a longer bundle does not replace. For the
 * other CAs, ISSUED_FOR does not show which certificate of a bundle was the signer. So any change of
 * the file counts, except the renewal of a CA that Pintle has made. */
static bool issuer_is_new(struct arena *a, const struct host *host, const char *stem,
                          const char **error)
{
    struct slice before = datadir_read(a, host, ISSUED_FOR, error);
    struct slice now = read_of(a, host, stem, "crt", error);
    const char *key = str_or(pki_fingerprint(a, now), "");
    const char *main_key = pki_fingerprint(a, before);
    if (main_key == NULL || str_eq(stem, administrator.issuer_stem)) {
        return main_key != NULL && !str_eq(main_key, key);
    }
    bool is_renewed = false;
    STRINGS_EACH (former, pki_split(a, before)) {
        is_renewed |= str_eq(str_or(pki_fingerprint(a, slice_str(*former)), ""), key) &&
                      authority_own_name(a, now, basename(stem)) != NULL;
    }
    return !is_renewed && strstr((const char *)before.data, (const char *)now.data) == NULL;
}

/* Issues the certificate if it is needed. One that the operator has supplied stays until it expires,
 * or until the CA is replaced, after which the hosts trust only the new CA. A certificate of another
 * CA is replaced with a new key, because a leak of the old key may be why that CA was replaced. */
static const char *ensure_leaf(struct arena *a, struct server_certificates *c,
                               struct pki_certificate wanted, bool changed)
{
    const struct host *host = c->host;
    const char *error = NULL;
    struct slice old = read_of(a, host, wanted.stem, "crt", &error);
    bool is_own = pki_is_signed_by(old, read_of(a, host, wanted.issuer_stem, "crt", &error));
    struct pki_validity life = life_of(a, host, wanted.stem, &error);
    bool stays = !is_own && pki_is_whole(old) && life.until_s > pki_now_s() &&
                 !set_aside_looks_own(a, old) &&
                 !issuer_is_new(a, host, wanted.issuer_stem, &error);
    if (error != NULL) {
        return error;
    }
    if (stays && changed) {
        log_warn(host->log, "keeping a certificate that the cluster has not signed",
                 F_STR("file", wanted.stem), F_STR("needed-names", str_join(a, wanted.hosts, ",")));
    }
    if (!stays && (changed || !pki_is_whole(old) || pki_is_due(life, PKI_VALID_DAYS))) {
        error = pki_dates_of(old).until_s != 0 && !is_own ? issue_with_new_key(a, host, wanted)
                                                          : issue(a, host, wanted);
        if (error != NULL) {
            return error;
        }
        life = life_of(a, host, wanted.stem, &error);
        is_own = true;
    }
    c->due_s = MIN(c->due_s, is_own ? pki_due_s(life, PKI_VALID_DAYS) : life.until_s);
    return error;
}

/* The certificate with which the server calls kubelets. A stored one may be in the group
 * system:masters, and stays in it until the authorizers are known to accept the user without that
 * group. The old certificate cannot be revoked, so its key is replaced along with it. */
static const char *ensure_kubelet_client(struct arena *a, struct server_certificates *c,
                                         bool changed)
{
    struct pki_certificate wanted = {.stem = "pki/kubelet-client",
                                     .issuer_stem = "authority/ca",
                                     .common_name = CERTIFICATES_KUBELET_USER,
                                     .usage = "clientAuth"};
    const char *error = NULL;
    struct slice old = read_of(a, c->host, wanted.stem, "crt", &error);
    bool is_usual = str_eq(subject_part(a, old, NID_commonName), wanted.common_name);
    bool was_master =
        str_eq(subject_part(a, old, NID_organizationName), administrator.organization);
    /* A server that expects no nodes creates no RBAC binding for this user. A node may register all
     * the same, so the certificate needs system:masters. */
    bool is_master = !c->has_nodes || c->kubelet_rights == KUBELET_RIGHTS_DENIED ||
                     (c->kubelet_rights == KUBELET_RIGHTS_UNKNOWN && was_master);
    wanted.organization = is_master ? administrator.organization : NULL;
    if (is_usual && is_master != was_master &&
        !is_foreign(a, c->host, old, wanted.issuer_stem, &error) && error == NULL) {
        error = issue_with_new_key(a, c->host, wanted);
    }
    return error != NULL ? error : ensure_leaf(a, c, wanted, changed);
}

static const char *ensure_leaves(struct arena *a, struct server_certificates *c, bool changed)
{
    const char *error = NULL;
    const struct pki_certificate rows[] = {
        {.stem = "pki/apiserver",
         .issuer_stem = "authority/ca",
         .common_name = "kube-apiserver",
         .hosts = str_split(a, c->api_hosts, ','),
         .usage = "serverAuth",
         .chain = rotation_chain(a, c->host, &error)},
        administrator,
        {.stem = "pki/front-proxy-client",
         .issuer_stem = "authority/front-proxy-ca",
         .common_name = "front-proxy-client",
         .usage = "clientAuth"},
        {.stem = "pki/store",
         .issuer_stem = "authority/store-ca",
         .common_name = "root",
         .hosts = STRINGS("localhost", "127.0.0.1", c->store_host),
         .usage = "serverAuth,clientAuth"},
    };
    for (size_t i = 0; error == NULL && i < ARRAY_LEN(rows); i++) {
        error = ensure_leaf(a, c, rows[i], changed);
    }
    return error != NULL ? error : ensure_kubelet_client(a, c, changed);
}

static const char *ensure_kubelet_authority(struct arena *a, struct server_certificates *c,
                                            bool changed)
{
    const struct host *host = c->host;
    const struct pki_certificate wanted = {.stem = "pki/kubelet-ca",
                                           .common_name = AUTHORITY_KUBELET_NAME};
    const char *error = NULL;
    if (changed || pki_is_due(life_of(a, host, wanted.stem, &error), PKI_VALID_DAYS)) {
        struct slice key =
            authority_kubelet_key(a, datadir_read(a, host, "authority/ca.key", &error));
        if (error != NULL || key.len == 0) {
            return str_or(error, "authority/ca.key holds no key");
        }
        const char *name =
            subject_part(a, read_of(a, host, wanted.stem, "crt", &error), NID_commonName);
        if (error == NULL && !str_in(name, STRINGS("", wanted.common_name))) {
            error = set_pair_aside(a, host, wanted.stem);
        }
        if (error == NULL) {
            error = datadir_update(a, host, "pki/kubelet-ca.key", key);
        }
        if (error != NULL) {
            return error;
        }
        error = issue(a, host, wanted);
        if (error != NULL) {
            return error;
        }
    }
    c->due_s = MIN(c->due_s, pki_due_s(life_of(a, host, wanted.stem, &error), PKI_VALID_DAYS));
    struct slice spare = authority_kubelet_key(
        a, datadir_read(a, host, rotation_file_of(a, ROTATE_CA, ROTATION_SPARE_KEY), &error));
    const char *own = (const char *)read_of(a, host, wanted.stem, "crt", &error).data;
    const char *bundle = str_printf(
        a, "%s%s%s", own, str_of_slice(a, pki_sign_authority(a, spare, wanted.common_name, NULL)),
        authority_certificates(a, host, &error));
    return error != NULL ? error
                         : datadir_update(a, host, CERTIFICATES_KUBELET_BUNDLE, slice_str(bundle));
}

/* Whether admin.kubeconfig can stay as it is. `usual` is the text that the server would write. The
 * operator may have edited the file, or put other credentials into it, and such changes are kept as
 * long as the file is usable. */
static bool kubeconfig_fits(struct arena *a, const struct host *host, const char *usual,
                            struct slice certificate, const char **error)
{
    const char *text = (const char *)datadir_read(a, host, KUBECONFIG, error).data;
    if (str_starts(usual, text)) {
        return str_eq(usual, text);
    }
    if (strstr(text, str_base64(a, certificate, BASE64_PADDED)) == NULL) {
        return strstr(text, "server") != NULL && strstr(text, "client-certificate-data") == NULL;
    }
    struct kubeconfig config;
    enum err e = kubeconfig_load(a, datadir_path(a, host, KUBECONFIG), NULL, &config,
                                 &(struct err_ctx){{0}});
    return e != OK ? e != ERR_INVALID
                   : !slice_eq(config.tls.cert_pem, certificate) ||
                         pki_validity_of(certificate, config.tls.key_pem).until_s != 0;
}

/* A kubeconfig with any other key than that of this server's administrator is the operator's. It
 * stays while it is valid and leads to this server, unless the caller `insists`. Otherwise it is
 * set aside. Returns whether it stays. */
static bool spare_kubeconfig(struct arena *a, const struct server_certificates *c, bool insists,
                             const char **error)
{
    const struct host *host = c->host;
    const char *key =
        strstr((const char *)datadir_read(a, host, KUBECONFIG, error).data, EMBEDDED_KEY);
    if (key == NULL) {
        return false;
    }
    struct kubeconfig config;
    bool loads = kubeconfig_load(a, datadir_path(a, host, KUBECONFIG), NULL, &config,
                                 &(struct err_ctx){{0}}) == OK;
    struct slice pem = loads ? config.tls.cert_pem : slice_str("");
    bool is_usual = str_eq(subject_part(a, pem, NID_commonName), administrator.common_name) &&
                    !is_foreign(a, host, pem, administrator.issuer_stem, error);
    if (is_usual && strstr(key + 1, EMBEDDED_KEY) == NULL) {
        return false;
    }
    bool stays = loads && !is_usual && !insists && str_eq(config.server, c->url) &&
                 slice_eq(config.tls.ca_pem, slice_str(authority_certificates(a, host, error))) &&
                 pki_validity_of(pem, config.tls.key_pem).until_s > pki_now_s();
    if (!stays && *error == NULL) {
        *error = set_aside(a, host, SET_ASIDE_OF_SERVER, STRINGS(KUBECONFIG));
    }
    return stays;
}

static const char *ensure_kubeconfig(struct arena *a, const struct server_certificates *c,
                                     bool changed, bool insists)
{
    const struct host *host = c->host;
    const char *error = NULL;
    struct slice certificate = read_of(a, host, administrator.stem, "crt", &error);
    struct slice key = read_of(a, host, administrator.stem, "key", &error);
    const char *text =
        authority_kubeconfig(a, host, c->url, "pintle-admin", "", certificate, key, &error);
    bool fits = !changed && kubeconfig_fits(a, host, text, certificate, &error);
    fits = fits || (error == NULL && spare_kubeconfig(a, c, insists, &error));
    return error != NULL || fits ? error : datadir_write(a, host, KUBECONFIG, slice_str(text));
}

static const char *ensure_token_keys(struct arena *a, const struct host *host)
{
    const char *error = NULL;
    struct slice key = datadir_read(a, host, AUTHORITY_TOKEN_KEY, &error);
    if (!pki_is_whole(key)) {
        /* The key file is damaged. Leave CERTIFICATES_TOKEN_KEYS alone, since it may be the last
         * copy of that key. */
        return error;
    }
    struct slice spare =
        datadir_read(a, host, rotation_file_of(a, ROTATE_TOKEN_KEY, ROTATION_SPARE_KEY), &error);
    const char *keys = str_printf(a, "%s\n%s", key.data, spare.data);
    return error != NULL ? error
                         : datadir_update(a, host, CERTIFICATES_TOKEN_KEYS, slice_str(keys));
}

static const char *installed_step(struct arena *a, const struct host *host, const char **error)
{
    const struct rotation rotation = rotation_installed(a, host, error);
    return rotation_step(a, &rotation);
}

static const char *ensure_all(struct arena *a, struct server_certificates *c)
{
    const struct host *host = c->host;
    const char *error = authority_renew(a, host, &c->due_s);
    const char *issued_for = str_printf(a, "%s\n%s\n", c->url, c->api_hosts);
    STRINGS_EACH (stem, authority_stems) {
        struct slice pem = {0};
        struct err_ctx ec = {{0}};
        const char *path = datadir_path(a, host, str_printf(a, "authority/%s.crt", *stem));
        if (str_read_file(a, path, &pem, &ec) != OK) {
            return str_copy(a, ec.text);
        }
        issued_for = str_printf(a, "%s%s", issued_for, pem.data);
    }
    bool changed = !slice_eq(datadir_read(a, host, ISSUED_FOR, &error), slice_str(issued_for));
    if (error != NULL) {
        return error;
    }
    error = ensure_token_keys(a, host);
    if (error != NULL) {
        return error;
    }
    error = ensure_leaves(a, c, changed);
    if (error != NULL) {
        return error;
    }
    error = c->has_nodes ? ensure_kubelet_authority(a, c, changed) : NULL;
    if (error != NULL) {
        return error;
    }
    error = ensure_kubeconfig(a, c, changed, false);
    if (error != NULL) {
        return error;
    }
    return datadir_update(a, host, ISSUED_FOR, slice_str(issued_for));
}

const char *certificates_ensure(struct arena *a, struct server_certificates *c)
{
    const char *error = NULL;
    const char *step = installed_step(a, c->host, &error);
    /* The token key is one of the inputs. If it is replaced, it signs at once, so the file of
     * verifying keys has to follow at once too. */
    const char *inputs =
        str_printf(a, "%s %s %s %d %d %s", c->url, c->api_hosts, c->store_host, c->has_nodes,
                   c->kubelet_rights, datadir_read(a, c->host, AUTHORITY_TOKEN_KEY, &error).data);
    if (error != NULL) {
        return error;
    }
    uint64_t inputs_hash = hash64(inputs, strlen(inputs));
    int64_t now_s = pki_now_s();
    if (inputs_hash == c->inputs_hash && now_s >= c->checked_s && now_s < c->due_s &&
        str_eq(step, c->rotation_step)) {
        return NULL;
    }
    c->inputs_hash = inputs_hash;
    c->checked_s = now_s;
    c->due_s = INT64_MAX;
    error = ensure_all(a, c);
    c->due_s = error == NULL ? c->due_s : 0;
    if (error == NULL) {
        (void)snprintf(c->rotation_step, sizeof(c->rotation_step), "%s", step);
    }
    return error != NULL ? damage_error(a, damage_of_authority(a, c->host, &error), error) : NULL;
}

/* After a change of the CA, the administrator gets a new RSA key. Making one is slow, so this does
 * it ahead of time, off the loop. */
static const char *prepare_person_key(struct arena *a, const struct server_certificates *c,
                                      struct task *task)
{
    const struct host *host = c->host;
    const char *error = NULL;
    if (str_eq(installed_step(a, host, &error), c->rotation_step) ||
        datadir_find(a, host, AUTHORITY_NEXT_ADMIN_KEY, &error)) {
        return error;
    }
    struct slice own = read_of(a, host, administrator.stem, "crt", &error);
    struct slice issuer = read_of(a, host, administrator.issuer_stem, "crt", &error);
    return error != NULL || pki_is_signed_by(own, issuer)
               ? error
               : datadir_write(a, host, AUTHORITY_NEXT_ADMIN_KEY, pki_make_rsa_key(a, task));
}

static uint64_t keep_valid(void *arg, struct task *task, struct arena *a)
{
    struct server_certificates *c = arg;
    const char *error = prepare_person_key(a, c, task);
    if (error == NULL) {
        error = certificates_ensure(a, c);
    }
    (void)err_set(&c->renewal_error, ERR_IO, "%s", str_or(error, ""));
    if (error != NULL) {
        log_warn(c->host->log, "cannot renew this server's certificates", F_STR("error", error));
        return task_back_off(&c->pause_ms, CHECK_MS, RETRY_MAX_MS);
    }
    c->pause_ms = 0;
    return CHECK_MS;
}

void certificates_keep_valid(struct server_certificates *c)
{
    periodic_start(&c->periodic, c->host->tasks, keep_valid, c);
}

const char *certificates_ensure_administrator(struct arena *a, const struct host *host)
{
    const char *error = NULL;
    const struct pki_validity life = life_of(a, host, administrator.stem, &error);
    if (error != NULL || pki_is_valid(life, pki_now_s())) {
        return error;
    }
    error = set_foreign_aside(a, host, &administrator);
    return error != NULL ? error : issue(a, host, administrator);
}

const char *certificates_replace_administrator(struct arena *a, const struct host *host,
                                               const char *url)
{
    /* The key that was made ahead of time may have leaked together with the current one. */
    const char *error = drop_unused_key(a, datadir_path(a, host, AUTHORITY_NEXT_ADMIN_KEY));
    if (error != NULL) {
        return error;
    }
    error = issue_with_new_key(a, host, administrator);
    if (error != NULL) {
        return error;
    }
    return ensure_kubeconfig(a, &(struct server_certificates){.host = host, .url = url}, true,
                             true);
}
