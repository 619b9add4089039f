/* restore_old.c - the members of the cluster that a restore replaces; see restore.h. */
#include <inttypes.h>

#include "base/ip.h"
#include "base/linked.h"
#include "base/string_list.h"
#include "base/url.h"
#include "tools/pintle/heal/own_address.h"
#include "tools/pintle/state/keys.h"
#include "tools/pintle/state/notes.h"
#include "tools/pintle/state/statement.h"
#include "tools/pintle/up/ask.h"
#include "tools/pintle/up/restore.h"

static bool is_own(struct host *h, const struct flag_key *key, const char *url)
{
    return str_in(url, str_split(h->arena, host_setting(h, key), ','));
}

/* etcd advertises localhost by default, where this command would find its own socket. */
static bool leads_here(struct host *h, const char *url)
{
    const struct url_host old = url_split(slice_str(url)).host;
    if (slice_eq(old.name, slice_str("localhost"))) {
        url = str_printf(h->arena, "http://127.0.0.1:%s", str_of_slice(h->arena, old.port));
    }
    const char **listen = str_split(h->arena, host_setting(h, OPT_LISTEN_CLIENT_URLS), ',');
    return keys_are_operators(&h->cas) &&
           own_address_among((char **)(uintptr_t)STRINGS(url), (char **)(uintptr_t)listen, true);
}

void restore_add_old(struct host *h, struct restore *r, const char *name, const char *url)
{
    struct old_member **link = &r->old;
    while (*link != NULL && !str_eq((*link)->url, url)) {
        link = &(*link)->next;
    }
    if (*link == NULL && url[0] != '\0' && !is_own(h, OPT_ADVERTISE_CLIENT_URLS, url) &&
        !leads_here(h, url)) {
        *link = xarena_alloc(h->arena, sizeof(**link));
        **link = (struct old_member){.name = name, .url = url, .is_foreign = r->is_foreign};
    }
}

/* An adopted member may advertise a client URL that means another member on each host. */
static bool is_hidden(struct host *h, const char *client_url, const char *peer_url)
{
    const struct slice address = url_split(slice_str(client_url)).host.name;
    struct ip ip;
    bool is_local = ip_parse(address, &ip) ? ip_is_loopback(&ip) || ip_is_unspecified(&ip)
                                           : slice_eq(address, slice_str("localhost"));
    return keys_are_operators(&h->cas) && is_local &&
           !slice_eq(address, url_split(slice_str(peer_url)).host.name);
}

static void add_member(struct host *h, struct restore *r, const char *name, const char *client_url,
                       const char *peer_url)
{
    if (is_hidden(h, client_url, peer_url)) {
        restore_add_old(h, r, name,
                        is_own(h, OPT_INITIAL_ADVERTISE_PEER_URLS, peer_url) ? "" : peer_url);
        r->peer_urls = string_list_with(h->arena, r->peer_urls, peer_url);
        return;
    }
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
        r->member_ids =
            string_list_with(h->arena, r->member_ids, str_printf(h->arena, "%" PRIx64, m->id));
        if (m->id != h->record.member_id && m->id != r->data.member_id) {
            add_member(h, r, m->name, m->client_url, m->peer_url);
        }
    }
}

bool restore_knows_member(struct host *h, const struct restore *r, uint64_t id)
{
    return str_in(str_printf(h->arena, "%" PRIx64, id), r->member_ids);
}

static const char *const *urls_of(struct host *h, const struct restore *r,
                                  const char *const *left_out)
{
    const char *const *urls = NULL;
    LINKED_EACH (m, r->old) {
        urls = str_in(m->url, left_out) ? urls : string_list_with(h->arena, urls, m->url);
    }
    return urls;
}

const char *const *restore_old_urls(struct host *h, const struct restore *r)
{
    return urls_of(h, r, r->peer_urls);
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
    const char *urls = str_join(h->arena, urls_of(h, r, NULL), ", ");
    bool have_other_cas = r->has_new_cas;
    LINKED_EACH (m, r->old) {
        have_other_cas |= m->is_foreign;
    }
    bool is_operators = keys_are_operators(&h->cas);
    if (r->old != NULL && have_other_cas) {
        printf("  Warning: old members%s cannot be told of this. If a majority "
               "of them returns, it serves the old data. `pintlectl status` keeps asking: %s\n",
               is_operators ? "" : " with other CAs", urls);
    } else if (r->old != NULL && is_operators) {
        printf(
            "  Old members that `pintle up` runs refuse clients once they reach this cluster. "
            "They keep their data: %s\n  Warning: one that runs etcd cannot be told of this, and "
            "would serve the old data. Disable its service, and move its data away before its "
            "host joins.\n",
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

/* The operator's CA may have issued certificates to other clusters too, and those of a member or of
 * this host may have expired. The operator says that the listener is no member, so it gets no
 * password. */
static bool is_other_program(struct host *h, const struct restore *r, const char *url)
{
    const char *password = h->admin.password;
    h->admin.password = NULL;
    const struct answer *answer = ask_each(h, STRINGS(url));
    h->admin.password = password;
    if (!keys_are_operators(&h->cas)) {
        return answer->is_refused;
    }
    return answer->status != NULL
               ? !restore_knows_member(h, r, answer->status->header->member_id)
               : answer->is_refused && strstr(answer->error, " expired") == NULL &&
                     !str_in(url, r->peer_urls);
}

/* Fails unless all old members are known to be stopped, because they could go on serving the old
 * data beside the new cluster. Anything that listens at an old member's address counts as that
 * member, since it may be frozen or have other CAs. But the address may now belong to another
 * program. The operator can say so by giving its URL to --gone, which is believed only if the
 * listener shows that it is another program. */
void restore_refuse_unless_gone(struct host *h, struct restore *r)
{
    if (h->claim_fd <= 0 && flag_yes(&h->flags, OPT_APPLY) && !h->is_dry_run) {
        /* This fails while the host's member still listens there, which serves the same end. */
        h->claim_fd = own_address_listen(host_url(h, OPT_LISTEN_CLIENT_URLS));
    }
    (void)add_successor(h, r);
    const char *const *gone = flag(&h->flags, OPT_GONE)->list;
    const bool *listens = ask_who_listens(h, urls_of(h, r, NULL));
    LINKED_EACH (m, r->old) {
        m->answers = *listens++ && !(str_in(m->url, gone) && is_other_program(h, r, m->url));
    }
    const struct restore_obstacles found = restore_obstacles_of(h->arena, r->old, gone);
    if (found.answering != NULL) {
        host_fail(
            h,
            "nothing was changed, because old members still answer: %s. Stop them, with "
            "`sudo systemctl stop pintle`%s on their hosts, and name them with --gone. Run this "
            "command on one host only. If another program has taken such an address, also "
            "give --gone its URL.",
            str_join(h->arena, found.answering, ", "),
            keys_are_operators(&h->cas) ? " or the same for etcd" : "");
    }
    if (found.unnamed != NULL) {
        host_fail(h,
                  "nothing was changed, because these old members are silent, and may only be cut "
                  "off: %s. If you are sure that they are stopped or lost, add --gone %s.",
                  str_join(h->arena, found.unnamed, ", "),
                  str_join(h->arena, string_list_union(h->arena, gone, found.unnamed), ","));
    }
}
