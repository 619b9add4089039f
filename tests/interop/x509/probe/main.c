/* main.c - Pintle's verdicts for tests/interop/x509/run.
 *
 * It first prints OpenSSL's version. Each line of input is an arrangement, with these fields between
 * spaces: client or server, memory or file, the CA file, the chain, the hosts, and perhaps a host
 * that was dialed. The last four are in base64, and lists have commas. The answer is a line
 * with a digit for each host, a space, and "ok" or the error.
 */
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "api/tls/bundle.h"
#include "api/tls/chain.h"
#include "api/tls/context.h"
#include "api/tls/expect.h"
#include "api/tls/flaw.h"
#include "api/tls/name.h"
#include "base/text.h"

#define SECURITY_LEVEL 2 /* Debian's default */

enum field { ROLE, LOADER, BUNDLE, CHAIN, HOSTS, DIALED };

static struct slice decode(struct arena *a, const char *text)
{
    struct slice bytes;
    ASSERT(str_unbase64(a, slice_str(text), BASE64_PADDED, &bytes));
    return bytes;
}

static enum err load(struct arena *a, const char **fields, SSL_CTX **out, struct err_ctx *ec)
{
    struct slice bundle = decode(a, fields[BUNDLE]);
    struct tls_context_config config = {.server = str_eq(fields[ROLE], "client")};
    if (str_eq(fields[LOADER], "memory")) {
        ASSERT(tls_context_create(&config, out, ec) == OK);
        return tls_pem_trust(SSL_CTX_get_cert_store(*out), bundle, ec);
    }
    char *path = str_printf(a, "%s/bundle-XXXXXX", str_or(getenv("TMPDIR"), "/tmp"));
    int fd = mkstemp(path);
    ASSERT(write(fd, bundle.data, bundle.len) == (ssize_t)bundle.len);
    config.trust = true;
    config.ca_file = path;
    enum err e = tls_context_create(&config, out, ec);
    close(fd);
    unlink(path);
    return e;
}

/* Calls the verifier as a handshake does. */
static const char *verify(SSL_CTX *ctx, STACK_OF(X509) * chain, const char *dialed)
{
    SSL *ssl = SSL_new(ctx);
    X509_STORE_CTX *x = X509_STORE_CTX_new();
    ASSERT(X509_STORE_CTX_init(x, SSL_CTX_get_cert_store(ctx), sk_X509_value(chain, 0), chain) ==
           1);
    ASSERT(X509_STORE_CTX_set_ex_data(x, SSL_get_ex_data_X509_STORE_CTX_idx(), ssl) == 1);
    ASSERT(X509_STORE_CTX_set_default(x, SSL_is_server(ssl) ? "ssl_client" : "ssl_server") == 1);
    ASSERT(X509_VERIFY_PARAM_set1(X509_STORE_CTX_get0_param(x), SSL_get0_param(ssl)) == 1);
    X509_VERIFY_PARAM_set_auth_level(X509_STORE_CTX_get0_param(x), SECURITY_LEVEL);
    bool accepted =
        (dialed != NULL ? tls_expect_check(x, dialed, NULL) : tls_chain_verify(x, NULL)) == 1;
    int error = X509_STORE_CTX_get_error(x);
    ASSERT(accepted == (error == X509_V_OK));
    X509_STORE_CTX_free(x);
    SSL_free(ssl);
    return tls_refusal_text(error);
}

static void answer(struct arena *a, const char **fields)
{
    STACK_OF(X509) *chain = sk_X509_new_null();
    STRINGS_EACH (text, str_split(a, fields[CHAIN], ',')) {
        X509 *cert = tls_der_certificate(decode(a, *text));
        ASSERT(cert != NULL && sk_X509_push(chain, cert) > 0);
    }
    SSL_CTX *ctx = NULL;
    struct err_ctx ec = {{0}};
    const char *dialed = fields[DIALED] != NULL ? str_of_slice(a, decode(a, fields[DIALED])) : NULL;
    const char *verdict = load(a, fields, &ctx, &ec) == OK ? verify(ctx, chain, dialed) : ec.text;
    STRINGS_EACH (host, str_split(a, fields[HOSTS], ',')) {
        printf("%d", tls_name_matches(sk_X509_value(chain, 0), str_of_slice(a, decode(a, *host))));
    }
    printf(" %s\n", verdict);
    SSL_CTX_free(ctx);
    sk_X509_pop_free(chain, X509_free);
}

int main(void)
{
    setlinebuf(stdout);
    puts(OpenSSL_version(OPENSSL_VERSION_STRING));
    char *line = NULL;
    for (size_t size = 0; getline(&line, &size, stdin) > 0;) {
        struct arena *a = xarena_create(0);
        answer(a, str_split(a, str_trim(a, line), ' '));
        arena_destroy(&a);
    }
    free(line);
    return 0;
}
