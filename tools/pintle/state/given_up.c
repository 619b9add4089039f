/* given_up.c - see given_up.h. */
#include "tools/pintle/state/given_up.h"

#include <inttypes.h>

#include "base/string_list.h"
#include "tools/pintle/state/notes.h"

const struct given_up *given_up_of(struct arena *a, const char *const *roles)
{
    struct given_up *all = NULL;
    STRINGS_EACH (text, notes_of(a, roles, NOTE_GAVE_UP)) {
        const char *const *fields = str_split(a, *text, '/');
        int64_t n[4] = {0};
        bool is_sound = string_list_count(fields) >= ARRAY_LEN(n) + 2;
        for (size_t i = 0; is_sound && i < ARRAY_LEN(n); i++) {
            is_sound = str_to_int(fields[i + 1], &n[i]) && n[i] >= 0;
        }
        if (is_sound) {
            struct given_up *note = xarena_alloc(a, sizeof(*note));
            *note = (struct given_up){.history = fields[0],
                                      .term = (uint64_t)n[0],
                                      .index = (uint64_t)n[1],
                                      .revision = n[2],
                                      .time_ms = (uint64_t)n[3],
                                      .member_ids = str_split(a, fields[5], ','),
                                      .next = all};
            all = note;
        }
    }
    return all;
}

const char *given_up_text(struct arena *a, const struct given_up *note)
{
    return str_printf(a, NOTE_GAVE_UP "%s/%" PRIu64 "/%" PRIu64 "/%" PRId64 "/%" PRIu64 "/%s",
                      note->history, note->term, note->index, note->revision, note->time_ms,
                      note->member_ids != NULL ? str_join(a, note->member_ids, ",") : "0");
}
