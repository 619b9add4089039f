/* adopted.c - keeps the note with the name of a cluster that has the operator's certificates, and
 * tells which members still run etcd; see guards.h. */
#include <inttypes.h>

#include "base/linked.h"
#include "base/string_list.h"
#include "tools/pintle/state/guards.h"
#include "tools/pintle/state/keys.h"
#include "tools/pintle/state/notes.h"

/* A store that began as another cluster's snapshot has that cluster's note, with which its backups
 * would count as the other's. Only the leader writes, so hosts that disagree cannot take turns. */
static void note_name(struct round *r)
{
    const char *name = r->record.cas.name;
    if (r->admits == ADMIT_ALL && member_status(r->member).is_leader &&
        round_set_note(r, NOTE_CA, name, true) == OK) {
        STRINGS_EACH (other, notes_of(r->arena, r->names.roles, NOTE_CA)) {
            (void)!round_set_note(r, NOTE_CA, *other, str_eq(*other, name)); /* or the next round */
        }
    }
}

static void check(void *state, struct round *r)
{
    (void)state;
    if (!keys_are_operators(&r->record.cas) || !r->is_current) {
        return;
    }
    note_name(r);
    LINKED_EACH (m, r->record.members) {
        if (round_program_of(r, m->id) == PROGRAM_ETCD) {
            round_export(r, "pintle_peer_runs_etcd",
                         "1 for each member of an adopted cluster that last ran etcd.",
                         STRINGS("To", str_printf(r->arena, "%" PRIx64, m->id)), 1);
        }
    }
}

const struct guard guard_adopted = {.check = check};
