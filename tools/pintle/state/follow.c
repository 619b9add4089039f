/* follow.c - copies what the member knows of its cluster into the host's record; see guards.h. */
#include "base/string_list.h"
#include "engine/history_name.h"
#include "tools/pintle/state/guards.h"
#include "tools/pintle/state/notes.h"

/* A member that is catching up replays old member lists, which must not replace a newer list in the
 * record. The revision only grows, so it is copied at any time. */
static void check(void *state, struct round *r)
{
    (void)state;
    struct host_record *record = &r->record;
    if (r->is_current && record->phase != PHASE_REMOVED) {
        record->phase = PHASE_MEMBER;
        record->members = notes_members(r->arena, r->engine);
    }
    uint64_t history = engine_history_name(r->engine).name;
    if (history != 0) {
        record->histories = host_record_append(r->arena, record->histories,
                                               STRINGS(host_record_history(r->arena, history)));
    }
    if (engine_revision(r->engine) >= record->revision + RECORD_REVISION_STEP) {
        record->revision = engine_revision(r->engine);
    }
}

const struct guard guard_follow = {.check = check};
