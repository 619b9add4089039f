/* Upstream's fixtures through every codec, and protobuf that is unusual or damaged. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <glob.h>
#include <stdio.h>
#include <stdlib.h>

#include "api/kube/object/json.h"
#include "api/kube/object/limits.h"
#include "api/kube/object/protobuf.h"
#include "api/kube/object/yaml.h"
#include "base/mem.h"
#include "tests/api/kube/arena_fixture.h"

#define FIXTURE_BYTES_MAX ((size_t)128 << 10)
#define BYTES(literal) slice_of(literal, sizeof(literal) - 1)

static struct slice read_file(struct arena *a, const char *path)
{
    FILE *file = fopen(path, "rb");
    assert_non_null(file);
    char *data = xarena_calloc(a, FIXTURE_BYTES_MAX + 1, 1);
    size_t len = fread(data, 1, FIXTURE_BYTES_MAX, file);
    assert_int_equal(fclose(file), 0);
    return slice_of(data, len);
}

static struct slice keep(struct arena *a, struct bytes *out)
{
    size_t len = out->len;
    return slice_of(str_take_bytes(a, out), len);
}

static struct slice wrap(struct arena *a, const char *version, const char *kind,
                         struct slice message)
{
    struct bytes out = {0};
    size_t mark = kube_protobuf_envelope_begin(&out, version, kind);
    bytes_add(&out, message.data, message.len);
    kube_protobuf_envelope_end(&out, mark);
    return keep(a, &out);
}

static void check_fixture(struct arena *a, struct slice json, struct slice protobuf)
{
    const struct val *plain = kube_json_parse(a, json, NULL);
    const char *kind = val_str(plain, "kind");
    const char *version = val_str(plain, "apiVersion");
    const struct kube_type *type =
        *kind == '\0' ? KUBE_TYPE(meta_v1_WatchEvent) : kube_type_of_kind(version, kind);
    struct bytes out = {0};
    struct slice compact = kube_json_encode(a, kube_protobuf_parse(a, protobuf, type, NULL), type);
    kube_json_indent(&out, compact, 0);
    assert_string_equal((const char *)keep(a, &out).data, (const char *)json.data);

    kube_protobuf_write_message(&out, kube_json_parse_stored(a, json, type), type);
    assert_true(slice_eq(wrap(a, version, kind, keep(a, &out)), protobuf));

    assert_true(kube_protobuf_transcode(&out, compact, type, 0));
    const struct val *again =
        kube_protobuf_parse(a, wrap(a, version, kind, keep(a, &out)), type, NULL);
    assert_string_equal((const char *)kube_json_encode(a, again, type).data,
                        (const char *)compact.data);

    kube_yaml_write(&out, plain);
    assert_true(val_equal(kube_yaml_parse(a, keep(a, &out), NULL), plain));
}

static void fixtures_convert_both_ways_byte_for_byte(void **state)
{
    struct arena *a = *state;
    glob_t files;
    assert_int_equal(
        glob(str_printf(a, "%s/tests/api/kube/object/fixtures/*.pb", getenv("PINTLE_SOURCE_DIR")),
             0, NULL, &files),
        0);
    assert_int_equal(files.gl_pathc, 94);
    for (char **path = files.gl_pathv; *path != NULL; path++) {
        check_fixture(a, read_file(a, str_printf(a, "%.*sjson", (int)strlen(*path) - 2, *path)),
                      read_file(a, *path));
        arena_reset(a);
    }
    globfree(&files);
}

static const char *decode_pod(struct arena *a, struct slice message)
{
    const char *error = NULL;
    const struct val *v =
        kube_protobuf_parse(a, wrap(a, "", "", message), KUBE_TYPE(core_v1_Pod), &error);
    return v == NULL ? error : kube_json_text(a, v);
}

static void unusual_messages(void **state)
{
    const struct {
        const char *claim;
        struct slice message;
        const char *result;
    } rows[] = {
        {"a repeated message is merged", BYTES("\x0a\x03\x0a\x01x\x0a\x03\x1a\x01y"),
         "{'metadata':{'name':'x','namespace':'y'}}"},
        {"numbers may be packed", BYTES("\x12\x06\x72\x04\x22\x02\x01\x02"),
         "{'spec':{'securityContext':{'supplementalGroups':[1,2]}}}"},
        {"field 257 is not field 1", BYTES("\x8a\x10\x03\x0a\x01x"), "{}"},
        {"a cut message is refused", BYTES("\x0a\x05\x0a"), "unexpected EOF"},
        {"a number is no message", BYTES("\x08\x01"), "proto: wrong wireType = 0 for field 1"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_claim(*state, rows[i].claim, decode_pod(*state, rows[i].message), rows[i].result);
    }
}

static void too_many_values_are_refused(void **state)
{
    struct bytes out = {0};
    size_t spec = kube_protobuf_begin(&out, 2);
    for (size_t i = 0; i < KUBE_VALUES_MAX; i++) {
        bytes_add(&out, "\x12", 2); /* an empty container */
    }
    kube_protobuf_end(&out, spec);
    assert_non_null(strstr(decode_pod(*state, keep(*state, &out)), "more than 500000 values"));
}

