/* context.c - see context.h. */
#include "api/tls/context.h"

#include <openssl/err.h>
#include <openssl/x509.h>
#include <stdio.h>
#include <string.h>

#include "api/tls/expect.h"
#include "api/tls/file.h"
#include "api/tls/lean_library.h"
#include "api/tls/own_chain.h"
#include "base/assert.h"

#define PEER_CHAIN_BYTES 65536u /* of certificates that a peer presents: handshake failure */
#define AUTHORITY_NAMES_BYTES 60000 /* named to clients; TLS has room for 65,535. Over: none is named */

static enum err ssl_failed(struct err_ctx *ec, const char *what, const char *file)
{
    unsigned long code = ERR_peek_last_error();
    const char *reason = ERR_SYSTEM_ERROR(code) ? strerror(ERR_GET_REASON(code)) : ERR_reason_error_string(code);
    enum err e = err_set(ec, ERR_INVALID, "%s %s: %s", what, file, reason != NULL ? reason : "not usable");
    ERR_clear_error();
    return e;
}

static enum err use_chain(SSL_CTX *ctx, STACK_OF(X509) *chain, const char *file, struct err_ctx *ec)
{
    bool used = SSL_CTX_use_certificate(ctx, sk_X509_value(chain, 0)) == 1;
    for (int i = 1; used && i < sk_X509_num(chain); i++) {
        used = tls_own_chain_add(ctx, sk_X509_value(chain, i));
    }
    return used ? OK : ssl_failed(ec, "certificate", file);
}

static enum err load_pair(SSL_CTX *ctx, const struct tls_context_config *c, struct err_ctx *ec)
{
    struct tls_file chain = {0};
    struct tls_file key = {0};
    enum err e = tls_file_load("certificate", c->cert_file, TLS_FILE_CERTIFICATES, &chain, ec);
    e = e != OK ? e : tls_file_load("private key", c->key_file, TLS_FILE_KEY, &key, ec);
    e = e != OK ? e : use_chain(ctx, chain.certificates, c->cert_file, ec);
    if (e == OK && X509_check_private_key(sk_X509_value(chain.certificates, 0), key.key) != 1) {
        ERR_clear_error();
        e = err_set(ec, ERR_INVALID, "private key %s: does not match the first certificate in %s", c->key_file, c->cert_file);
    }
    if (e == OK && SSL_CTX_use_PrivateKey(ctx, key.key) != 1) {
        e = ssl_failed(ec, "private key", c->key_file);
    }
    tls_file_deinit(&chain);
    tls_file_deinit(&key);
    return e;
}

/* The names only help a client to choose its certificate. */
static void name_authorities(SSL_CTX *ctx, STACK_OF(X509) *authorities)
{
    long bytes = 0;
    for (int i = 0; i < sk_X509_num(authorities); i++) {
        bytes += 2 + i2d_X509_NAME(X509_get_subject_name(sk_X509_value(authorities, i)), NULL);
    }
    for (int i = 0; bytes <= AUTHORITY_NAMES_BYTES && i < sk_X509_num(authorities); i++) {
        ASSERT(SSL_CTX_add_client_CA(ctx, sk_X509_value(authorities, i)) == 1);
    }
}

static enum err load_authorities(SSL_CTX *ctx, const struct tls_context_config *c, struct err_ctx *ec)
{
    if (c->ca_file == NULL) {
        return SSL_CTX_set_default_verify_paths(ctx) == 1 ? OK : ssl_failed(ec, "authorities of", "the system");
    }
    struct tls_file file = {0};
    enum err e = tls_file_load("authorities in", c->ca_file, TLS_FILE_CERTIFICATES, &file, ec);
    for (int i = 0; e == OK && i < sk_X509_num(file.certificates); i++) {
        if (X509_STORE_add_cert(SSL_CTX_get_cert_store(ctx), sk_X509_value(file.certificates, i)) != 1) {
            e = ssl_failed(ec, "authorities in", c->ca_file);
        }
    }
    if (e == OK && c->server) {
        name_authorities(ctx, file.certificates);
    }
    tls_file_deinit(&file);
    return e;
}

