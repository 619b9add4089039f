/* pki.c - see pki.h. This file reads and writes the files, and api/tls/issue.h does the signing. */
#include "api/tls/pki.h"

#include <openssl/err.h>
#include <sys/param.h>
#include <unistd.h>

#include "api/tls/issue.h"
#include "api/tls/pem.h"
#include "base/assert.h"
#include "base/clock.h"
#include "base/files.h"

#define AUTHORITY_USAGE "digitalSignature,keyCertSign"

/* Reads STEM.EXTENSION as text that an editor may have saved. An absent file gives "". Any other
 * failure also sets *error, unless that is set already. */
static struct slice read_pem(struct arena *a, const char *stem, const char *extension,
                             const char **error)
{
    struct slice pem = slice_str("");
    struct err_ctx ec = {{0}};
    enum err e = str_read_file(a, str_printf(a, "%s.%s", stem, extension), &pem, &ec);
    if (e != OK && e != ERR_NOT_FOUND && *error == NULL) {
        *error = str_copy(a, ec.text);
    }
    return pem;
}

static struct tls_subject subject_of(struct arena *a, const struct pki_certificate *wanted,
                                     const char **error)
{
    return tls_subject_of(tls_pem_private_key(read_pem(a, wanted->stem, "key", error)),
                          wanted->organization, wanted->common_name, wanted->hosts);
}

enum err pki_ensure_key(struct arena *a, const char *stem, struct err_ctx *ec)
{
    return tls_ensure_key_file(a, str_printf(a, "%s.key", stem), ec);
}

int64_t pki_now_s(void)
{
    return (int64_t)(clock_wall_ns(clock_real()) / 1000000000u);
}

static enum err sign(struct arena *a, const struct pki_certificate *wanted,
                     const struct tls_subject *subject, int64_t until_min_s, struct slice *pem,
                     struct err_ctx *ec)
{
    const char *signer = wanted->issuer_stem;
    const char *error = NULL;
    struct slice certificate = signer != NULL ? read_pem(a, signer, "crt", &error) : slice_str("");
    struct slice key = signer != NULL ? read_pem(a, signer, "key", &error) : slice_str("");
    if (wanted->issuer != NULL) {
        signer = "CA";
        certificate = slice_str(wanted->issuer->certificate);
        key = slice_str(wanted->issuer->key);
    }
    if (error != NULL) {
        return err_set(ec, ERR_IO, "%s", error);
    }
    struct tls_pair issuer = {0};
    error = signer != NULL ? tls_pair_init(&issuer, certificate, key) : NULL;
    int64_t now_s = pki_now_s();
    int64_t until_s = now_s + (wanted->days > 0 ? wanted->days : PKI_VALID_DAYS) * PKI_DAY_S;
    const struct tls_terms terms = {
        .from_s = PKI_START_S,
        .until_s = MAX(until_s, until_min_s),
        .key_usage = signer != NULL ? "digitalSignature" : AUTHORITY_USAGE,
        .extended_usage = wanted->usage,
    };
    *pem = error == NULL ? tls_issue(a, subject, &terms, signer != NULL ? &issuer : NULL)
                         : slice_str("");
    tls_pair_deinit(&issuer);
    if (error != NULL) {
        return err_set(ec, ERR_INVALID, "%s.crt and %s.key: %s", signer, signer, error);
    }
    return pem->len > 0 ? OK
                        : err_set(ec, ERR_INVALID, "a name is invalid, or %s.key has no PEM key",
                                  wanted->stem);
}

enum err pki_sign(struct arena *a, const struct pki_certificate *wanted,
                  const struct tls_subject *subject, struct slice *pem, struct err_ctx *ec)
{
    return sign(a, wanted, subject, 0, pem, ec);
}

enum err pki_ensure_certificate(struct arena *a, const struct pki_certificate *wanted,
                                struct err_ctx *ec)
{
    const char *error = NULL;
    struct slice pem = read_pem(a, wanted->stem, "crt", &error);
    bool exists = file_find(a, str_printf(a, "%s.crt", wanted->stem), &error);
    bool is_damaged = wanted->usage != NULL &&
                      pki_validity_of_files(a, wanted->stem, &error).until_s == 0 &&
                      (!pki_is_whole(pem) || pki_is_signed_by(pem, pem));
    if (error != NULL) {
        return err_set(ec, ERR_IO, "%s", error);
    }
    return exists && !is_damaged ? OK : pki_issue_certificate(a, wanted, ec);
}

enum err pki_issue_certificate(struct arena *a, const struct pki_certificate *wanted,
                               struct err_ctx *ec)
{
    const char *path = str_printf(a, "%s.crt", wanted->stem);
    struct slice pem = {0};
    bool has_ca_key = wanted->usage == NULL && files_exist(str_printf(a, "%s.key", wanted->stem));
    enum err e = has_ca_key ? OK : pki_ensure_key(a, wanted->stem, ec);
    if (e != OK) {
        return e;
    }
    const char *error = NULL;
    struct tls_subject subject = subject_of(a, wanted, &error);
    int64_t until_s = pki_validity_of_files(a, wanted->stem, &error).until_s;
    if (error != NULL) {
        tls_subject_deinit(&subject);
        return err_set(ec, ERR_IO, "%s", error);
    }
    e = sign(a, wanted, &subject, until_s, &pem, ec);
    tls_subject_deinit(&subject);
    if (e != OK) {
        return err_wrap(ec, e, "issue %s", path);
    }
    const char *text = str_printf(a, "%s%s", pem.data, str_or(wanted->chain, ""));
    return replace_file(path, slice_str(text), 0644, ec);
}

