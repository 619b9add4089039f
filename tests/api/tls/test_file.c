/* Files of several certificates or revocation lists, as people save and join them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <unistd.h>

#include "api/tls/file.h"
#include "base/input_file.h"
#include "base/text.h"
#include "tests/api/http/tls_certs.h"

/* Two lists with one serial number each, in both forms, and two certificates. */
struct parts {
    struct arena *arena;
    struct slice list[2], der[2], certificate[2];
};

static struct slice take_file(struct arena *a, const char *dir)
{
    const char *path = str_printf(a, "%s/part.pem", dir);
    struct bytes content = {0};
    assert_int_equal(input_file_read(path, TLS_FILE_BYTES_MAX, &content, NULL), OK);
    assert_int_equal(unlink(path), 0);
    size_t len = content.len;
    return slice_of(str_take_bytes(a, &content), len);
}

static int set_up(void **state)
{
    struct arena *a = xarena_create(4096);
    struct parts *p = *state = xarena_calloc(a, 1, sizeof(*p));
    char dir[] = "/tmp/pintle-tls-file-XXXXXX";
    assert_non_null(mkdtemp(dir));
    p->arena = a;
    for (long i = 0; i < 2; i++) {
        struct authority issuer = certs_authority("issuer", NULL);
        const long serials[] = {20 - i, 0};
        certs_revoke(dir, "part.pem", &issuer, serials, 1, false);
        p->list[i] = take_file(a, dir);
        certs_revoke(dir, "part.pem", &issuer, serials, 1, true);
        p->der[i] = take_file(a, dir);
        certs_write_authority(dir, "part", &issuer, NULL);
        p->certificate[i] = take_file(a, dir);
        certs_authority_free(&issuer);
    }
    return rmdir(dir);
}

static int tear_down(void **state)
{
    struct arena *a = ((struct parts *)*state)->arena;
    arena_destroy(&a);
    return 0;
}

/* How a block is saved. */
struct form {
    const char *before, *line_end, *after; /* `after` replaces the last line end */
    size_t cut_front, cut_back;
    bool wide; /* UTF-16 */
};

static void add_saved(struct bytes *out, struct slice pem, const struct form *f)
{
    struct bytes text = {0};
    bytes_add_str(&text, str_or(f->before, ""));
    for (size_t i = f->cut_front; i + 1 + f->cut_back < pem.len; i++) {
        if (pem.data[i] == '\n') {
            bytes_add_str(&text, str_or(f->line_end, "\n"));
        } else {
            bytes_add(&text, pem.data + i, 1);
        }
    }
    bytes_add_str(&text, str_or(f->after, "\n"));
    bytes_add_str(out, f->wide ? "\xff\xfe" : "");
    for (size_t i = 0; i < text.len; i++) {
        bytes_add(out, (uint8_t[]){text.data[i], 0}, f->wide ? 2 : 1);
    }
    bytes_deinit(&text);
}

/* Takes `content`. Without a `refusal`, `n` certificates or serial numbers are expected. */
static void expect(const char *claim, struct bytes *content, enum tls_file_kind kind, int n,
                   const char *refusal)
{
    struct tls_file file = {0};
    struct err_ctx ec = {{0}};
    enum err e = tls_file_parse(bytes_slice(content), kind, &file, &ec);
    int found = kind == TLS_FILE_CERTIFICATES ? sk_X509_num(file.certificates)
                                              : sk_ASN1_INTEGER_num(file.serials);
    if (refusal != NULL ? e != ERR_INVALID || strstr(ec.text, refusal) == NULL : found != n) {
        fail_msg("%s (kind %d): found %d, error \"%s\"", claim, kind, found, ec.text);
    }
    tls_file_deinit(&file);
    bytes_deinit(content);
}

static void two_blocks_are_both_read_or_refused(void **state)
{
    static const struct {
        const char *claim;
        struct form first, second;
        int n;
        const char *refusal;
    } rows[] = {
        {"plain", {0}, {0}, 2, NULL},
        {"no line end between them", {.after = ""}, {.after = ""}, 2, NULL},
        {"CRLF and CR", {.line_end = "\r\n"}, {.line_end = "\r"}, 2, NULL},
        {"byte-order marks", {.before = "\xef\xbb\xbf"}, {.before = "\n\xef\xbb\xbf"}, 2, NULL},
        {"UTF-16 and then UTF-8", {.wide = true}, {0}, 2, NULL},
        {"UTF-8 and then UTF-16", {0}, {.wide = true}, 2, NULL},
        {"indented", {0}, {.before = "  ", .line_end = " \n  "}, 2, NULL},
        {"empty lines", {0}, {.line_end = "\n\n"}, 2, NULL},
        {"all on one line", {.line_end = " ", .after = " "}, {.line_end = " "}, 2, NULL},
        {"comments", {.before = "Issuer: a\n# b\n"}, {.before = "second one\n"}, 2, NULL},
        {"another kind between",
         {.after = "\n-----BEGIN X-----\n?\n-----END X-----\n"},
         {0},
         2,
         NULL},
        {"commented out", {0}, {.before = "# ", .line_end = "\n# "}, 1, NULL},
        {"only its first line commented out", {.before = "#"}, {0}, 1, NULL},
        {"the first is cut short", {.cut_back = 90}, {0}, 0, "1 of 2 is damaged"},
        {"the second is cut short", {0}, {.cut_back = 90}, 0, "2 of 2 is damaged"},
        {"the second has no beginning", {0}, {.cut_front = 40}, 0, "lacks its BEGIN line"},
        {"a third has hardly begun", {0}, {.after = "\n-----BEGIN X5"}, 0, "cut short"},
    };
    const struct parts *p = *state;
    for (size_t i = 0; i < 2 * ARRAY_LEN(rows); i++) {
        const struct slice *blocks = i % 2 == 0 ? p->list : p->certificate;
        struct bytes content = {0};
        add_saved(&content, blocks[0], &rows[i / 2].first);
        add_saved(&content, blocks[1], &rows[i / 2].second);
        expect(rows[i / 2].claim, &content,
               i % 2 == 0 ? TLS_FILE_REVOCATIONS : TLS_FILE_CERTIFICATES, rows[i / 2].n,
               rows[i / 2].refusal);
    }
}

static void der_lists_are_all_read_or_refused(void **state)
{
    const struct parts *p = *state;
    const struct {
        const char *claim;
        struct slice first, second;
        int n;
        const char *refusal;
    } rows[] = {
        {"two", p->der[0], p->der[1], 2, NULL},
        {"a line end behind", p->der[0], slice_str("\r\n"), 1, NULL},
        {"PEM behind", p->der[0], p->list[1], 2, NULL},
        {"PEM in front", p->list[0], p->der[1], 0, "a DER list after a PEM list"},
        {"the second is cut short", p->der[0], slice_of(p->der[1].data, 3), 0, "binary data"},
        {"none", p->certificate[0], slice_str(""), 0, "no certificate revocation list"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct bytes content = {0};
        bytes_add(&content, rows[i].first.data, rows[i].first.len);
        bytes_add(&content, rows[i].second.data, rows[i].second.len);
        expect(rows[i].claim, &content, TLS_FILE_REVOCATIONS, rows[i].n, rows[i].refusal);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(two_blocks_are_both_read_or_refused),
        cmocka_unit_test(der_lists_are_all_read_or_refused),
    };
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
