/* custody.c - finishes a replacement of the CAs, and reports who else has their keys; see guards.h. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/linked.h"
#include "base/string_list.h"
#include "tools/pintle/state/guards.h"
#include "tools/pintle/state/holders.h"
#include "tools/pintle/state/keys.h"
#include "tools/pintle/state/notes.h"

struct custody {
    struct arena *arena;       /* owned; holds the next */
    struct known_member *seen; /* each member whose name this process has seen */
};

static void end(void *state)
{
    arena_destroy(&((struct custody *)state)->arena);
}

/* A store that has come by `mv` or `pintleutl` may name no CAs, or dropped ones. Its backups
 * would count as another cluster's, or would fit an invitation with those old CAs. */
static void renew_notes(struct round *r, const char *const *noted)
{
    const struct authorities *cas = &r->record.cas;
    const char *old = keys_old_fingerprint(r->arena, cas);
    const char *own = keys_fingerprint(r->arena, cas);
    bool is_decided = r->admits == ADMIT_ALL && member_status(r->member).leader != 0;
    STRINGS_EACH (print, noted) {
        is_decided &= str_in(*print, cas->former) || (old == NULL && str_eq(*print, own));
    }
    if (is_decided && (old == NULL || round_set_note(r, NOTE_CA, old, true) == OK) &&
        round_set_note(r, NOTE_CA, own, true) == OK) {
        STRINGS_EACH (print, noted) {
            (void)!round_set_note(r, NOTE_CA, *print, str_in(*print, STRINGS(own, old)));
        }
    }
}

static void check_replacement(struct round *r, const char *const *noted)
{
    const struct authorities *cas = &r->record.cas;
    if (keys_are_being_replaced(cas)) {
        round_report(r, (struct round_fault){
                            "old-cas", "The replacement of the CAs is unfinished",
                            "The old keys are still root. Give each host the new CAs, invite each "
                            "application again, and then run `sudo pintle up --drop-old-cas`.",
                            false});
        for (struct tls_connection *c = r->connections; c != NULL; c = LIST_NEXT(c, link)) {
            if (c->is_of_other_ca && c->fd >= 0) {
                round_export(r, KEYS_OLD_CLIENT_GAUGE,
                             "1 for each user that is connected with a certificate of the CAs that "
                             "are being replaced.",
                             STRINGS("user", c->name), 1);
            }
        }
    } else if (!str_eq(keys_newest(r->arena, cas, noted), keys_fingerprint(r->arena, cas))) {
        round_report(
            r, (struct round_fault){
                   "old-cas", str_printf(r->arena, "%s lacks the new CAs", r->config->name),
                   "Run there, naming a host that has them: ssh HOST sudo pintle invite | sudo "
                   "pintle up --cas-from -. If none has, repeat `sudo pintle up --new-cas`.",
                   false});
    }
}

/* Returns the holders of the notes, and the removed members that have no note yet. The leader
 * writes one for those, because the list of removed members has no names, does not say which CAs
 * they had, and ends with a restore. */
static struct holder *find_holders(struct custody *s, struct round *r, const char *newest)
{
    struct arena *a = r->arena;
    struct holder *all = holders_of(a, r->names.roles);
    const char *const *known = notes_of(a, r->names.roles, NOTE_ERASED);
    LINKED_EACH (holder, all) {
        known = string_list_with(a, known, holder->id);
    }
    bool writes = member_status(r->member).is_leader;
    size_t n = 0;
    uint64_t *removed = engine_removed_members(r->engine, &n);
    for (size_t i = 0; i < n; i++) {
        const char *id = str_printf(a, "%" PRIx64, removed[i]);
        if (!str_in(id, known)) {
            const struct known_member *seen = host_record_find(s->seen, removed[i]);
            struct holder *one = xarena_alloc(a, sizeof(*one));
            *one = (struct holder){newest, id, seen != NULL ? seen->name : "", "", all};
            all = one;
            writes = writes && round_set_note(r, NOTE_HOLDER, holders_text(a, *one), true) == OK;
        }
    }
    free(removed);
    return all;
}

static void check(void *state, struct round *r)
{
    struct custody *s = state;
    struct arena *a = r->arena;
    if (keys_are_operators(&r->record.cas)) {
        return;
    }
    const char *const *noted = notes_of(a, r->names.roles, NOTE_CA);
    s->arena = s->arena != NULL ? s->arena : xarena_create(0);
    LINKED_EACH (m, r->record.members) {
        if (m->name[0] != '\0' && host_record_find(s->seen, m->id) == NULL) {
            struct known_member *named = host_record_member(s->arena, m->id, m->name, "", "");
            named->next = s->seen;
            s->seen = named;
        }
    }
    if (keys_are_old_dropped(a, &r->record.cas, noted)) {
        keys_drop_old(&r->record.cas);
        log_info(r->config->log, "the cluster has dropped its old CAs, so this member does too");
    }
    if (!r->is_current) {
        return;
    }
    renew_notes(r, noted);
    check_replacement(r, noted);
    const char *const *names = NULL;
    LINKED_EACH (holder, find_holders(s, r, keys_newest(a, &r->record.cas, noted))) {
        if (holders_is_at_large(a, holder, r->names.roles, &r->record)) {
            names = string_list_union(a, names,
                                      STRINGS(holder->name[0] != '\0' ? holder->name : holder->id));
        }
    }
    if (names != NULL) {
        const char *list = str_join(a, names, ",");
        round_report(
            r,
            (struct round_fault){
                "keys-left", str_printf(a, "Former hosts may have the keys of the CAs: %s", list),
                str_printf(a,
                           "Whoever has such a disk is root. If a restore has left the host "
                           "behind, join it. Otherwise replace the CAs (docs/security.md), or "
                           "erase the disks and run `sudo pintle up --erased %s`.",
                           list),
                false});
    }
}

const struct guard guard_custody = {sizeof(struct custody), check, end};
