/* bare.c - full records are sealed into one buffer, which goes to the socket in large writes. */
#include "bench/kube/bare.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/socket.h>

#include "api/http/sock.h"
#include "api/tls/context.h"
#include "base/assert.h"

#define RECORD_BYTES 16384
#define WRITE_BYTES (256 << 10)
#define REQUEST_START "GET /"

struct answer {
    SSL *ssl;
    size_t bytes;
    bool held;
};

static bool send_head(struct answer *answer)
{
    char text[RECORD_BYTES] = "";
    if (SSL_accept(answer->ssl) != 1 || SSL_read(answer->ssl, text, sizeof(text) - 1) <= 0) {
        return false;
    }
    char *end = NULL;
    answer->bytes = strtoul(text + strlen(REQUEST_START), &end, 10);
    answer->held = *end == '?';
    int len = snprintf(text, sizeof(text), "HTTP/1.1 200 OK\r\nContent-Length: %zu\r\n\r\n",
                       answer->bytes);
    return SSL_write(answer->ssl, text, len) == len;
}

/* `buffer` leads to a socket BIO. */
static bool send_body(const struct answer *answer, BIO *buffer)
{
    static const char zeros[RECORD_BYTES];
    ASSERT(BIO_set_fd(BIO_next(buffer), SSL_get_rfd(answer->ssl), BIO_NOCLOSE) == 1);
    ASSERT(BIO_up_ref(buffer) == 1);
    SSL_set0_wbio(answer->ssl, buffer);
    for (size_t sent = 0; sent < answer->bytes; sent += sizeof(zeros)) {
        if (SSL_write(answer->ssl, zeros, (int)MIN(answer->bytes - sent, sizeof(zeros))) <= 0) {
            return false;
        }
    }
    return BIO_flush(buffer) == 1;
}

static void serve(int listener, SSL_CTX *context, BIO *buffer)
{
    struct bytes list = {0}; /* of struct answer */
    size_t n_sent = 0;
    for (bool ok = true; ok;) {
        int fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
        sock_tune_tcp(fd);
        struct answer answer = {.ssl = SSL_new(context)};
        ok = fd >= 0 && SSL_set_fd(answer.ssl, fd) == 1 && send_head(&answer);
        bytes_add(&list, &answer, sizeof(answer));
        const struct answer *answers = (const void *)list.data;
        while (ok && !answer.held && n_sent < list.len / sizeof(answer)) {
            ok = send_body(&answers[n_sent++], buffer);
        }
    }
    const struct answer *answers = (const void *)list.data;
    for (size_t i = 0; i < list.len / sizeof(*answers); i++) {
        SSL_free(answers[i].ssl);
    }
    bytes_deinit(&list);
}

enum err bare_run(int listener, const char *cert_file, const char *key_file, struct err_ctx *ec)
{
    struct tls_context_config config = {
        .server = true, .cert_file = cert_file, .key_file = key_file};
    SSL_CTX *context = NULL;
    enum err e = tls_context_create(&config, &context, ec);
    if (e != OK) {
        return e;
    }
    BIO *buffer = BIO_push(BIO_new(BIO_f_buffer()), BIO_new(BIO_s_socket()));
    ASSERT(BIO_set_write_buffer_size(buffer, WRITE_BYTES) == 1);
    serve(listener, context, buffer);
    BIO_free_all(buffer);
    SSL_CTX_free(context);
    return err_set(ec, ERR_IO, "a connection failed, or there is no listening socket");
}
