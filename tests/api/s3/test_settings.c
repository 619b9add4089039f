/* test_settings.c - URLs, variables and shared files, and the signature. Nothing is sent. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "api/s3/internal.h"

#define KEYS "AWS_ACCESS_KEY_ID=id AWS_SECRET_ACCESS_KEY=hidden"
#define FILE_KEYS "aws_access_key_id=fid\naws_secret_access_key=fhidden\n"
#define AMAZON " https://b.s3.us-east-1.amazonaws.com"

struct row {
    const char *claim, *url, *variables, *credentials, *config;
    const char *expected; /* KEY:SECRET:TOKEN ADDRESS, or a part of the error */
};

static const struct row rows[] = {
    {"Amazon is the default", "s3://b", KEYS, .expected = "id:hidden:" AMAZON},
    {"a dot keeps the bucket out of the host", "S3://b.c/p?region=cn-north-1", KEYS,
     .expected = " https://s3.cn-north-1.amazonaws.com.cn/b.c"},
    {"the European Sovereign Cloud has its own domain", "s3://b?region=eusc-de-east-1", KEYS,
     .expected = " https://b.s3.eusc-de-east-1.amazonaws.eu"},
    {"an endpoint takes the path style", "s3://b?endpoint=HTTP://Host:80/base/", KEYS,
     .expected = " http://host/base/b"},
    {"an endpoint without a scheme has TLS", "s3://b?endpoint=host:9000&addressing=virtual", KEYS,
     .expected = " https://b.host:9000"},
    {"the variable for S3 goes first", "s3://b",
     KEYS " AWS_ENDPOINT_URL=http://all AWS_ENDPOINT_URL_S3=http://s3", .expected = " http://s3/b"},
    {"the URL goes before it", "s3://b?endpoint=http%3A%2F%2Furl",
     KEYS " AWS_ENDPOINT_URL_S3=http://s3", .expected = " http://url/b"},
    {"endpoints can be ignored", "s3://b",
     KEYS " AWS_ENDPOINT_URL=http://all AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=True",
     .expected = AMAZON},
    {"variables go before files, and are trimmed", "s3://b", KEYS "\n AWS_SESSION_TOKEN=t\n",
     "[default]\n" FILE_KEYS, .expected = "id:hidden:t "},
    {"a profile in the URL goes before variables", "s3://b?profile=p", KEYS " AWS_SESSION_TOKEN=t",
     "[p]\n" FILE_KEYS, .expected = "fid:fhidden: "},
    {"a file as an editor saves it", "s3://b", "AWS_PROFILE=p",
     "\xef\xbb\xbf; note\r\n\r\n[ p ]# mine\r\n  AWS_ACCESS_KEY_ID = \"fid\" # new\r\n"
     "  aws_secret_access_key\t=\ta#b=\r\naws_session_token=t==\r\n[default]\r\n" FILE_KEYS,
     .expected = "fid:a#b=:t== "},
    {"the config file has keys and nested settings", "s3://b", "AWS_PROFILE=p", NULL,
     "[profile  p]\ns3 =\n  addressing_style = path\nregion = eu-west-1\n" FILE_KEYS,
     "fid:fhidden: https://s3.eu-west-1.amazonaws.com/b"},
    {"a services section goes before the profile", "s3://b", KEYS, NULL,
     "[default]\nservices=x\nendpoint_url=http://all\n[services x]\ns3=\n endpoint_url=http://s3\n"
     "sts=\n endpoint_url=http://sts\n",
     " http://s3/b"},
    {"a missing profile is not the default", "s3://b", "AWS_PROFILE=p", "[default]\n" FILE_KEYS,
     .expected = "no credentials"},
    {"half a pair is refused", "s3://b", "AWS_SECRET_ACCESS_KEY=hidden", "[default]\n" FILE_KEYS,
     .expected = "the environment lacks the access key id"},
    {"a role is named as unsupported", "s3://b", "", NULL, "[default]\nrole_arn=arn:x\n",
     "uses role_arn"},
    {"keys need a section", "s3://b", "", FILE_KEYS, .expected = "line 1: expected a profile"},
    {"a stray line is not quoted", "s3://b", "", "[default]\nhidden\n",
     .expected = "line 2: expected key = value"},
    {"a token cannot add a header", "s3://b", KEYS " AWS_SESSION_TOKEN=a\r\nb:c",
     .expected = "stray character"},
    {"a region cannot change the host", "s3://b", KEYS " AWS_REGION=x.example/",
     .expected = "the region must"},
    {"credentials in the URL", "s3://id:hidden@b/p", KEYS, .expected = "a bucket's name must"},
    {"credentials in the endpoint", "s3://b?endpoint=http://id:hidden@h", KEYS,
     .expected = "the endpoint must"},
    {"an unknown option", "s3://b?secret=hidden", KEYS, .expected = "unknown option"},
    {"an empty endpoint is not Amazon's", "s3://b?endpoint=", KEYS, .expected = "is empty"},
    {"another scheme", "s3://b?endpoint=file://h/etc", KEYS, .expected = "the endpoint must"},
    {"a prefix cannot climb", "s3://b/p/../q", KEYS, .expected = "the prefix holds"},
    {"an unknown encryption", "s3://b?sse=true", KEYS, .expected = "sse must be"},
    {"a key needs its encryption", "s3://b?sse-kms-key-id=k", KEYS, .expected = "needs sse="},
    {"a key adds no header", "s3://b?sse=aws:kms&sse-kms-key-id=k%0Ax:y", KEYS, .expected = "ARN"},
    {"a timeout has a unit", "s3://b?timeout=5", KEYS, .expected = "must be a duration"},
};

