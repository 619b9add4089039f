/* credentials.c - see credentials.h. */
#include <openssl/err.h>

#include "api/tls/pem.h"
#include "api/tls/pki.h"
#include "cluster/host/act/datadir.h"
#include "cluster/host/act/state_files.h"
#include "cluster/keys/act/credentials.h"
#include "cluster/keys/act/set_aside.h"

/* Short enough that in hex, after HOST_KEY_GROUP, it fits the 64 characters of a certificate's
 * organization. */
#define FINGERPRINT_BYTES 24u

const char *credentials_request(struct arena *a, const struct host *host, const char *name,
                                const char *role, const char *addresses, struct val **out)
{
    const struct pki_certificate wanted = {.stem = datadir_path(a, host, DATADIR_KEY),
                                           .common_name = name};
    struct err_ctx ec = {{0}};
    if (pki_ensure_key(a, wanted.stem, &ec) != OK) {
        return str_copy(a, ec.text);
    }
    struct val *request = val_new_map(a);
    val_set_str(a, request, "name", name);
    val_set_str(a, request, "role", role);
    val_set_str(a, request, "addresses", addresses);
    /* Without it, a server of 0.7 issues a certificate that begins now. It is sent until 0.9. */
    val_set_bool(a, request, "backdate", true);
    const char *error = NULL;
    val_add(request, "request", val_new_slice(a, pki_signing_request(a, &wanted, &error)));
    const struct machine here = host_machine(a, &error);
    if (error != NULL) {
        return error;
    }
    val_add(request, "machine", shape_encode(a, machine_shape, &here));
    *out = request;
    return NULL;
}

const char *credentials_keep(struct arena *a, const struct host *host, const struct val *request,
                             const struct val *answer)
{
    const struct {
        const char *name;
        struct slice content;
    } files[] = {
        {DATADIR_CA, val_slice(answer, "authority")},
        {DATADIR_SERVING, val_slice(answer, "servingCertificate")},
        {DATADIR_KEY ".crt", val_slice(answer, "certificate")},
        {DATADIR_ADDRESSES, val_slice(request, "addresses")},
    };
    const char *error = NULL;
    for (size_t i = 0; i < ARRAY_LEN(files); i++) {
        error = files[i].content.len == 0 ? "the server's answer lacks a certificate" : error;
    }
    error = error != NULL ? error : set_aside_of_node(a, host);
    for (size_t i = 0; error == NULL && i < ARRAY_LEN(files); i++) {
        error = datadir_write(a, host, files[i].name, files[i].content);
    }
    return error;
}

static const char *fingerprint_of(struct arena *a, const EVP_PKEY *key)
{
    uint8_t *der = NULL;
    int len = key != NULL && EVP_PKEY_is_a(key, "EC") ? i2d_PUBKEY(key, &der) : 0;
    uint8_t sum[EVP_MAX_MD_SIZE];
    bool known = len > 0 && EVP_Digest(der, (size_t)len, sum, NULL, EVP_sha256(), NULL) == 1;
    OPENSSL_free(der);
    ERR_clear_error();
    return known ? str_hex(a, slice_of(sum, FINGERPRINT_BYTES)) : NULL;
}

const char *credentials_fingerprint(struct arena *a, const struct val *request)
{
    X509_REQ *parsed = tls_pem_request(val_slice(request, "request"));
    EVP_PKEY *key = parsed != NULL ? X509_REQ_get0_pubkey(parsed) : NULL;
    bool is_signed = key != NULL && EVP_PKEY_is_a(key, "EC") && X509_REQ_verify(parsed, key) == 1;
    const char *fingerprint = fingerprint_of(a, is_signed ? key : NULL);
    X509_REQ_free(parsed);
    return fingerprint;
}

const char *credentials_fingerprint_of(struct arena *a, const X509 *certificate)
{
    return fingerprint_of(a, certificate != NULL ? X509_get0_pubkey(certificate) : NULL);
}
