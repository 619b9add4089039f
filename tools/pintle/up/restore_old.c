/* restore_old.c - the members of the cluster that a restore replaces; see restore.h. */
#include "base/linked.h"
#include "base/string_list.h"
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

/* Adds the other members of a list to r->old. A member that never ran has no client URL, and is
 * skipped. It has no data that it could come back with. */
void restore_add_members(struct host *h, struct restore *r, const struct known_member *members)
{
    LINKED_EACH (m, members) {
        if (m->id != h->record.member_id && m->id != r->data.member_id) {
            restore_add_old(h, r, m->name, m->client_url);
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

/* Fails unless all old members are known to be stopped, because they could go on serving the old
 * data beside the new cluster. Anything that listens at an old member's address counts as that
 * member, since it may be frozen or have other CAs. But the address may now belong to another
 * program. The operator can say so by giving its URL to --gone, which is believed only if the
 * listener does not share this cluster's CAs. */
void restore_refuse_unless_gone(struct host *h, struct restore *r)
{
    const char *const *gone = flag(&h->flags, OPT_GONE)->list;
    const bool *listens = ask_who_listens(h, restore_old_urls(h, r));
    LINKED_EACH (m, r->old) {
        m->answers =
            *listens++ && !(str_in(m->url, gone) && ask_each(h, STRINGS(m->url))->is_refused);
    }
    const struct restore_obstacles found = restore_obstacles_of(h->arena, r->old, gone);
    if (found.answering != NULL) {
        host_fail(h,
                  "nothing was changed, because old members still answer: %s. Stop them, with "
                  "`sudo systemctl stop pintle` on their hosts, and name them with --gone. If "
                  "another program has taken such an address, also give --gone its URL.",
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
