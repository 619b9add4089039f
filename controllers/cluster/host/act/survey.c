/* survey.c - see survey.h. */
#include "controllers/cluster/host/act/survey.h"

#define PROBES_MAX (2 * RECORD_SERVERS_MAX) /* further names are not asked */

struct round {
    survey_errand *run;
    void *arg;
    struct task *waiter;
    size_t next, n_open;
    bool done;
};

static void run_errand(struct task *task, void *arg)
{
    struct round *round = arg;
    round->run(round->arg, task, round->next++);
    round->done = --round->n_open == 0;
    task_wake(round->waiter);
}

void survey_each(const struct host *host, size_t first, size_t end, survey_errand *run, void *arg)
{
    struct round round = {run, arg, host->task, first, end - first, first == end};
    for (size_t i = first; i < end; i++) {
        task_start(host->tasks, run_errand, &round);
    }
    task_await(host->task, &round.done);
}

struct probing {
    struct arena *arena;
    struct kube_client *client;
    struct server_probe *probes;
    bool is_answered;
};

static void probe(void *arg, struct task *task, size_t i)
{
    struct probing *p = arg;
    p->probes[i] = cluster_probe(p->client, task, p->arena, p->probes[i].url);
    p->is_answered |= p->probes[i].report != NULL;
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
    struct probing probing = {a, client, survey.probes, false};
    survey_each(host, 0, survey.n, probe, &probing);
    if (survey.n == 0 || probing.is_answered) {
        return survey;
    }
    struct server_probe *named = survey.probes + survey.n;
    size_t n_named = 0;
    STRINGS_EACH (url, record_search_urls(a, record, NULL)) {
        if (survey.n + n_named < PROBES_MAX && !str_in(*url, record_urls(a, record, NULL))) {
            named[n_named++].url = *url;
        }
    }
    survey_each(host, survey.n, survey.n + n_named, probe, &probing);
    for (size_t i = 0; i < n_named; i++) {
        if (named[i].report != NULL) {
            survey.probes[survey.n++] = named[i];
        }
    }
    return survey;
}
