/* server_files.c - the data directory of `server`, and its folder authority/.
 *
 * That folder is the same on all hosts: three CAs, the key that signs tokens, and in clusters that
 * have always had it, encryption.yaml with the key for Secrets.
 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <openssl/rand.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

#include "api/tls/pem.h"
#include "base/files.h"
#include "tools/cli/flags.h"
#include "tools/lib/host/keys.h"
#include "tools/lib/host/pki.h"
#include "tools/lib/migrate/files.h"
#include "tools/pintle-kube/cluster/home.h"
#include "tools/pintle-kube/server.h"
#include "tools/pintle/dirs.h"

#define ENCRYPTION "authority/encryption.yaml"
#define ENCRYPTION_KEY_BYTES 32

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
    return datadir_path(p->arena, &p->host, name);
}

static bool exists(struct program *p, const char *name)
{
    return access(plane_path(p, name), F_OK) == 0;
}

int plane_lock(struct program *p)
{
    const char *directory = option_text(p->flags, "data-dir");
    struct err_ctx ec = {{0}};
    options_require(dirs_make(vfs_real(), directory, NULL, &ec), &ec);
    int fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0 || flock(fd, LOCK_EX | LOCK_NB) != 0) {
        options_fail("--data-dir %s: %s", directory,
                     errno == EWOULDBLOCK ? "in use by another process" : strerror(errno));
    }
    return fd;
}

static void create_encryption_key(struct program *p)
{
    struct arena *a = p->arena;
    uint8_t key[ENCRYPTION_KEY_BYTES];
    ASSERT(RAND_priv_bytes(key, sizeof(key)) == 1);
    const char *text = str_printf(a,
                                  "apiVersion: apiserver.config.k8s.io/v1\n"
                                  "kind: EncryptionConfiguration\n"
                                  "resources:\n"
                                  "- resources: [secrets]\n"
                                  "  providers:\n"
                                  "  - secretbox:\n"
                                  "      keys:\n"
                                  "      - {name: pintle, secret: \"%s\"}\n"
                                  "  - identity: {}\n",
                                  str_base64(a, slice_of(key, sizeof(key)), BASE64_PADDED));
    options_check(datadir_write(a, &p->host, ENCRYPTION, slice_str(text)));
}

/* A CA that this program has made is signed again with its key, so all that it has issued holds. */
static void ensure_authorities(struct program *p, bool creates)
{
    struct arena *a = p->arena;
    for (size_t i = 0; i < ARRAY_LEN(authorities); i++) {
        const struct pki_certificate wanted = {
            .stem = plane_path(p, authorities[i]),
            .common_name = str_printf(a, "kubernetes-%s", basename(authorities[i]))};
        struct err_ctx ec = {{0}};
        if (pki_authority_is_due(a, &wanted)) {
            options_require(pki_issue_certificate(a, &wanted, &ec), &ec);
        } else if (creates) {
            options_require(pki_ensure_certificate(a, &wanted, &ec), &ec);
        }
    }
}

/* The key for tokens is written last, so it stands for the whole folder. */
void plane_ensure_authority(struct program *p, bool may_create)
{
    struct err_ctx ec = {{0}};
    if (exists(p, "authority/sa.key")) {
        ensure_authorities(p, false);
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
    ensure_authorities(p, true);
    if (!exists(p, "store") && !exists(p, ENCRYPTION) &&
        option_text(p->flags, "encryption-provider-config") == NULL) {
        create_encryption_key(p);
    }
    options_require(pki_ensure_key(p->arena, plane_path(p, "authority/sa"), &ec), &ec);
    options_require(vfs_real()->ops->sync_dir(vfs_real(), plane_path(p, "authority"), &ec), &ec);
}

/* Only certificates, in case the file holds a key too. */
const char *plane_public_authority(struct arena *a, const struct program *p)
{
    struct slice rest = file_read_bytes(a, datadir_path(a, &p->host, "authority/ca.crt"));
    const char *text = "";
    for (X509 *next; (next = tls_pem_next_certificate(&rest)) != NULL; X509_free(next)) {
        text = str_printf(a, "%s%s", text, tls_pem_of_certificate(a, next).data);
    }
    return text;
}

/* Backups and new servers need the operator's file too, so its place is noted. */
static void use_encryption(struct program *p)
{
    struct arena *a = p->arena;
    const char *given = option_text(p->flags, "encryption-provider-config");
    char path[PATH_MAX];
    const char *noted = given != NULL && realpath(given, path) != NULL ? path : "";
    if (!str_eq(noted, file_read(a, plane_path(p, KEYS_ENCRYPTION_PATH)))) {
        options_check(datadir_write(a, &p->host, KEYS_ENCRYPTION_PATH, slice_str(noted)));
    }
    STRINGS_EACH (name, STRINGS(ENCRYPTION, "authority/" KEYS_ENCRYPTION_GIVEN)) {
        if (exists(p, *name)) {
            option_default(p->flags, "encryption-provider-config", plane_path(p, *name));
        }
    }
}

const char *plane_unused_encryption(struct program *p)
{
    const char *own = plane_path(p, ENCRYPTION);
    return exists(p, ENCRYPTION) &&
                   !files_same(own, flag_text(p->flags, "encryption-provider-config"))
               ? own
               : NULL;
}

void plane_use_authority(struct program *p)
{
    use_encryption(p);
    /* The cluster's own key, which is added below, cannot verify what another one signs. */
    const char *signer = option_text(p->flags, "service-account-signing-key-file");
    if (signer != NULL && !files_same(signer, plane_path(p, "authority/sa.key"))) {
        option_default(p->flags, "service-account-key-file", signer);
    }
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
