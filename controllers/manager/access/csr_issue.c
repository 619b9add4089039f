/* csr_issue.c - make a certificate from a checked request (RFC 5280). */
#include <openssl/err.h>
#include <openssl/pem.h>

#include "controllers/manager/access/csr.h"

#define SERIAL_BITS 128
#define BACKDATE_S 300     /* for clocks that run behind */
#define SHORT_LIFE_S 28800 /* in a shorter life the backdated minutes do not count */

struct authority {
    X509 *certificate;
    EVP_PKEY *key;
};

/* Each usage of the API, its synonym, and OpenSSL's name for it in one of two extensions. */
static const struct {
    const char *usage, *synonym, *name;
    int extension;
} usage_names[] = {
    {"digital signature", "signing", "digitalSignature", NID_key_usage},
    {"content commitment", NULL, "nonRepudiation", NID_key_usage},
    {"key encipherment", NULL, "keyEncipherment", NID_key_usage},
    {"data encipherment", NULL, "dataEncipherment", NID_key_usage},
    {"key agreement", NULL, "keyAgreement", NID_key_usage},
    {"cert sign", NULL, "keyCertSign", NID_key_usage},
    {"crl sign", NULL, "cRLSign", NID_key_usage},
    {"encipher only", NULL, "encipherOnly", NID_key_usage},
    {"decipher only", NULL, "decipherOnly", NID_key_usage},
    {"any", NULL, "anyExtendedKeyUsage", NID_ext_key_usage},
    {"server auth", NULL, "serverAuth", NID_ext_key_usage},
    {"client auth", NULL, "clientAuth", NID_ext_key_usage},
    {"code signing", NULL, "codeSigning", NID_ext_key_usage},
    {"email protection", "s/mime", "emailProtection", NID_ext_key_usage},
    {"ipsec end system", NULL, "ipsecEndSystem", NID_ext_key_usage},
    {"ipsec tunnel", NULL, "ipsecTunnel", NID_ext_key_usage},
    {"ipsec user", NULL, "ipsecUser", NID_ext_key_usage},
    {"timestamping", NULL, "timeStamping", NID_ext_key_usage},
    {"ocsp signing", NULL, "OCSPSigning", NID_ext_key_usage},
    {"microsoft sgc", NULL, "msSGC", NID_ext_key_usage},
    {"netscape sgc", NULL, "nsSGC", NID_ext_key_usage},
};

static const char *authority_init(struct authority *authority, const struct signer_files *files)
{
    char no_password[] = ""; /* with NULL, OpenSSL would ask at the terminal */
    BIO *certificate = BIO_new_mem_buf(files->certificate.data, (int)files->certificate.len);
    BIO *key = BIO_new_mem_buf(files->key.data, (int)files->key.len);
    authority->certificate = PEM_read_bio_X509(certificate, NULL, NULL, no_password);
    authority->key = PEM_read_bio_PrivateKey(key, NULL, NULL, no_password);
    BIO_free(certificate);
    BIO_free(key);
    if (authority->certificate == NULL) {
        return "the certificate file has no PEM certificate";
    }
    if (authority->key == NULL) {
        return "the key file has no unencrypted PEM private key";
    }
    return X509_check_private_key(authority->certificate, authority->key) == 1
               ? NULL
               : "the key does not match the certificate";
}

static void authority_deinit(struct authority *authority)
{
    X509_free(authority->certificate);
    EVP_PKEY_free(authority->key);
    ERR_clear_error();
}

static bool add_extension(X509 *certificate, X509 *issuer, int nid, const char *text)
{
    X509V3_CTX context = {0};
    X509V3_set_ctx(&context, issuer, certificate, NULL, NULL, 0);
    X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, &context, nid, text);
    bool added = extension != NULL && X509_add_ext(certificate, extension, -1) == 1;
    X509_EXTENSION_free(extension);
    return added;
}

static bool add_usages(struct arena *a, X509 *certificate, int nid, const struct val *usages)
{
    const char *names[ARRAY_LEN(usage_names) + 1] = {0};
    size_t n = 0;
    for (size_t i = 0; i < ARRAY_LEN(usage_names); i++) {
        const char *synonym = usage_names[i].synonym;
        if (usage_names[i].extension == nid &&
            (val_contains(usages, usage_names[i].usage) ||
             (synonym != NULL && val_contains(usages, synonym)))) {
            names[n++] = usage_names[i].name;
        }
    }
    const char *text =
        str_printf(a, "%s%s", nid == NID_key_usage ? "critical," : "", str_join(a, names, ","));
    return n == 0 || add_extension(certificate, NULL, nid, text);
}

