/* test_keyring.c - how credentials for registries are read, matched and ordered. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/object/words.h"
#include "node/kubelet/pod/keyring.h"
#include "tests/node/kubelet/host/scratch.h"

static void a_key_applies_only_to_its_registry(void **state)
{
    static const struct {
        const char *key, *image;
        bool applies;
    } rows[] = {
        {"r.example", "r.example/a/b@sha256:0", true},
        {"https://r.example/", "r.example/a:1", true},
        {"http://u@r.example/a?b#c", "r.example/a", true},
        {"r.example", "r.example.org/a", false},
        {"r.example", "R.example/a", false},
        {"r.example", "r.example:443/a", false},
        {"r.example:5000", "r.example/a", false},
        {"r.example:5000", "r.example:5000/a:1", true},
        {"r.example:*", "r.example:5000/a", false},
        {"[::1]:5000", "[::1]:5000/a", true},
        {"[::1]:5000", "[::2]:5000/a", false},

        {"*.example", "r.example/a", true},
        {"*.example", "x.r.example/a", false},
        {"r*.*", "r1.example/a", true},
        {"*", "r.example/a", false},
        {"r.example/*", "r.example/a", false},

        {"r.example/team", "r.example/team/a", true},
        {"r.example/team", "r.example/team-a/b", true},
        {"r.example/te%61m", "r.example/team/a", true},
        {"r.example/team/", "r.example/team-a/b", false},
        {"r.example/team/a", "r.example/team", false},
        {"r.example/a:1", "r.example/a:1", false},
        {"r.example/v1/", "r.example/a", true},
        {"r.example/v2/team", "r.example/team/a", true},
        {"r.example/v2/team", "r.example/other", false},
        {"r.example/v3/", "r.example/a", false},

        {"https://index.docker.io/v1/", "nginx", true},
        {"index.docker.io", "docker.io/team/a", true},
        {"index.docker.io", "r.example/a", false},
        {"docker.io", "team/a:1", true},
        {"docker.io", "index.docker.io/team/a", true},
        {"docker.io/library", "docker.io/nginx", true},
        {"docker.io/library/nginx", "index.docker.io/nginx", true},
        {"*.io", "nginx", true},
        {"registry-1.docker.io", "nginx", false},

        /* Upstream does not match these three. */
        {"r.example/v2", "r.example/a", true},
        {"r.example/a/", "r.example/a", true},
        {"index.docker.io/team", "team/a", true},
        /* Upstream sends the login of Docker Hub there. */
        {"index.docker.io", "localhost/a", false},
    };
    struct arena *a = *state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct val *ring = val_new_list(a);
        assert_true(keyring_add(
            a, ring, slice_str(str_printf(a, "{\"auths\":{\"%s\":{}}}", rows[i].key)), ""));
        if (keyring_lookup(a, ring, rows[i].image)->len != rows[i].applies ||
            keyring_key_applies(a, rows[i].key, rows[i].image) != rows[i].applies) {
            fail_msg("%s and %s", rows[i].key, rows[i].image);
        }
    }
    /* In matchImages, such a path is that of a repository. */
    assert_true(keyring_key_applies(a, "r.example/v2/team", "r.example/v2/team/a"));
}

static void keys_are_tried_backwards_by_name_whatever_their_secret(void **state)
{
    static const char *const rows[][3] = {
        {"r.example/a/b", "r.example r.example/a/b r.example/a", "1 2 0"},
        {"r.example/a/b", "*.example/a/b r.example", "1 0"},
        {"r.example/a/b", "https://r.example/v1/ r.example/a r.example", "1 0 2"},
        {"nginx", "index.docker.io *.io docker.io", "2 1 0"},
    };
    struct arena *a = *state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct val *ring = val_new_list(a);
        STRINGS_EACH (key, str_split(a, rows[i][1], ' ')) {
            const char *source = str_printf(a, "%u", (unsigned)ring->len);
            assert_true(
                keyring_add(a, ring, slice_str(str_printf(a, "{\"%s\":{}}", *key)), source));
        }
        assert_string_equal(words_join_at(a, keyring_lookup(a, ring, rows[i][0]), "source", " "),
                            rows[i][2]);
    }
}

static void an_entry_is_read_as_docker_writes_it(void **state)
{
    static const char *const rows[][2] = {
        {"'username':'u','password':'p','email':'e'", "{username: u, password: p}"},
        {"'Username':'u','PASSWORD':'p','auth':''", "{username: u, password: p}"},
        {"'username':'x','password':'x','auth':'dTpwOnE='", "{username: u, password: 'p:q'}"},
        {"'auth':'dTpwOnE'", "{username: u, password: 'p:q'}"},
        {"'auth':'dTpw\\r\\nOnE=\\n'", "{username: u, password: 'p:q'}"},
        {"'auth':'dTpw\\nOnE'", "{username: u, password: 'p:q'}"},
        {"'password':'x','auth':'dTo='", "{username: u}"},
        {"'username':'u','auth':null", "{username: u}"},
        /* Upstream ignores the token, and fails the pull for the other two. */
        {"'identitytoken':'t'", "{identity_token: t}"},
        {"'username':'u','auth':'!'", "{username: u}"},
        {"'username':'u','auth':'dXU='", "{username: u}"},
    };
    struct arena *a = *state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        STRINGS_EACH (before, STRINGS("", "{'auths':", "\xef\xbb\xbf{'credsStore':'s','Auths':")) {
            const char *text = str_printf(a, "%s{'r.example':{%s}}%s\r\n", *before, rows[i][0],
                                          **before != '\0' ? "}" : "");
            struct val *ring = val_new_list(a);
            assert_true(
                keyring_add(a, ring, slice_str(str_join(a, str_split(a, text, '\''), "\"")), ""));
            const struct val *auth =
                val_get(val_first(keyring_lookup(a, ring, "r.example/a")), "auth");
            if (!val_equal(auth, yaml(a, rows[i][1]))) {
                fail_msg("%s gives %s", text, kube_json_text(a, auth));
            }
        }
    }
    STRINGS_EACH (text, STRINGS("", "[]", "{", "{\"auths\":1}")) {
        assert_false(keyring_add(a, val_new_list(a), slice_str(*text), ""));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_key_applies_only_to_its_registry),
        cmocka_unit_test(keys_are_tried_backwards_by_name_whatever_their_secret),
        cmocka_unit_test(an_entry_is_read_as_docker_writes_it),
    };
    return cmocka_run_group_tests(tests, scratch_open, scratch_close);
}
