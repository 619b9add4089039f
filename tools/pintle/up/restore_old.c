/* restore_old.c - the members of the cluster that a restore replaces; see restore.h. */
#include <inttypes.h>

#include "base/linked.h"
#include "base/string_list.h"
#include "tools/pintle/own_address.h"
#include "tools/pintle/state/notes.h"
#include "tools/pintle/state/statement.h"
#include "tools/pintle/up/ask.h"
#include "tools/pintle/up/restore.h"

void restore_add_old(struct host *h, struct restore *r, const char *name, const char *url)
{
    struct old_member **link = &r->old;
    while (*link != NULL && !str_eq((*link)->url, url)) {
        link = &(*link)->next;
    }
    if (*link == NULL && url[0] != '\0' && !str_eq(url, host_url(h, OPT_ADVERTISE_CLIENT_URLS))) {
        *link = xarena_alloc(h->arena, sizeof(**link));
        **link = (struct old_member){.name = name, .url = url, .is_foreign = r->is_foreign};
    }
}

static void add_member(struct host *h, struct restore *r, const char *name, const char *client_url,
                       const char *peer_url)
{
    restore_add_old(h, r, name, client_url);
    if (!r->has_new_cas && str_in(client_url, restore_old_urls(h, r)) && peer_url[0] != '\0') {
        const char *note = str_printf(h->arena, NOTE_GONE_PEER "%s,%s", client_url, peer_url);
        r->peer_notes = string_list_union(h->arena, r->peer_notes, STRINGS(note));
    }
}

/* Adds the other members of a list to r->old. A member that never ran has no client URL, and is
 * skipped. It has no data that it could come back with. */
void restore_add_members(struct host *h, struct restore *r, const struct known_member *members)
{
    LINKED_EACH (m, members) {
        if (m->id != h->record.member_id && m->id != r->data.member_id) {
            add_member(h, r, m->name, m->client_url, m->peer_url);
        }
    }
}

const char *const *restore_old_urls(struct host *h, const struct restore *r)
{
    const char *const *urls = NULL;
    LINKED_EACH (m, r->old) {
        urls = string_list_with(h->arena, urls, m->url);
    }
    return urls;
}

/* If another restore has replaced this host's cluster, this one replaces that in turn. */
static const struct verdict *add_successor(struct host *h, struct restore *r)
{
    uint64_t id = r->data.kind == DATA_MEMBER ? r->data.cluster_id : h->record.cluster_id;
    const struct verdict *v = r->is_copy ? NULL : verdict_against(h->arena, h->record.verdicts, id);
    if (v != NULL) {
        add_member(h, r, v->client_url, v->client_url, v->peer_url);
    }
    return v;
}

void restore_print_old(struct host *h, struct restore *r)
{
    const struct verdict *v = add_successor(h, r);
    if (v != NULL) {
        printf("  This overrules the restore of cluster %" PRIx64
               " at %s, whose writes are lost.\n",
               v->successor_id, v->client_url);
    }
    const char *urls = str_join(h->arena, restore_old_urls(h, r), ", ");
    bool have_other_cas = r->has_new_cas;
    LINKED_EACH (m, r->old) {
        have_other_cas |= m->is_foreign;
    }
    if (r->old != NULL && have_other_cas) {
        printf("  Warning: old members with other CAs cannot be told of this. If a majority "
               "of them returns, it serves the old data. `pintlectl status` keeps asking: %s\n",
               urls);
    } else if (r->old != NULL) {
        printf(
            "  The old members refuse clients once they reach this cluster, even a majority that "
            "was only cut off. They keep their data: %s\n",
            urls);
    }
}

const char *const *restore_succeed(struct host *h, struct restore *r,
                                   const struct host_record *next)
{
    struct arena *a = h->arena;
    if (r->is_copy) {
        return NULL;
    }
    const char *const *notes =
        string_list_with(a, r->peer_notes, str_printf(a, NOTE_BEGAN "%" PRId64, next->revision));
    const uint64_t own_ids[] = {h->record.cluster_id, r->data.cluster_id};
    for (size_t i = 0; i < ARRAY_LEN(own_ids); i++) {
        if (own_ids[i] != 0) {
            notes = string_list_with(a, notes, str_printf(a, NOTE_REPLACED "%" PRIx64, own_ids[i]));
        }
    }
    const char *const *ids = h->record.left;
    const struct verdict *v = add_successor(h, r);
    if (v != NULL) {
        ids = string_list_with(a, ids, str_printf(a, "%" PRIx64, v->successor_id));
    }
    STRINGS_EACH (id, ids) {
        notes = string_list_with(a, notes, str_printf(a, NOTE_REPLACED "%s", *id));
    }
    return notes;
}

/* Fails unless all old members are known to be stopped, because they could go on serving the old
 * data beside the new cluster. Anything that listens at an old member's address counts as that
 * member, since it may be frozen or have other CAs. But the address may now belong to another
 * program. The operator can say so by giving its URL to --gone, which is believed only if the
 * listener does not share this cluster's CAs. */
void restore_refuse_unless_gone(struct host *h, struct restore *r)
{
    if (h->claim_fd <= 0 && flag_yes(&h->flags, OPT_APPLY) && !h->is_dry_run) {
        /* This fails while the host's member still listens there, which serves the same end. */
        h->claim_fd = own_address_listen(host_url(h, OPT_LISTEN_CLIENT_URLS));
    }
    (void)add_successor(h, r);
    const char *const *gone = flag(&h->flags, OPT_GONE)->list;
    const bool *listens = ask_who_listens(h, restore_old_urls(h, r));
    LINKED_EACH (m, r->old) {
        m->answers =
            *listens++ && !(str_in(m->url, gone) && ask_each(h, STRINGS(m->url))->is_refused);
    }
    const struct restore_obstacles found = restore_obstacles_of(h->arena, r->old, gone);
    if (found.answering != NULL) {
        host_fail(
            h,
            "nothing was changed, because old members still answer: %s. Stop them, with "
            "`sudo systemctl stop pintle` on their hosts, and name them with --gone. Run this "
            "command on one host only. If another program has taken such an address, also "
            "give --gone its URL.",
            str_join(h->arena, found.answering, ", "));
    }
    if (found.unnamed != NULL) {
        host_fail(h,
                  "nothing was changed, because these old members are silent, and may only be cut "
                  "off: %s. If you are sure that they are stopped or lost, add --gone %s.",
                  str_join(h->arena, found.unnamed, ", "),
                  str_join(h->arena, string_list_union(h->arena, gone, found.unnamed), ","));
    }
}