static void the_transcoder_sets_only_the_outer_resource_version(void **state)
{
    struct arena *a = *state;
    const char *json = double_quoted(a, "{'metadata':{},'template':{'metadata':{'name':'a'}}}");
    struct bytes out = {0};
    assert_false(
        kube_protobuf_transcode(&out, slice_of(json, 40), KUBE_TYPE(core_v1_PodTemplate), 7));
    assert_int_equal(out.len, 0);
    assert_true(kube_protobuf_transcode(&out, slice_str(json), KUBE_TYPE(core_v1_PodTemplate), 7));
    const struct val *v =
        kube_protobuf_parse(a, wrap(a, "v1", "PodTemplate", keep(a, &out)), NULL, NULL);
    assert_string_equal(val_str(v, "metadata.resourceVersion"), "7");
    assert_int_equal(val_count(v, "template.metadata"), 1);
}

/* Each prefix has an allocation of its own, so the sanitizer sees a read behind its end. */
static void check_transcoded(struct arena *a, const char *json)
{
    size_t whole = strlen(json);
    struct bytes out = {0};
    for (size_t len = 1; len <= whole; len++) {
        bytes_deinit(&out);
        void *copy = memcpy(xalloc(len), json, len);
        assert_int_equal(
            kube_protobuf_transcode(&out, slice_of(copy, len), KUBE_TYPE(core_v1_Pod), 0),
            len == whole);
        free(copy);
    }
    const char *decoded = decode_pod(a, keep(a, &out));
    assert_true(val_equal(kube_json_parse(a, slice_str(decoded), NULL),
                          kube_json_parse(a, slice_str(json), NULL)));
}

static void the_transcoder_takes_any_length_and_order_but_no_cut_text(void **state)
{
    struct arena *a = *state;
    for (int len = 1; len < 140; len++) {
        const char *json =
            str_printf(a,
                       "{'spec':{'containers':[{'livenessProbe':{'tcpSocket':{'port':%d},'"
                       "periodSeconds':1}}]},"
                       " 'metadata' : {'labels':{'%*s\\'':'\\\\'},'\\u0075id':'u','name':'%*s'}}",
                       2 * len - 9, len, "k", len, "n");
        check_transcoded(a, double_quoted(a, json));
    }
}

/* `plain` is NULL if the string is invalid. */
static void check_string(struct arena *a, const char *escaped, const char *plain)
{
    const struct kube_type *type = KUBE_TYPE(core_v1_LocalObjectReference);
    struct slice json = slice_str(str_printf(a, "{\"name\":\"%s\"}", escaped));
    const struct val *parsed = kube_json_parse(a, json, NULL);
    struct bytes out = {0};
    assert_int_equal(kube_protobuf_transcode(&out, json, type, 0), plain != NULL);
    assert_int_equal(parsed != NULL, plain != NULL);
    struct slice transcoded = keep(a, &out);
    if (plain != NULL) {
        assert_string_equal(val_str(parsed, "name"), plain);
        kube_protobuf_write_message(&out, parsed, type);
        assert_true(slice_eq(transcoded, keep(a, &out)));
    }
}

static void two_escapes_are_decoded_in_each_place_of_a_long_string(void **state)
{
    static const char *const pieces[][2] = {
        {"\\\"", "\""},
        {"\\\\", "\\"},
        {"\\n", "\n"},
        {"\\/", "/"},
        {"n", "n"},
        {"#]", "#]"},
        {"\\u003c", "<"},
        {"\\u2028", "\u2028"},
        {"\u00e9\u4e16", "\u00e9\u4e16"},
        {"\\ud83d\\ude00", "\U0001f600"},
        {"\\ud83d", "\ufffd"},
        {"\xff", "\ufffd"},
        {"\\x", NULL},
        {"\\u12", NULL},
        {"\n", NULL},
    };
    struct arena *a = *state;
    const size_t n = ARRAY_LEN(pieces);
    for (size_t i = 0; i < n * n * 70; i++) {
        const char *const *x = pieces[i % n];
        const char *const *y = pieces[i / n % n];
        int before = (int)(i / n / n);
        int behind = before < 40 ? 70 : before - 40;
        check_string(a, str_printf(a, "\\t%*s%s%s%*s", before, "", x[0], y[0], behind, ""),
                     x[1] != NULL && y[1] != NULL
                         ? str_printf(a, "\t%*s%s%s%*s", before, "", x[1], y[1], behind, "")
                         : NULL);
        arena_reset(a);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(fixtures_convert_both_ways_byte_for_byte),
        cmocka_unit_test(unusual_messages),
        cmocka_unit_test(too_many_values_are_refused),
        cmocka_unit_test(the_transcoder_sets_only_the_outer_resource_version),
        cmocka_unit_test(the_transcoder_takes_any_length_and_order_but_no_cut_text),
        cmocka_unit_test(two_escapes_are_decoded_in_each_place_of_a_long_string),
    };
    return cmocka_run_group_tests(tests, arena_setup, arena_teardown);
}
