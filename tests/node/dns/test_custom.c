/* test_custom.c - what the keys of the ConfigMap coredns-custom can do, and what they cannot. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>

#include "node/dns/zone_text.h"
#include "tests/node/dns/mock_custom.h"

#define HOSTS "hosts {\n192.0.2.7 db.corp\nfallthrough\n}\n"
#define ZONE "@ 60 SOA ns h 1 1 1 1 1\ndb 60 A 192.0.2.8\n"
#define IN_CORP(lines) "corp {\n" lines "\n}\n"
#define REFUSED ": not allowed in the ConfigMap, or not with these arguments"
#define TO_HOST "forward: the ConfigMap must not forward to the host at "
#define HIDES "it would hide the names of Services"

struct row {
    const char *claim, *key, *text;
    const char *data; /* of the key "data"; may be NULL */
    const char *expected;
};

/* `expected` is the address of db.corp. The upstreams say 9.9.9.9. */
static const struct row accepted[] = {
    {"a server block adds a zone", "a.server", "corp:53 {\n" HOSTS "}", NULL, "192.0.2.7"},
    {"an override joins the main block", "a.override", HOSTS, NULL, "192.0.2.7"},
    {"an override rewrites", "a.override", "rewrite name db.corp web.shop.svc.c", NULL, "10.0.0.5"},
    {"other keys are only data", "a.conf", IN_CORP(HOSTS), NULL, "9.9.9.9"},
    {"a zone file is a key", "a.server", IN_CORP("file /etc/coredns/custom/data"), ZONE,
     "192.0.2.8"},
    {"a key imports another", "a.server", IN_CORP("import data"), HOSTS, "192.0.2.7"},
    {"a file from Windows reads alike", "a.server",
     "\xEF\xBB\xBF"
     "corp {\r\n\r\nhosts {\r\n192.0.2.7 db.corp\r\n}\r\n}\r\n",
     NULL, "192.0.2.7"},
    {"ports for health and metrics are left out", "a.server",
     IN_CORP("prometheus :9153\nhealth :22\nready\nreload\n" HOSTS), NULL, "192.0.2.7"},
    {"the host's resolv.conf may name the host", "a.server", IN_CORP("forward . /etc/resolv.conf"),
     NULL, "9.9.9.9"},
    {"a cloud's resolver and one on the host are fine", "a.server",
     IN_CORP("forward . 169.254.169.253 198.51.100.1 192.0.2.1:8600"), NULL, "9.9.9.9"},
    {"the host's files do not exist", "a.override", "hosts file {\nfallthrough\n}", NULL,
     "9.9.9.9"},
    {"variables are empty", "a.override", "hosts {\n192.0.2.7 db{$SECRET}.corp\nfallthrough\n}",
     NULL, "192.0.2.7"},
};

/* `expected` is a part of the error. */
static const struct row refused[] = {
    {"a mistake names key and line", "a.server", "corp {\nfoward . ::2\n}", NULL,
     "custom/a.server:2: foward: this plugin is unknown"},
    {"an override cannot close its block", "a.override", "}\ncorp:22 {", NULL, "unexpected '}'"},
    {"another port", "a.server", "corp:5353 {\n}", NULL, "can serve only port 53"},
    {"another address", "a.server", IN_CORP("bind 0.0.0.0"), NULL, "bind" REFUSED},
    {"the same in the main block", "a.override", "bind eth0", NULL, "bind" REFUSED},
    {"another root", "a.server", IN_CORP("root /etc"), NULL, "root" REFUSED},
    {"a zone file of the host", "a.server", IN_CORP("file file"), NULL, "file is not a key"},
    {"a way out of the folder", "a.server", IN_CORP("file /etc/coredns/custom/../../passwd"), NULL,
     "is not a key"},
    {"an import of the host", "a.server", "import /etc/passwd", NULL, "file to import not found"},
    {"keys of TLS", "a.server", IN_CORP("forward . tls://192.0.2.1 {\ntls a b\n}"), NULL,
     "tls" REFUSED},
    {"a kubeconfig", "a.server", IN_CORP("kubernetes {\nkubeconfig file\n}"), NULL,
     "kubeconfig" REFUSED},
    {"another API", "a.server", IN_CORP("kubernetes {\nendpoint http://[::1]\n}"), NULL,
     "endpoint" REFUSED},
    {"a watch of all pods", "a.server", IN_CORP("kubernetes {\npods verified\n}"), NULL,
     "pods" REFUSED},
    {"loopback", "a.server", IN_CORP("forward . 127.0.0.2:2379"), NULL, TO_HOST "127.0.0.2:2379"},
    {"loopback, mapped", "a.server", IN_CORP("forward . ::ffff:127.0.0.1"), NULL, TO_HOST},
    {"loopback, unspecified", "a.server", IN_CORP("forward . tls://[::]:1"), NULL, TO_HOST},
    {"loopback, in a file", "a.server", IN_CORP("forward . /etc/coredns/custom/data"),
     "nameserver 127.0.0.1", TO_HOST},
    {"a port of the host", "a.server", IN_CORP("forward . 198.51.100.1:22"), NULL, TO_HOST},
    {"a link-local port", "a.server", IN_CORP("forward . 169.254.0.1:80"), NULL, TO_HOST},
    {"the server itself", "a.server", IN_CORP("forward . " MOCK_CUSTOM_ADDRESS), NULL, TO_HOST},
    {"the root zone once more", "a.server", ".:53 {\n}", NULL, "is already served"},
    {"hosts without fallthrough", "a.override", "hosts {\n192.0.2.7 db.corp\n}", NULL, HIDES},
    {"the cluster's zone", "a.server", "c {\nforward . 192.0.2.1\n}", NULL, HIDES},
    {"a NUL", "a.server", "corp {\n}" VAL_NUL, NULL, "it has a NUL byte"},
};

