/* self_signed.c - see self_signed.h. */
#include "tools/pintle/self_signed.h"

#include <stdlib.h>
#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/tls/issue.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/url.h"
#include "base/url_socket.h"
#include "tools/pintle/urls.h"

#define YEAR_S (INT64_C(365) * 86400)

/* A file that cannot be examined may be in use, so it is not replaced. Loading it reports the error. */
static bool has_content(const char *path)
{
    struct stat status;
    return stat(path, &status) == 0 ? status.st_size > 0 : errno != ENOENT && errno != ENOTDIR;
}

static enum err make(struct arena *a, const char *cert_file, const char *key_file,
                     const struct self_signed *s, struct err_ctx *ec)
{
    size_t n = urls_count((const char *const *)s->hosts);
    const char **hosts = xarena_calloc(a, n + 1, sizeof(*hosts));
    for (size_t i = 0; i < n; i++) {
        /* Clients take the last part of a socket's path for the host. */
        const char *url = s->hosts[i];
        char *host = url_host_copy(url_is_socket(url) ? strrchr(url, '/') + 1 : url, NULL);
        hosts[i] = str_copy(a, host);
        free(host);
    }
    int64_t now_s = (int64_t)(clock_wall_ns(clock_real()) / 1000000000u);
    const struct tls_terms terms = {.from_s = now_s,
                                    .until_s = now_s + s->years * YEAR_S,
                                    .key_usage = "digitalSignature,keyEncipherment,keyCertSign",
                                    .extended_usage = "serverAuth,clientAuth",
                                    .digest = EVP_sha512()};
    struct tls_subject subject = tls_subject_of(EVP_EC_gen("P-521"), "etcd", NULL, hosts);
    struct slice cert = tls_issue(a, &subject, &terms, NULL);
    struct slice key = tls_pem_of_key(a, subject.key);
    tls_subject_deinit(&subject);
    if (cert.len == 0 || key.len == 0) {
        return err_set(ec, ERR_IO, "cannot make the certificate %s", cert_file);
    }
    (void)unlink(cert_file); /* a crash must not leave the new key beside an old certificate */
    enum err e = replace_file(key_file, key, 0600, ec);
    return e != OK ? e : replace_file(cert_file, cert, 0644, ec);
}

enum err self_signed_make(const char *dir, const struct self_signed *s, bool *made, struct err_ctx *ec)
{
    struct arena *a = xarena_create(4096);
    const char *cert_file = str_printf(a, "%s/cert.pem", dir);
    const char *key_file = str_printf(a, "%s/key.pem", dir);
    *made = !has_content(cert_file) || !has_content(key_file);
    enum err e = *made ? make(a, cert_file, key_file, s, ec) : OK;
    arena_destroy(&a);
    return e;
}
