/* What the trial of a member's TLS files finds, and what it calls fatal. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <glob.h>
#include <openssl/rsa.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/string_list.h"
#include "tests/api/http/tls_certs.h"
#include "tools/pintle/tls_trial.h"

#define HTTPS " --listen-client-urls=https://127.0.0.1:1 --advertise-client-urls=https://m1.store:1"
#define PEER_HTTPS                                                                                 \
    " --listen-peer-urls=https://127.0.0.1:2 --initial-advertise-peer-urls=https://m1.store:2"
#define CLIENT(stem) HTTPS " --cert-file=" stem ".pem --key-file=" stem ".key"
#define PEER(stem, ca)                                                                             \
    PEER_HTTPS " --peer-cert-file=" stem ".pem --peer-key-file=" stem                              \
               ".key --peer-trusted-ca-file=" ca
#define CLUSTER " --initial-cluster=default=https://m1.store:2,m2=https://m2.store:2"
#define RSA_ONLY " --tls-max-version=TLS1.2 --cipher-suites=TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"

static const char *const sound[] = {
    "",
    CLIENT("good") PEER("good", "ca.pem") CLUSTER,
    CLIENT("good") PEER("good", "ca.pem") " --tls-max-version=TLS1.2",
    CLIENT("server") " --trusted-ca-file=other.pem --client-cert-allowed-hostname=app",
    CLIENT("modern") " --trusted-ca-file=sha1.pem" PEER("modern", "sha1.pem"),
    CLIENT("joined") PEER("joined", "sha1.pem"),
    PEER("server", "ca.pem") " --peer-client-cert-file=good.pem --peer-client-key-file=good.key",
    PEER("good", "ca.pem") " --peer-cert-allowed-hostname=m2.store",
    PEER("good", "ca.pem") " --peer-crl-file=first.crl", /* which lists the root's serial number */
    HTTPS PEER_HTTPS " --auto-tls --peer-auto-tls",
    " --cert-file=missing --key-file=missing",
};

static const struct {
    const char *flags;
    enum tls_finding_kind kind;
    bool is_fatal;
    const char *cause;
} faulty[] = {
    {HTTPS, TLS_FINDING_UNUSABLE, true, "must be provided"},
    {CLIENT("missing"), TLS_FINDING_UNUSABLE, true, "missing.pem"},
    {CLIENT("good") " --key-file=server.key", TLS_FINDING_UNUSABLE, true, "does not match"},
    {HTTPS " --auto-tls --trusted-ca-file=missing", TLS_FINDING_UNUSABLE, true, "missing"},
    {" --peer-trusted-ca-file=missing", TLS_FINDING_UNUSABLE, false, "missing"},
    {PEER("good", "ca.pem") CLUSTER " --peer-client-cert-file=missing --peer-client-key-file=x",
     TLS_FINDING_UNUSABLE, true, "missing"},
    {CLIENT("good") RSA_ONLY, TLS_FINDING_NO_HANDSHAKE, true, "no cipher suite"},
    {PEER("good", "ca.pem") RSA_ONLY, TLS_FINDING_NO_HANDSHAKE, false, "peer port"},
    {PEER("good", "ca.pem") RSA_ONLY CLUSTER, TLS_FINDING_NO_HANDSHAKE, true, "peer port"},
    {CLIENT("good") " --trusted-ca-file=small.pem", TLS_FINDING_WEAK_CA, true, "1 of the 1"},
    {CLIENT("good") " --trusted-ca-file=mixed.pem", TLS_FINDING_WEAK_CA, false, "1 of the 2"},
    {HTTPS " --auto-tls --trusted-ca-file=ca.pem", TLS_FINDING_AUTO_TLS, false,
     "--trusted-ca-file"},
    {PEER_HTTPS CLUSTER " --peer-auto-tls --peer-client-cert-auth", TLS_FINDING_AUTO_TLS, true,
     "-auth"},
    {CLIENT("expired"), TLS_FINDING_DATES, false, "has expired"},
    {CLIENT("good") " --advertise-client-urls=https://a.b:1", TLS_FINDING_NAME, false, "a.b"},
    {PEER("good", "other.pem") CLUSTER, TLS_FINDING_PEERS_REFUSE, false, "issuer"},
    {PEER("server", "ca.pem"), TLS_FINDING_PEERS_REFUSE, false, "key usage"},
    {PEER("good", "ca.pem") " --peer-crl-file=good.crl", TLS_FINDING_PEERS_REFUSE, false,
     "revoked"},
    {PEER("good", "ca.pem") " --peer-cert-allowed-cn=x", TLS_FINDING_PEERS_REFUSE, false,
     "rejected"},
};

