/* restore_access.c - the users and CAs of a restored cluster; see restore.h. */
#include <stdlib.h>

#include "base/string_list.h"
#include "tools/pintle/state/keys.h"
#include "tools/pintle/state/notes.h"
#include "tools/pintle/up/restore.h"

#define USERS_SHOWN_MAX 50u

const char *const *restore_revocations(struct host *h, const struct restore *r)
{
    const char *const *known =
        host_record_append(h->arena, h->record.revoked, r->invitation.revoked);
    const char *const *users = auth_names(engine_auth(r->draft.engine), h->arena).users;
    size_t n_users = string_list_count(users);
    const char **present = xarena_calloc(h->arena, n_users + 1, sizeof(*present));
    size_t n = 0;
    STRINGS_EACH (user, known) {
        if (n < n_users && notes_is_invited(*user) &&
            bsearch(user, users, n_users, sizeof(*users), string_list_order) != NULL) {
            present[n++] = *user;
        }
    }
    return present;
}

void restore_print_users(struct host *h, const struct restore *r)
{
    const char *const *revoked = restore_revocations(h, r);
    size_t n = 0;
    printf("  Authentication will be on. The users are: root");
    STRINGS_EACH (user, auth_names(engine_auth(r->draft.engine), h->arena).users) {
        if (!str_eq(*user, "root") && !str_in(*user, revoked) && ++n <= USERS_SHOWN_MAX) {
            printf(", %s", host_record_member(h->arena, 0, *user, NULL, NULL)->name);
        }
    }
    if (n > USERS_SHOWN_MAX) {
        printf(", and %zu more, which `pintlectl user list` will show", n - USERS_SHOWN_MAX);
    }
    printf(".\n  Delete any that was revoked without this host's knowledge.\n");
    if (revoked[0] != NULL) {
        printf("  These stay revoked: %s.\n", str_join(h->arena, revoked, ", "));
    }
}

/* Fails unless h->cas are the CAs that the backup names in its notes (`noted`), or their
 * successors. Unrelated CAs would lock the cluster's applications out, and older ones would bring
 * back keys that were replaced.
 *
 * There are two exceptions. A blank host without an invitation creates new CAs. And a snapshot of a
 * cluster that `up` did not make names no CAs, so the host may keep its own. */
void restore_check_cas(struct host *h, const struct restore *r, const char *const *noted)
{
    bool are_the_backups = r->has_new_cas || (noted[0] == NULL && !r->has_invitation);
    STRINGS_EACH (print,
                  string_list_with(h->arena, h->cas.former, keys_fingerprint(h->arena, &h->cas))) {
        are_the_backups |= str_in(*print, noted);
    }
    if (!are_the_backups) {
        host_fail(h,
                  "the CAs of %s are not those of the backup. They are of another cluster, or were "
                  "replaced. Give --invitation a current one of the backup's cluster.",
                  r->has_invitation ? "the invitation" : "this host");
    }
}

/* Chooses the CAs of the new cluster. An invitation that was made during a replacement of the CAs
 * also has the old ones. They are dropped, because the cluster may have stopped trusting them
 * since, and it can no longer be asked. */
void restore_choose_cas(struct host *h, struct restore *r)
{
    r->has_new_cas = h->record.phase < PHASE_ADDED && !r->has_invitation;
    keys_drop_old(&r->invitation.cas);
    if (r->has_new_cas) {
        host_use_cas(h, keys_create(h->arena));
    } else {
        host_choose_cas(h, r->has_invitation ? &r->invitation : NULL);
    }
}
