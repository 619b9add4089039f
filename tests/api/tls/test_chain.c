/* test_chain.c - the verifier's rules and bounds. tests/interop/x509 compares it with Go. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <openssl/x509v3.h>

#include "api/tls/chain.h"
#include "api/tls/expect.h"
#include "api/tls/path.h"
#include "api/tls/pem.h"
#include "base/text.h"

#define DAY_S 86400L
#define CA "basicConstraints=CA:TRUE "
#define POLICY "certificatePolicies=DER:3006300406022a03 "

enum { ROOT, MIDDLE, LEAF, STRANGER, N_KEYS };

static struct {
    struct arena *arena;
    EVP_PKEY *keys[N_KEYS];
    STACK_OF(X509) * made, *presented;
    X509_STORE *store;
    X509_VERIFY_PARAM *parameters;
    SSL_CTX *ctx;
    const char *host; /* expected by tls_expect_check; NULL: only the chain is verified */
} t;

static int set_up(void **state)
{
    (void)state;
    t.arena = xarena_create(0);
    for (int i = 0; i < N_KEYS; i++) {
        t.keys[i] = EVP_EC_gen("P-256");
    }
    t.host = NULL;
    t.made = sk_X509_new_null();
    t.presented = sk_X509_new_null();
    t.store = X509_STORE_new();
    t.parameters = X509_VERIFY_PARAM_new();
    X509_VERIFY_PARAM_set_auth_level(t.parameters, 2);
    t.ctx = SSL_CTX_new(TLS_server_method());
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    SSL_CTX_free(t.ctx);
    X509_VERIFY_PARAM_free(t.parameters);
    X509_STORE_free(t.store);
    sk_X509_free(t.presented);
    sk_X509_pop_free(t.made, X509_free);
    for (int i = 0; i < N_KEYS; i++) {
        EVP_PKEY_free(t.keys[i]);
    }
    arena_destroy(&t.arena);
    return 0;
}

static void set_name(X509_NAME *name, const char *common)
{
    assert_true(
        X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_ASC, (const uint8_t *)common, -1, -1, 0));
}

/* Each word of `traits` is an extension as in openssl.cnf, or one of the words below. */
static X509 *issue(const char *subject, int key, const char *issuer, int signer, const char *traits)
{
    const char *const *words = str_split(t.arena, traits, ' ');
    X509 *cert = X509_new();
    int serial = sk_X509_push(t.made, cert);
    X509_set_version(cert, X509_VERSION_3);
    ASN1_INTEGER_set(X509_get_serialNumber(cert), str_in("negative", words) ? -serial : serial);
    set_name(X509_get_subject_name(cert), subject);
    set_name(X509_get_issuer_name(cert), issuer);
    X509_gmtime_adj(X509_getm_notBefore(cert), str_in("early", words) ? DAY_S : -2 * DAY_S);
    X509_gmtime_adj(X509_getm_notAfter(cert), str_in("expired", words) ? -DAY_S : 2 * DAY_S);
    X509_set_pubkey(cert, t.keys[key]);
    STRINGS_EACH (word, words) {
        if (strchr(*word, '=') != NULL) {
            const char **pair = str_split(t.arena, *word, '=');
            X509_EXTENSION *extension = X509V3_EXT_nconf(NULL, NULL, pair[0], pair[1]);
            assert_true(extension != NULL && X509_add_ext(cert, extension, -1));
            X509_EXTENSION_free(extension);
        }
    }
    assert_true(X509_sign(cert, t.keys[str_in("forged", words) ? STRANGER : signer],
                          str_in("sha1", words) ? EVP_sha1() : EVP_sha256()));
    return cert;
}

static X509 *trust(X509 *cert)
{
    assert_true(X509_STORE_add_cert(t.store, cert));
    return cert;
}

/* The leaf names a serial number that its issuer lacks, as after a renewal. */
static X509 *renewed_chain(const char *root, const char *middle, const char *leaf)
{
    trust(issue("root", ROOT, "root", ROOT, root));
    sk_X509_push(t.presented, issue("middle", MIDDLE, "root", ROOT, middle));
    return issue("leaf", LEAF, "middle", MIDDLE,
                 str_printf(t.arena, "authorityKeyIdentifier=DER:3003820100 %s", leaf));
}

