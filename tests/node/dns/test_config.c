/* test_config.c - Corefiles, and what they answer. tests/kube/dns has CoreDNS's own answers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/dns/zone_text.h"
#include "tests/node/dns/mock_host.h"

#define ZONE "$TTL 1m\n@ SOA ns admin ( 1 2 ; two\n 3 4 5 )\n*.w A 1.1.1.1\nx.y A 2.2.2.2\n"

static const struct {
    const char *claim, *lines, *file, *name;
    uint16_t code;
    const char *answer;
} answers[] = {
    {"an exact rewrite is renamed back", "rewrite name a.b web.shop.svc.c\nkubernetes c", NULL,
     "a.b.", DNS_NOERROR, "a.b. 5 A 10.0.0.5"},
    {"a suffix is renamed back on request",
     "rewrite name suffix .b .shop.svc.c answer auto\nkubernetes c", NULL, "web.b.", DNS_NOERROR,
     "web.b. 5 A 10.0.0.5"},
    {"a regular expression moves groups",
     "rewrite stop {\nname regex (.*)-(.*)\\.b {1}.{2}.svc.c\n"
     "answer name (.*)\\.(.*)\\.svc {1}-{2}.b\n}\nkubernetes c",
     NULL, "web-shop.b.", DNS_NOERROR, "web-shop.b. 5 A 10.0.0.5"},
    {"the first rewrite stops the others", "rewrite name a b\nrewrite name b c\nhosts file",
     "1.1.1.1 b\n2.2.2.2 c", "a.", DNS_NOERROR, "a. A 1.1.1.1"},
    {"a rewrite can continue", "rewrite continue name a b\nrewrite name b c\nhosts file",
     "1.1.1.1 b\n2.2.2.2 c", "a.", DNS_NOERROR, "a. A 2.2.2.2"},
    {"a TTL is replaced", "rewrite ttl a 7\nforward . ::1", NULL, "a.", DNS_NOERROR,
     "a. 7 A 9.9.9.9"},
    {"a TTL is raised", "rewrite ttl regex .* 90-\nforward . ::1", NULL, "a.", DNS_NOERROR,
     "a. 90 A 9.9.9.9"},
    {"a TTL within the range stays", "rewrite ttl prefix a -90\nforward . ::1", NULL, "a.",
     DNS_NOERROR, "a. 60 A 9.9.9.9"},
    {"so does that of another name", "rewrite ttl b 7\nforward . ::1", NULL, "a.", DNS_NOERROR,
     "a. 60 A 9.9.9.9"},
    {"a code is replaced", "rewrite rcode suffix .c NXDOMAIN 5\nkubernetes c", NULL, "x.c.",
     DNS_REFUSED, ""},
    {"another code is not", "rewrite rcode x.c SERVFAIL NOERROR\nkubernetes c", NULL, "x.c.",
     DNS_NXDOMAIN, ""},
    {"an alias is redirected", "rewrite cname a.test web.shop.svc.c\nkubernetes c\nforward . ::1",
     NULL, "ext.shop.svc.c.", DNS_NOERROR,
     "ext.shop.svc.c. 5 CNAME web.shop.svc.c.\nweb.shop.svc.c. 5 A 10.0.0.5"},
    {"external addresses have names", "kubernetes c\nk8s_external e { ttl 9 }", NULL, "lb.shop.e.",
     DNS_NOERROR, "lb.shop.e. 9 A 192.0.2.1\nlb.shop.e. 9 A 192.0.2.2"},
    {"a balancer's host name is an alias", "kubernetes c\nk8s_external e\nforward . ::1", NULL,
     "elb.shop.e.", DNS_NOERROR, "elb.shop.e. 5 CNAME a.\na. 60 A 9.9.9.9"},
    {"a cluster IP is not external", "kubernetes c\nk8s_external e { headless }", NULL,
     "web.shop.e.", DNS_NXDOMAIN, ""},
    {"an endpoint is hidden", "kubernetes c\nk8s_external e", NULL, "10-1-0-1.web.shop.e.",
     DNS_NXDOMAIN, ""},
    {"unless it is asked for", "kubernetes c\nk8s_external e { headless }", NULL,
     "10-1-0-1.web.shop.e.", DNS_NOERROR, "10-1-0-1.web.shop.e. 5 A 10.1.0.1"},
    {"a hidden namespace is hidden outside", "kubernetes c { namespaces x }\nk8s_external e", NULL,
     "lb.shop.e.", DNS_NXDOMAIN, ""},
    {"the first of two exceptions holds", "forward . ::1 {\nexcept a\nexcept b\n}", NULL, "a.",
     DNS_SERVFAIL, ""},
    {"and the second", "forward . ::1 {\nexcept a\nexcept b\n}", NULL, "b.", DNS_SERVFAIL, ""},
    {"hosts takes lines of its block", "hosts {\n1.2.3.4 A.b\nttl 9\n}", NULL, "a.b.", DNS_NOERROR,
     "a.b. 9 A 1.2.3.4"},
    {"hosts ends the chain", "hosts\nforward . ::1", NULL, "a.", DNS_SERVFAIL, ""},
    {"hosts can fall through", "hosts { fallthrough }\nforward . ::1", NULL, "a.", DNS_NOERROR,
     "a. 60 A 9.9.9.9"},
    {"a template fills in groups",
     "template IN A {\nmatch ^ip-(?P<n>\\d+)\n"
     "answer \"{{ .Name }} 7 IN A 1.1.{{index .Match 1}}.{{ .Group.n }}\"\n}",
     NULL, "ip-8.", DNS_NOERROR, "ip-8. 7 A 1.1.8.8"},
    {"a wildcard answers below it", "file file z", ZONE, "a.b.w.z.", DNS_NOERROR,
     "a.b.w.z. 60 A 1.1.1.1"},
    {"a name in between exists", "file file z", ZONE, "y.z.", DNS_NOERROR, ""},
    {"other names of a zone do not", "file file z", ZONE, "q.y.z.", DNS_NXDOMAIN, ""},
    {"a resolv.conf names upstreams", "forward . file", "# x\nnameserver fe80::1%eth0\n", "a.",
     DNS_NOERROR, "a. 60 A 9.9.9.9"},
    {"an exception is not forwarded", "forward . ::1 { except a }", NULL, "a.", DNS_SERVFAIL, ""},
    {"an import is spliced in", "import file\nimport none/*", "forward . [::1]:54", "a.",
     DNS_NOERROR, "a. 60 A 9.9.9.9"},
    {"labels hide a namespace", "kubernetes c { namespace_labels open in (no) }", NULL,
     "web.shop.svc.c.", DNS_NXDOMAIN, ""},
    {"a dot within a label separates nothing", "kubernetes c", NULL, "web\\046shop.svc.c.",
     DNS_NXDOMAIN, ""},
    {"a range stands for its reverse zones", "template IN A 10.16.0.0/12", NULL,
     "31.10.in-addr.arpa.", DNS_NOERROR, ""},
    {"and for no further one", "template IN A 10.16.0.0/12", NULL, "32.10.in-addr.arpa.",
     DNS_SERVFAIL, ""},
};

static const char *const refusals[][2] = {
    {"", "C:1: no server block"},
    {". {\nerrors\n", "C:3: missing '}'"},
    {". {\n}\n}", "C:3: unexpected '}'"},
    {". {\nlog \"x\n}", "C:3: a quote is not closed"},
    {". {\nacl\n}", "C:2: acl: this plugin is unknown or not supported"},
    {". {\nforward . grpc://::1\n}",
     "C:2: forward: grpc://::1: only dns:// and tls:// are supported"},
    {". {\nforward . tls://::1 { tls ca }\n}", "C:2: forward: no such file"},
    {". {\nforward . tls://127.0.0.1%\n}", "C:2: forward: \"\" is not a server name"},
    {". {\nrewrite ttl a 9-1\n}", "C:2: rewrite: \"9-1\" is neither a TTL nor a range of TTLs"},
    {". {\nrewrite rcode a 1\n}", "C:2: rewrite: not supported, or not with these arguments"},
    {". {\nheader { set tc }\n}", "C:2: set: \"tc\" is not aa, ra or rd"},
    {". {\nk8s_external e\n}", "C:2: k8s_external: it needs the plugin kubernetes in its block"},
    {"tls://. {\n}", "C:1: tls://.: only plain DNS is served"},
    {"a {\n}\nA.:53 {\n}", "C:3: A.:53: the zone a. is already served at :53"},
    {"c {\nkubernetes {\nttl 3601\n}\n}", "C:3: ttl: \"3601\" is no number from 0 to 3600"},
    {"(a) { }\n(a) { import a }\n. { import a }", "C:2: blocks or imports are nested too deeply"},
};

static struct dns_config *start(struct mock_host *m, const char *lines, const char *file)
{
    mock_host_init(m);
    struct dns_message reply = {.flags = DNS_QR};
    assert_null(dns_zone_parse(m->arena, "a. 60 A 9.9.9.9", ".", &reply.sections[DNS_ANSWER]));
    m->reply = mock_wire(m, &reply);
    m->file = file;
    struct err_ctx ec = {{0}};
    struct dns_config *config =
        dns_config_load(&m->host, "C", str_printf(m->arena, ". {\n%s\n}", lines), 53, &ec);
    if (config == NULL) {
        fail_msg("%s", ec.text);
    }
    return config;
}

static void finish(struct mock_host *m, struct dns_config *config)
{
    dns_config_unref(&config);
    mock_host_deinit(m);
}

static void plugins_answer(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(answers); i++) {
        struct mock_host m;
        struct dns_config *config = start(&m, answers[i].lines, answers[i].file);
        struct dns_message reply = mock_ask(&m, config, answers[i].name, DNS_A);
        struct dns_message found = {.code = reply.code, .sections = {reply.sections[DNS_ANSWER]}};
        struct dns_message expected = {.code = answers[i].code};
        assert_null(dns_zone_parse(m.arena, answers[i].answer, ".", expected.sections));
        if (!slice_eq(mock_wire(&m, &found), mock_wire(&m, &expected))) {
            fail_msg("%s", answers[i].claim);
        }
        finish(&m, config);
    }
}

static void mistakes_name_their_line(void **state)
{
    (void)state;
    struct mock_host m;
    mock_host_init(&m);
    for (size_t i = 0; i < ARRAY_LEN(refusals); i++) {
        struct err_ctx ec = {{0}};
        assert_null(dns_config_load(&m.host, "C", refusals[i][0], 53, &ec));
        assert_string_equal(ec.text, refusals[i][1]);
    }
    mock_host_deinit(&m);
}

static void the_cache_counts_down_expires_and_stands_in(void **state)
{
    (void)state;
    static const unsigned steps[][3] = {{0, 30, 1}, {29, 1, 1}, {30, 30, 2}};
    struct mock_host m;
    struct dns_config *config = start(&m, "cache 30 { serve_stale 1m }\nforward . ::1", NULL);
    for (size_t i = 0; i < ARRAY_LEN(steps); i++) {
        m.now_s = steps[i][0];
        assert_int_equal(mock_ask(&m, config, "a.", DNS_A).sections[0].items->ttl, steps[i][1]);
        assert_int_equal(m.n_exchanges, steps[i][2]);
    }
    m.reply.len = 0;
    m.now_s = 119;
    assert_int_equal(mock_ask(&m, config, "a.", DNS_A).code, DNS_NOERROR);
    m.now_s = 120;
    assert_int_equal(mock_ask(&m, config, "a.", DNS_A).code, DNS_SERVFAIL);
    finish(&m, config);
}

static void a_dead_upstream_rests_and_is_tried_again(void **state)
{
    (void)state;
    struct mock_host m;
    struct dns_config *config = start(&m, "forward . [::1]:1 ::1 { policy sequential }", NULL);
    for (size_t i = 0; i < 20; i++) {
        m.now_s = i < 10 ? 0 : 60;
        assert_int_equal(mock_ask(&m, config, "a.", DNS_A).code, DNS_NOERROR);
    }
    assert_int_equal(m.n_exchanges, 20 + 3 + 1);
    finish(&m, config);
}

static void no_name_is_denied_before_the_lists_are_complete(void **state)
{
    (void)state;
    struct mock_host m;
    struct dns_config *config = start(&m, "kubernetes c", NULL);
    m.view.tables[DNS_SERVICES]->served = true;
    assert_int_equal(mock_ask(&m, config, "new.shop.svc.c.", DNS_A).code, DNS_SERVFAIL);
    finish(&m, config);
}

static void an_external_zone_has_reverse_names_and_a_server(void **state)
{
    (void)state;
    struct mock_host m;
    struct dns_config *config =
        start(&m, "kubernetes c\nk8s_external e in-addr.arpa { apex x }", NULL);
    struct dns_message reply = mock_ask(&m, config, "2.2.0.192.in-addr.arpa.", DNS_PTR);
    assert_string_equal(dns_target(m.arena, reply.sections[DNS_ANSWER].items), "lb.shop.e.");
    assert_int_equal(mock_ask(&m, config, "1.0.1.10.in-addr.arpa.", DNS_PTR).code, DNS_NXDOMAIN);
    reply = mock_ask(&m, config, "e.", DNS_SOA);
    assert_string_equal(dns_target(m.arena, reply.sections[DNS_ANSWER].items), "ns1.x.e.");
    assert_int_equal(mock_ask(&m, config, "x.e.", DNS_A).code, DNS_NOERROR);
    finish(&m, config);
}

static void the_last_change_of_a_flag_counts(void **state)
{
    (void)state;
    struct mock_host m;
    struct dns_config *config =
        start(&m, "header {\nset aa ra\nresponse clear aa\nquery set rd\n}\nkubernetes c", NULL);
    assert_int_equal(mock_ask(&m, config, "web.shop.svc.c.", DNS_A).flags,
                     DNS_QR | DNS_RA | DNS_RD);
    finish(&m, config);
}

static void chaos_describes_the_server(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"version.bind.", "\2v1"}, {"id.server.", "\4mock"}, {"authors.bind.", "\2me"}};
    struct mock_host m;
    struct dns_config *config = start(&m, "chaos v1 me", NULL);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct dns_message question = {.name = rows[i][0], .type = DNS_TXT, .class = 3};
        struct dns_records found = mock_send(&m, config, mock_wire(&m, &question)).sections[0];
        assert_true(found.n == 1 && slice_eq(found.items->data, slice_str(rows[i][1])));
        assert_int_equal(mock_ask(&m, config, rows[i][0], DNS_TXT).code, DNS_SERVFAIL);
    }
    finish(&m, config);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(plugins_answer),
        cmocka_unit_test(an_external_zone_has_reverse_names_and_a_server),
        cmocka_unit_test(the_last_change_of_a_flag_counts),
        cmocka_unit_test(chaos_describes_the_server),
        cmocka_unit_test(mistakes_name_their_line),
        cmocka_unit_test(the_cache_counts_down_expires_and_stands_in),
        cmocka_unit_test(a_dead_upstream_rests_and_is_tried_again),
        cmocka_unit_test(no_name_is_denied_before_the_lists_are_complete),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
