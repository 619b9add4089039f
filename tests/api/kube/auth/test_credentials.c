/* test_credentials.c - the token file, signed tokens and the cache of results. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <openssl/pem.h>

#include "api/kube/auth/token_file.h"
#include "api/kube/identity/cache.h"
#include "api/kube/jws/jws.h"
#include "api/kube/object/words.h"
#include "base/assert.h"

static void token_files_give_a_user_or_name_the_line(void **state)
{
    static const struct {
        const char *claim, *text, *expected;
    } rows[] = {
        {"groups are optional", "t,ann,1", "ann: system:authenticated"},
        {"quoted groups are split", "t,ann,1,\"a,b\"\n", "ann: a b system:authenticated"},
        {"a doubled quote is a quote", "t,\"a\"\"n\",1", "a\"n: system:authenticated"},
        {"blank lines and rows are skipped", "\n \n,,\nt,ann,1\n\n", "ann: system:authenticated"},
        {"the last of equal tokens counts", "t,ann,1\nt,bob,2", "bob: system:authenticated"},
        {"semicolons are no separators", "\nt;ann;1", "line 2: found 1 of the 3"},
        {"a padded token is refused", "t ,ann,1", "line 1: remove the spaces around the token"},
        {"a padded name is refused", "t, ann,1", "line 1: remove the spaces around the user"},
        {"an open quote is refused", "a,b,c\nt,ann,1,\"a\n", "line 2: a quote"},
        {"a space before a quote is refused", "t,ann,1, \"a\"", "line 1: a quote"},
    };
    (void)state;
    struct arena *a = xarena_create(4096);
    struct credential_digest digest = credential_digest(slice_str("t"));
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct dict users = {.arena = a};
        struct err_ctx ec = {0};
        const char *result = ec.text;
        if (token_file_parse(slice_str(rows[i].text), &users, &ec) == OK) {
            assert_int_equal(users.n, 1);
            const struct val *user = dict_get(&users, slice_of(&digest, sizeof digest));
            result = str_printf(a, "%s: %s", val_str(user, "username"),
                                words_join(a, val_at(user, "groups"), " "));
        }
        if (!str_starts(result, rows[i].expected)) {
            fail_msg("%s: %s", rows[i].claim, result);
        }
    }
    arena_destroy(&a);
}

static enum err add_key(struct jws_keys *keys, struct arena *a, EVP_PKEY *key, bool as_private,
                        bool private_only)
{
    BIO *out = BIO_new(BIO_s_mem());
    assert_true(as_private ? PEM_write_bio_PrivateKey(out, key, NULL, NULL, 0, NULL, NULL)
                           : PEM_write_bio_PUBKEY(out, key));
    char *pem = NULL;
    long length = BIO_get_mem_data(out, &pem);
    enum err e = jws_keys_add(keys, a, slice_of(pem, (size_t)length), private_only, NULL);
    BIO_free(out);
    return e;
}

static bool is_valid(struct arena *a, const char *text, const struct jws_keys *keys)
{
    struct jws token;
    return jws_parse(a, slice_str(text), &token) && jws_verify(&token, keys);
}

static void a_token_is_valid_only_unchanged_and_with_its_key(void **state)
{
    (void)state;
    struct arena *a = xarena_create(4096);
    EVP_PKEY *pairs[] = {EVP_RSA_gen(2048), EVP_EC_gen("P-256"), EVP_EC_gen("P-256"),
                         EVP_EC_gen("P-384"), EVP_EC_gen("P-521")};
    struct jws_keys signing = {0};
    struct jws_keys trusted = {0};
    struct val *claims = val_new_map(a);
    val_set_str(a, claims, "sub", "somebody");
    for (size_t i = 0; i < ARRAY_LEN(pairs); i++) {
        assert_int_equal(add_key(&signing, a, pairs[i], false, true), ERR_INVALID);
        assert_int_equal(add_key(&signing, a, pairs[i], true, true), OK);
        const char *token = jws_sign(a, &signing.keys[i], claims);
        assert_false(is_valid(a, token, &trusted));
        assert_int_equal(add_key(&trusted, a, pairs[i], false, false), OK);
        assert_true(is_valid(a, token, &trusted));
        /* The last character has unused bits. */
        for (size_t at = 0; at + 1 < strlen(token); at++) {
            char *changed = str_copy(a, token);
            changed[at] = token[at] == 'A' ? 'B' : 'A';
            assert_false(is_valid(a, changed, &trusted));
            changed[at] = '\0';
            assert_false(is_valid(a, changed, &trusted));
        }
        EVP_PKEY_free(pairs[i]);
    }
    jws_keys_deinit(&signing);
    jws_keys_deinit(&trusted);
    arena_destroy(&a);
}

static void the_cache_is_bounded_and_forgets_on_time(void **state)
{
    (void)state;
    struct credential_cache cache = {0};
    for (uint32_t i = 1; i < 3 * CREDENTIAL_CACHE_MAX; i++) {
        struct credential_digest digest = credential_digest(slice_of(&i, sizeof i));
        credential_cache_put(&cache, digest, &(struct val){.type = VAL_INT, .integer = i}, 100);
        assert_int_equal(val_int(credential_cache_get(&cache, digest, 99), ""), i);
        assert_null(credential_cache_get(&cache, digest, 100));
    }
    assert_int_equal(cache.entries.n, CREDENTIAL_CACHE_MAX);
    credential_cache_deinit(&cache);
}

static void the_cache_does_not_fill_with_expired_entries(void **state)
{
    (void)state;
    const uint64_t life_ms = 100;
    struct credential_cache cache = {0};
    for (uint64_t now_ms = 0; now_ms < CREDENTIAL_CACHE_MAX; now_ms++) {
        credential_cache_sweep(&cache, now_ms);
        credential_cache_put(&cache, credential_digest(slice_of(&now_ms, sizeof now_ms)),
                             &(struct val){.type = VAL_INT}, now_ms + life_ms);
        uint64_t oldest_ms = now_ms < life_ms ? 0 : now_ms - life_ms + 1;
        assert_non_null(credential_cache_get(
            &cache, credential_digest(slice_of(&oldest_ms, sizeof oldest_ms)), now_ms));
        assert_in_range(cache.entries.n, 1, 2 * life_ms);
    }
    credential_cache_sweep(&cache, CREDENTIAL_CACHE_MAX + life_ms);
    assert_int_equal(cache.entries.n, 0);
    credential_cache_deinit(&cache);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(token_files_give_a_user_or_name_the_line),
        cmocka_unit_test(a_token_is_valid_only_unchanged_and_with_its_key),
        cmocka_unit_test(the_cache_is_bounded_and_forgets_on_time),
        cmocka_unit_test(the_cache_does_not_fill_with_expired_entries),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