static FILE *provide(struct arena *a, const char *variable, const char *content)
{
    FILE *file = tmpfile();
    assert_true(fputs(str_or(content, ""), file) >= 0 && fflush(file) == 0);
    assert_int_equal(setenv(variable, str_printf(a, "/proc/%d/fd/%d", getpid(), fileno(file)), 1),
                     0);
    return file;
}

static const char *outcome(struct arena *a, const char *text)
{
    struct s3_url url;
    struct s3_settings s;
    struct s3_address address;
    struct err_ctx ec;
    if (s3_url_parse(a, text, &url, &ec) != OK || s3_settings_load(a, &url, &s, &ec) != OK ||
        s3_address_of(a, url.bucket, &s, &address, &ec) != OK) {
        assert_null(strstr(ec.text, "hidden"));
        return str_copy(a, ec.text);
    }
    return str_printf(a, "%s:%s:%s %s://%s%s", s.key_id, s.secret, s.token, address.scheme,
                      address.host, address.path);
}

static void settings_come_from_the_right_source(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    for (const struct row *row = rows; row < rows + ARRAY_LEN(rows); row++) {
        assert_int_equal(clearenv(), 0);
        const char **variables = str_split(a, row->variables, ' ');
        STRINGS_EACH (variable, variables) {
            assert_int_equal(putenv(str_copy(a, *variable)), 0);
        }
        FILE *credentials = provide(a, "AWS_SHARED_CREDENTIALS_FILE", row->credentials);
        FILE *config = provide(a, "AWS_CONFIG_FILE", row->config);
        const char *found = outcome(a, row->url);
        if (strstr(found, row->expected) == NULL) {
            fail_msg("%s: %s", row->claim, found);
        }
        assert_int_equal(fclose(credentials) | fclose(config), 0);
    }
    assert_int_equal(clearenv(), 0);
    arena_destroy(&a);
}

/* The example "GET Object" of the S3 API Reference. */
static void the_signature_is_amazons(void **state)
{
    (void)state;
    struct arena *a = xarena_create(0);
    const struct s3_settings settings = {.key_id = "id",
                                         .secret = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY",
                                         .token = "",
                                         .region = "us-east-1"};
    struct s3_message message = {"GET", "/test.txt", "", .body_hash = s3_hash(a, slice_str(""))};
    s3_pairs_add(&message.headers, "range", "bytes=0-9");
    s3_pairs_add(&message.headers, "host", "examplebucket.s3.amazonaws.com");
    s3_sign(a, &settings, 1369353600, &message);
    assert_true(str_ends(message.headers.at[message.headers.n - 1].value,
                         "=f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41"));
    arena_destroy(&a);
}

static void an_object_has_at_most_1000_parts(void **state)
{
    (void)state;
    const uint64_t least = UINT64_C(8) << 20;
    const uint64_t sizes[][2] = {
        {0, least},
        {1000 * least, least},
        {1000 * least + 1, least + 1},
        {UINT64_C(600000000001), 600000001},
    };
    for (size_t i = 0; i < ARRAY_LEN(sizes); i++) {
        assert_int_equal(s3_part_bytes(sizes[i][0]), sizes[i][1]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(settings_come_from_the_right_source),
        cmocka_unit_test(the_signature_is_amazons),
        cmocka_unit_test(an_object_has_at_most_1000_parts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
