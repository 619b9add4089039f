/* former_hosts.c - what the commands tell the cluster about keys on other disks; see host.h. */
#include <inttypes.h>

#include "base/linked.h"
#include "base/string_list.h"
#include "recovery/migrate/survivor.h"
#include "tools/pintle/state/holders.h"
#include "tools/pintle/state/keys.h"
#include "tools/pintle/state/notes.h"
#include "tools/pintle/up/ask.h"

static const char *new_holder(struct host *h, const char *name, const char *url)
{
    const char *id = str_printf(h->arena, "%" PRIx64, survivor_random_id());
    return holders_text(h->arena,
                        (struct holder){keys_fingerprint(h->arena, &h->cas), id, name, url, NULL});
}

void host_confirm_erased(struct host *h)
{
    if (!host_has_keys(h)) {
        host_fail(h, "this host is no member. Run this on one.");
    }
    host_choose_cas(h, NULL);
    const struct target cluster = ask_own_cluster(h);
    const char *const *ids = NULL;
    STRINGS_EACH (given, flag(&h->flags, OPT_ERASED)->list) {
        bool is_known = false;
        LINKED_EACH (holder, holders_of(h->arena, cluster.roles)) {
            if (str_eq(*given, holder->name) || str_eq(*given, holder->id)) {
                ids = string_list_union(h->arena, ids, STRINGS(holder->id));
                is_known = true;
            }
        }
        if (!is_known) {
            host_fail(h, "the cluster knows no former host %s. Copy it from `pintlectl status`.",
                      str_quote(h->arena, *given));
        }
    }
    STRINGS_EACH (id, ids) {
        host_check(h, ask_set_note(h, &cluster, NOTE_ERASED, *id, true));
    }
    printf("The cluster counts %zu former hosts as erased.\n", string_list_count(ids));
}

/* A host that joins with its record is a former host no more. A blank one that takes the place of a
 * member which has run leaves that member's disk unaccounted for. */
void host_note_join(struct host *h, const struct target *cluster, const struct known_member *self,
                    bool keeps_data)
{
    if (keys_are_operators(&h->cas)) {
        return;
    }
    const char *old_id = str_printf(h->arena, "%" PRIx64, h->record.member_id);
    const struct known_member *old = host_record_find(h->record.members, h->record.member_id);
    LINKED_EACH (holder, holders_of(h->arena, cluster->roles)) {
        if (str_eq(holder->id, old_id) ||
            (old != NULL && holder->url[0] != '\0' && str_eq(holder->url, old->client_url))) {
            host_check(h, ask_set_note(h, cluster, NOTE_ERASED, holder->id, true));
        }
    }
    if (h->record.phase == PHASE_NONE && !keeps_data && self->name[0] != '\0') {
        host_check(h, ask_set_note(h, cluster, NOTE_HOLDER, new_holder(h, self->name, ""), true));
    }
}

const char *const *host_holder_notes(struct host *h, const struct old_member *old)
{
    const char *const *notes = NULL;
    LINKED_EACH (m, keys_are_operators(&h->cas) ? NULL : old) {
        /* One without a name was left by an earlier restore, which has noted it. */
        if (m->name[0] != '\0' && !m->is_foreign) {
            notes = string_list_with(
                h->arena, notes,
                str_printf(h->arena, NOTE_HOLDER "%s", new_holder(h, m->name, m->url)));
        }
    }
    return notes;
}
