/* follow.c - see follow.h. */
#include "cluster/record/follow.h"

#include "base/hash.h"
#include "base/string_list.h"
#include "cluster/record/endpoint.h"
#include "cluster/restore/history.h"

static bool is_same_history(const struct cluster_record *x, const struct cluster_record *y)
{
    return str_eq(x->id, y->id) && history_compare(x, y) == 0;
}

static bool is_later(const struct cluster_record *x, const struct cluster_record *y)
{
    return is_same_history(x, y) && x->generation > y->generation;
}

/* If the two copies are of different histories, the host's wins under `up`, where a join or a
 * restore changes the history by writing that copy. Beside a plain server the node's own copy wins,
 * because the node does not write the host's, which may have come from another host. */
const struct cluster_record *follow_record(const struct follow_view *view)
{
    const struct cluster_record *host = view->host_copy;
    const struct cluster_record *own = view->node_copy;
    if (own == NULL || view->cluster == NULL || !str_eq(own->id, view->cluster)) {
        return host;
    }
    bool counts = host == NULL || is_later(own, host) ||
                  (view->role == FOLLOW_AS_PLAIN && !is_same_history(own, host));
    return counts ? own : host;
}

/* The servers' URLs in the order in which this node prefers them: `first`, the server on its own
 * host, and then the rest. Each node starts that list at a hash of its name, which spreads the
 * workers over the servers. */
static const char *const *servers_after(struct arena *a, const char *first,
                                        const struct follow_view *view,
                                        const struct cluster_record *record)
{
    const char *const *servers = record_urls(a, record, NULL);
    const char *name = str_or(view->name, "");
    size_t n = string_list_count(servers);
    const char *const *urls = urls_with(a, urls_with(a, NULL, first), view->own_url);
    for (size_t i = 0; i < n; i++) {
        urls = urls_with(a, urls, servers[(hash64(name, strlen(name)) % n + i) % n]);
    }
    return urls;
}

struct follow_action follow_first_servers(struct arena *a, const struct follow_view *view)
{
    const struct cluster_record *record = follow_record(view);
    const char *const *urls = servers_after(a, view->current, view, record);
    urls = urls_with(a, urls, urls[0] == NULL ? record_public_url(a, record) : NULL);
    return (struct follow_action){.kind = FOLLOW_USE_SERVERS, .urls = urls, .url = urls[0]};
}

const char *const *follow_search_order(struct arena *a, const struct follow_view *view)
{
    const struct cluster_record *record = follow_record(view);
    const char *const *urls = servers_after(a, view->current, view, record);
    return string_list_union(a, urls, record_search_urls(a, record, NULL));
}

/* The record in the probe's report; NULL unless a server of this cluster has answered. */
static const struct cluster_record *record_of(const struct follow_view *view,
                                              const struct server_probe *probe)
{
    bool is_ours = probe->report != NULL && view->cluster != NULL &&
                   str_eq(probe->report->record.id, view->cluster);
    return is_ours ? &probe->report->record : NULL;
}

static bool is_of_own_history(const struct follow_view *view, const struct server_probe *probe)
{
    const struct cluster_record *known = follow_record(view);
    const struct cluster_record *theirs = record_of(view, probe);
    return theirs != NULL && (known == NULL || is_same_history(theirs, known));
}

bool follow_is_satisfied(const struct follow_view *view, const struct server_probe *probe)
{
    return is_of_own_history(view, probe) && probe->report->has_leader;
}

/* The restored server whose history the node should move to, or NULL. */
static const struct server_probe *find_restore(struct arena *a, const struct follow_view *view,
                                               const struct server_probe *probes, size_t n)
{
    if (view->role == FOLLOW_AS_WORKER) {
        const struct history_choice choice = history_choose(
            a, &(struct history_view){.own = follow_record(view), .probes = probes, .n_probes = n});
        return choice.moves ? choice.best : NULL;
    }
    for (size_t i = 0; view->role == FOLLOW_AS_PLAIN && i < n; i++) {
        if (str_eq(probes[i].url, str_or(view->own_url, "")) &&
            record_of(view, &probes[i]) != NULL && !is_of_own_history(view, &probes[i])) {
            return &probes[i];
        }
    }
    return NULL;
}

/* The server to use; NULL if none will do. The node stays in its history while any server there has
 * a leader. Next best is a restored server that it may follow, and last one of its own history
 * without a leader. */
static const struct server_probe *choose(struct arena *a, const struct follow_view *view,
                                         const struct server_probe *probes, size_t n)
{
    const struct server_probe *leaderless = NULL;
    for (size_t i = 0; i < n; i++) {
        if (follow_is_satisfied(view, &probes[i])) {
            return &probes[i];
        }
        if (leaderless == NULL && is_of_own_history(view, &probes[i])) {
            leaderless = &probes[i];
        }
    }
    const struct server_probe *restored = find_restore(a, view, probes, n);
    return restored != NULL ? restored : leaderless;
}

static void add(struct follow_plan *plan, struct follow_action action)
{
    ASSERT(plan->n < FOLLOW_ACTIONS_MAX);
    plan->actions[plan->n++] = action;
}

/* The order of the actions matters, since the plan stops at a failure. The list of servers is
 * updated first, so that a node with a full disk learns of new servers too. The restart comes last:
 * if the new record had not been saved, the process would start with the old one, and restart again
 * and again. */
struct follow_plan follow_plan(struct arena *a, const struct follow_view *view,
                               const struct server_probe *probes, size_t n)
{
    const struct cluster_record *known = follow_record(view);
    const struct server_probe *chosen = choose(a, view, probes, n);
    const struct cluster_record *offered = chosen != NULL ? &chosen->report->record : NULL;
    bool leaves = chosen != NULL && !is_of_own_history(view, chosen);
    bool takes = offered != NULL && (known == NULL || leaves || is_later(offered, known));
    const struct cluster_record *record = takes ? offered : known;

    const char *confirmed = chosen != NULL ? chosen->url : str_or(view->current, "");
    /* The list may have servers of another history. They answer 421, and a client then moves on. */
    const char *const *urls = urls_with(a, servers_after(a, NULL, view, record), confirmed);
    struct follow_plan plan = {0};
    if (!leaves && urls != NULL) {
        bool moves = chosen != NULL && !str_eq(chosen->url, str_or(view->current, ""));
        add(&plan, (struct follow_action){.kind = FOLLOW_USE_SERVERS,
                                          .urls = urls,
                                          .url = moves ? chosen->url : NULL});
    }
    if (takes && view->role == FOLLOW_AS_WORKER) {
        add(&plan, (struct follow_action){.kind = FOLLOW_SAVE_HOST_COPY, .record = record});
    }
    if (takes) {
        add(&plan, (struct follow_action){.kind = FOLLOW_SAVE_NODE_COPY, .record = record});
    }
    if (record != NULL && (view->running == NULL || !is_same_history(record, view->running) ||
                           !record_same_settings(record, view->running))) {
        add(&plan, (struct follow_action){.kind = FOLLOW_RESTART,
                                          .reason = "the cluster's settings have changed"});
    }
    return plan;
}