static int verify(X509 *client)
{
    SSL *ssl = SSL_new(t.ctx);
    X509_STORE_CTX *x = X509_STORE_CTX_new();
    assert_true(X509_STORE_CTX_init(x, t.store, client, t.presented));
    assert_true(X509_STORE_CTX_set_ex_data(x, SSL_get_ex_data_X509_STORE_CTX_idx(), ssl));
    assert_true(X509_STORE_CTX_set_default(x, "ssl_client"));
    assert_true(X509_VERIFY_PARAM_set1(X509_STORE_CTX_get0_param(x), t.parameters));
    int accepted = t.host != NULL ? tls_expect_check(x, t.host, NULL) : tls_chain_verify(x, NULL);
    int error = X509_STORE_CTX_get_error(x);
    assert_int_equal(accepted, error == X509_V_OK);
    X509_STORE_CTX_free(x);
    SSL_free(ssl);
    return error;
}

static const struct {
    const char *root, *middle, *leaf;
    enum tls_flaw flaw;
} rows[] = {
    {CA, CA, "", TLS_NO_FLAW},
    {CA "sha1 forged", CA, "", TLS_NO_FLAW},
    {CA, CA "sha1", "", TLS_FLAW_ALGORITHM},
    {CA, CA, "forged", TLS_FLAW_NO_ISSUER},
    {CA, CA "forged", "", TLS_FLAW_NO_ISSUER},
    {CA, CA, "expired", TLS_FLAW_EXPIRED},
    {CA "expired", CA, "", TLS_FLAW_EXPIRED},
    {CA, CA "early", "", TLS_FLAW_NOT_YET_VALID},
    {CA, "basicConstraints=CA:FALSE", "", TLS_FLAW_NOT_A_CA},
    {CA, CA "keyUsage=digitalSignature", "", TLS_FLAW_NOT_A_CA},
    {"keyUsage=keyCertSign", CA, "", TLS_FLAW_NOT_A_CA},
    {"basicConstraints=CA:TRUE,pathlen:1", CA, "", TLS_NO_FLAW},
    {"basicConstraints=CA:TRUE,pathlen:0", CA, "", TLS_FLAW_PATH_LENGTH},
    {CA, CA "extendedKeyUsage=anyExtendedKeyUsage", "extendedKeyUsage=clientAuth", TLS_NO_FLAW},
    {CA, CA, "extendedKeyUsage=serverAuth", TLS_FLAW_USAGE},
    {CA "extendedKeyUsage=serverAuth", CA, "", TLS_FLAW_USAGE},
    {CA, CA "1.2.3=critical,DER:0500", "", TLS_FLAW_CRITICAL},
    {CA, CA, "1.2.3=DER:0500 1.2.3=DER:0500", TLS_FLAW_MALFORMED},
    {CA, "basicConstraints=DER:30030101ff", "", TLS_NO_FLAW},
    {CA, "basicConstraints=DER:3003010101", "", TLS_FLAW_MALFORMED},
    {CA, "basicConstraints=DER:3004018101ff", "", TLS_FLAW_MALFORMED},
    {CA, "basicConstraints=DER:30800101ff0000", "", TLS_FLAW_MALFORMED},
    {CA, CA "1.2.3=DER:3004018101ff", "", TLS_NO_FLAW},
    {CA, CA, "subjectAltName=DER:3005a203040161", TLS_FLAW_MALFORMED},
    {CA "nameConstraints=DER:3007a1053003820161", CA, "", TLS_NO_FLAW},
    {CA "nameConstraints=DER:3007a10530038201610500", CA, "", TLS_FLAW_MALFORMED},
    {CA, CA, "2.25.2147483647=DER:0500", TLS_NO_FLAW},
    {CA, CA, "2.25.2147483648=DER:0500", TLS_FLAW_MALFORMED},
    {CA, CA, "extendedKeyUsage=clientAuth,2.25.2147483648", TLS_FLAW_MALFORMED},
    {CA, CA "negative", "", TLS_FLAW_MALFORMED},
    {CA, CA POLICY "policyConstraints=requireExplicitPolicy:0", POLICY, TLS_NO_FLAW},
    {CA, CA POLICY "policyConstraints=requireExplicitPolicy:0", "", TLS_FLAW_POLICY},
    {CA, CA "policyConstraints=requireExplicitPolicy:0", "", TLS_FLAW_POLICY},
    {CA "nameConstraints=permitted;DNS:store", CA, "subjectAltName=DNS:m1.store", TLS_NO_FLAW},
    {CA "nameConstraints=permitted;DNS:store", CA, "subjectAltName=DNS:restore",
     TLS_FLAW_NAME_CONSTRAINT},
    {CA, CA "nameConstraints=excluded;DNS:m1.store", "subjectAltName=DNS:*.store",
     TLS_FLAW_NAME_CONSTRAINT},
    {CA, CA "nameConstraints=excluded;IP:10.0.0.0/255.0.0.0", "subjectAltName=IP:::ffff:10.0.0.1",
     TLS_FLAW_NAME_CONSTRAINT},
};

