/* restore_access.c - the users and CAs of a restored cluster; see restore.h. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/string_list.h"
#include "recovery/migrate/survivor.h"
#include "tools/pintle/state/keys.h"
#include "tools/pintle/state/notes.h"
#include "tools/pintle/up/restore.h"

#define USERS_SHOWN_MAX 50u
#define CHANGES_SHOWN_MAX 200u
/* The auth revision of a restored store exceeds the highest known one by this much. A JWT with a
 * higher revision than the store's would be accepted even after a change of its password. */
#define AUTH_REVISION_MARGIN 1000000u

struct edited {
    struct host *h;
    struct draft *draft;
};

static void apply(void *arg, Etcdserverpb__InternalRaftRequest request)
{
    const struct edited *e = arg;
    draft_apply(e->h, e->draft, request);
}

static struct access read_draft(struct host *h, const struct restore *r)
{
    return access_of(h->arena, engine_auth(r->draft.engine),
                     strtoull(str_or(r->draft.history, ""), NULL, 16), 0);
}

/* Makes the draft's facts that begin with `prefix` those of e->wanted. The draft is read twice,
 * because a withdrawal can take other facts with it. */
static void become(struct host *h, struct restore *r, const struct access_editor *e,
                   const char *prefix)
{
    struct access draft = read_draft(h, r);
    STRINGS_EACH (fact, access_beyond(h->arena, &draft, e->wanted)) {
        access_withdraw(e, str_starts(*fact, prefix) ? *fact : "");
    }
    draft = read_draft(h, r);
    const char *const *lacking = access_beyond(h->arena, e->wanted, &draft);
    for (size_t i = string_list_count(lacking); i-- > 0;) {
        access_grant(e, str_starts(lacking[i], prefix) ? lacking[i] : "");
    }
}

/* Deletes the invited users that the record or the invitation knows to be revoked. A role without
 * its user marks a revocation (notes.h), so members that join later learn of it too. */
static void revoke_invited(struct host *h, struct restore *r, const struct access_editor *e)
{
    STRINGS_EACH (user, host_record_append(h->arena, h->record.revoked, r->invitation.revoked)) {
        const char *fact = str_printf(h->arena, "user %s", *user);
        if (notes_is_invited(*user) &&
            (access_has(&r->backup_access, fact) ||
             auth_password_mark(engine_auth(r->draft.engine), *user) != 0)) {
            access_withdraw(e, fact);
            access_grant(e, str_printf(h->arena, "role %s", *user));
        }
    }
}

void restore_keep_access(struct host *h, struct restore *r)
{
    struct arena *a = h->arena;
    const struct access backup = read_draft(h, r);
    const char *const *noted = access_notes(a, &backup, NOTE_CA);
    restore_check_cas(h, r, noted);
    r->backup_access = r->other_access = backup;
    if (r->is_copy) {
        return;
    }
    const struct access memory = access_load(a, h->state_dir, &h->cas);
    const struct access newest = restore_find_newest(h, r, &backup, &memory);
    struct access_editor e = {a, &newest, apply, &(struct edited){h, &r->draft}, true};
    bool is_operators = keys_are_operators(&h->cas);
    bool is_foreign = r->is_foreign = noted[0] == NULL && !is_operators;
    bool overrules = is_foreign || flag_yes(&h->flags, OPT_BACKUP_ACCESS);
    /* After the restore of a foreign snapshot, the newest users are those of another cluster. */
    bool goes_back = !overrules && access_has_further(a, &newest, &backup, NOTE_FOREIGN);
    /* An invitation may be older than what the host has seen itself. */
    bool is_on = !access_has(newest.order > 0 ? &newest : &backup, FACT_OPEN) ||
                 (memory.order == 0 && r->invitation.authentication != NULL);
    draft_open_access(h, &r->draft, newest.revision + AUTH_REVISION_MARGIN);
    if (newest.order > 0) {
        become(h, r, &e, overrules || goes_back ? FACT_OF_NOTE : "");
    }
    if (overrules) {
        access_grant(&e, str_printf(a, "role %s%" PRIx64, is_foreign ? NOTE_FOREIGN : NOTE_CHOSEN,
                                    survivor_random_id()));
        r->other_access = is_foreign ? backup : newest;
        restore_keep_switch(h, r, is_operators && (is_on || !access_has(&backup, FACT_OPEN)));
        return;
    }
    if (goes_back) {
        e.wanted = &backup;
        become(h, r, &e, "role " NOTE_ACCESS);
    }
    if (e.wanted->history != 0) {
        access_grant(&e, access_settle(a, e.wanted->history, NULL, e.wanted->order));
    }
    /* The newest state may be of a restore on a host that knew less than this one. */
    struct access draft = read_draft(h, r);
    draft.order = 0;
    e.wanted = &memory;
    e.replaces_users = false;
    STRINGS_EACH (line, access_revived(a, &memory, &draft)) {
        access_withdraw(&e, access_fact_in(*line));
    }
    revoke_invited(h, r, &e);
    restore_keep_switch(h, r, is_operators && is_on);
    r->other_access = read_draft(h, r);
}