static void set_rules(SSL_CTX *ctx, const struct tls_context_config *c)
{
    static const int versions[] = {[TLS_ANY] = 0, [TLS_1_2] = TLS1_2_VERSION, [TLS_1_3] = TLS1_3_VERSION};
    ASSERT(SSL_CTX_set_min_proto_version(ctx, versions[c->min] == 0 ? TLS1_2_VERSION : versions[c->min]) == 1);
    ASSERT(SSL_CTX_set_max_proto_version(ctx, versions[c->max]) == 1);
    /* Go's order, whose first suite is also the fastest. */
    ASSERT(SSL_CTX_set_ciphersuites(ctx, "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:"
                                         "TLS_CHACHA20_POLY1305_SHA256") == 1);
    /* Nothing is resumed: every connection proves its certificate anew, and none is remembered. */
    (void)SSL_CTX_set_session_cache_mode(ctx, SSL_SESS_CACHE_OFF);
    (void)SSL_CTX_set_num_tickets(ctx, 0);
    (void)SSL_CTX_set_options(ctx, SSL_OP_NO_TICKET | SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION | SSL_OP_CIPHER_SERVER_PREFERENCE);
    (void)SSL_CTX_set_mode(ctx, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    SSL_CTX_set_max_cert_list(ctx, (long)PEER_CHAIN_BYTES);
    (void)X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(ctx), X509_V_FLAG_PARTIAL_CHAIN);
    tls_own_chain_complete(ctx, NULL);
    if (!c->server) {
        SSL_CTX_set_cert_verify_callback(ctx, tls_expect_verify, NULL);
    }
}

enum err tls_context_create(const struct tls_context_config *c, SSL_CTX **out, struct err_ctx *ec)
{
    OSSL_LIB_CTX *library = c->server && c->ca_file != NULL ? tls_lean_library() : NULL;
    SSL_CTX *ctx = SSL_CTX_new_ex(library, NULL, c->server ? TLS_server_method() : TLS_client_method());
    ASSERT(ctx != NULL);
    set_rules(ctx, c);
    const char *ciphers = c->ciphers != NULL ? c->ciphers : TLS_USUAL_CIPHERS;
    enum err e = SSL_CTX_set_cipher_list(ctx, ciphers) == 1 ? OK : ssl_failed(ec, "cipher suites", ciphers);
    if (e == OK && c->cert_file != NULL) {
        e = load_pair(ctx, c, ec);
    }
    if (e == OK && c->trust) {
        e = load_authorities(ctx, c, ec);
    }
    if (e != OK) {
        SSL_CTX_free(ctx);
        return e;
    }
    *out = ctx;
    return OK;
}

void tls_reason(char *out, size_t n)
{
    unsigned long code = ERR_peek_error();
    int reason = ERR_GET_REASON(code);
    if (code == 0 || ERR_GET_LIB(code) != ERR_LIB_SSL) {
        const char *other = code != 0 ? ERR_reason_error_string(code) : NULL;
        (void)snprintf(out, n, "tls: %s", other != NULL ? other : "connection broken");
    } else if (reason == SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE) {
        (void)snprintf(out, n, "tls: client didn't provide a certificate");
    } else if (reason == SSL_R_HTTP_REQUEST || reason == SSL_R_HTTPS_PROXY_REQUEST || reason == SSL_R_WRONG_VERSION_NUMBER) {
        (void)snprintf(out, n, "tls: first record does not look like a TLS handshake");
    } else if (reason == SSL_R_UNSUPPORTED_PROTOCOL) {
        (void)snprintf(out, n, "tls: client offered only unsupported versions");
    } else if (reason == SSL_R_NO_SHARED_CIPHER) {
        (void)snprintf(out, n, "tls: no cipher suite supported by both client and server");
    } else if (reason == SSL_R_NO_APPLICATION_PROTOCOL) {
        (void)snprintf(out, n, "tls: client requested unsupported application protocols");
    } else if (reason > SSL_AD_REASON_OFFSET) {
        int alert = reason - SSL_AD_REASON_OFFSET;
        bool unnamed = alert == TLS13_AD_CERTIFICATE_REQUIRED; /* OpenSSL 3.0 has no text for it */
        (void)snprintf(out, n, "remote error: tls: %s", unnamed ? "certificate required" : SSL_alert_desc_string_long(alert));
    } else {
        const char *other = ERR_reason_error_string(code);
        (void)snprintf(out, n, "tls: %s", other != NULL ? other : "handshake failure");
    }
}

void tls_forget_errors(void)
{
    if (ERR_peek_error() != 0) {
        ERR_clear_error();
    }
}
