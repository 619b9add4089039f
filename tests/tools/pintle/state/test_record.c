/* test_record.c - the text of a record and of an invitation, and the notes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/tls/pki.h"
#include "base/files.h"
#include "base/string_list.h"
#include "tools/pintle/state/keys.h"
#include "tools/pintle/state/notes.h"

/* Release 0.7 wrote these for a cluster that served only this test. Never change them, because every
 * later release must read them. */
#define SAMPLES "tests/tools/pintle/state/samples/"

#define TEXT(lines) "pintle-cluster 1\n" lines "end\n"

static int make_arena(void **state)
{
    *state = xarena_create(0);
    return 0;
}

static int free_arena(void **state)
{
    arena_destroy(&(struct arena *){*state});
    return 0;
}

static struct host_record parse(struct arena *a, const char *text)
{
    struct host_record record;
    assert_int_equal(host_record_parse(a, slice_str(text), &record, NULL), OK);
    return record;
}

static const char *sample(struct arena *a, const char *name)
{
    const char *error = NULL;
    const char *text = file_read_text(a, path_join(a, SAMPLES, name), &error);
    assert_true(text[0] != '\0');
    return text;
}

static void the_files_of_release_0_7_are_read(void **state)
{
    struct arena *a = *state;
    const struct host_record record = parse(a, sample(a, "0.7.record"));
    const struct host_record invitation = parse(a, sample(a, "0.7.invitation"));
    assert_int_equal(record.phase, PHASE_MEMBER);
    assert_int_equal(record.cluster_id, UINT64_C(0x3fd31ad86c407680));
    assert_int_equal(record.revision, INT64_C(31898510495021));
    assert_string_equal(str_join(a, record.histories, ","), "b6af98b02650dc41,c7db4f3aab0ecf11");
    assert_string_equal(str_join(a, record.tls_sans, ","), "store.example");
    assert_int_equal(invitation.phase, PHASE_NONE);
    assert_true(str_in("snapshot-schedule=6h", invitation.settings));
    const struct host_record *both[] = {&record, &invitation};
    for (size_t i = 0; i < ARRAY_LEN(both); i++) {
        const struct known_member *self = host_record_find(both[i]->members, record.member_id);
        assert_non_null(self);
        assert_string_equal(self->name, "a");
        assert_string_equal(self->peer_url, "https://127.0.0.1:13374");
        assert_string_equal(self->client_url, "https://127.0.0.1:13375");
        assert_string_equal(str_join(a, both[i]->revoked, ","), "shop+3844384c");
        assert_int_equal(keys_check(&both[i]->cas, NULL), OK);
    }
    /* The record is from the middle of a replacement, and backups name CAs by this fingerprint. */
    assert_string_equal(keys_fingerprint(a, &invitation.cas), "27cd2377110ecd463534d5464e978ae0");
    assert_true(keys_are_being_replaced(&record.cas));
    assert_int_equal(keys_compare(a, &invitation.cas, &record.cas), KEYS_NEWER);
    const struct credentials made = keys_issue_client(a, &invitation.cas, "root", 1);
    assert_true(pki_is_signed_by(slice_str(made.certificate), slice_str(record.cas.client.old)));
}

