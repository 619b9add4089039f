/* restore_old.c - the members of the cluster that a restore replaces; see restore.h. */
#include <inttypes.h>
#include <unistd.h>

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
        **link = (struct old_member){.name = name, .url = url};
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
        add_member(h, r, "", v->client_url, v->peer_url);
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
    if (r->old != NULL && r->has_new_cas) {
        printf(
            "  Warning: the old members have other CAs, and cannot be told of this. If a majority "
            "of them returns, it serves the old data. `pintlectl status` keeps asking: %s\n",
            urls);
    } else if (r->old != NULL) {
        printf(
            "  The old members refuse clients once they reach this cluster, even a majority that "
            "was only cut off. They keep their data: %s\n",
            urls);
    }
}

const char *const *restore_succeed(struct host *h, const struct restore *r,
                                   struct host_record *next)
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
    LINKED_EACH (v, verdicts_of(a, h->record.verdicts)) {
        notes =
            string_list_with(a, notes, str_printf(a, NOTE_REPLACED "%" PRIx64, v->successor_id));
    }
    /* This verdict takes effect only if the host runs another cluster again, as when the operator
     * puts the earlier store back. The record must have it before the stores are swapped. */
    const struct verdict undone = {0, next->cluster_id, VERDICT_UNDONE, .client_url = "-",
                                   .peer_url = "-"};
    h->record.verdicts = next->verdicts =
        host_record_append(a, h->record.verdicts, STRINGS(verdict_text(a, &undone)));
    return notes;
}

void restore_claim_port(struct host *h, struct restore *r)
{
    if (!r->has_claim && flag_yes(&h->flags, OPT_APPLY)) {
        r->claim_fd = own_address_listen(host_url(h, OPT_LISTEN_CLIENT_URLS));
        r->has_claim = r->claim_fd >= 0; /* otherwise this host's member still listens there */
    }
}

void restore_release_port(struct host *h, struct restore *r)
{
    if (r->has_claim && h->is_service) { /* in the foreground, exec closes it */
        (void)close(r->claim_fd);
    }
}

/* Fails unless all old members are known to be stopped, because they could go on serving the old
 * data beside the new cluster. Anything that listens at an old member's address counts as that
 * member, since it may be frozen or have other CAs. But the address may now belong to another
 * program. The operator can say so by giving its URL to --gone, which is believed only if the
 * listener does not share this cluster's CAs. */
void restore_refuse_unless_gone(struct host *h, struct restore *r)
{
    restore_claim_port(h, r);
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
