/* csr.c - what each built-in signer accepts. The messages are upstream's. */
#include "controllers/manager/access/csr.h"

#include <openssl/err.h>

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
static struct val *subject_values(struct arena *a, const X509_NAME *subject, int nid)
{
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
    X509_REQ *request = tls_pem_request(pem);
    csr->subject = request != NULL ? tls_subject_of_request(request) : csr->subject;
    bool is_signed = csr->subject.key != NULL && X509_REQ_verify(request, csr->subject.key) == 1;
    X509_REQ_free(request);
    if (!is_signed) {
        return false;
    }
    const struct val *names = subject_values(a, csr->subject.name, NID_commonName);
    csr->common_name = names != NULL ? val_str(names->last, "") : "";
    csr->organizations = subject_values(a, csr->subject.name, NID_organizationName);
    return names != NULL && csr->organizations != NULL;
}

static bool has_alt_name(const struct csr *csr, int type)
{
    for (int i = 0; i < sk_GENERAL_NAME_num(csr->subject.alt_names); i++) {
        if (sk_GENERAL_NAME_value(csr->subject.alt_names, i)->type == type) {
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
    tls_subject_deinit(&csr->subject);
    *csr = (struct csr){0};
}