static struct dns_config *load(struct mock_host *m, const struct row *row, struct err_ctx *ec)
{
    mock_host_init(m);
    struct dns_message reply = {.flags = DNS_QR};
    assert_null(dns_zone_parse(m->arena, "db.corp. 60 A 9.9.9.9", ".", reply.sections));
    m->reply = mock_wire(m, &reply);
    struct val *files = val_new_map(m->arena);
    val_put(m->arena, files, row->key, val_new_str(m->arena, row->text));
    val_add_nonempty(m->arena, files, "data", row->data);
    return mock_custom_load(m, files, ec);
}

static void zones_and_overrides_answer(void **state)
{
    (void)state;
    assert_int_equal(setenv("SECRET", "x", 1), 0);
    for (const struct row *row = accepted; row < accepted + ARRAY_LEN(accepted); row++) {
        struct mock_host m;
        struct err_ctx ec = {{0}};
        struct dns_config *config = load(&m, row, &ec);
        if (config == NULL) {
            fail_msg("%s: %s", row->claim, ec.text);
        }
        mock_custom_check(config);
        const struct dns_records found =
            mock_ask(&m, config, "db.corp.", DNS_A).sections[DNS_ANSWER];
        struct ip ip;
        assert_true(ip_parse(slice_str(row->expected), &ip));
        if (found.n != 1 || !slice_eq(found.items[0].data, slice_of(ip.bytes, ip.len))) {
            fail_msg("%s", row->claim);
        }
        assert_int_equal(mock_ask(&m, config, "lb.shop.svc.c.", DNS_A).sections[DNS_ANSWER].n, 1);
        dns_config_unref(&config);
        mock_host_deinit(&m);
    }
}

static void assert_refused(const struct row *row)
{
    struct mock_host m;
    struct err_ctx ec = {{0}};
    if (load(&m, row, &ec) != NULL || strstr(ec.text, row->expected) == NULL) {
        fail_msg("%s: \"%s\"", row->claim, ec.text);
    }
    mock_host_deinit(&m);
}

static void nothing_reaches_the_host_or_hides_the_cluster(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(refused); i++) {
        assert_refused(&refused[i]);
    }
}

static void each_use_of_a_file_counts_towards_the_limit(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    const char *large = str_printf(a, "%*s", (int)DNS_CUSTOM_BYTES_MAX / 2, "");
    assert_refused(
        &(struct row){"twice", "a.server",
                      IN_CORP("hosts /etc/coredns/custom/data\nhosts /etc/coredns/custom/data"),
                      large, "too large"});
    assert_refused(&(struct row){"a snippet", "a.server",
                                 str_printf(a, "(s) {%s}\n" IN_CORP("import s\nimport s"), large),
                                 NULL, "too large"});
    struct bytes imports = {0};
    for (size_t n = 0; n <= DNS_CUSTOM_BYTES_MAX; n += 250) {
        bytes_add_str(&imports, "import *.none\n");
    }
    assert_refused(&(struct row){"a search through the keys", str_printf(a, "%0243d.server", 0),
                                 str_take_bytes(a, &imports), NULL, "too large"});
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(zones_and_overrides_answer),
        cmocka_unit_test(nothing_reaches_the_host_or_hides_the_cluster),
        cmocka_unit_test(each_use_of_a_file_counts_towards_the_limit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
