/* fuzz_tls_hello.c - a client's first TLS records at a server that is not ready.
 *
 * The server reads the ALPN names before OpenSSL has checked them.
 */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "api/http/tls_internal.h"
#include "base/assert.h"
#include "tests/api/http/tls_certs.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct tls *create_server(void)
{
    static char cert[64], key[64];
    char dir[] = "/tmp/pintle-hello-XXXXXX";
    ASSERT(mkdtemp(dir) != NULL);
    (void)snprintf(cert, sizeof(cert), "%s/server.pem", dir);
    (void)snprintf(key, sizeof(key), "%s/server.key", dir);
    struct authority root = certs_authority("root", NULL);
    certs_make(dir, "server", &(struct cert_spec){.name = "server"}, &root, NULL);
    certs_authority_free(&root);
    struct tls *server = NULL;
    const struct tls_config config = {.cert_file = cert, .key_file = key};
    ASSERT(tls_create(&config, &server, NULL) == OK);
    ASSERT(unlink(cert) == 0 && unlink(key) == 0 && rmdir(dir) == 0);
    return server;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct tls *server;
    static uint8_t plain[TLS_RECORD_BYTES];
    server = server != NULL ? server : create_server();
    struct tls_session *session = tls_session_open(server, true, true);
    struct slice in = slice_of(data, size);
    struct bytes out = {0};
    size_t n = 0;
    tls_session_hold_h2(session, true);
    if (tls_session_read(session, &in, plain, sizeof(plain), &n, &out) == TLS_HELD) {
        ASSERT(tls_session_read(session, &in, plain, sizeof(plain), &n, &out) == TLS_HELD);
        tls_session_hold_h2(session, false);
        ASSERT(tls_session_read(session, &in, plain, sizeof(plain), &n, &out) != TLS_HELD);
    }
    bytes_deinit(&out);
    tls_session_close(&session);
    return 0;
}