struct slice pki_sign_authority(struct arena *a, struct slice key, const char *common_name,
                                const struct tls_pair *issuer)
{
    const struct tls_terms terms = {.from_s = PKI_START_S,
                                    .until_s = pki_now_s() + PKI_VALID_DAYS * PKI_DAY_S,
                                    .key_usage = AUTHORITY_USAGE,
                                    .is_authority = true};
    struct tls_subject subject = tls_subject_of(tls_pem_private_key(key), NULL, common_name, NULL);
    struct slice pem = tls_issue(a, &subject, &terms, issuer);
    tls_subject_deinit(&subject);
    return pem;
}

struct slice pki_signing_request(struct arena *a, const struct pki_certificate *wanted,
                                 const char **error)
{
    struct tls_subject subject = subject_of(a, wanted, error);
    struct slice pem = tls_signing_request(a, &subject);
    tls_subject_deinit(&subject);
    return pem;
}

struct pki_validity pki_validity_of_files(struct arena *a, const char *stem, const char **error)
{
    return pki_validity_of(read_pem(a, stem, "crt", error), read_pem(a, stem, "key", error));
}

struct pki_validity pki_validity_of(struct slice pem, struct slice key)
{
    struct tls_pair pair;
    bool usable = tls_pair_init(&pair, pem, key.len > 0 ? key : pem) == NULL;
    struct pki_validity life = {usable ? pair.from_s : 0, usable ? pair.until_s : 0};
    tls_pair_deinit(&pair);
    return life;
}

struct pki_validity pki_dates_of(struct slice pem)
{
    X509 *certificate = tls_pem_certificate(pem);
    struct pki_validity life = {0};
    if (certificate != NULL) {
        life = (struct pki_validity){tls_seconds_of(X509_get0_notBefore(certificate)),
                                     tls_seconds_of(X509_get0_notAfter(certificate))};
    }
    X509_free(certificate);
    return life;
}

bool pki_is_whole(struct slice pem)
{
    size_t n_blocks = 0;
    for (const char *at = (const char *)pem.data; (at = strstr(at, "-----BEGIN ")) != NULL;
         n_blocks++) {
        at = strstr(at, "-----END ");
        at = at != NULL ? strstr(at + 1, "-----") : NULL;
        if (at == NULL) {
            return false;
        }
    }
    return n_blocks > 0;
}

bool pki_is_valid(struct pki_validity life, int64_t now_s)
{
    return life.from_s <= now_s && now_s < life.until_s;
}

int64_t pki_due_s(struct pki_validity life, int days)
{
    return life.until_s - MIN(life.until_s - life.from_s, days * PKI_DAY_S) / 3;
}

bool pki_is_due(struct pki_validity life, int days)
{
    int64_t now_s = pki_now_s();
    return !pki_is_valid(life, now_s) || now_s >= pki_due_s(life, days);
}

bool pki_is_signed_by(struct slice pem, struct slice issuer)
{
    X509 *certificate = tls_pem_certificate(pem);
    X509 *signer = tls_pem_certificate(issuer);
    bool is_signed = certificate != NULL && signer != NULL &&
                     X509_verify(certificate, X509_get0_pubkey(signer)) == 1;
    X509_free(certificate);
    X509_free(signer);
    ERR_clear_error();
    return is_signed;
}

const char *const *pki_split(struct arena *a, struct slice pem)
{
    const char *text = "";
    for (X509 *next; (next = tls_pem_next_certificate(&pem)) != NULL; X509_free(next)) {
        text = str_printf(a, "%s%s%s", text, text[0] != '\0' ? "," : "",
                          tls_pem_of_certificate(a, next).data);
    }
    return text[0] != '\0' ? str_split(a, text, ',') : xarena_calloc(a, 1, sizeof(text));
}

const char *pki_fingerprint(struct arena *a, struct slice pem)
{
    X509 *certificate = tls_pem_certificate(pem);
    uint8_t sum[EVP_MAX_MD_SIZE];
    unsigned len = 0;
    bool known =
        certificate != NULL && X509_pubkey_digest(certificate, EVP_sha256(), sum, &len) == 1;
    X509_free(certificate);
    return known ? str_hex(a, slice_of(sum, len)) : NULL;
}

struct slice pki_make_key(struct arena *a)
{
    EVP_PKEY *key = EVP_EC_gen("P-256");
    struct slice pem = tls_pem_of_key(a, key);
    EVP_PKEY_free(key);
    ASSERT(pem.len > 0);
    return pem;
}

const char *pki_digest(struct arena *a, struct slice content)
{
    uint8_t sum[SHA256_DIGEST_LENGTH];
    return str_hex(a, slice_of(SHA256(content.data, content.len, sum), sizeof(sum)));
}
