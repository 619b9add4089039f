/* Host names by Go's rules. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <openssl/x509v3.h>

#include "api/tls/name.h"
#include "base/text.h"
#include "tests/api/http/tls_certs.h"

static const struct {
    const char *common_name, *sans, *host;
    bool matches;
} rows[] = {
    {NULL, "DNS:x,DNS:M1.store", "m1.STORE", true},
    {NULL, "DNS:m1.store", "m1.store.", true},
    {NULL, "DNS:m1.store", "m1.store..", false},
    {NULL, "DNS:m1.store", "m2.store", false},
    {NULL, "DNS:m1.store", "", false},
    {NULL, "DNS:*.store", "m1.store", true},
    {NULL, "DNS:*.my_store", "_m-1.my_store.", true},
    {NULL, "DNS:*.store", "*.store", true},
    {NULL, "DNS:*.store", "store", false},
    {NULL, "DNS:*.store", "a.m1.store", false},
    {NULL, "DNS:*.store", "-m.store", false},
    {NULL, "DNS:*.store.", "m1.store", false},
    {NULL, "DNS:*", "store", false},
    {NULL, "DNS:*.*.test", "a.b.test", false},
    {NULL, "DNS:a.*.test", "a.b.test", false},
    {NULL, "DNS:socket:2379", "Socket:2379", true},
    {NULL, "DNS:m1.store.", "m1.store.", true},
    {NULL, "email:m1.store,URI:m1.store", "m1.store", false},
    {NULL, "IP:10.0.0.1", "[10.0.0.1]", true},
    {NULL, "IP:10.0.0.1", "::ffff:10.0.0.1", true},
    {NULL, "IP:::ffff:10.0.0.1", "10.0.0.1", true},
    {NULL, "IP:::1", "[0::1]", true},
    {NULL, "IP:10.0.0.1", "10.0.0.2", false},
    {NULL, "IP:10.0.0.1", "010.0.0.1", false},
    {NULL, "DNS:10.0.0.1,DNS:*.0.0.1", "10.0.0.1", false},
    {NULL, "DNS:a.m1.store", ".store", false},
    {NULL, "DNS:m*.store.test", "m1.store.test", false},
    {NULL, "DNS:*.store.test", "-m.store.test", false},
    {NULL, "DNS:m1.store.", "m1.store", false},
    {"m1.store", NULL, "m1.store", false},
    {"m1.store", "email:a@b.test", "m1.store", false},
    {"10.0.0.1", NULL, "10.0.0.1", false},
    {"*.store.test", NULL, "m1.store.test", false},
    {"*.store", NULL, "m1.store", false},
    {"*.0.0.1", NULL, "10.0.0.1", false},
    {"m1.store", "DNS:other", "m1.store", false},
    {"m1.store", "IP:10.0.0.1", "m1.store", false},
    {NULL, "DER:30058203610062", "a", false}, /* the DNS name "a\0b" */
    {NULL, "DER:30028200", "", false},        /* an empty DNS name */
};

static void each_name_matches_as_in_go(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct cert_spec spec = {.name = rows[i].common_name, .sans = rows[i].sans};
        struct authority leaf = certs_odd_authority(&spec);
        bool found = tls_name_matches(leaf.cert, rows[i].host);
        certs_authority_free(&leaf);
        if (found != rows[i].matches) {
            fail_msg("%s for \"%s\": %d", str_or(spec.sans, spec.name), rows[i].host, found);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_name_matches_as_in_go),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