static void a_renewed_ca_is_found_and_every_check_applies(void **state)
{
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        int error = verify(renewed_chain(rows[i].root, rows[i].middle, rows[i].leaf));
        if (error != tls_flaw_code(rows[i].flaw)) {
            fail_msg("%s / %s / %s: %s", rows[i].root, rows[i].middle, rows[i].leaf,
                     X509_verify_cert_error_string(error));
        }
        tear_down(state);
        set_up(state);
    }
}

static void the_parameters_apply(void **state)
{
    (void)state;
    X509 *leaf = renewed_chain(CA, CA, "");
    assert_int_equal(verify(leaf), X509_V_OK);
    X509_VERIFY_PARAM_set_auth_level(t.parameters, 4);
    assert_int_equal(verify(leaf), X509_V_ERR_EE_KEY_TOO_SMALL);
    X509_VERIFY_PARAM_set_auth_level(t.parameters, 2);
    X509_VERIFY_PARAM_set_time(t.parameters, DAY_S);
    assert_int_equal(verify(leaf), X509_V_ERR_CERT_NOT_YET_VALID);
}

static void a_presented_copy_does_not_evade_a_rejection(void **state)
{
    (void)state;
    X509 *leaf = renewed_chain(CA, CA, "");
    X509_add1_reject_object(trust(issue("middle", MIDDLE, "root", ROOT, CA)),
                            OBJ_nid2obj(NID_client_auth));
    assert_int_equal(verify(leaf), X509_V_ERR_CERT_REJECTED);
}

static void candidates_are_bounded(void **state)
{
    (void)state;
    X509 *leaf = renewed_chain(CA, CA, "");
    for (int n = 2; n < TLS_CANDIDATES_MAX; n++) {
        trust(issue("middle", STRANGER, "middle", STRANGER, CA));
    }
    assert_int_equal(verify(leaf), X509_V_OK);
    trust(issue("middle", STRANGER, "middle", STRANGER, CA));
    assert_int_equal(verify(leaf), X509_V_ERR_CERT_CHAIN_TOO_LONG);
}

static void a_key_identifier_finds_one_ca_among_many(void **state)
{
    (void)state;
    for (int i = 0; i <= 2 * TLS_CANDIDATES_MAX; i++) {
        int key = i == TLS_CANDIDATES_MAX ? ROOT : STRANGER;
        trust(issue("root", key, "root", key, key == ROOT ? CA "subjectKeyIdentifier=07" : CA));
    }
    assert_int_equal(
        verify(issue("leaf", LEAF, "root", ROOT, "authorityKeyIdentifier=DER:3003800107")),
        X509_V_OK);
}

static void comparisons_of_names_are_bounded(void **state)
{
    (void)state;
    struct bytes root = {0};
    struct bytes leaf = {0};
    for (int i = 0; i < 1100; i++) {
        bytes_printf(&root, "%sexcluded;DNS:a%d", i == 0 ? CA "nameConstraints=" : ",", i);
        bytes_printf(&leaf, "%sDNS:b%d", i == 0 ? "subjectAltName=" : ",", i);
    }
    X509 *cert = renewed_chain(str_take_bytes(t.arena, &root), CA, str_take_bytes(t.arena, &leaf));
    assert_int_equal(verify(cert), X509_V_ERR_PERMITTED_VIOLATION);
}

