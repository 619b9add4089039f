/* certificate.c - users named by X.509 subjects. */
#include "api/kube/identity/certificate.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdlib.h>

#include "api/kube/identity/identity.h"
#include "api/tls/pem.h"
#include "base/hash.h"
#include "base/mem.h"

#define UID_ATTRIBUTE "1.3.6.1.4.1.57683.2" /* Kubernetes' attribute for a user's uid */

struct client_authority {
    const char *path;
    struct http_authorities *bundle; /* owned */
    uint64_t reload_ms;
    uint64_t content_hash, n_changes;
    struct histogram *lives; /* may be NULL */
};

/* On failure the previous authorities stay. */
static enum err load(struct client_authority *authority, struct err_ctx *ec)
{
    struct arena *a = xarena_create(4096);
    struct slice pem = {0};
    enum err e = str_read_file(a, authority->path, &pem, ec);
    struct http_authorities *bundle = NULL;
    uint64_t hash = hash64(pem.data, pem.len);
    if (e == OK && (authority->bundle == NULL || hash != authority->content_hash)) {
        e = err_wrap(ec, http_authorities_create(pem, &bundle, ec), "%s", authority->path);
    }
    if (e == OK && bundle != NULL) {
        authority->n_changes += authority->bundle != NULL;
        authority->content_hash = hash;
        http_authorities_destroy(&authority->bundle);
        authority->bundle = bundle;
    }
    arena_destroy(&a);
    return e;
}

static void load_if_due(struct client_authority *authority, const struct clock *clock)
{
    uint64_t now_ms = clock_now_ms(clock);
    if (now_ms >= authority->reload_ms) {
        (void)load(authority, NULL); /* the file may be half written; it is read again soon */
        authority->reload_ms = now_ms + AUTHORITY_RELOAD_MS;
    }
}

enum err client_authority_open(const char *path, struct client_authority **out, struct err_ctx *ec)
{
    struct client_authority *authority = xcalloc(1, sizeof *authority);
    authority->path = path;
    enum err e = load(authority, ec);
    if (e != OK) {
        client_authority_close(&authority);
        return e;
    }
    *out = authority;
    return OK;
}

void client_authority_close(struct client_authority **authority)
{
    if (*authority != NULL) {
        http_authorities_destroy(&(*authority)->bundle);
        free(*authority);
        *authority = NULL;
    }
}

void client_authority_measure(struct client_authority *authority, struct metrics *metrics)
{
    static const double bounds_s[] = {0,      1800,   3600,   7200,    21600,   43200,    86400,
                                      172800, 345600, 604800, 2592000, 7776000, 15552000, 31104000};
    authority->lives = metrics_histogram_of(
        metrics, "apiserver_client_certificate_expiration_seconds",
        "Remaining life of the certificate of each request.", NULL, bounds_s, ARRAY_LEN(bounds_s));
}

/* The DER of each certificate in a file. */
static struct dict certificates_in(struct arena *a, const char *path)
{
    struct dict found = {.arena = a};
    struct slice pem;
    BIO *in =
        str_read_file(a, path, &pem, NULL) == OK ? BIO_new_mem_buf(pem.data, (int)pem.len) : NULL;
    char password[] = "";
    uint8_t *der = NULL;
    long len = 0;
    while (in != NULL &&
           PEM_bytes_read_bio(&der, &len, NULL, PEM_STRING_X509, in, NULL, password) == 1) {
        dict_add(&found, slice_of(str_of_slice(a, slice_of(der, (size_t)len)), (size_t)len));
        OPENSSL_free(der);
    }
    BIO_free(in);
    ERR_clear_error();
    return found;
}

bool client_authority_files_overlap(struct arena *a, const char *path, const char *other_path)
{
    struct dict ours = certificates_in(a, path);
    struct dict others = certificates_in(a, other_path);
    DICT_EACH (certificate, &others) {
        if (dict_get(&ours, certificate->key) != NULL) {
            return true;
        }
    }
    return false;
}

