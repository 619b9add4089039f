/* succession.c - watches the members that a restore has left behind; see guards.h. */
#include "base/linked.h"
#include "base/string_list.h"
#include "tools/pintle/state/guards.h"
#include "tools/pintle/state/notes.h"

/* Exports a gauge for each such member, so that `pintlectl status` can check that nothing answers at
 * its URL. There is none if a current member uses that URL. */
static void check(void *state, struct round *r)
{
    (void)state;
    STRINGS_EACH (url, notes_of(r->arena, r->names.roles, NOTE_GONE)) {
        bool is_listed = false;
        LINKED_EACH (m, r->record.members) {
            is_listed |= str_eq(m->client_url, *url);
        }
        if (!is_listed) {
            round_export(r, "pintle_former_member_info",
                         "1 for the client URL of each member that a restore has left behind.",
                         STRINGS("url", *url), 1);
        }
    }
}

const struct guard guard_succession = {.check = check};
