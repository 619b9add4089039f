/* test_registries.c - what containerd gets from registries.yaml, and what is refused. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/linked.h"
#include "cluster/runtime/registry_file.h"

#define PULLS "capabilities = [\"pull\", \"resolve\"]\n"
#define HOST(url) "[host.\"" url "\"]\n" PULLS
#define AT_PATH(url) HOST(url) "override_path = true\n"

static struct registry_file parsed(struct arena *a, const char *text)
{
    struct registry_file file;
    const char *error = registry_file_parse(a, slice_str(text), &file);
    if (error != NULL) {
        fail_msg("%s: %s", text, error);
    }
    return file;
}

static void assert_text(const char *claim, const char *found, const char *wanted)
{
    if (!str_eq(found, wanted)) {
        fail_msg("%s:\n%s\nis not\n%s", claim, found, wanted);
    }
}

static void mirrors_and_tls_become_a_hosts_folder(void **state)
{
    static const struct {
        const char *claim, *file, *folders;
    } rows[] = {
        {"an empty file sets nothing", "# a comment\n", ""},
        {"empty sections set nothing", "mirrors:\nconfigs:\nproxy:\n", ""},
        {"k3d writes an empty auths", "mirrors: {}\nconfigs: {}\nauths: {}\n", ""},
        {"endpoints keep their order, without repeats",
         "mirrors: {docker.io: {endpoint: ['http://z:5000', a.example, 'https://a.example/v2/']}}",
         "docker.io:\n[host]\n" HOST("http://z:5000/v2") HOST("https://a.example/v2")},
        {"a byte-order mark and CRLF change nothing",
         "\xef\xbb\xbfmirrors:\r\n\r\n  q.io:\r\n    endpoint:\r\n    - m\r\n",
         "q.io:\n[host]\n" HOST("https://m/v2")},
        {"loopback with an unusual port is plain HTTP",
         "mirrors: {q.io: {endpoint: ['localhost:5000', '127.0.0.1:443', localhost]}}",
         "q.io:\n[host]\n" HOST("http://localhost:5000/v2") HOST("https://127.0.0.1:443/v2")
             HOST("https://localhost/v2")},
        {"a path is the root of the API", "mirrors: {q.io: {endpoint: ['https://m/v2/quay/']}}",
         "q.io:\n[host]\n" AT_PATH("https://m/v2/quay")},
        {"the registry itself is last anyway", "mirrors: {docker.io: {endpoint: [m, docker.io]}}",
         "docker.io:\n[host]\n" HOST("https://m/v2")},
        {"the registry may come first, and gets no rewrite",
         "mirrors: {q.io: {endpoint: [q.io, m], rewrite: {'^(.*)$': 'p/q/${1}'}}}",
         "q.io:\n[host]\n" HOST("https://q.io/v2") AT_PATH("https://m/v2/p/q")},
        {"with its port, the registry is a mirror",
         "mirrors: {q.io: {endpoint: ['q.io:443'], rewrite: {'(.*)': p/$1}}}",
         "q.io:\n[host]\n" AT_PATH("https://q.io:443/v2/p")},
        {"TLS settings go with their host",
         "mirrors: {q.io: {endpoint: ['m:5000', other]}}\n"
         "configs: {'m:5000': {tls: {ca_file: '/c \"a', cert_file: /c, key_file: /k}}}",
         "q.io:\n[host]\n" HOST("https://m:5000/v2") "ca = \"/c \\\"a\"\nclient = [[\"/c\", "
                                                     "\"/k\"]]\n" HOST(
                                                         "https://other/v2") "m:5000:\nserver = "
                                                                             "\"https://m:5000\"\n"
                                                                             "ca = \"/c "
                                                                             "\\\"a\"\nclient = "
                                                                             "[[\"/c\", "
                                                                             "\"/k\"]]\n[host]\n"},
        {"an empty entry leaves the TLS settings of *, but keeps its mirror",
         "mirrors: {'*': {endpoint: [m]}}\n"
         "configs: {docker.io: , '*': {tls: {insecure_skip_verify: True}}}",
         "_default:\nskip_verify = true\n[host]\n" HOST(
             "https://m/v2") "skip_verify = true\n"
                             "docker.io:\n[host]\n" HOST("https://m/v2") "skip_verify = true\n"},
        {"* does not mirror a registry with credentials, or with an entry of its own",
         "mirrors: {'*': {endpoint: [m]}, q.io: }\nconfigs: {p.io: {auth: {identity_token: t}}}",
         "_default:\n[host]\n" HOST("https://m/v2") "q.io:\n[host]\np.io:\n[host]\n"},
        {"any name of Docker Hub counts", "configs: {index.docker.io: {tls: {ca_file: /ca}}}",
         "index.docker.io:\nserver = \"https://index.docker.io\"\nca = \"/ca\"\n[host]\n"
         "docker.io:\nca = \"/ca\"\n[host]\n"},
    };
    struct arena *a = *state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct registry_file file = parsed(a, rows[i].file);
        const char *all = "";
        LINKED_EACH (hosts, registry_hosts_of(a, &file)) {
            all = str_printf(a, "%s%s:\n%s", all, hosts->folder, hosts->text);
        }
        assert_text(rows[i].claim, all, rows[i].folders);
    }
}

static void credentials_go_only_to_their_host(void **state)
{
    static const struct {
        const char *claim, *file, *tables;
    } rows[] = {
        {"a mirror does not get those of its registry",
         "mirrors: {q.io: {endpoint: [m]}}\nconfigs: {q.io: {auth: {auth: dTpw}}}",
         "[r.configs.\"q.io\".auth]\nauth = \"dTpw\"\n"},
        {"numbers keep their characters", "configs: {'m:1': {auth: {username: 12, password: 007}}}",
         "[r.configs.\"m:1\".auth]\nusername = \"12\"\npassword = \"007\"\n"},
        {"a password stays text", "configs: {m: {auth: {username: yes, password: '\"]\\n#'}}}",
         "[r.configs.\"m\".auth]\nusername = \"yes\"\npassword = \"\\\"]\\\\n#\"\n"},
        {"Docker Hub asks under the names of its API",
         "configs: {'https://index.docker.io/v2': {auth: {identity_token: t}}, docker.io: }",
         "[r.configs.\"registry-1.docker.io\".auth]\nidentitytoken = \"t\"\n"
         "[r.configs.\"index.docker.io\".auth]\nidentitytoken = \"t\"\n"},
        {"a JSON key may have several lines",
         "configs:\n m:\n  auth:\n   username: _json_key\n   password: |\n    {\n    \"a\\n\"}\n",
         "[r.configs.\"m\".auth]\nusername = \"_json_key\"\npassword = \"{ \\\"a\\\\n\\\"} \"\n"},
        {"empty fields are no credentials", "configs: {m: {auth: {username: , password: }}}", ""},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct registry_file file = parsed(*state, rows[i].file);
        assert_text(rows[i].claim, registry_credentials_of(*state, &file, "r"), rows[i].tables);
    }
}

static void assert_refused(struct arena *a, const char *text, const char *beginning)
{
    struct registry_file file;
    const char *error = registry_file_parse(a, slice_str(text), &file);
    if (error == NULL || !str_starts(error, beginning) || strstr(error, "SECRET") != NULL) {
        fail_msg("%.200s: %s", text, str_or(error, "accepted"));
    }
}

static void a_fault_has_place_and_cause_and_no_password(void **state)
{
    static const char *const rows[][2] = {
        {"- a", "must be a map"},
        {"mirror: {}", "unknown key mirror; the keys here are mirrors, configs, proxy"},
        {"mirrors:\n  *:\n", "yaml: line 2: "},
        {"mirrors:\n  a:\n  a:\n", "line 3: a key is repeated"},
        {"mirrors:\n---\nconfigs:\n", "has several documents"},
        {"mirrors: {a: {endpoints: [m]}}", "mirrors.\"a\": unknown key endpoints"},
        {"mirrors: {a: {endpoint: m}}", "mirrors.\"a\".endpoint: must be a list"},
        {"mirrors: {a: {endpoint: [m, 'ftp://m']}}", "mirrors.\"a\".endpoint[1]: the scheme"},
        {"mirrors: {a: {endpoint: ['m:99999']}}", "mirrors.\"a\".endpoint[0]: must have the form"},
        {"mirrors: {a: {endpoint: ['m/\"]']}}", "mirrors.\"a\".endpoint[0]: must have the form"},
        {"mirrors: {a: {endpoint: ['']}}", "mirrors.\"a\".endpoint[0]: must have the form"},
        {"mirrors: {a: {endpoint: ['[::1]:1']}}", "mirrors.\"a\".endpoint[0]: containerd cannot"},
        {"mirrors: {a: {endpoint: ['u:SECRET@m']}}", "mirrors.\"a\".endpoint[0]: a user and"},
        {"mirrors: {'..': }", "mirrors.\"..\": must have the form"},
        {"mirrors: {'https://a': }", "mirrors.\"https://a\": name the registry as images do"},
        {"mirrors: {a/b: }", "mirrors.\"a/b\": name the registry as images do"},
        {"mirrors: {a: {endpoint: [m], rewrite: {'^b/(.*)': c/$1}}}",
         "mirrors.\"a\".rewrite: containerd can only"},
        {"mirrors: {a: {endpoint: [m], rewrite: {'(.*)': c-$1}}}",
         "mirrors.\"a\".rewrite: containerd can only"},
        {"mirrors: {a: {endpoint: [a], rewrite: {'(.*)': c/$1}}}",
         "mirrors.\"a\".rewrite: needs an endpoint"},
        {"configs: {'u:SECRET@m': }", "configs.(a key): a user and password"},
        {"configs: {m/team: }", "configs.\"m/team\": settings apply to a whole host"},
        {"configs: {m: , 'https://m': }", "configs.\"m\": names the same host"},
        {"configs: {'*': {auth: {auth: dTpw}}}", "configs.\"*\".auth: would go to every registry"},
        {"configs: {m: {auth: {username: u, password: a,SECRET}}}",
         "configs.\"m\".auth: unknown key; the keys here are username"},
        {"configs: {m: {auth: {username: u, password: *SECRET }}}", "a value begins with *"},
        {"configs: {m: {auth: {username: u, password: !!int SECRET}}}", "a value or key begins"},
        {"configs: {m: {auth: {username: u, password: !SECRET }}}",
         "configs.\"m\".auth: needs both"},
        {"configs: {m: {auth: {username: u, password: \"SECRET\\n\"}}}",
         "configs.\"m\".auth.password: contains a line break"},
        {"configs: {m: {auth: {auth: 'u:SECRET'}}}", "configs.\"m\".auth.auth: must be USER:"},
        {"configs: {m: {tls: {ca_file: ca.crt}}}",
         "configs.\"m\".tls.ca_file: must be an absolute"},
        {"configs: {m: {tls: {key_file: /k}}}", "configs.\"m\".tls: key_file needs cert_file"},
        {"configs: {m: {tls: {insecure_skip_verify: maybe}}}",
         "configs.\"m\".tls.insecure_skip_verify: must be true or false"},
        {"proxy: http://u:SECRET@p", "proxy: must be a map"},
        {"proxy: {https_proxy: 'http://u:SECRET#@p'}", "proxy.https_proxy: must have the form"},
        {"auths: {m: {password: SECRET}}", "unknown key auths"},
        {"auths: SECRET", "unknown key auths"},
        {"proxy: {no_proxy: a}", "proxy: no_proxy needs http_proxy or https_proxy"},
        {"proxy: {no_proxy: [a]}", "proxy: no_proxy needs http_proxy or https_proxy"},
        {"proxy: {http_proxy: 'ftp://p'}", "proxy.http_proxy: must have the form"},
    };
    struct arena *a = *state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_refused(a, rows[i][0], rows[i][1]);
    }
    assert_refused(a, str_printf(a, "#%*s", (int)REGISTRY_FILE_BYTES_MAX, ""), "larger than 1 MiB");
    assert_refused(
        a, str_printf(a, "proxy: {http_proxy: p, no_proxy: ['%9000s', '%9000s']}", "a", "b"),
        "proxy.no_proxy: is longer");
    const char *text = "configs:\n";
    for (int i = 0; i < 5; i++) {
        text = str_printf(a, "%s  m%d: {auth: {identity_token: '%16000s'}}\n", text, i, "t");
    }
    assert_refused(a, text, "configs: the credentials are longer");
}

static const char *environment(struct arena *a, const struct registry_proxy *proxy)
{
    return str_join(a, registry_environment_of(a, proxy, STRINGS(".svc", "", ".svc")), " ");
}

static void the_proxy_comes_from_the_file_or_from_variables(void **state)
{
    static const char wanted[] =
        "HTTP_PROXY= http_proxy= HTTPS_PROXY=http://u:%23@p:3128 https_proxy=http://u:%23@p:3128 "
        "NO_PROXY=.svc,a,10.0.0.0/8 no_proxy=.svc,a,10.0.0.0/8";
    static const char *const files[] = {
        "proxy: {https_proxy: 'u:%23@p:3128', no_proxy: [a, 10.0.0.0/8]}",
        "proxy: {https_proxy: 'http://u:%23@p:3128', no_proxy: 'a,10.0.0.0/8'}", NULL};
    static const char *const variables[] = {
        "HTTPS_PROXY=http://u:%23@p:3128\nhttps_proxy=other\nNO_PROXY=a,10.0.0.0/8",
        "https_proxy = \"u:%23@p:3128\"\r\n\r\n#HTTP_PROXY=x\r\nHTTP_PROXY_2=x\r\n"
        "NO_PROXY=first\r\n NO_PROXY=a,\\\n10.0.0.0/8\r\n",
        NULL};
    struct arena *a = *state;
    STRINGS_EACH (text, files) {
        assert_text(*text, environment(a, parsed(a, *text).proxy), wanted);
    }
    struct registry_proxy proxy;
    STRINGS_EACH (text, variables) {
        assert_null(registry_proxy_parse(a, slice_str(*text), &proxy));
        assert_text(*text, environment(a, &proxy), wanted);
    }
    const struct slice marked = slice_str("\xef\xbb\xbfHTTPS_PROXY=p:1\nHTTP_PROXY=p:2");
    assert_non_null(strstr(registry_proxy_parse(a, marked, &proxy), "byte-order mark"));
    assert_string_equal(proxy.https, "");
    assert_string_equal(proxy.http, "http://p:2");
    assert_null(registry_proxy_parse(a, slice_str("NO_PROXY=a"), &proxy));
    assert_string_equal(proxy.https, "");
    assert_true(str_starts(environment(a, parsed(a, "proxy: {}").proxy),
                           "HTTP_PROXY= http_proxy= HTTPS_PROXY= https_proxy= "));
    assert_true(str_starts(registry_proxy_parse(a, slice_str("HTTP_PROXY=http://p:x"), &proxy),
                           "HTTP_PROXY: must have the form"));
}

static int create_arena(void **state)
{
    *state = xarena_create(0);
    return 0;
}

static int destroy_arena(void **state)
{
    struct arena *a = *state;
    arena_destroy(&a);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(mirrors_and_tls_become_a_hosts_folder),
        cmocka_unit_test(credentials_go_only_to_their_host),
        cmocka_unit_test(a_fault_has_place_and_cause_and_no_password),
        cmocka_unit_test(the_proxy_comes_from_the_file_or_from_variables),
    };
    return cmocka_run_group_tests(tests, create_arena, destroy_arena);
}
