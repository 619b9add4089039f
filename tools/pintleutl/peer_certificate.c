/* peer_certificate.c - `peer-certificate`: a member's certificate from a secret that all members share.
 *
 * The CA's key is the Ed25519 key whose seed is the secret's SHA-256. So each member makes the same
 * CA by itself, and accepts the certificates that the others have issued for themselves. The
 * certificates are valid at all times: their holder can issue new ones, so an expiry would shut out
 * nobody but a member that has run for long, or whose clock is wrong.
 */
#include <openssl/sha.h>

#include "api/tls/issue.h"
#include "base/files.h"
#include "base/string_list.h"
#include "base/text.h"
#include "tools/pintleutl/utl.h"

#define SECRET_BYTES_MIN 32U
#define SECRET_BYTES_MAX 4096U
#define NO_EXPIRY_S INT64_C(253402300799) /* the end of the year 9999; RFC 5280, 4.1.2.5 */

static enum err write_files(struct arena *a, struct slice secret, const char *host,
                            struct err_ctx *ec)
{
    uint8_t seed[SHA256_DIGEST_LENGTH];
    SHA256(secret.data, secret.len, seed);
    struct tls_subject ca =
        tls_subject_of(EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, seed, sizeof(seed)),
                       NULL, "pintle peers", NULL);
    struct tls_subject member = tls_subject_of(EVP_EC_gen("P-256"), NULL, "member", STRINGS(host));
    struct tls_terms terms = {.until_s = NO_EXPIRY_S, .key_usage = "keyCertSign"};
    struct slice ca_pem = tls_issue(a, &ca, &terms, NULL);
    const struct tls_pair issuer = {.certificate = tls_pem_certificate(ca_pem), .key = ca.key};
    terms.key_usage = "digitalSignature";
    terms.extended_usage = "serverAuth,clientAuth";
    struct slice certificate = ca_pem.len > 0 ? tls_issue(a, &member, &terms, &issuer) : ca_pem;
    struct slice key = tls_pem_of_key(a, member.key);
    X509_free(issuer.certificate);
    tls_subject_deinit(&member);
    tls_subject_deinit(&ca);
    if (certificate.len == 0 || key.len == 0) {
        return err_set(ec, ERR_INVALID, "cannot make a certificate for %s", host);
    }
    /* The key and its certificate share a file, so that a running server never reads half a pair. */
    const char *pair = str_printf(a, "%s%s", str_of_slice(a, certificate), str_of_slice(a, key));
    enum err e = replace_file("peer-ca.crt", ca_pem, 0644, ec);
    return e == OK ? replace_file("peer.pem", slice_str(pair), 0600, ec) : e;
}

int peer_certificate_run(struct utl *u)
{
    struct arena *a = xarena_create(0);
    struct bytes input = {0};
    struct err_ctx ec = {{0}};
    enum err e = file_read_into("/dev/stdin", SECRET_BYTES_MAX, true, &input, &ec);
    struct slice secret = slice_str(str_trim(a, str_take_bytes(a, &input)));
    if (e == OK && secret.len < SECRET_BYTES_MIN) {
        e = err_set(&ec, ERR_INVALID, "standard input needs a random text of at least %u bytes",
                    SECRET_BYTES_MIN);
    }
    e = e == OK ? write_files(a, secret, u->flags.args[0], &ec) : e;
    arena_destroy(&a);
    return e == OK ? 0 : utl_fail(EXIT_ERROR, "%s", ec.text);
}
