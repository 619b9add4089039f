/* find_peers.c - see find_peers.h. */
#include "tools/pintle/heal/find_peers.h"

#include <stdlib.h>

#include "api/srv/resolve.h"
#include "base/text.h"
#include "base/url.h"
#include "tools/pintle/remote.h"
#include "tools/pintle/server.h"

#define ASK_MS 1000u
#define RESOLVE_MS 2000u

struct search {
    struct server *server;
    struct arena *arena;
    struct member_info *members; /* owned */
    size_t n_members;
    const char *urls[FIND_PEERS_URLS_MAX + 1];
    size_t n_urls;
};

static void add_url(struct search *q, const char *url)
{
    if (q->n_urls < FIND_PEERS_URLS_MAX && !str_in(url, q->urls) &&
        !str_in(url, (const char *const *)q->server->config.advertise_peer)) {
        q->urls[q->n_urls++] = str_copy(q->arena, url);
    }
}

static void add_listed(struct search *q, const struct member_info *members, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        STRINGS_EACH (url, (const char *const *)members[i].peer_urls) {
            add_url(q, *url);
        }
    }
}

/* Adds a URL for each address of the DNS name `name`, with each peer port in the member list. The
 * URLs have the addresses and not the name, because a member's certificate is valid for its own
 * address, but not for a name of the whole cluster. */
static void add_named(struct search *q, const char *name)
{
    struct resolved found;
    if (resolve_wait(name, 0, RESOLVE_MS, &found) != OK) {
        return;
    }
    for (size_t i = 0; i < q->n_members; i++) {
        const struct url url = url_split(slice_str(str_or(q->members[i].peer_urls[0], "")));
        int64_t port = strtol(str_of_slice(q->arena, url.host.port), NULL, 10);
        for (size_t k = 0; k < found.n && port > 0; k++) {
            add_url(q, str_printf(q->arena, "%s://%s", str_of_slice(q->arena, url.scheme),
                                  str_host_port(q->arena, found.addresses[k].ip, port)));
        }
    }
}

static bool is_missing(const struct search *q, uint64_t id)
{
    const struct member_transport *links = peer_transport_table(q->server->peers);
    return id != q->server->origin.member_id && links->active_since_ms(links->arg, id) == 0;
}

static void ask(struct search *q, const char *url)
{
    struct server *s = q->server;
    struct remote_cluster answer = {0};
    bool is_ours =
        remote_members(&s->config.dial, STRINGS(url), ASK_MS, NULL, &answer, NULL) == OK &&
        answer.id == s->origin.cluster_id;
    add_listed(q, answer.members, is_ours ? answer.n : 0);
    remote_cluster_deinit(&answer);
    for (size_t i = 0; is_ours && i < q->n_members && !s->closing; i++) {
        const struct wal_identity id = {s->origin.cluster_id, q->members[i].id};
        if (is_missing(q, id.member_id) && remote_is_member(&s->config.dial, url, id, ASK_MS)) {
            peer_transport_found(s->peers, id.member_id, url);
            return;
        }
    }
}

void find_peers(struct server *s)
{
    struct search q = {.server = s, .arena = xarena_create(0)};
    q.members = member_peers(s->member, &q.n_members);
    bool lacks_any = false;
    for (size_t i = 0; i < q.n_members; i++) {
        lacks_any = lacks_any || is_missing(&q, q.members[i].id);
    }
    if (lacks_any) {
        STRINGS_EACH (name, s->guest->member_hints(s->guest->arg, q.arena)) {
            add_named(&q, *name);
        }
        add_listed(&q, q.members, q.n_members);
    }
    for (size_t i = 0; i < q.n_urls && !s->closing && member_status(s->member).leader == 0; i++) {
        ask(&q, q.urls[i]);
    }
    free(q.members);
    arena_destroy(&q.arena);
}
