/* pem.c - PEM text through OpenSSL's memory BIOs. The messages are Go's. */
#include "api/tls/pem.h"

#include <limits.h>
#include <openssl/err.h>
#include <openssl/pem.h>

#include "base/assert.h"

/* Without a password argument OpenSSL would ask for one on the terminal. */
#define NO_PASSWORD ((void *)"")

static BIO *open_text(struct slice pem)
{
    bool usable = pem.len > 0 && pem.len <= INT_MAX;
    BIO *bio = usable ? BIO_new_mem_buf(pem.data, (int)pem.len) : BIO_new_mem_buf("", 0);
    ASSERT(bio != NULL);
    return bio;
}

static void close_text(BIO *bio)
{
    BIO_free(bio);
    ERR_clear_error();
}

enum err tls_pem_trust(X509_STORE *store, struct slice pem, struct err_ctx *ec)
{
    BIO *bio = open_text(pem);
    bool any = false;
    for (X509 *cert; (cert = PEM_read_bio_X509(bio, NULL, NULL, NO_PASSWORD)) != NULL;) {
        any = X509_STORE_add_cert(store, cert) == 1 || any;
        X509_free(cert);
    }
    close_text(bio);
    if (!any) {
        return err_set(ec, ERR_INVALID,
                       "unable to load root certificates: unable to parse bytes as PEM block");
    }
    return OK;
}

static bool use_chain(SSL_CTX *ctx, struct slice chain)
{
    BIO *bio = open_text(chain);
    X509 *cert = PEM_read_bio_X509(bio, NULL, NULL, NO_PASSWORD);
    bool used = cert != NULL && SSL_CTX_use_certificate(ctx, cert) == 1;
    X509_free(cert);
    while (used && (cert = PEM_read_bio_X509(bio, NULL, NULL, NO_PASSWORD)) != NULL) {
        used = SSL_CTX_add1_chain_cert(ctx, cert) == 1;
        X509_free(cert);
    }
    close_text(bio);
    return used;
}

enum err tls_pem_use_pair(SSL_CTX *ctx, struct slice chain, struct slice key, struct err_ctx *ec)
{
    if (!use_chain(ctx, chain)) {
        return err_set(ec, ERR_INVALID, "tls: failed to find any PEM data in certificate input");
    }
    BIO *bio = open_text(key);
    EVP_PKEY *parsed = PEM_read_bio_PrivateKey(bio, NULL, NULL, NO_PASSWORD);
    enum err e = OK;
    if (parsed == NULL) {
        e = err_set(ec, ERR_INVALID, "tls: failed to find any PEM data in key input");
    } else if (SSL_CTX_use_PrivateKey(ctx, parsed) != 1 || SSL_CTX_check_private_key(ctx) != 1) {
        e = err_set(ec, ERR_INVALID, "tls: private key does not match public key");
    }
    EVP_PKEY_free(parsed);
    close_text(bio);
    return e;
}
