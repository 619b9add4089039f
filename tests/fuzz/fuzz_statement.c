/* fuzz_statement.c - any bytes as another member's statement, and its lines as the names of roles.
 *
 * What is accepted survives being written and read again. A verdict that follows from it fits the
 * host's record, and hearing it twice adds nothing.
 */
#include "base/string_list.h"
#include "tools/pintle/state/given_up.h"
#include "tools/pintle/state/holders.h"
#include "tools/pintle/state/issued.h"
#include "tools/pintle/state/notes.h"
#include "tools/pintle/state/shared.h"
#include "tools/pintle/state/statement.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void hear(struct arena *a, const struct statement *other)
{
    struct statement again;
    ASSERT(statement_parse(a, slice_str(statement_text(a, other)), &again));
    ASSERT(str_eq(statement_text(a, &again), statement_text(a, other)));

    struct statement own;
    ASSERT(statement_parse(a, slice_str("a a1 a2 9 2 https://c https://p\n" NOTE_BEGAN "5"), &own));
    own.verdicts = statement_hear(a, &own, other);
    ASSERT(statement_hear(a, &own, other) == own.verdicts);
    const struct authority none = {"", "", "", ""};
    struct host_record record = {.verdicts = own.verdicts, .cas = {none, none, NULL}};
    ASSERT(host_record_parse(a, slice_str(host_record_text(a, &record)), &record, NULL) == OK);
    ASSERT((verdict_against(a, record.verdicts, own.cluster_id) != NULL) == (own.verdicts != NULL));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(0);
    struct statement other;
    if (statement_parse(a, slice_of(data, size), &other)) {
        hear(a, &other);
    }
    const char *const *names = str_split(a, str_of_slice(a, slice_of(data, size)), '\n');
    (void)given_up_of(a, names);
    (void)holders_of(a, names);
    (void)issued_newest(a, (struct auth_names){names, names});
    (void)shared_names_of(a, shared_newest(notes_joined(a, names, NOTE_SETTINGS)));
    arena_destroy(&a);
    return 0;
}
