/* pem.c - PEM text through OpenSSL's memory BIOs. The messages are Go's. */
#include "api/tls/pem.h"

#include <limits.h>
#include <openssl/err.h>
#include <openssl/pem.h>

#include "base/assert.h"

static BIO *open_text(struct slice pem)
{
    bool usable = pem.len > 0 && pem.len <= INT_MAX;
    BIO *bio = usable ? BIO_new_mem_buf(pem.data, (int)pem.len) : BIO_new_mem_buf("", 0);
    ASSERT(bio != NULL);
    return bio;
}

/* Returns the text that has not been read. */
static struct slice close_text(BIO *bio, struct slice pem)
{
    size_t left = BIO_ctrl_pending(bio);
    BIO_free(bio);
    ERR_clear_error();
    return left > 0 ? slice_of(pem.data + pem.len - left, left) : (struct slice){0};
}

X509 *tls_pem_next_certificate(struct slice *pem)
{
    BIO *bio = open_text(*pem);
    X509 *certificate = PEM_read_bio_X509(bio, NULL, NULL, TLS_NO_PASSWORD);
    *pem = close_text(bio, *pem);
    return certificate;
}

X509 *tls_pem_certificate(struct slice pem)
{
    return tls_pem_next_certificate(&pem);
}

X509_REQ *tls_pem_request(struct slice pem)
{
    BIO *bio = open_text(pem);
    X509_REQ *request = PEM_read_bio_X509_REQ(bio, NULL, NULL, TLS_NO_PASSWORD);
    close_text(bio, pem);
    return request;
}

EVP_PKEY *tls_pem_private_key(struct slice pem)
{
    BIO *bio = open_text(pem);
    EVP_PKEY *key = PEM_read_bio_PrivateKey(bio, NULL, NULL, TLS_NO_PASSWORD);
    close_text(bio, pem);
    return key;
}

EVP_PKEY *tls_pem_public_key(struct slice pem)
{
    BIO *bio = open_text(pem);
    EVP_PKEY *key = PEM_read_bio_PUBKEY(bio, NULL, NULL, TLS_NO_PASSWORD);
    X509 *certificate = key == NULL ? tls_pem_certificate(pem) : NULL;
    key = certificate != NULL ? X509_get_pubkey(certificate) : key;
    X509_free(certificate);
    close_text(bio, pem);
    return key;
}

bool tls_pem_next_block(struct arena *a, struct slice *pem, struct tls_pem_block *out)
{
    BIO *bio = open_text(*pem);
    char *label = NULL;
    char *headers = NULL;
    uint8_t *der = NULL;
    long len = 0;
    bool found = PEM_read_bio(bio, &label, &headers, &der, &len) == 1;
    if (found) {
        out->label = str_copy(a, label);
        out->has_headers = headers[0] != '\0';
        out->der = slice_of(str_of_slice(a, slice_of(der, (size_t)len)), (size_t)len);
        OPENSSL_free(label);
        OPENSSL_free(headers);
        OPENSSL_clear_free(der, (size_t)len);
    }
    *pem = close_text(bio, *pem);
    return found;
}

static struct slice take_text(struct arena *a, BIO *bio, int written)
{
    char *text = NULL;
    long len = written == 1 ? BIO_get_mem_data(bio, &text) : 0;
    struct slice pem = slice_str(str_of_slice(a, slice_of(text, (size_t)len)));
    BIO_free(bio);
    ERR_clear_error();
    return pem;
}

struct slice tls_pem_of_certificate(struct arena *a, const X509 *certificate)
{
    BIO *bio = BIO_new(BIO_s_mem());
    return take_text(a, bio, certificate != NULL && PEM_write_bio_X509(bio, certificate));
}

struct slice tls_pem_of_request(struct arena *a, const X509_REQ *request)
{
    BIO *bio = BIO_new(BIO_s_mem());
    return take_text(a, bio, request != NULL && PEM_write_bio_X509_REQ(bio, request));
}

struct slice tls_pem_of_key(struct arena *a, const EVP_PKEY *key)
{
    BIO *bio = BIO_new(BIO_s_mem());
    return take_text(a, bio,
                     key != NULL && PEM_write_bio_PrivateKey(bio, key, NULL, NULL, 0, NULL, NULL));
}

enum err tls_pem_trust(X509_STORE *store, struct slice pem, struct err_ctx *ec)
{
    bool any = false;
    for (X509 *cert; (cert = tls_pem_next_certificate(&pem)) != NULL; X509_free(cert)) {
        any = X509_STORE_add_cert(store, cert) == 1 || any;
    }
    return any ? OK : err_set(ec, ERR_INVALID, TLS_NO_ROOTS);
}

enum err tls_pem_use_pair(SSL_CTX *ctx, struct slice chain, struct slice key, struct err_ctx *ec)
{
    X509 *cert = tls_pem_next_certificate(&chain);
    bool used = cert != NULL && SSL_CTX_use_certificate(ctx, cert) == 1;
    X509_free(cert);
    for (; used && (cert = tls_pem_next_certificate(&chain)) != NULL; X509_free(cert)) {
        used = SSL_CTX_add1_chain_cert(ctx, cert) == 1;
    }
    EVP_PKEY *parsed = tls_pem_private_key(key);
    enum err e = OK;
    if (!used || parsed == NULL) {
        e = err_set(ec, ERR_INVALID, "tls: failed to find any PEM data in %s input",
                    used ? "key" : "certificate");
    } else if (SSL_CTX_use_PrivateKey(ctx, parsed) != 1 || SSL_CTX_check_private_key(ctx) != 1) {
        e = err_set(ec, ERR_INVALID, "tls: private key does not match public key");
    }
    EVP_PKEY_free(parsed);
    ERR_clear_error();
    return e;
}