/* Prints what `access` has beyond `other`. A password is shown only if its user is in both. */
static void print_beyond(struct host *h, const char *title, const struct access *access,
                         const struct access *other)
{
    const char *const *facts = access_beyond(h->arena, access, other);
    size_t n = 0;
    for (size_t i = string_list_count(facts); i-- > 0;) {
        const char **words = str_split(h->arena, facts[i], ' ');
        if (str_starts(facts[i], FACT_OF_NOTE) || str_eq(facts[i], FACT_OPEN) ||
            (str_eq(words[0], "password") &&
             !access_has(other, str_printf(h->arena, "user %s", words[1])))) {
            continue;
        }
        if (n++ < CHANGES_SHOWN_MAX) {
            printf("%s    %s\n", n == 1 ? title : "", access_fact_text(h->arena, facts[i]));
        }
    }
    if (n > CHANGES_SHOWN_MAX) {
        printf("    and %zu more\n", n - CHANGES_SHOWN_MAX);
    }
}

static void print_names(struct host *h, struct auth *auth)
{
    size_t n = 0;
    printf("  Authentication will be on. The users are: root");
    STRINGS_EACH (user, auth_names(auth, h->arena).users) {
        if (!str_eq(*user, "root") && ++n <= USERS_SHOWN_MAX) {
            printf(", %s", host_record_member(h->arena, 0, *user, NULL, NULL)->name);
        }
    }
    if (n > USERS_SHOWN_MAX) {
        printf(", and %zu more, which `pintlectl user list` will show", n - USERS_SHOWN_MAX);
    }
    printf(".\n");
}

void restore_print_users(struct host *h, const struct restore *r)
{
    struct auth *auth = engine_auth(r->draft.engine);
    if (!keys_are_operators(&h->cas)) {
        print_names(h, auth);
    } else if (auth_enabled(auth)) {
        print_names(h, auth);
        restore_check_admin(h, r);
    } else if (access_has(&r->backup_access, FACT_OPEN)) {
        printf("  Authentication will be off, as in the backup, so each client has all rights.\n");
    } else {
        printf("  Authentication was turned off after the backup, and stays off. If an intruder "
               "may have done that, use --backup-access.\n");
    }
    bool goes_back = flag_yes(&h->flags, OPT_BACKUP_ACCESS);
    print_beyond(h,
                 goes_back ? "  Withdrawn since the backup, and given back by --backup-access:\n"
                           : "  Withdrawn since the backup, and staying so:\n",
                 &r->backup_access, &r->other_access);
    print_beyond(h,
                 goes_back ? "  Gained since the backup, and dropped by --backup-access:\n"
                           : "  Gained since the backup, and kept. If an intruder may have added "
                             "any of it, use --backup-access:\n",
                 &r->other_access, &r->backup_access);
}

/* Fails unless h->cas are the CAs that the backup names in its notes (`noted`), or their
 * successors. Unrelated CAs would lock the cluster's applications out, and older ones would bring
 * back keys that were replaced.
 *
 * There are two exceptions. A blank host without an invitation creates new CAs. And a snapshot of a
 * cluster that `up` did not make names no CAs, so the host may keep its own. With the operator's
 * certificates that goes for an invitation too, because an adopted cluster begins without notes. */
void restore_check_cas(struct host *h, struct restore *r, const char *const *noted)
{
    restore_take_name(h, r, noted);
    bool is_operators = keys_are_operators(&h->cas);
    bool are_the_backups =
        r->has_new_cas || (noted[0] == NULL && (is_operators || !r->has_invitation));
    STRINGS_EACH (print,
                  string_list_with(h->arena, h->cas.former, keys_fingerprint(h->arena, &h->cas))) {
        are_the_backups |= str_in(*print, noted);
    }
    if (!are_the_backups && is_operators) {
        host_fail(h,
                  "the backup is not of the cluster %s. Give --invitation one of the backup's "
                  "cluster, or use a blank host.",
                  h->cas.name);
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
    if (restore_choose_name(h, r)) {
        return;
    }
    r->has_new_cas = (h->record.phase < PHASE_ADDED || !host_has_keys(h)) && !r->has_invitation;
    keys_drop_old(&r->invitation.cas);
    if (r->has_new_cas) {
        host_use_cas(h, keys_create(h->arena));
    } else {
        host_choose_cas(h, r->has_invitation ? &r->invitation : NULL);
    }
}
