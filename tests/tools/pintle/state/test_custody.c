/* test_custody.c - which former hosts count, when the old CAs go, and an application's newest
 * certificate. */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/linked.h"
#include "tools/pintle/state/holders.h"
#include "tools/pintle/state/issued.h"
#include "tools/pintle/state/keys.h"
#include "tools/pintle/state/notes.h"

enum stage { BEFORE, DURING, AFTER };

static void the_notes_decide_about_the_old_cas_and_their_holders(void **state)
{
    (void)state;
    static const struct {
        const char *claim;
        enum stage host;
        bool notes_old, notes_new, holder_has_new, drops, is_at_large;
    } rows[] = {
        {"a holder of the only CAs counts", BEFORE, true, false, false, false, true},
        {"so does one of CAs that this host lacks", BEFORE, true, true, true, false, true},
        {"both count during a replacement", DURING, true, true, false, false, true},
        {"a replayed state drops nothing", DURING, true, false, true, false, true},
        {"nor does a store without notes", DURING, false, false, false, false, true},
        {"a host follows the cluster's drop", DURING, false, true, true, true, true},
        {"dropped CAs have no holder", AFTER, false, true, false, false, false},
        {"not even in an old store", AFTER, true, false, false, false, false},
        {"one that left with the new CAs stays", AFTER, false, true, true, false, true},
    };
    struct arena *a = xarena_create(0);
    struct authorities cas[3] = {keys_create(a)};
    cas[AFTER] = cas[DURING] = keys_replace(a, &cas[BEFORE]);
    keys_drop_old(&cas[AFTER]);
    const char *old = keys_fingerprint(a, &cas[BEFORE]);
    const char *new = keys_fingerprint(a, &cas[AFTER]);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct holder written = {rows[i].holder_has_new ? new : old, "1f", "a/b+c",
                                       "https://a:1", NULL};
        const char *roles[] = {str_printf(a, NOTE_HOLDER "%s", holders_text(a, written)),
                               str_printf(a, NOTE_CA "%s", rows[i].notes_old ? old : ""),
                               str_printf(a, NOTE_CA "%s", rows[i].notes_new ? new : ""), NULL,
                               NULL};
        const struct holder *read = holders_of(a, roles);
        struct host_record record = {.cas = cas[rows[i].host]};
        assert_string_equal(read->name, written.name);
        if (keys_are_old_dropped(a, &record.cas, notes_of(a, roles, NOTE_CA)) != rows[i].drops ||
            holders_is_at_large(a, read, roles, &record) != rows[i].is_at_large) {
            fail_msg("%s", rows[i].claim);
        }
        /* Another machine may have taken its address. */
        record.members = host_record_member(a, 2, "a", "", written.url);
        assert_int_equal(holders_is_at_large(a, read, roles, &record), rows[i].is_at_large);
        roles[3] = NOTE_ERASED "1f";
        assert_false(holders_is_at_large(a, read, roles, &record));
    }
    arena_destroy(&a);
}

#define A1 "a+00000001"
#define A2 "a+00000002"
#define NOTE(user, rest) NOTE_CERTIFICATE user "/" rest " "

static void each_application_has_one_newest_certificate(void **state)
{
    (void)state;
    static const struct {
        const char *claim, *users, *roles, *newest;
    } rows[] = {
        {"other users are no applications", "root", "", ""},
        {"the number decides, not the end", A1 " " A2, NOTE(A1, "5/2") NOTE(A2, "9/1"), A1 "=5 "},
        {"a revoked one does not count", A2, NOTE(A1, "5/2") NOTE(A2, "9/1"), A2 "=9 "},
        {"without numbers the end decides", A1 " " A2, NOTE(A1, "5/0") NOTE(A2, "9/0"), A2 "=9 "},
        {"without a note the end is unknown", A1, NOTE(A1, "x/1"), A1 "=0 "},
        {"an unknown one may be newer", A1 " " A2, NOTE(A2, "9/0"), A2 "=9? "},
        {"but not than a numbered one", A1 " " A2, NOTE(A2, "9/1"), A2 "=9 "},
        {"applications are apart", A1 " a-b+00000001", NOTE(A1, "5/1") NOTE("a-b+00000001", "7/1"),
         "a-b+00000001=7 " A1 "=5 "},
    };
    struct arena *a = xarena_create(0);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct auth_names names = {str_split(a, rows[i].users, ' '),
                                         str_split(a, rows[i].roles, ' ')};
        const char *found = "";
        LINKED_EACH (app, issued_newest(a, names)) {
            found = str_printf(a, "%s%s=%" PRId64 "%s ", found, app->user, app->end_s,
                               app->is_doubtful ? "?" : "");
        }
        if (!str_eq(found, rows[i].newest)) {
            fail_msg("%s: %s", rows[i].claim, found);
        }
    }
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_notes_decide_about_the_old_cas_and_their_holders),
        cmocka_unit_test(each_application_has_one_newest_certificate),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