/* NULL for a value that is no text. */
static struct val *attribute_text(struct arena *a, const X509_NAME_ENTRY *entry)
{
    uint8_t *utf8 = NULL;
    int length = ASN1_STRING_to_UTF8(&utf8, X509_NAME_ENTRY_get_data(entry));
    struct val *text = length >= 0 ? val_new_slice(a, slice_of(utf8, (size_t)length)) : NULL;
    OPENSSL_free(utf8);
    return text;
}

static struct val *user_of_subject(struct arena *a, const X509_NAME *subject)
{
    struct val *info = val_new_map(a);
    for (int i = 0; i < X509_NAME_entry_count(subject); i++) {
        const X509_NAME_ENTRY *entry = X509_NAME_get_entry(subject, i);
        char type[64] = "";
        OBJ_obj2txt(type, sizeof type, X509_NAME_ENTRY_get_object(entry), 0);
        if (!str_in(type, STRINGS(LN_commonName, LN_organizationName, UID_ATTRIBUTE))) {
            continue;
        }
        struct val *text = attribute_text(a, entry);
        if (text == NULL || (str_eq(type, UID_ATTRIBUTE) && val_has(info, "uid"))) {
            return NULL;
        }
        if (str_eq(type, LN_organizationName)) {
            val_push(val_ensure(a, info, "groups", VAL_LIST), text);
        } else {
            val_put(a, info, str_eq(type, LN_commonName) ? "username" : "uid", text);
        }
    }
    return info;
}

struct val *client_authority_user(struct client_authority *authority, struct arena *a,
                                  const struct http_exchange *exchange, const struct clock *clock,
                                  bool *presented)
{
    if (authority == NULL) {
        return NULL;
    }
    load_if_due(authority, clock);
    const struct http_identity *identity = NULL;
    int64_t now_s = (int64_t)(clock_wall_ns(clock) / 1000000000u);
    enum err e = http_exchange_identity(exchange, authority->bundle, now_s, &identity, NULL);
    if (e == OK && authority->lives != NULL) {
        histogram_observe(authority->lives, (double)(identity->expires_s - now_s));
    }
    *presented = *presented || e != ERR_NOT_FOUND;
    struct val *info =
        e == OK ? user_of_subject(a, X509_get_subject_name(identity->certificate)) : NULL;
    if (info != NULL) {
        kube_user_add_extra(a, info, "credential-id",
                            str_printf(a, "X509SHA256=%s", identity->fingerprint));
        kube_user_mark_authenticated(a, info);
    }
    return info;
}

const struct http_identity *client_authority_identity(const struct client_authority *authority,
                                                      const struct http_exchange *exchange,
                                                      const struct clock *clock)
{
    const struct http_identity *identity = NULL;
    int64_t now_s = (int64_t)(clock_wall_ns(clock) / 1000000000u);
    bool trusted =
        authority != NULL && exchange != NULL &&
        http_exchange_identity(exchange, authority->bundle, now_s, &identity, NULL) == OK;
    return trusted ? identity : NULL;
}

const char *client_authority_key(const struct client_authority *authority, struct arena *a,
                                 const struct http_exchange *exchange, const struct clock *clock)
{
    const struct http_identity *identity = client_authority_identity(authority, exchange, clock);
    uint8_t sum[EVP_MAX_MD_SIZE];
    unsigned len = 0;
    bool known =
        identity != NULL && X509_pubkey_digest(identity->certificate, EVP_sha256(), sum, &len) == 1;
    return known ? str_hex(a, slice_of(sum, len)) : NULL;
}

uint64_t client_authority_changes(struct client_authority *authority, const struct clock *clock)
{
    if (authority == NULL) {
        return 0;
    }
    load_if_due(authority, clock);
    return authority->n_changes;
}

struct val *certificate_request_subject(struct arena *a, const struct val *request)
{
    struct slice pem;
    if (!str_unbase64(a, val_slice(request, "spec.request"), BASE64_PADDED, &pem)) {
        return NULL;
    }
    X509_REQ *parsed = tls_pem_request(pem);
    struct val *info =
        parsed != NULL ? user_of_subject(a, X509_REQ_get_subject_name(parsed)) : NULL;
    X509_REQ_free(parsed);
    ERR_clear_error();
    return info;
}
