/* set_aside.c - see set_aside.h. */
#include "cluster/keys/act/set_aside.h"

#include "api/tls/pem.h"
#include "api/tls/pki.h"
#include "base/files.h"
#include "base/string_list.h"
#include "cluster/host/act/datadir.h"
#include "cluster/keys/act/authority.h"

bool set_aside_looks_own(struct arena *a, struct slice pem)
{
    X509 *certificate = tls_pem_certificate(pem);
    const X509_NAME *issuer = certificate != NULL ? X509_get_issuer_name(certificate) : NULL;
    char name[ub_common_name + 1] = "";
    if (issuer != NULL) { /* On failure, `name` stays empty. */
        (void)X509_NAME_get_text_by_NID(issuer, NID_commonName, name, sizeof(name));
    }
    X509_free(certificate);
    name[strcspn(name, "@")] = '\0'; /* a rotation's id follows */
    bool is_own = pki_dates_of(pem).from_s == PKI_START_S || str_eq(name, AUTHORITY_KUBELET_NAME);
    STRINGS_EACH (stem, authority_stems) {
        is_own |= str_eq(name, str_printf(a, AUTHORITY_NAME_PREFIX "%s", *stem));
    }
    return is_own;
}

const char *set_aside(struct arena *a, const struct host *host, const char *parent,
                      const char *const *names)
{
    const char *error = NULL;
    const char *all = "";
    STRINGS_EACH (name, names) {
        all = str_printf(a, "%s%s", all, pki_digest(a, datadir_read(a, host, *name, &error)));
    }
    const char *folder = str_printf(a, "%s/%.12s", parent, pki_digest(a, slice_str(all)));
    STRINGS_EACH (name, names) {
        struct slice content = datadir_read(a, host, *name, &error);
        if (error == NULL) {
            error = datadir_write(a, host, path_join(a, folder, basename(*name)), content);
        }
    }
    if (error == NULL) {
        log_warn(host->log, "setting aside credentials that this host has not issued",
                 F_STR("file", names[0]), F_STR("kept-in", datadir_path(a, host, folder)));
    }
    return error;
}

/* The key is copied only if it is the certificate's. A read error goes to *unread. */
static const char *keep_if_foreign(struct arena *a, const struct host *host, const char *name,
                                   const char *key, const char **unread)
{
    struct slice pem = datadir_read(a, host, name, unread);
    if (pki_dates_of(pem).until_s == 0 || set_aside_looks_own(a, pem)) {
        return NULL;
    }
    STRINGS_EACH (issuer, STRINGS(DATADIR_CA, "authority/ca.crt", "authority/store-ca.crt",
                                  "authority/front-proxy-ca.crt")) {
        if (pki_is_signed_by(pem, datadir_read(a, host, *issuer, unread))) {
            return NULL;
        }
    }
    struct slice key_pem = datadir_read(a, host, key, unread);
    bool has_key = key_pem.len > 0 && pki_validity_of(pem, key_pem).until_s != 0;
    return set_aside(a, host, SET_ASIDE, STRINGS(name, has_key ? key : NULL));
}

static const char *keep_node(struct arena *a, const struct host *host, const char **unread)
{
    const char *error = keep_if_foreign(a, host, DATADIR_KEY ".crt", DATADIR_KEY ".key", unread);
    return error != NULL ? error
                         : keep_if_foreign(a, host, DATADIR_SERVING, DATADIR_KEY ".key", unread);
}

const char *set_aside_of_node(struct arena *a, const struct host *host)
{
    const char *unread = NULL;
    const char *error = keep_node(a, host, &unread);
    return str_or(error, unread);
}

const char *set_aside_for_reset(struct arena *a, const struct host *host)
{
    const char *unread = NULL;
    const char *error = keep_node(a, host, &unread);
    const char *const *folders = string_list_with(a, NULL, "pki");
    STRINGS_EACH (name, file_list(a, datadir_path(a, host, SET_ASIDE_OF_SERVER), NULL)) {
        folders = string_list_with(a, folders, path_join(a, SET_ASIDE_OF_SERVER, *name));
    }
    STRINGS_EACH (folder, folders) {
        STRINGS_EACH (name, file_list(a, datadir_path(a, host, *folder), NULL)) {
            if (error == NULL && str_ends(*name, ".crt")) {
                const char *path = path_join(a, *folder, *name);
                const char *key =
                    str_printf(a, "%.*skey", (int)(strlen(path) - strlen("crt")), path);
                error = keep_if_foreign(a, host, path, key, &unread);
            }
        }
    }
    return error;
}
