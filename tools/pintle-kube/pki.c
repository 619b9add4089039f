/* pki.c - the files around api/tls/issue.h. */
#include "tools/pintle-kube/pki.h"

#include <unistd.h>

#include "api/tls/issue.h"
#include "base/clock.h"
#include "base/replace.h"

#define CLOCK_SKEW_S 3600 /* a certificate is valid from this long before it was made */
#define DAY_S INT64_C(86400)

/* Empty when it cannot be read. */
static struct slice read_pem(struct arena *a, const char *stem, const char *extension)
{
    struct slice pem;
    const char *path = str_printf(a, "%s.%s", stem, extension);
    return str_read_file(a, path, &pem, NULL) == OK ? pem : slice_str("");
}

static struct tls_subject subject_of(struct arena *a, const struct pki_certificate *wanted)
{
    return tls_subject_of(tls_pem_private_key(read_pem(a, wanted->stem, "key")),
                          wanted->organization, wanted->common_name, wanted->hosts);
}

enum err pki_ensure_key(struct arena *a, const char *stem, struct err_ctx *ec)
{
    const char *path = str_printf(a, "%s.key", stem);
    if (access(path, F_OK) == 0) {
        return OK;
    }
    EVP_PKEY *key = EVP_EC_gen("P-256");
    struct slice pem = tls_pem_of_key(a, key);
    EVP_PKEY_free(key);
    return pem.len > 0 ? replace_file(path, pem, 0600, ec)
                       : err_set(ec, ERR_IO, "cannot generate a key for %s", path);
}

static enum err issue(struct arena *a, const struct pki_certificate *wanted, struct slice *pem,
                      struct err_ctx *ec)
{
    const char *signer = wanted->issuer_stem;
    struct tls_pair issuer = {0};
    const char *fault = signer != NULL ? tls_pair_init(&issuer, read_pem(a, signer, "crt"),
                                                       read_pem(a, signer, "key"))
                                       : NULL;
    int64_t now_s = (int64_t)(clock_wall_ns(clock_real()) / 1000000000u);
    const struct tls_terms terms = {
        .from_s = now_s - CLOCK_SKEW_S,
        .until_s = now_s + PKI_VALID_DAYS * DAY_S,
        .key_usage = signer != NULL ? "digitalSignature" : "digitalSignature,keyCertSign",
        .extended_usage = wanted->usage,
    };
    struct tls_subject subject = subject_of(a, wanted);
    *pem = fault == NULL ? tls_issue(a, &subject, &terms, signer != NULL ? &issuer : NULL)
                         : slice_str("");
    tls_subject_deinit(&subject);
    tls_pair_deinit(&issuer);
    if (fault != NULL) {
        return err_set(ec, ERR_INVALID, "%s.crt and %s.key: %s", signer, signer, fault);
    }
    return pem->len > 0 ? OK
                        : err_set(ec, ERR_INVALID, "a name is invalid, or %s.key has no PEM key",
                                  wanted->stem);
}

enum err pki_ensure_certificate(struct arena *a, const struct pki_certificate *wanted,
                                struct err_ctx *ec)
{
    const char *path = str_printf(a, "%s.crt", wanted->stem);
    if (access(path, F_OK) == 0) {
        return OK;
    }
    struct slice pem = {0};
    enum err e = pki_ensure_key(a, wanted->stem, ec);
    e = e != OK ? e : err_wrap(ec, issue(a, wanted, &pem, ec), "issue %s", path);
    return e != OK ? e : replace_file(path, pem, 0644, ec);
}

struct slice pki_signing_request(struct arena *a, const struct pki_certificate *wanted)
{
    struct tls_subject subject = subject_of(a, wanted);
    struct slice pem = tls_signing_request(a, &subject);
    tls_subject_deinit(&subject);
    return pem;
}

struct pki_validity pki_validity_of(struct slice pem)
{
    struct tls_pair pair;
    bool usable = tls_pair_init(&pair, pem, pem) == NULL;
    struct pki_validity life = {usable ? pair.from_s : 0, usable ? pair.until_s : 0};
    tls_pair_deinit(&pair);
    return life;
}
