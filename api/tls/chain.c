/* chain.c - see chain.h. */
#include "api/tls/chain.h"

#include <openssl/ssl.h>
#include <stdbool.h>

#include "api/tls/file.h"
#include "api/tls/path.h"

static bool has_revoked(X509_STORE_CTX *x, const struct tls_file *revoked)
{
    STACK_OF(X509) *presented = X509_STORE_CTX_get0_untrusted(x); /* in a handshake, with the leaf */
    bool found = false;
    for (int i = 0; !found && i < sk_X509_num(presented); i++) {
        found = sk_ASN1_INTEGER_find(revoked->serials, X509_get_serialNumber(sk_X509_value(presented, i))) >= 0;
    }
    return found;
}

int tls_chain_verify(X509_STORE_CTX *x, void *revoked)
{
    if (revoked != NULL && has_revoked(x, revoked)) {
        X509_STORE_CTX_set_error(x, X509_V_ERR_CERT_REVOKED);
        return 0;
    }
    const SSL *ssl = X509_STORE_CTX_get_ex_data(x, SSL_get_ex_data_X509_STORE_CTX_idx());
    enum tls_flaw flaw = tls_path_find(x, SSL_is_server(ssl) == 1);
    X509_STORE_CTX_set_error(x, tls_flaw_code(flaw));
    return flaw == TLS_NO_FLAW;
}
