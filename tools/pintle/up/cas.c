/* cas.c - the steps by which `pintle up` replaces the CAs; see host.h. */
#include <poll.h>

#include "api/client/metrics_page.h"
#include "base/string_list.h"
#include "tools/pintle/state/keys.h"
#include "tools/pintle/state/notes.h"
#include "tools/pintle/up/ask.h"

#define METRICS_MS 5000u
#define ROUND_MS 1500 /* after this long, each member's gauges are newer than this command */

/* The new CAs alone would mean that the old ones are dropped, so the old ones come first. */
static void note_new_cas(struct host *h)
{
    const struct target cluster = ask_own_cluster(h);
    const char *own = keys_fingerprint(h->arena, &h->cas);
    if (!str_in(own, notes_of(h->arena, cluster.roles, NOTE_CA))) {
        STRINGS_EACH (print, STRINGS(keys_old_fingerprint(h->arena, &h->cas), own)) {
            host_check(h, ask_set_note(h, &cluster, NOTE_CA, *print, true));
        }
    }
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

static void refuse_while_in_use(struct host *h, const char *const *urls)
{
    const char *const *users = NULL;
    (void)poll(NULL, 0, ROUND_MS);
    STRINGS_EACH (url, urls) {
        struct bytes page = {0};
        const char *address = str_printf(h->arena, "%s/metrics", *url);
        CURLcode code = metrics_page_get_once(&h->tls, address, "", METRICS_MS, &page);
        if (code != CURLE_OK) {
            host_fail(h,
                      "cannot ask %s for its clients: %s. Repeat this, or add --cut-off-clients.",
                      *url, curl_easy_strerror(code));
        }
        STRINGS_EACH (line, str_split(h->arena, str_take_bytes(h->arena, &page), '\n')) {
            struct slice user = slice_str(*line);
            if (str_skip(&user, KEYS_OLD_CLIENT_GAUGE "{user=") && str_ends(*line, "} 1")) {
                user.len -= strlen("} 1");
                users = string_list_union(h->arena, users, STRINGS(str_of_slice(h->arena, user)));
            }
        }
    }
    if (users != NULL) {
        host_fail(h,
                  "these connected clients still use the old CAs: %s. Invite them again, or add "
                  "--cut-off-clients.",
                  str_join(h->arena, users, ", "));
    }
}

/* The last step of replacing the CAs, which each member's keeper follows. It fails while another
 * member still refuses the new CAs. A member that is down is no obstacle, because it can take the new
 * CAs when it returns. One that is only slow may have clients, and so has to answer. */
static void drop_old_cas(struct host *h)
{
    struct authorities cas = h->cas;
    const struct target cluster = ask_own_cluster(h);
    const char *own = keys_fingerprint(h->arena, &cas);
    const char *old = keys_old_fingerprint(h->arena, &cas);
    const char *const *noted = notes_of(h->arena, cluster.roles, NOTE_CA);
    const char *const *running = NULL;
    bool is_newest = cas.former != NULL && str_eq(keys_newest(h->arena, &cas, noted), own);
    if (!is_newest) {
        host_fail(h, "this host has no new CAs. Begin with `pintle up --new-cas` on one host, and "
                     "run `pintle up --cas-from` on the others.");
    }
    keys_drop_old(&cas);
    host_use_cas(h, cas);
    const char *const *urls = ask_urls_of(h, cluster.members);
    const bool *listens = ask_who_listens(h, urls);
    for (const struct answer *m = ask_each(h, urls); m->url != NULL; m++, listens++) {
        if (m->is_refused) {
            host_fail(h,
                      "%s does not have the new CAs yet. Run there: ssh MEMBER sudo pintle invite "
                      "| sudo pintle up --cas-from -",
                      m->url);
        }
        bool runs = *listens || m->status != NULL;
        running = runs ? string_list_with(h->arena, running, m->url) : running;
    }
    if (str_in(str_or(old, ""), noted) && !flag_yes(&h->flags, OPT_CUT_OFF_CLIENTS)) {
        refuse_while_in_use(h, running);
    }
}

/* Leaves only the new CA in the cluster's notes. Later backups then name only that one, so a restore
 * refuses them together with an invitation that has the old CAs. */
static void note_drop(struct host *h)
{
    const struct target cluster = ask_own_cluster(h);
    const char *own = keys_fingerprint(h->arena, &h->cas);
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
    } else if (flag(&h->flags, OPT_CAS_FROM)->changed) {
        take_cas(h);
    } else if (flag_yes(&h->flags, OPT_DROP_OLD_CAS)) {
        drop_old_cas(h);
        return "The cluster trusts only the new CAs. A host of release 0.7 must run this too.\n"
               "Then save a new invitation, because an old one cannot restore new backups.\n";
    }
    return !keys_are_being_replaced(&h->cas)
               ? ""
               : "This host has new CAs, and still trusts the old ones. What remains:\n"
                 "  1. On each host that still lacks the new CAs, if any, in turn:\n"
                 "     ssh THIS-HOST sudo pintle invite | sudo pintle up --cas-from -\n"
                 "  2. Invite each application again.\n"
                 "  3. On one host: sudo pintle up --drop-old-cas\n"
                 "  4. Save a new invitation.\n";
}

void host_note_cas(struct host *h)
{
    if (flag_yes(&h->flags, OPT_NEW_CAS)) {
        note_new_cas(h);
    } else if (flag_yes(&h->flags, OPT_DROP_OLD_CAS)) {
        note_drop(h);
    }
}
