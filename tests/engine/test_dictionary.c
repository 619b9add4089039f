/* test_dictionary.c - the bytes of the built-in dictionaries, on which users' stores depend. */
#include <openssl/sha.h>
#include <stdio.h>

#include "engine/compress.h"
#include "tests/engine/engine_fixture.h"

/* If this fails, restore the file. A different dictionary needs a new number. */
static void a_released_dictionary_never_changes(void **state)
{
    (void)state;
    uint8_t digest[SHA256_DIGEST_LENGTH];
    char hex[2 * sizeof(digest) + 1];
    SHA256(compress_dictionary_1.data, compress_dictionary_1.len, digest);
    for (size_t i = 0; i < sizeof(digest); i++) {
        (void)snprintf(hex + 2 * i, 3, "%02x", digest[i]);
    }
    assert_string_equal(hex, "1c596e63e12c248fb48d1251592af17f6f151ab538548c2aa415ae93da33bb05");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_released_dictionary_never_changes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
