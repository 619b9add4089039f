/* test_sieve.c - what stays of logs, settings and metrics, and how a program's output is bounded. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tools/lib/report/collect.h"
#include "tools/lib/report/records.h"
#include "tools/lib/report/settings.h"
#include "tools/lib/report/sieve.h"

#define HEAD "{\"level\":\"warn\",\"ts\":\"T\",\"caller\":\"a/b.c:7\",\"msg\":"
#define BEGIN "=== crash report of pintle ===\n"
#define KILLED "pintle.service: Main process exited, code=killed, status=9/KILL\n"

struct row {
    const char *claim, *input, *kept;
};

static const struct flag table[] = {{"name", .kind = FLAG_STRING},
                                    {"password", .kind = FLAG_STRING},
                                    {"peer-urls", .kind = FLAG_STRINGS},
                                    {"debug", .kind = FLAG_BOOL},
                                    {"timeout", .kind = FLAG_DURATION},
                                    {"store-flag", .kind = FLAG_WORDS},
                                    {0}};
static const struct flag *const tables[] = {table, NULL};

static void check(const struct row *rows, size_t n, void (*sieve)(struct bytes *, struct slice))
{
    for (const struct row *row = rows; row < rows + n; row++) {
        struct bytes out = {0};
        sieve(&out, slice_str(row->input));
        bytes_add(&out, "", 1);
        if (!str_eq((const char *)out.data, row->kept)) {
            fail_msg("%s: %s", row->claim, (const char *)out.data);
        }
        bytes_deinit(&out);
    }
}

static void sieve_log(struct bytes *out, struct slice text)
{
    (void)records_sieve_log(out, text, tables);
}

static void logs(void **state)
{
    (void)state;
    static const struct row rows[] = {
        {"numbers, durations and listed fields stay",
         HEAD "\"m\",\"n\":-1.5,\"took\":\"2µs\",\"pod\":\"a\",\"peer-id\":\"f\",\"ok\":true}",
         HEAD "\"m\",\"n\":-1.5,\"took\":\"2µs\",\"pod\":\"a\",\"peer-id\":\"f\",\"ok\":true}\n"},
        {"a new field is hidden", HEAD "\"m\",\"new\":[\"X\"]}", HEAD "\"m\",\"new\":[\"***\"]}\n"},
        {"an error keeps its known phrases", HEAD "\"m\",\"error\":\"X: connection refused\"}",
         HEAD "\"m\",\"error\":\"*** (Connection refused)\"}\n"},
        {"a message loses its quotation", HEAD "\"bad key: X\"}", HEAD "\"bad key***\"}\n"},
        {"an election stays", HEAD "\"raft.node: 1 lost leader 2\"}",
         HEAD "\"raft.node: 1 lost leader 2\"}\n"},
        {"a URL loses its path", HEAD "\"m\",\"url\":\"https://h:1/X\"}",
         HEAD "\"m\",\"url\":\"https://h:1/***\"}\n"},
        {"a URL with a user is hidden", HEAD "\"m\",\"url\":\"http://u:X/X@h\"}",
         HEAD "\"m\",\"url\":\"***\"}\n"},
        {"a path with a query is hidden", HEAD "\"m\",\"path\":\"/exec?command=X\"}",
         HEAD "\"m\",\"path\":\"***\"}\n"},
        {"a command line counts as settings",
         HEAD "\"m\",\"args\":[\"p\",\"--password\",\"--name=X\",\"-debug\",\"--name\",\"a\"]}",
         HEAD "\"m\",\"args\":[\"--password=***\",\"--debug=true\",\"--name=a\"]}\n"},
        {"the console format is read too", "T\twarn\ta/b.c:7\tm\t{\"key\": \"X\", \"n\": 1}",
         HEAD "\"m\",\"key\":\"***\",\"n\":1}\n"},
        {"an audit event is left out", "{\"kind\":\"Event\",\"name\":\"X\"}", ""},
        {"another program's line is left out", "T\twarn\ta/b.go:7\tX", ""},
        {"a line that was cut is left out", HEAD "\"m\",\"name\":\"X", ""},
        {"a crash report stays, without what came between", BEGIN "X\n    X\n    f (p+0x1)\n",
         BEGIN "    f (p+0x1)\n"},
        {"its lines count only inside it", "release: X\n", ""},
        {"the end of a unit stays", KILLED "pintle.service: Ignoring X\n", KILLED},
    };
    check(rows, ARRAY_LEN(rows), sieve_log);
}

static void sieve_settings(struct bytes *out, struct slice text)
{
    struct settings s = {.arena = xarena_create(0), .tables = tables};
    settings_read_file(&s, text);
    for (size_t i = 0; i < s.n; i++) {
        setting_print(out, &s.items[i]);
        bytes_add_str(out, ";");
    }
    arena_destroy(&s.arena);
}

static void settings(void **state)
{
    (void)state;
    static const struct row rows[] = {
        {"variables stand for flags", "ETCD_NAME=\"a\"\nETCD_TIMEOUT=1s", "name=a;timeout=1s;"},
        {"a password of digits is hidden", "password: 1234", "password=***;"},
        {"a value of the wrong type is hidden", "debug: X\ntimeout: X", "debug=***;timeout=***;"},
        {"an unknown name is left out", "X=\nAWS_SECRET_ACCESS_KEY=X\nETCD_X=1", ""},
        {"comments are left out", "#name: X\nname: a # X", "name=a;"},
        {"a proxy shows only that it is set", "https_proxy=http://X:1", "https_proxy=***;"},
        {"each URL of a list is cut", "peer-urls: [http://a/X,http://b]",
         "peer-urls=http://a/***,http://b;"},
        {"flags in a list are read", "store-flag:\n- --password=X\n- '--name=a,--password=X'",
         "password=***;name=a;"},
        {"flags in a variable are read",
         "PINTLE_KUBE_FLAGS=\"--store-flag=--password=X --timeout 2s --password X\"",
         "password=***;timeout=2s;password=***;"},
    };
    check(rows, ARRAY_LEN(rows), sieve_settings);
}

static void metrics(void **state)
{
    (void)state;
    static const struct row rows[] = {
        {"samples and types stay", "# HELP a X\n# TYPE a gauge\na{le=\"+Inf\"} 1e3\nb 2\n",
         "# TYPE a gauge\na{le=\"+Inf\"} 1e3\nb 2\n"},
        {"a new label is hidden", "a{new=\"X\",code=\"1\"} 1", "a{new=\"***\",code=\"1\"} 1\n"},
        {"a quote does not end a value", "a{new=\"\\\",code=\\\"X\"} 1", "a{new=\"***\"} 1\n"},
        {"other text is left out", "token X\na{code=\"X} 1\n<p> 1", ""},
    };
    check(rows, ARRAY_LEN(rows), sieve_metrics);
}

static void a_program_that_hangs_is_given_up(void **state)
{
    (void)state;
    struct bytes out = {0};
    assert_string_equal(collect_output(STRINGS("sleep", "1000"), 10, &out),
                        "it did not finish in time");
    bytes_deinit(&out);
}

static void a_long_output_keeps_its_last_whole_lines(void **state)
{
    (void)state;
    struct bytes out = {0};
    assert_null(collect_output(STRINGS("seq", "1000000", "2500000"), 600000, &out));
    assert_in_range(out.len, COLLECT_TAIL_BYTES - 16, COLLECT_TAIL_BYTES);
    assert_int_equal(out.len % strlen("2500000\n"), 0);
    assert_memory_equal(out.data + out.len - strlen("2500000\n"), "2500000\n", strlen("2500000\n"));
    bytes_deinit(&out);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(logs),
        cmocka_unit_test(settings),
        cmocka_unit_test(metrics),
        cmocka_unit_test(a_program_that_hangs_is_given_up),
        cmocka_unit_test(a_long_output_keeps_its_last_whole_lines),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