static void a_refusal_names_its_flaw(void **state)
{
    (void)state;
    trust(issue("root", ROOT, "root", ROOT, "keyUsage=keyCertSign"));
    assert_string_equal(tls_refusal_text(verify(issue("leaf", LEAF, "root", ROOT, ""))),
                        "an issuer lacks CA:TRUE or keyCertSign");
    for (enum tls_flaw flaw = TLS_NO_FLAW; flaw <= TLS_FLAW_POLICY; flaw++) {
        for (enum tls_flaw other = TLS_NO_FLAW; other < flaw; other++) {
            assert_int_not_equal(tls_flaw_code(flaw), tls_flaw_code(other));
        }
    }
}

static void a_short_wildcard_does_not_evade_an_exclusion(void **state)
{
    (void)state;
    trust(issue("root", ROOT, "root", ROOT, CA "nameConstraints=excluded;DNS:m1.store"));
    X509 *leaf = issue("leaf", LEAF, "root", ROOT, "subjectAltName=DNS:*.store,DNS:m2.store");
    t.host = "m1.store";
    assert_int_equal(verify(leaf), X509_V_ERR_PERMITTED_VIOLATION);
    leaf = issue("leaf", LEAF, "root", ROOT, "subjectAltName=DNS:m2.store");
    assert_int_equal(verify(leaf), X509_V_ERR_HOSTNAME_MISMATCH);
    t.host = "m2.store.";
    assert_int_equal(verify(leaf), X509_V_OK);
}

static void a_leaf_with_its_issuers_name_needs_a_required_policy(void **state)
{
    (void)state;
    (void)renewed_chain(CA, CA POLICY "policyConstraints=requireExplicitPolicy:1", "");
    assert_int_equal(verify(issue("middle", LEAF, "middle", MIDDLE, POLICY)), X509_V_OK);
    assert_int_not_equal(verify(issue("middle", LEAF, "middle", MIDDLE, "")), X509_V_OK);
}

static void a_ca_is_self_issued_only_with_the_same_bytes(void **state)
{
    (void)state;
    (void)renewed_chain(CA, CA POLICY "policyConstraints=requireExplicitPolicy:2", "");
    const char *renewed = "authorityKeyIdentifier=DER:3003820100";
    sk_X509_push(t.presented, issue("middle", STRANGER, "middle", MIDDLE, CA));
    sk_X509_push(t.presented, issue("MIDDLE", STRANGER, "middle", MIDDLE, CA));
    assert_int_equal(verify(issue("leaf", LEAF, "middle", STRANGER, renewed)), X509_V_OK);
    assert_int_not_equal(verify(issue("leaf", LEAF, "MIDDLE", STRANGER, renewed)), X509_V_OK);
}

static void comparisons_of_policies_are_bounded(void **state)
{
    (void)state;
    enum { N = 1100, BYTES_EACH = 7 };
    struct bytes list = {0};
    bytes_printf(&list, CA "certificatePolicies=DER:3082%04x", N * BYTES_EACH);
    for (unsigned i = 0; i < N; i++) {
        bytes_printf(&list, "300506032a%02x%02x", i / 100, i % 100);
    }
    const char *many = str_take_bytes(t.arena, &list);
    assert_int_equal(verify(renewed_chain(CA, many, many)), X509_V_ERR_NO_EXPLICIT_POLICY);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
        TEST(a_renewed_ca_is_found_and_every_check_applies),
        TEST(the_parameters_apply),
        TEST(a_presented_copy_does_not_evade_a_rejection),
        TEST(candidates_are_bounded),
        TEST(a_key_identifier_finds_one_ca_among_many),
        TEST(comparisons_of_names_are_bounded),
        TEST(a_refusal_names_its_flaw),
        TEST(a_short_wildcard_does_not_evade_an_exclusion),
        TEST(a_ca_is_self_issued_only_with_the_same_bytes),
        TEST(comparisons_of_policies_are_bounded),
        TEST(a_leaf_with_its_issuers_name_needs_a_required_policy),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
