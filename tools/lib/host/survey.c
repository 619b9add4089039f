/* survey.c - see survey.h. */
#include "tools/lib/host/survey.h"

#include "controllers/hosts/endpoint.h"

#define PROBES_MAX (2 * RECORD_SERVERS_MAX) /* further names are not asked */

struct round {
    struct arena *arena;
    struct kube_client *client;
    struct task *waiter;
    struct server_probe *next; /* each task takes one */
    size_t n_open;
    bool done;
};

static void run_probe(struct task *task, void *arg)
{
    struct round *round = arg;
    struct server_probe *probe = round->next++;
    *probe = cluster_probe(round->client, task, round->arena, probe->url);
    round->done = --round->n_open == 0;
    task_wake(round->waiter);
}

/* Returns whether any has answered. */
static bool probe_all(struct arena *a, const struct host *host, struct kube_client *client,
                      struct server_probe *probes, size_t n)
{
    struct round round = {a, client, host->task, probes, n, n == 0};
    for (size_t i = 0; i < n; i++) {
        task_start(host->tasks, run_probe, &round);
    }
    task_await(host->task, &round.done);
    bool any = false;
    for (size_t i = 0; i < n; i++) {
        any = any || probes[i].report != NULL;
    }
    return any;
}

struct survey survey_servers(struct arena *a, const struct host *host, struct kube_client *client,
                             const struct cluster_record *record, const char *except)
{
    struct survey survey = {xarena_calloc(a, PROBES_MAX, sizeof(*survey.probes)), 0};
    for (size_t i = 0; i < record->n_servers; i++) {
        const struct server_entry *server = &record->servers[i];
        if (server->url[0] != '\0' && (except == NULL || !str_eq(server->name, except))) {
            survey.probes[survey.n++].url = server->url;
        }
    }
    if (survey.n == 0 || probe_all(a, host, client, survey.probes, survey.n)) {
        return survey;
    }
    struct server_probe *named = survey.probes + survey.n;
    size_t n_named = 0;
    STRINGS_EACH (url, record_search_urls(a, record, NULL)) {
        if (survey.n + n_named < PROBES_MAX && !str_in(*url, record_urls(a, record, NULL))) {
            named[n_named++].url = *url;
        }
    }
    (void)probe_all(a, host, client, named, n_named);
    for (size_t i = 0; i < n_named; i++) {
        if (named[i].report != NULL) {
            survey.probes[survey.n++] = named[i];
        }
    }
    return survey;
}
