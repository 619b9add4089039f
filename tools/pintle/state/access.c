/* access.c - remembers the users that were revoked; see guards.h. */
#include "base/string_list.h"
#include "tools/pintle/state/guards.h"
#include "tools/pintle/state/notes.h"

struct access {
    struct arena *arena;      /* owned; holds `users` */
    const char *const *users; /* as of the last change */
};

static void end(void *state)
{
    arena_destroy(&((struct access *)state)->arena);
}

/* A revocation normally shows as a role whose user is gone. If the role was deleted too, only a
 * comparison with the previous list of users reveals it. So that list takes the place of the roles
 * in a second call of notes_revoked. */
static void check(void *state, struct round *r)
{
    struct access *s = state;
    struct arena *a = r->arena;
    if (!r->has_new_names) {
        return;
    }
    const struct auth_names earlier = {r->names.users, s->users};
    r->record.revoked = host_record_append(a, r->record.revoked, notes_revoked(a, r->names));
    r->record.revoked = host_record_append(
        a, r->record.revoked, str_split(a, str_join(a, notes_revoked(a, earlier), " "), ' '));
    end(s);
    s->arena = xarena_create(0);
    s->users = auth_names(engine_auth(r->engine), s->arena).users;
}

const struct guard guard_access = {sizeof(struct access), check, end};
