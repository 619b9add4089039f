/* csr.c - what each built-in signer accepts. The messages are upstream's. */
#include "controllers/manager/access/csr.h"

#include <openssl/err.h>
#include <openssl/pem.h>

#include "api/kube/object/well_known.h"

static const char *const signer_names[N_SIGNERS] = {
    [SIGNER_API_CLIENT] = SIGNER_NAME_API_CLIENT,
    [SIGNER_KUBELET_CLIENT] = SIGNER_NAME_KUBELET_CLIENT,
    [SIGNER_KUBELET_SERVING] = SIGNER_NAME_KUBELET_SERVING,
    [SIGNER_LEGACY] = SIGNER_NAME_LEGACY,
};

static const struct {
    const char *label;
    int type;
    bool names_host;
} name_types[] = {
    {"DNS", GEN_DNS, true},
    {"Email", GEN_EMAIL, false},
    {"IP", GEN_IPADD, true},
    {"URI", GEN_URI, false},
};

enum signer csr_signer(const struct val *object)
{
    enum signer signer = SIGNER_API_CLIENT;
    while (signer < N_SIGNERS && !val_str_is(object, "spec.signerName", signer_names[signer])) {
        signer++;
    }
    return signer;
}

/* NULL when a value is no text, or has a NUL at which a comparison would stop. */
static struct val *subject_values(struct arena *a, const X509_REQ *request, int nid)
{
    const X509_NAME *subject = X509_REQ_get_subject_name(request);
    struct val *values = val_new_list(a);
    for (int at = -1; values != NULL && (at = X509_NAME_get_index_by_NID(subject, nid, at)) >= 0;) {
        uint8_t *text = NULL;
        int len =
            ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));
        if (len < 0 || (len > 0 && memchr(text, 0, (size_t)len) != NULL)) {
            values = NULL;
        } else {
            val_push(values, val_new_slice(a, slice_of(text, (size_t)len)));
        }
        OPENSSL_free(text);
    }
    return values;
}

static GENERAL_NAMES *known_alt_names(X509_REQ *request)
{
    X509_EXTENSIONS *extensions = X509_REQ_get_extensions(request);
    GENERAL_NAMES *asked = X509V3_get_d2i(extensions, NID_subject_alt_name, NULL, NULL);
    GENERAL_NAMES *known = GENERAL_NAMES_new();
    for (size_t k = 0; known != NULL && k < ARRAY_LEN(name_types); k++) {
        for (int i = 0; i < sk_GENERAL_NAME_num(asked); i++) {
            const GENERAL_NAME *name = sk_GENERAL_NAME_value(asked, i);
            GENERAL_NAME *copy = name->type == name_types[k].type ? GENERAL_NAME_dup(name) : NULL;
            if (copy != NULL && sk_GENERAL_NAME_push(known, copy) <= 0) {
                GENERAL_NAME_free(copy);
            }
        }
    }
    GENERAL_NAMES_free(asked);
    sk_X509_EXTENSION_pop_free(extensions, X509_EXTENSION_free);
    return known;
}

static bool parse(struct csr *csr, struct arena *a, struct slice encoded)
{
    struct slice pem = {0};
    if (!str_unbase64(a, encoded, BASE64_PADDED, &pem)) {
        return false;
    }
    const char *block = strstr((const char *)pem.data, "-----BEGIN");
    if (block == NULL || strlen((const char *)pem.data) != pem.len ||
        strstr(block + 1, "-----BEGIN") != NULL) {
        return false; /* of several blocks, the approver may have read another one */
    }
    BIO *in = BIO_new_mem_buf(pem.data, (int)pem.len);
    char no_password[] = ""; /* with NULL, OpenSSL would ask at the terminal */
    csr->request = PEM_read_bio_X509_REQ(in, NULL, NULL, no_password);
    BIO_free(in);
    EVP_PKEY *key = X509_REQ_get0_pubkey(csr->request);
    if (key == NULL || X509_REQ_verify(csr->request, key) != 1) {
        return false;
    }
    const struct val *names = subject_values(a, csr->request, NID_commonName);
    csr->common_name = names != NULL ? val_str(names->last, "") : "";
    csr->organizations = subject_values(a, csr->request, NID_organizationName);
    csr->alt_names = known_alt_names(csr->request);
    return names != NULL && csr->organizations != NULL;
}

static bool has_alt_name(const struct csr *csr, int type)
{
    for (int i = 0; i < sk_GENERAL_NAME_num(csr->alt_names); i++) {
        if (sk_GENERAL_NAME_value(csr->alt_names, i)->type == type) {
            return true;
        }
    }
    return false;
}

/* The first usage that a certificate for this purpose may not have, or NULL. */
static const char *foreign_usage(const struct csr *csr, const char *purpose)
{
    VAL_EACH (usage, csr->usages) {
        if (!str_in(val_str(usage, ""),
                    STRINGS(purpose, "digital signature", "key encipherment"))) {
            return val_str(usage, "");
        }
    }
    return NULL;
}

static const char *check_client(struct arena *a, const struct csr *csr)
{
    const char *usage = foreign_usage(csr, "client auth");
    if (usage != NULL) {
        return str_printf(a, "invalid usage for client certificate: %s", usage);
    }
    return val_contains(csr->usages, "client auth")
               ? NULL
               : "missing required usage for client certificate: client auth";
}

static const char *check_kubelet(struct arena *a, const struct csr *csr, bool serving)
{
    if (val_count(csr->organizations, "") != 1 ||
        !val_contains(csr->organizations, "system:nodes")) {
        return "subject organization is not system:nodes";
    }
    if (serving && !has_alt_name(csr, GEN_DNS) && !has_alt_name(csr, GEN_IPADD)) {
        return "DNS or IP subjectAltName is required";
    }
    for (size_t i = 0; i < ARRAY_LEN(name_types); i++) {
        if (has_alt_name(csr, name_types[i].type) && !(serving && name_types[i].names_host)) {
            return str_printf(a, "%s subjectAltNames are not allowed", name_types[i].label);
        }
    }
    if (!str_starts(csr->common_name, "system:node:")) {
        return "subject common name does not begin with system:node:";
    }
    const char *purpose = serving ? "server auth" : "client auth";
    if (foreign_usage(csr, purpose) != NULL || !val_contains(csr->usages, purpose) ||
        !val_contains(csr->usages, "digital signature")) {
        return serving ? "usages did not match [digital signature key encipherment server auth]"
                       : "usages did not match [client auth digital signature key encipherment]";
    }
    return NULL;
}

const char *csr_init(struct csr *csr, struct arena *a, const struct val *object)
{
    *csr = (struct csr){.usages = val_at(object, "spec.usages")};
    bool valid = parse(csr, a, val_slice(object, "spec.request"));
    ERR_clear_error();
    enum signer signer = csr_signer(object);
    if (!valid) {
        return "the request is not one well-formed and self-signed PEM block";
    }
    if (signer == SIGNER_KUBELET_CLIENT || signer == SIGNER_KUBELET_SERVING) {
        return check_kubelet(a, csr, signer == SIGNER_KUBELET_SERVING);
    }
    return signer == SIGNER_LEGACY ? NULL : check_client(a, csr);
}

void csr_deinit(struct csr *csr)
{
    X509_REQ_free(csr->request);
    GENERAL_NAMES_free(csr->alt_names);
    *csr = (struct csr){0};
}