static void an_invitation_whose_lines_were_joined_is_read_exactly(void **state)
{
    struct arena *a = *state;
    struct host_record awkward = parse(a, sample(a, "0.7.invitation"));
    awkward.members = host_record_member(a, 1, "member", "https://setting:1", "https://backend:2");
    awkward.settings =
        STRINGS("snapshot-schedule=0 3 * * *", "snapshot-url=", "quota-backend-bytes=1");
    awkward.revoked = STRINGS("revoked", "backend+0123abcd");
    awkward.hosts = STRINGS("https://localhost:1", "https://[::1]:2");
    awkward.shared = STRINGS("2/snapshot-schedule=0+3+%2A&tls-san=host");
    STRINGS_EACH (text, STRINGS(sample(a, "0.7.invitation"), host_record_text(a, &awkward))) {
        const struct host_record whole = parse(a, *text);
        STRINGS_EACH (joint, STRINGS("", " ", "  ", "\t", "\\n", "\\r\\n")) {
            const char *joined = str_join(a, str_split(a, *text, '\n'), *joint);
            STRINGS_EACH (form, STRINGS(joined, str_printf(a, "\"%s\"\n", joined))) {
                const struct host_record read = parse(a, *form);
                assert_string_equal(host_record_text(a, &read), host_record_text(a, &whole));
            }
            size_t whole_len = strlen(joined) - strlen(*joint);
            for (size_t len = 0; len < whole_len; len += len + 64 < whole_len ? 31 : 1) {
                struct arena *scratch = xarena_create(0);
                struct host_record cut;
                assert_true(host_record_parse(scratch, slice_of(joined, len), &cut, NULL) != OK ||
                            keys_check(&cut.cas, NULL) != OK);
                arena_destroy(&scratch);
            }
        }
    }
    struct host_record record;
    const char *unknown = "pintle-cluster 1 revoked a a-later-word b revoked c end";
    assert_int_equal(host_record_parse(a, slice_str(unknown), &record, NULL), ERR_INVALID);
}

static void a_text_that_is_cut_anywhere_is_refused(void **state)
{
    struct arena *a = *state;
    const char *text = sample(a, "0.7.record");
    for (size_t len = 0; len < strlen(text) - 1; len++) {
        struct arena *scratch = xarena_create(0);
        struct host_record record;
        assert_int_not_equal(host_record_parse(scratch, slice_of(text, len), &record, NULL), OK);
        arena_destroy(&scratch);
    }
}

static void each_fault_is_named(void **state)
{
    static const struct {
        const char *text;
        enum err e;
        const char *cause;
    } rows[] = {
        {"", ERR_INVALID, "it is empty"},
        {"end\n", ERR_INVALID, "it has no line"},
        {"pintle-cluster 2\nend\n", ERR_UNSUPPORTED, "a later release"},
        {"pintle-cluster 1\n", ERR_INVALID, "cut short"},
        {"\r\n\r" TEXT("secret\n"), ERR_INVALID, "line 4 "},
        {TEXT("phase secret\n"), ERR_INVALID, "line 2 "},
        {TEXT("cluster 0x1\n"), ERR_INVALID, "line 2 "},
        {TEXT("self 12345678901234567\n"), ERR_INVALID, "line 2 "},
        {TEXT("revision -1\n"), ERR_INVALID, "line 2 "},
        {TEXT("revision 4611686018427387904\n"), ERR_INVALID, "line 2 "},
        {TEXT("member 1 secret https://a\n"), ERR_INVALID, "line 2 "},
        {TEXT("setting name=\033[2Jsecret\n"), ERR_INVALID, "line 2 "},
        {TEXT("peer-ca-key secret\n"), ERR_INVALID, "line 2 "},
        {TEXT("peer-ca-key c2VjcmV0\n"), ERR_INVALID, "line 2 "},
        {TEXT("a-later-word secret\n# secret\n") "secret", OK, ""},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct host_record record;
        struct err_ctx ec = {{0}};
        if (host_record_parse(*state, slice_str(rows[i].text), &record, &ec) != rows[i].e ||
            strstr(ec.text, rows[i].cause) == NULL || strstr(ec.text, "secret") != NULL) {
            fail_msg("%s gives \"%s\"", rows[i].text, ec.text);
        }
    }
}

static enum err parse_repeated(struct arena *a, const char *line, size_t n)
{
    struct bytes lines = {0};
    struct host_record record;
    for (size_t i = 0; i < n; i++) {
        bytes_add_str(&lines, line);
    }
    const char *text = str_printf(a, TEXT("%s"), str_take_bytes(a, &lines));
    return host_record_parse(a, slice_str(text), &record, NULL);
}