static int set_up(void **state)
{
    char dir[] = "/tmp/pintle-tls-trial-XXXXXX";
    assert_non_null(mkdtemp(dir));
    assert_int_equal(chdir(dir), 0);
    *state = xarena_create(4096);
    struct authority ca = certs_authority("ca", NULL), other = certs_authority("other", NULL);
    struct authority sha1 =
        certs_signed_authority(&(struct cert_spec){.name = "sha1", .ca = true, .weak = true}, &ca);
    certs_write_authority(".", "ca", &ca, NULL);
    certs_write_authority(".", "other", &other, NULL);
    certs_write_authority(".", "sha1", &sha1, NULL);
    struct cert_spec spec = {.name = "member", .sans = "DNS:*.store", .serial = 7};
    certs_make(".", "good", &spec, &ca, NULL);
    certs_make(".", "modern", &spec, &sha1, NULL);
    certs_make(".", "joined", &spec, &sha1, sha1.cert);
    spec.usage = "serverAuth";
    certs_make(".", "server", &spec, &ca, NULL);
    spec.from_days = spec.to_days = -1;
    certs_make(".", "expired", &spec, &ca, NULL);
    certs_revoke(".", "good.crl", &ca, (const long[]){7, 0}, 1, true);
    certs_revoke(".", "first.crl", &ca, (const long[]){1, 0}, 1, true);
    EVP_PKEY *small = EVP_RSA_gen(512);
    assert_true(X509_set_pubkey(other.cert, small) && X509_sign(other.cert, small, EVP_sha256()));
    certs_write_authority(".", "small", &other, NULL);
    certs_write_authority(".", "mixed", &other, &ca);
    EVP_PKEY_free(small);
    certs_authority_free(&ca);
    certs_authority_free(&other);
    certs_authority_free(&sha1);
    return 0;
}

static int tear_down(void **state)
{
    struct arena *a = *state;
    arena_destroy(&a);
    char dir[PATH_MAX];
    glob_t files;
    assert_non_null(getcwd(dir, sizeof(dir)));
    assert_non_null(strstr(dir, "/pintle-tls-trial-"));
    assert_int_equal(glob("*", 0, NULL, &files), 0);
    for (size_t i = 0; i < files.gl_pathc; i++) {
        assert_int_equal(unlink(files.gl_pathv[i]), 0);
    }
    globfree(&files);
    return rmdir(dir);
}

static struct tls_findings trial(struct arena *a, const char *flags)
{
    const char **words =
        str_split(a, str_printf(a, "pintle --log-level=error --data-dir=data%s", flags), ' ');
    struct config config = {0};
    struct tls_findings findings;
    assert_int_equal(config_load(&config, (int)string_list_count(words), (char **)words,
                                 (char *[]){NULL}, false),
                     -1);
    tls_trial_run(&config, a, &findings);
    config_deinit(&config);
    assert_int_equal(access("data", F_OK), -1);
    return findings;
}

static void sound_files_have_no_finding(void **state)
{
    for (size_t i = 0; i < ARRAY_LEN(sound); i++) {
        struct tls_findings found = trial(*state, sound[i]);
        if (found.n > 0) {
            fail_msg("%s: %s", sound[i], found.at[0].cause);
        }
    }
}

static void each_fault_has_one_finding(void **state)
{
    for (size_t i = 0; i < ARRAY_LEN(faulty); i++) {
        struct tls_findings found = trial(*state, faulty[i].flags);
        const struct tls_finding *first = &found.at[0];
        if (found.n != 1 || first->kind != faulty[i].kind ||
            first->is_fatal != faulty[i].is_fatal ||
            strstr(first->cause, faulty[i].cause) == NULL) {
            fail_msg("%s: %zu: %s", faulty[i].flags, found.n, found.n > 0 ? first->cause : "");
        }
    }
}

static void each_port_is_reported_with_its_files(void **state)
{
    struct tls_findings found = trial(*state, CLIENT("a") PEER("b", "c"));
    assert_int_equal(found.n, 2);
    assert_string_equal(found.at[0].files, "--cert-file=a.pem --key-file=a.key");
    assert_string_equal(found.at[1].files,
                        "--peer-cert-file=b.pem --peer-key-file=b.key --peer-trusted-ca-file=c");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(sound_files_have_no_finding),
        cmocka_unit_test(each_fault_has_one_finding),
        cmocka_unit_test(each_port_is_reported_with_its_files),
    };
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
