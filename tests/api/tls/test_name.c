/* Host names by Go's rules, and by the laxer ones that remain from release 0.5. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <openssl/x509v3.h>

#include "api/tls/name.h"
#include "api/tls/old_name.h"
#include "base/text.h"
#include "tests/api/http/tls_certs.h"

/* Who accepts a name: everybody, or only some of the old rules. */
enum {
    NOBODY = 0,
    CLIENT = 1 << TLS_OLD_CLIENT,
    ALLOWED = 1 << TLS_OLD_ALLOWED,
    LIBCURL = 1 << TLS_OLD_LIBCURL,
    GO = 8,
};

static const struct {
    const char *common_name, *sans, *host;
    int accepted_by;
} rows[] = {
    {NULL, "DNS:x,DNS:M1.store", "m1.STORE", GO},
    {NULL, "DNS:m1.store", "m1.store.", GO},
    {NULL, "DNS:m1.store", "m1.store..", NOBODY},
    {NULL, "DNS:m1.store", "m2.store", NOBODY},
    {NULL, "DNS:m1.store", "", NOBODY},
    {NULL, "DNS:*.store", "m1.store", GO},
    {NULL, "DNS:*.my_store", "_m-1.my_store.", GO},
    {NULL, "DNS:*.store", "*.store", GO},
    {NULL, "DNS:*.store", "store", NOBODY},
    {NULL, "DNS:*.store", "a.m1.store", NOBODY},
    {NULL, "DNS:*.store", "-m.store", NOBODY},
    {NULL, "DNS:*.store.", "m1.store", NOBODY},
    {NULL, "DNS:*", "store", NOBODY},
    {NULL, "DNS:*.*.test", "a.b.test", NOBODY},
    {NULL, "DNS:a.*.test", "a.b.test", NOBODY},
    {NULL, "DNS:socket:2379", "Socket:2379", GO},
    {NULL, "DNS:m1.store.", "m1.store.", GO},
    {NULL, "email:m1.store,URI:m1.store", "m1.store", NOBODY},
    {NULL, "IP:10.0.0.1", "[10.0.0.1]", GO},
    {NULL, "IP:10.0.0.1", "::ffff:10.0.0.1", GO},
    {NULL, "IP:::ffff:10.0.0.1", "10.0.0.1", GO},
    {NULL, "IP:::1", "[0::1]", GO},
    {NULL, "IP:10.0.0.1", "10.0.0.2", NOBODY},
    {NULL, "IP:10.0.0.1", "010.0.0.1", NOBODY},
    {NULL, "DNS:10.0.0.1,DNS:*.0.0.1", "10.0.0.1", NOBODY},
    {NULL, "DNS:a.m1.store", ".store", CLIENT | ALLOWED},
    {NULL, "DNS:m*.store.test", "m1.store.test", ALLOWED},
    {NULL, "DNS:*.store.test", "-m.store.test", CLIENT | ALLOWED | LIBCURL},
    {NULL, "DNS:m1.store.", "m1.store", LIBCURL},
    {"m1.store", NULL, "m1.store", LIBCURL},
    {"m1.store", "email:a@b.test", "m1.store", LIBCURL},
    {"10.0.0.1", NULL, "10.0.0.1", LIBCURL},
    {"*.store.test", NULL, "m1.store.test", LIBCURL},
    {"*.store", NULL, "m1.store", NOBODY},
    {"*.0.0.1", NULL, "10.0.0.1", NOBODY},
    {"m1.store", "DNS:other", "m1.store", NOBODY},
    {"m1.store", "IP:10.0.0.1", "m1.store", NOBODY},
    {NULL, "DER:30058203610062", "a", NOBODY}, /* the DNS name "a\0b" */
    {NULL, "DER:30028200", "", NOBODY},        /* an empty DNS name */
};

static int accepted_by(X509 *leaf, const char *host)
{
    int rules = NOBODY;
    for (enum tls_old_rule rule = 0; rule <= TLS_OLD_LIBCURL; rule++) {
        rules |= tls_old_name_matches(leaf, host, rule) << rule;
    }
    return tls_name_matches(leaf, host) ? GO : rules;
}

static void each_name_is_accepted_by_exactly_its_rules(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct cert_spec spec = {.name = rows[i].common_name, .sans = rows[i].sans};
        struct authority leaf = certs_odd_authority(&spec);
        int found = accepted_by(leaf.cert, rows[i].host);
        certs_authority_free(&leaf);
        if (found != rows[i].accepted_by) {
            fail_msg("%s for \"%s\": %d", str_or(spec.sans, spec.name), rows[i].host, found);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_name_is_accepted_by_exactly_its_rules),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