static void each_limit_holds(void **state)
{
    struct arena *a = *state;
    assert_int_equal(parse_repeated(a, "member 1 a - -\n", RECORD_MEMBERS_MAX), OK);
    assert_int_equal(parse_repeated(a, "member 1 a - -\n", RECORD_MEMBERS_MAX + 1), ERR_INVALID);
    assert_int_equal(parse_repeated(a, "revoked a\n", RECORD_LIST_MAX), OK);
    assert_int_equal(parse_repeated(a, "revoked a\n", RECORD_LIST_MAX + 1), ERR_INVALID);
    assert_int_equal(parse_repeated(a, "#234567\n", RECORD_BYTES_MAX / 8), ERR_LIMIT);
}

static void a_full_list_drops_its_oldest_and_is_still_read(void **state)
{
    struct arena *a = *state;
    const char **users = xarena_calloc(a, RECORD_LIST_MAX + 1, sizeof(*users));
    for (size_t i = 0; i < RECORD_LIST_MAX; i++) {
        users[i] = str_printf(a, "%048d+%08zx", 0, i); /* the longest that `invite` makes */
    }
    struct host_record record = parse(a, TEXT(""));
    record.revoked = host_record_append(a, users, STRINGS(users[5], "new"));
    record = parse(a, host_record_text(a, &record));
    assert_int_equal(string_list_count(record.revoked), RECORD_LIST_MAX);
    assert_string_equal(record.revoked[0], users[1]);
    assert_string_equal(record.revoked[RECORD_LIST_MAX - 1], "new");
}

static void a_members_name_cannot_add_a_line(void **state)
{
    struct arena *a = *state;
    struct host_record record = parse(a, TEXT(""));
    record.members = host_record_member(a, 1, "a b\nend", "https://a", NULL);
    record = parse(a, host_record_text(a, &record));
    assert_string_equal(record.members->name, "a?b?end");
    assert_string_equal(record.members->client_url, "");
}

static void only_well_formed_roles_are_notes_or_revocations(void **state)
{
    struct arena *a = *state;
    const struct auth_names names = {
        .users = STRINGS("live+0123abcd", "root"),
        .roles = STRINGS("a b+0123abcd", "c++", "dead+0123abcd", "live+0123abcd", "long+0123abcde",
                         NOTE_CA, NOTE_CA "1", NOTE_CA "2", NOTE_CA "3\nend", NOTE_GONE "https://a",
                         "reader", "root", "upper+0123ABCD")};
    assert_string_equal(str_join(a, notes_revoked(a, names), ","), "dead+0123abcd");
    assert_string_equal(str_join(a, notes_of(a, names.roles, NOTE_CA), ","), "1,2");
    assert_null(notes_of(a, names.roles, NOTE_RESTORED_FROM)[0]);
}

static void a_member_is_known_by_a_url_that_others_reach(void **state)
{
    const struct {
        const char *const *urls, *chosen;
    } rows[] = {
        {STRINGS("http://127.0.0.1:2379", "http://192.0.2.1:2379"), "http://192.0.2.1:2379"},
        {STRINGS("http://[::1]:2379", "http://localhost:2379", "https://m:1"), "https://m:1"},
        {STRINGS("http://0.0.0.0:4001", "http://127.0.0.1:2379"), "http://192.0.2.7:4001"},
        {STRINGS("http://localhost:2379"), "http://localhost:2379"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_string_equal(host_record_client_url(*state, rows[i].urls, "https://192.0.2.7:2380"),
                            rows[i].chosen);
    }
    assert_null(host_record_client_url(*state, NULL, NULL));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_member_is_known_by_a_url_that_others_reach),
        cmocka_unit_test(the_files_of_release_0_7_are_read),
        cmocka_unit_test(an_invitation_whose_lines_were_joined_is_read_exactly),
        cmocka_unit_test(a_text_that_is_cut_anywhere_is_refused),
        cmocka_unit_test(each_fault_is_named),
        cmocka_unit_test(each_limit_holds),
        cmocka_unit_test(a_full_list_drops_its_oldest_and_is_still_read),
        cmocka_unit_test(a_members_name_cannot_add_a_line),
        cmocka_unit_test(only_well_formed_roles_are_notes_or_revocations),
    };
    return cmocka_run_group_tests(tests, make_arena, free_arena);
}
