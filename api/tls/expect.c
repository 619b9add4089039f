/* expect.c - see expect.h. */
#include "api/tls/expect.h"

#include <openssl/err.h>
#include <stdlib.h>

#include "api/tls/chain.h"
#include "api/tls/name.h"
#include "base/ip.h"
#include "base/mem.h"
#include "base/text.h"

static bool is_address(const char *host)
{
    return host[0] == '[' || ip_parse(slice_str(host), &(struct ip){0});
}

int tls_expect_check(X509_STORE_CTX *x, const char *host, void *revoked)
{
    if (tls_chain_verify(x, revoked) != 1) {
        return 0;
    }
    host = str_or(host, "");
    if (!tls_name_matches(X509_STORE_CTX_get0_cert(x), host)) {
        X509_STORE_CTX_set_error(x, is_address(host) ? X509_V_ERR_IP_ADDRESS_MISMATCH
                                                     : X509_V_ERR_HOSTNAME_MISMATCH);
        return 0;
    }
    return 1;
}

void tls_expect_host(SSL *ssl, const char *host)
{
    ASSERT(SSL_set_app_data(ssl, (void *)(uintptr_t)host) == 1);
    /* RFC 6066 allows neither an IP address nor a final dot in SNI. */
    struct slice name = tls_name_without_final_dot(slice_str(host));
    if (host[0] != '[' && !ip_parse(name, &(struct ip){0})) {
        char *hint = xstrndup(host, name.len);
        (void)SSL_set_tlsext_host_name(ssl, hint); /* an empty or overlong name is not sent */
        ERR_clear_error();
        free(hint);
    }
}

int tls_expect_verify(X509_STORE_CTX *x, void *revoked)
{
    const SSL *ssl = X509_STORE_CTX_get_ex_data(x, SSL_get_ex_data_X509_STORE_CTX_idx());
    return tls_expect_check(x, SSL_get_app_data(ssl), revoked);
}
