/* fuzz_tls_chain.c - the search stays within its bound, and any path that it finds is sound.
 *
 * The input's first byte has the role in its lowest bit, and the number of trusted certificates in
 * the others. Certificates in DER follow: the trusted ones, the leaf, and the presented ones.
 * A mutation would break a real signature, so the search takes one for valid unless it ends in 0.
 */
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include "api/tls/chain.h"
#include "api/tls/path.h"
#include "base/assert.h"

#define NOW_S 1798848000 /* within the dates of the corpus */

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int pretend_to_verify(X509 *cert, EVP_PKEY *key) __asm__("__wrap_X509_verify");

static int n_signatures;

int pretend_to_verify(X509 *cert, EVP_PKEY *key)
{
    const ASN1_BIT_STRING *signature = NULL;
    X509_get0_signature(&signature, NULL, cert);
    int len = ASN1_STRING_length(signature);
    n_signatures++;
    return key != NULL && len > 0 && ASN1_STRING_get0_data(signature)[len - 1] != 0;
}

static void check_path(STACK_OF(X509) * path, X509_STORE *store)
{
    int n = sk_X509_num(path);
    for (int i = 0; i < n; i++) {
        X509 *cert = sk_X509_value(path, i);
        ASSERT(ASN1_TIME_cmp_time_t(X509_get0_notBefore(cert), NOW_S) <= 0);
        ASSERT(ASN1_TIME_cmp_time_t(X509_get0_notAfter(cert), NOW_S) >= 0);
        ASSERT((X509_get_extension_flags(cert) & (EXFLAG_INVALID | EXFLAG_CRITICAL)) == 0);
        if (i > 0) {
            X509 *child = sk_X509_value(path, i - 1);
            ASSERT(X509_NAME_cmp(X509_get_issuer_name(child), X509_get_subject_name(cert)) == 0);
            ASSERT(pretend_to_verify(child, X509_get0_pubkey(cert)));
            ASSERT(X509_check_ca(cert) == 1 || (i == n - 1 && X509_get_ext_count(cert) == 0));
            ASSERT(X509_get_pathlen(cert) == -1 || X509_get_pathlen(cert) >= i - 1);
        }
    }
    STACK_OF(X509) *trusted = X509_STORE_get1_all_certs(store);
    bool is_anchored = false;
    for (int i = 0; i < sk_X509_num(trusted); i++) {
        is_anchored |= X509_cmp(sk_X509_value(trusted, i), sk_X509_value(path, n - 1)) == 0;
    }
    ASSERT(is_anchored);
    sk_X509_pop_free(trusted, X509_free);
}

static void verify(X509_STORE *store, STACK_OF(X509) * chain, bool of_client)
{
    static SSL_CTX *contexts[2];
    if (contexts[of_client] == NULL) {
        contexts[of_client] = SSL_CTX_new(of_client ? TLS_server_method() : TLS_client_method());
    }
    SSL *ssl = SSL_new(contexts[of_client]);
    X509_STORE_CTX *x = X509_STORE_CTX_new();
    ASSERT(X509_STORE_CTX_init(x, store, sk_X509_value(chain, 0), chain) == 1);
    ASSERT(X509_STORE_CTX_set_ex_data(x, SSL_get_ex_data_X509_STORE_CTX_idx(), ssl) == 1);
    ASSERT(X509_STORE_CTX_set_default(x, of_client ? "ssl_client" : "ssl_server") == 1);
    X509_STORE_CTX_set_flags(x, X509_V_FLAG_PARTIAL_CHAIN);
    X509_STORE_CTX_set_time(x, 0, NOW_S);
    ERR_clear_error();
    n_signatures = 0;
    bool found = tls_path_find(x, of_client) == TLS_NO_FLAW;
    ASSERT(n_signatures <= TLS_CANDIDATES_MAX);
    ASSERT(ERR_peek_error() == 0);
    if (found) {
        ASSERT(sk_X509_value(X509_STORE_CTX_get0_chain(x), 0) == sk_X509_value(chain, 0));
        check_path(X509_STORE_CTX_get0_chain(x), store);
    } else {
        bool accepted = tls_chain_verify(x, NULL) == 1;
        ASSERT(accepted == (X509_STORE_CTX_get_error(x) == X509_V_OK));
    }
    X509_STORE_CTX_free(x);
    SSL_free(ssl);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    X509_STORE *store = X509_STORE_new();
    STACK_OF(X509) *chain = sk_X509_new_null();
    int n_trusted = data[0] >> 1;
    const uint8_t *at = data + 1;
    for (X509 *cert; (cert = d2i_X509(NULL, &at, data + size - at)) != NULL; X509_free(cert)) {
        (void)(n_trusted-- > 0 ? X509_STORE_add_cert(store, cert)
                               : X509_add_cert(chain, cert, X509_ADD_FLAG_UP_REF));
    }
    if (sk_X509_num(chain) > 0) {
        verify(store, chain, (data[0] & 1) != 0);
    }
    sk_X509_pop_free(chain, X509_free);
    X509_STORE_free(store);
    return 0;
}