static bool add_extensions(struct arena *a, X509 *certificate, X509 *issuer, const struct csr *csr)
{
    int names_are_critical = X509_NAME_entry_count(X509_get_subject_name(certificate)) == 0;
    return add_usages(a, certificate, NID_key_usage, csr->usages) &&
           add_usages(a, certificate, NID_ext_key_usage, csr->usages) &&
           add_extension(certificate, NULL, NID_basic_constraints, "critical,CA:FALSE") &&
           (X509_get0_subject_key_id(issuer) == NULL ||
            add_extension(certificate, issuer, NID_authority_key_identifier, "keyid")) &&
           (sk_GENERAL_NAME_num(csr->alt_names) <= 0 ||
            X509_add1_ext_i2d(certificate, NID_subject_alt_name, csr->alt_names, names_are_critical,
                              X509V3_ADD_DEFAULT) == 1);
}

static bool set_identity(X509 *certificate, const X509 *issuer, X509_REQ *request)
{
    BIGNUM *serial = BN_new();
    bool done = serial != NULL &&
                BN_rand(serial, SERIAL_BITS, BN_RAND_TOP_ANY, BN_RAND_BOTTOM_ANY) == 1 &&
                BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(certificate)) != NULL &&
                X509_set_version(certificate, X509_VERSION_3) == 1 &&
                X509_set_issuer_name(certificate, X509_get_subject_name(issuer)) == 1 &&
                X509_set_subject_name(certificate, X509_REQ_get_subject_name(request)) == 1 &&
                X509_set_pubkey(certificate, X509_REQ_get0_pubkey(request)) == 1;
    BN_free(serial);
    return done;
}

static bool set_validity(X509 *certificate, const X509 *issuer, int64_t now_s, int64_t life_s)
{
    int64_t end_s = now_s + life_s - (life_s < SHORT_LIFE_S ? 0 : BACKDATE_S);
    const ASN1_TIME *latest = X509_get0_notAfter(issuer);
    return ASN1_TIME_set(X509_getm_notBefore(certificate), now_s - BACKDATE_S) != NULL &&
           ASN1_TIME_set(X509_getm_notAfter(certificate), end_s) != NULL &&
           (ASN1_TIME_cmp_time_t(latest, end_s) > 0 ||
            X509_set1_notAfter(certificate, latest) == 1);
}

static bool sign_and_encode(struct arena *a, X509 *certificate, EVP_PKEY *key, struct slice *pem)
{
    BIO *out = BIO_new(BIO_s_mem());
    /* Without a digest OpenSSL takes the key type's own: SHA-256, or none for Ed25519. */
    bool done = out != NULL && X509_sign(certificate, key, NULL) > 0 &&
                PEM_write_bio_X509(out, certificate) == 1;
    if (done) {
        char *text = NULL;
        long len = BIO_get_mem_data(out, &text);
        *pem = slice_str(str_of_slice(a, slice_of(text, (size_t)len)));
    }
    BIO_free(out);
    return done;
}

const char *csr_check_authority(const struct signer_files *files)
{
    struct authority authority;
    const char *problem = authority_init(&authority, files);
    authority_deinit(&authority);
    return problem;
}

const char *csr_issue(struct arena *a, const struct csr *csr, const struct signer_files *files,
                      int64_t now_s, int64_t life_s, struct slice *pem)
{
    struct authority authority;
    const char *problem = authority_init(&authority, files);
    X509 *issuer = authority.certificate;
    X509 *certificate = X509_new();
    if (problem == NULL && ASN1_TIME_cmp_time_t(X509_get0_notAfter(issuer), now_s) <= 0) {
        problem = "the signer has expired";
    }
    if (problem == NULL &&
        !(certificate != NULL && set_identity(certificate, issuer, csr->request) &&
          set_validity(certificate, issuer, now_s, life_s) &&
          add_extensions(a, certificate, issuer, csr) &&
          sign_and_encode(a, certificate, authority.key, pem))) {
        problem = "OpenSSL cannot make a certificate from this request";
    }
    X509_free(certificate);
    authority_deinit(&authority);
    return problem;
}
