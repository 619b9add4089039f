/* cas.c - the steps by which `pintle up` replaces the CAs; see host.h. */
#include "tools/pintle/state/keys.h"
#include "tools/pintle/state/notes.h"
#include "tools/pintle/up/ask.h"

static void note_cas(struct host *h)
{
    const struct target cluster = ask_own_cluster(h);
    host_check(h, ask_set_note(h, &cluster, NOTE_CA, keys_fingerprint(h->arena, &h->cas), true));
}

static void take_cas(struct host *h)
{
    const struct host_record invitation =
        host_read_invitation(h, flag_text(&h->flags, OPT_CAS_FROM));
    enum keys_relation relation = keys_compare(h->arena, &h->cas, &invitation.cas);
    if (relation == KEYS_NEWER) {
        host_use_cas(h, invitation.cas);
    } else if (relation != KEYS_SAME || !keys_are_being_replaced(&h->cas)) {
        host_fail(h, "the invitation has no new CAs for this cluster. Make it on the host where "
                     "`pintle up --new-cas` has run.");
    }
}

/* The last step of replacing the CAs on this host. It fails while another member still refuses the
 * new CAs. A member that does not answer is no obstacle, because it can take the new CAs when it
 * returns. */
static void drop_old_cas(struct host *h)
{
    struct authorities cas = h->cas;
    const struct target cluster = ask_own_cluster(h);
    const char *own = keys_fingerprint(h->arena, &cas);
    bool is_newest = cas.former != NULL;
    STRINGS_EACH (
        noted, keys_are_being_replaced(&cas) ? NULL : notes_of(h->arena, cluster.roles, NOTE_CA)) {
        is_newest &= str_eq(*noted, own) || str_in(*noted, cas.former);
    }
    if (!is_newest) {
        host_fail(h, "this host has no new CAs. Begin with `pintle up --new-cas` on one host, and "
                     "run `pintle up --cas-from` on the others.");
    }
    keys_drop_old(&cas);
    host_use_cas(h, cas);
    for (const struct answer *m = ask_each(h, ask_urls_of(h, cluster.members)); m->url != NULL;
         m++) {
        if (m->is_refused) {
            host_fail(h,
                      "%s does not have the new CAs yet. Run there: ssh MEMBER sudo pintle invite "
                      "| sudo pintle up --cas-from -",
                      m->url);
        }
    }
    /* Leave only the new CA in the cluster's notes. Later backups then name only that one, so a
     * restore refuses them together with an invitation that has the old CAs. */
    host_check(h, ask_set_note(h, &cluster, NOTE_CA, own, true));
    STRINGS_EACH (other, notes_of(h->arena, cluster.roles, NOTE_CA)) {
        host_check(h, ask_set_note(h, &cluster, NOTE_CA, *other, str_eq(*other, own)));
    }
}

const char *host_change_cas(struct host *h)
{
    if (flag_yes(&h->flags, OPT_NEW_CAS)) {
        if (keys_are_being_replaced(&h->cas)) {
            printf("This host has new CAs already, and keeps them. If those may have leaked too, "
                   "finish this replacement, and then begin another.\n");
        } else {
            host_use_cas(h, keys_replace(h->arena, &h->cas));
        }
        note_cas(h);
    } else if (flag(&h->flags, OPT_CAS_FROM)->changed) {
        take_cas(h);
    } else if (flag_yes(&h->flags, OPT_DROP_OLD_CAS)) {
        drop_old_cas(h);
        return "This host trusts only the new CAs. The old ones are dead once every host has run "
               "this.\n"
               "Then save a new invitation, because an old one cannot restore new backups.\n";
    }
    return !keys_are_being_replaced(&h->cas)
               ? ""
               : "This host has new CAs, and still trusts the old ones. What remains:\n"
                 "  1. On each host that still lacks the new CAs, if any, in turn:\n"
                 "     ssh THIS-HOST sudo pintle invite | sudo pintle up --cas-from -\n"
                 "  2. Invite each application again.\n"
                 "  3. On each host in turn: sudo pintle up --drop-old-cas\n"
                 "  4. Save a new invitation.\n";
}
