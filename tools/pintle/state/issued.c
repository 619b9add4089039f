/* issued.c - see issued.h. */
#include "tools/pintle/state/issued.h"

#include <inttypes.h>

#include "base/string_list.h"
#include "tools/pintle/state/notes.h"

const char *issued_text(struct arena *a, const char *user, int64_t end_s, int64_t number)
{
    return str_printf(a, "%s/%" PRId64 "/%" PRId64, user, end_s, number);
}

static bool is_newer(const struct issued *x, const struct issued *y)
{
    return x->number != y->number ? x->number > y->number : x->end_s > y->end_s;
}

/* Reads the notes that begin at *notes and are of `user`, and moves *notes past them. */
static struct issued take_notes(struct arena *a, const char *const **notes, const char *user)
{
    const char *prefix = str_printf(a, "%s/", user);
    const char *name = str_of_slice(a, slice_of(user, strlen(user) - INVITATION_ID_DIGITS - 1));
    struct issued found = {.application = name, .user = user};
    for (; **notes != NULL && (strcmp(**notes, prefix) < 0 || str_starts(**notes, prefix));
         ++*notes) {
        const char **parts = str_split(a, **notes, '/');
        struct issued read = {.application = name, .user = user};
        if (str_starts(**notes, prefix) && string_list_count(parts) == 3 &&
            str_to_int(parts[1], &read.end_s) && str_to_int(parts[2], &read.number) &&
            read.number < INT64_MAX && is_newer(&read, &found)) {
            found = read;
        }
    }
    return found;
}

/* Users and notes are in the same order, and the users of an application are adjacent. */
struct issued *issued_newest(struct arena *a, struct auth_names names)
{
    const char *const *notes = notes_of(a, names.roles, NOTE_CERTIFICATE);
    struct issued *all = NULL;
    STRINGS_EACH (user, names.users) {
        if (!notes_is_invited(*user)) {
            continue;
        }
        struct issued one = take_notes(a, &notes, *user);
        if (all == NULL || !str_eq(all->application, one.application)) {
            one.next = all;
            all = xarena_alloc(a, sizeof(*all));
            *all = one;
            continue;
        }
        bool lacks_note = all->is_doubtful || all->end_s == 0 || one.end_s == 0;
        one.next = all->next;
        *all = is_newer(&one, all) ? one : *all;
        all->is_doubtful = lacks_note && all->number == 0;
    }
    return all;
}
