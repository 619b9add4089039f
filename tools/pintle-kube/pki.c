/* pki.c - make keys and certificates with OpenSSL. */
#include "tools/pintle-kube/pki.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/ip.h"

#define CLOCK_SKEW_S 3600 /* a certificate is valid from this long before it was made */

static bool make_parents(char *path)
{
    for (char *slash = strchr(path + 1, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        if (mkdir(path, 0700) != 0 && errno != EEXIST) {
            return false;
        }
        *slash = '/';
    }
    return true;
}

enum err pki_write_file(struct arena *a, const char *path, struct slice content, mode_t mode,
                        struct err_ctx *ec)
{
    char *temporary = str_printf(a, "%s.XXXXXX", path);
    int fd = make_parents(temporary) ? mkostemp(temporary, O_CLOEXEC) : -1;
    if (fd < 0) {
        return err_set(ec, err_from_errno(errno), "create %s: %s", path, strerror(errno));
    }
    enum err e = OK;
    errno = ENOSPC; /* the reason for a short write */
    if (write(fd, content.data, content.len) != (ssize_t)content.len || fchmod(fd, mode) != 0 ||
        fsync(fd) != 0 || rename(temporary, path) != 0) {
        e = err_set(ec, ERR_IO, "write %s: %s", path, strerror(errno));
        (void)unlink(temporary); /* the failure above is the one to report */
    }
    (void)close(fd); /* fsync has reported any error */
    return e;
}

/* Write the certificate, or else the key. */
static enum err write_pem(struct arena *a, const char *path, const X509 *certificate,
                          const EVP_PKEY *key, struct err_ctx *ec)
{
    BIO *pem = BIO_new(BIO_s_mem());
    int encoded = certificate != NULL
                      ? PEM_write_bio_X509(pem, certificate)
                      : PEM_write_bio_PrivateKey(pem, key, NULL, NULL, 0, NULL, NULL);
    ASSERT(encoded == 1);
    char *data = NULL;
    long len = BIO_get_mem_data(pem, &data);
    enum err e =
        pki_write_file(a, path, slice_of(data, (size_t)len), key != NULL ? 0600 : 0644, ec);
    BIO_free(pem);
    return e;
}

enum err pki_ensure_key(struct arena *a, const char *stem, struct err_ctx *ec)
{
    const char *path = str_printf(a, "%s.key", stem);
    if (access(path, F_OK) == 0) {
        return OK;
    }
    EVP_PKEY *key = EVP_EC_gen("P-256");
    enum err e = key != NULL ? write_pem(a, path, NULL, key, ec)
                             : err_set(ec, ERR_IO, "cannot generate a key for %s", path);
    EVP_PKEY_free(key);
    return e;
}

static EVP_PKEY *read_key(struct arena *a, const char *stem)
{
    BIO *file = BIO_new_file(str_printf(a, "%s.key", stem), "r");
    EVP_PKEY *key = file != NULL ? PEM_read_bio_PrivateKey(file, NULL, NULL, "") : NULL;
    BIO_free(file);
    return key;
}

static X509 *read_certificate(struct arena *a, const char *stem)
{
    BIO *file = BIO_new_file(str_printf(a, "%s.crt", stem), "r");
    X509 *certificate = file != NULL ? PEM_read_bio_X509(file, NULL, NULL, NULL) : NULL;
    BIO_free(file);
    return certificate;
}

static const char *alternative_names(struct arena *a, const char *const *hosts)
{
    struct bytes names = {0};
    for (; hosts != NULL && *hosts != NULL; hosts++) {
        struct ip ip;
        bytes_printf(&names, "%s%s:%s", names.len > 0 ? "," : "",
                     ip_parse(slice_str(*hosts), &ip) ? "IP" : "DNS", *hosts);
    }
    return names.len > 0 ? str_take_bytes(a, &names) : NULL;
}

static bool add_extensions(struct arena *a, X509 *x, X509 *issuer,
                           const struct pki_certificate *wanted)
{
    const struct {
        int nid;
        const char *value;
    } rows[] = {
        {NID_basic_constraints, x == issuer ? "critical,CA:TRUE" : "critical,CA:FALSE"},
        {NID_key_usage,
         x == issuer ? "critical,digitalSignature,keyCertSign" : "critical,digitalSignature"},
        {NID_ext_key_usage, wanted->usage},
        {NID_subject_alt_name, alternative_names(a, wanted->hosts)},
        {NID_subject_key_identifier, "hash"},
        {NID_authority_key_identifier, x == issuer ? NULL : "keyid,issuer"},
    };
    X509V3_CTX context = {0};
    X509V3_set_ctx(&context, issuer, x, NULL, NULL, 0);
    bool added = true;
    for (size_t i = 0; added && i < ARRAY_LEN(rows); i++) {
        if (rows[i].value != NULL) {
            X509_EXTENSION *row = X509V3_EXT_conf_nid(NULL, &context, rows[i].nid, rows[i].value);
            added = row != NULL && X509_add_ext(x, row, -1) == 1;
            X509_EXTENSION_free(row);
        }
    }
    return added;
}

/* With MBSTRING_UTF8 OpenSSL would refuse more than 64 characters, which a node's name may have. */
static bool add_name(X509 *x, const char *field, const char *value)
{
    return value == NULL ||
           X509_NAME_add_entry_by_txt(X509_get_subject_name(x), field, V_ASN1_UTF8STRING,
                                      (const unsigned char *)value, -1, -1, 0) == 1;
}

static bool describe(X509 *x, EVP_PKEY *key, const struct pki_certificate *wanted)
{
    uint64_t serial = 0;
    return X509_set_version(x, X509_VERSION_3) == 1 &&
           RAND_bytes((unsigned char *)&serial, sizeof(serial)) == 1 &&
           ASN1_INTEGER_set_uint64(X509_get_serialNumber(x), serial | 1) == 1 &&
           add_name(x, "O", wanted->organization) && add_name(x, "CN", wanted->common_name) &&
           X509_gmtime_adj(X509_getm_notBefore(x), -CLOCK_SKEW_S) != NULL &&
           X509_time_adj_ex(X509_getm_notAfter(x), PKI_VALID_DAYS, 0, NULL) != NULL &&
           X509_set_pubkey(x, key) == 1;
}

enum err pki_ensure_certificate(struct arena *a, const struct pki_certificate *wanted,
                                struct err_ctx *ec)
{
    const char *path = str_printf(a, "%s.crt", wanted->stem);
    if (access(path, F_OK) == 0) {
        return OK;
    }
    enum err e = pki_ensure_key(a, wanted->stem, ec);
    if (e != OK) {
        return e;
    }
    const char *signer = wanted->issuer_stem != NULL ? wanted->issuer_stem : wanted->stem;
    X509 *x = X509_new();
    X509 *issuer = wanted->issuer_stem != NULL ? read_certificate(a, signer) : x;
    EVP_PKEY *key = read_key(a, wanted->stem);
    EVP_PKEY *signing_key = read_key(a, signer);
    if (key == NULL || signing_key == NULL || issuer == NULL) {
        e = err_set(ec, ERR_INVALID, "issue %s: cannot read %s.%s as PEM", path,
                    key == NULL ? wanted->stem : signer,
                    key != NULL && issuer == NULL ? "crt" : "key");
    } else if (describe(x, key, wanted) && X509_check_private_key(issuer, signing_key) == 1 &&
               X509_set_issuer_name(x, X509_get_subject_name(issuer)) == 1 &&
               add_extensions(a, x, issuer, wanted) &&
               X509_sign(x, signing_key, EVP_sha256()) > 0) {
        e = write_pem(a, path, x, NULL, ec);
    } else {
        e = err_set(ec, ERR_INVALID, "issue %s: a name is invalid, or %s.key does not fit %s.crt",
                    path, signer, signer);
    }
    X509_free(issuer != x ? issuer : NULL);
    X509_free(x);
    EVP_PKEY_free(key);
    EVP_PKEY_free(signing_key);
    return e;
}

struct slice pki_signing_request(struct arena *a, const struct pki_certificate *wanted)
{
    EVP_PKEY *key = read_key(a, wanted->stem);
    X509 *subject = X509_new();
    X509_REQ *request = X509_REQ_new();
    BIO *pem = BIO_new(BIO_s_mem());
    STACK_OF(X509_EXTENSION) *extensions = sk_X509_EXTENSION_new_null();
    const char *names = alternative_names(a, wanted->hosts);
    X509_EXTENSION *row =
        names != NULL ? X509V3_EXT_conf_nid(NULL, NULL, NID_subject_alt_name, names) : NULL;
    bool made = (row == NULL || (sk_X509_EXTENSION_push(extensions, row) > 0 &&
                                 X509_REQ_add_extensions(request, extensions) == 1)) &&
                key != NULL && describe(subject, key, wanted) &&
                X509_REQ_set_subject_name(request, X509_get_subject_name(subject)) == 1 &&
                X509_REQ_set_pubkey(request, key) == 1 &&
                X509_REQ_sign(request, key, EVP_sha256()) > 0 &&
                PEM_write_bio_X509_REQ(pem, request) == 1;
    char *data = NULL;
    long len = made ? BIO_get_mem_data(pem, &data) : 0;
    const char *text = str_of_slice(a, slice_of(data, (size_t)len));
    sk_X509_EXTENSION_pop_free(extensions, X509_EXTENSION_free);
    BIO_free(pem);
    X509_REQ_free(request);
    X509_free(subject);
    EVP_PKEY_free(key);
    return slice_str(text);
}

static int64_t seconds_of(const ASN1_TIME *moment)
{
    struct tm civil;
    return ASN1_TIME_to_tm(moment, &civil) == 1 ? timegm(&civil) : 0;
}

struct pki_validity pki_validity_of(struct slice pem)
{
    struct pki_validity life = {0};
    BIO *in = BIO_new_mem_buf(pem.data, (int)pem.len);
    X509 *x = in != NULL ? PEM_read_bio_X509(in, NULL, NULL, "") : NULL;
    EVP_PKEY *key =
        x != NULL && BIO_reset(in) == 1 ? PEM_read_bio_PrivateKey(in, NULL, NULL, "") : NULL;
    if (key != NULL && X509_check_private_key(x, key) == 1) {
        life.from_s = seconds_of(X509_get0_notBefore(x));
        life.until_s = seconds_of(X509_get0_notAfter(x));
    }
    EVP_PKEY_free(key);
    X509_free(x);
    BIO_free(in);
    ERR_clear_error();
    return life;
}
