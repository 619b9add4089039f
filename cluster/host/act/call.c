/* call.c - see call.h. */
#include "cluster/host/act/call.h"

#include <errno.h>
#include <unistd.h>

#include "api/kube/object/json.h"
#include "cluster/host/act/datadir.h"
#include "cluster/keys/act/certificates.h"
#include "cluster/keys/act/damage.h"
#include "cluster/restore/history.h"

#define WRITE_MS 20000u                     /* long enough for two changes of membership */
#define PROBES_MAX (2 * RECORD_SERVERS_MAX) /* further names are not asked */

const char *cluster_headers(struct arena *a, const struct cluster_record *record)
{
    struct bytes lines = {0};
    if (record != NULL) {
        http_lines_add(&lines, HISTORY_HEADER, history_name(a, record));
    }
    return str_take_bytes(a, &lines);
}

static enum err read_credentials(struct arena *a, const struct kube_client_files *files,
                                 struct fetch_config *tls, struct err_ctx *ec)
{
    enum err e = str_read_file(a, files->ca, &tls->ca_pem, ec);
    if (e != OK) {
        return e;
    }
    e = str_read_file(a, files->certificate, &tls->cert_pem, ec);
    if (e != OK) {
        return e;
    }
    return str_read_file(a, files->key, &tls->key_pem, ec);
}

static const char *connect_with(struct arena *a, const struct host *host,
                                struct kube_client *client, const char *authority, const char *stem)
{
    struct kubeconfig config = {.server = "", .tls.alternative_name = CLUSTER_SERVER_NAME};
    struct err_ctx ec = {{0}};
    const char *path = datadir_path(a, host, stem);
    const struct kube_client_files files = {.ca = datadir_path(a, host, authority),
                                            .certificate = str_printf(a, "%s.crt", path),
                                            .key = str_printf(a, "%s.key", path)};
    enum err e = read_credentials(a, &files, &config.tls, &ec);
    client->files = files;
    client->loop = host->loop;
    client->log = host->log;
    client->agent = str_or(client->agent, "pintle-kube");
    if (client->headers == NULL) {
        const char *error = NULL;
        const struct cluster_record *record = datadir_read_record(a, host, &error);
        if (error != NULL) {
            /* Without the record the calls would name no history, so a server of another history
             * would answer them. */
            return error;
        }
        client->headers = cluster_headers(a, record);
    }
    if (e == OK) {
        e = kube_client_connect(client, &config, &ec);
    }
    return e == OK ? NULL : str_copy(a, ec.text);
}

const char *cluster_connect_node(struct arena *a, const struct host *host,
                                 struct kube_client *client)
{
    const char *error = connect_with(a, host, client, DATADIR_CA, DATADIR_KEY);
    return error != NULL ? damage_error(a, damage_of_node(a, host, &error), error) : NULL;
}

const char *cluster_connect(struct arena *a, const struct host *host, struct kube_client *client)
{
    const char *error = NULL;
    if (datadir_find(a, host, "authority/sa.key", &error)) {
        error = certificates_ensure_administrator(a, host);
        if (error == NULL) {
            error = connect_with(a, host, client, "authority/ca.crt", "pki/admin");
        }
        return error != NULL ? damage_error(a, damage_of_authority(a, host, &error), error) : NULL;
    }
    if (error == NULL && datadir_find(a, host, DATADIR_HOST, &error)) {
        return cluster_connect_node(a, host, client);
    }
    return error != NULL
               ? error
               : str_printf(a, "%s belongs to no cluster: run `pintle-kube up`, or give --data-dir",
                            datadir_path(a, host, ""));
}

const char *cluster_own_url(struct arena *a, const struct host *host)
{
    struct kubeconfig config;
    struct err_ctx ec = {{0}};
    enum err e = kubeconfig_load(a, datadir_path(a, host, "admin.kubeconfig"), NULL, &config, &ec);
    return e == OK ? config.server : NULL;
}

/* The file only decides which URL is tried first, so a failure to write it does no harm. */
void cluster_keep_url(struct arena *a, const struct host *host, const struct cluster_record *record,
                      const char *url)
{
    struct slice name = slice_str(str_in(url, record_urls(a, record, NULL)) ? "" : url);
    const char *error = NULL;
    if (!slice_eq(name, datadir_read(a, host, DATADIR_KEPT_URL, &error))) {
        error = datadir_write(a, host, DATADIR_KEPT_URL, name);
    }
    if (error != NULL) {
        log_debug(host->log, "cannot save the cluster's URL", F_STR("error", error));
    }
}

const char *cluster_kept_url(struct arena *a, const struct host *host,
                             const struct cluster_record *record)
{
    const char *unread = NULL; /* ignored, as the URL only decides which server is asked first */
    const char *url = str_of_slice(a, datadir_read(a, host, DATADIR_KEPT_URL, &unread));
    return str_in(url, record_search_urls(a, record, NULL)) ? url : NULL;
}

const char *const *cluster_urls(struct arena *a, const struct host *host)
{
    const struct cluster_record *record = datadir_record(a, host);
    const char *own = cluster_own_url(a, host);
    return record_search_urls(a, record, own != NULL ? own : cluster_kept_url(a, host, record));
}

static struct api_reply call_server(struct kube_client *client, struct task *task, struct arena *a,
                                    const struct kube_call *call)
{
    struct val *answer = NULL;
    int code = kube_client_wait(client, task, call, a, &answer);
    return code / 100 == 2 ? (struct api_reply){.code = code, .object = answer}
                           : (struct api_reply){NULL, val_str(answer, "message"), code,
                                                val_str(answer, "reason")};
}

static bool asks_next(int code)
{
    return code == 0 || code == 421 || code >= 500;
}

struct api_reply cluster_call(struct kube_client *client, struct task *task, struct arena *a,
                              const char *const *urls, const char *method, const char *path,
                              const struct val *body)
{
    struct kube_call call = {
        .method = method,
        .path = path,
        .body = slice_str(body != NULL ? kube_json_text(a, body) : ""),
        .timeout_ms = WRITE_MS,
        .head_timeout_ms = str_eq(method, "GET") ? CALL_GET_MS : 0,
    };
    struct api_reply reply = {.error = "no server's address is known"};
    for (; *urls != NULL && asks_next(reply.code); urls++) {
        bool is_first = call.server == NULL;
        call.server = *urls;
        const struct api_reply next = call_server(client, task, a, &call);
        /* Keep the most useful failure. A server's answer says more than no answer, and one from
         * this history says more than the 421 of another. */
        if (is_first || (next.code != 0 && (next.code != 421 || reply.code == 0))) {
            reply = next;
        }
    }
    return reply;
}

struct api_reply cluster_ask(struct arena *a, const struct host *host, const char *method,
                             const char *path)
{
    struct kube_client client = {0};
    struct api_reply reply = {.error = cluster_connect(a, host, &client)};
    if (reply.error == NULL) {
        reply = cluster_call(&client, host->task, a, cluster_urls(a, host), method, path, NULL);
    }
    kube_client_deinit(&client);
    return reply;
}

enum call_outcome call_outcome_of(struct api_reply reply)
{
    const char *reason = str_or(reply.reason, "");
    if (reply.code == 0) {
        return str_eq(reason, KUBE_REASON_REFUSED) ? CALL_PORT_CLOSED
               : str_eq(reason, KUBE_REASON_TLS)   ? CALL_UNTRUSTED
                                                   : CALL_SILENT;
    }
    if (reply.code == 410 || str_eq(reason, REASON_HOST_REMOVED)) {
        return CALL_REMOVED;
    }
    return reply.code / 100 == 2 ? CALL_ANSWERED
           : reply.code == 401   ? CALL_UNAUTHORIZED
           : reply.code == 421   ? CALL_OTHER_HISTORY
           : reply.code < 500    ? CALL_REFUSED
                                 : CALL_FAILED;
}

static struct server_probe probe_of(struct arena *a, const char *url, struct api_reply reply)
{
    struct server_probe probe = {url,
                                 call_outcome_of(reply),
                                 str_or(reply.error, ""),
                                 report_decode(a, reply.object),
                                 str_eq(str_or(reply.reason, ""), KUBE_REASON_UNRESOLVED),
                                 reply.code == 503};
    if (probe.outcome == CALL_ANSWERED && probe.report == NULL) {
        probe.outcome = CALL_FAILED;
        probe.error = "its answer is no report of a server";
    }
    return probe;
}

struct server_probe cluster_probe(struct kube_client *client, struct task *task, struct arena *a,
                                  const char *url)
{
    return probe_of(a, url,
                    cluster_call(client, task, a,
                                 STRINGS(url != NULL && url[0] != '\0' ? url : NULL), "GET",
                                 ROUTE_STATUS, NULL));
}

struct server_probe cluster_probe_briefly(struct kube_client *client, struct task *task,
                                          struct arena *a, const char *url, uint64_t timeout_ms)
{
    const struct kube_call call = {.method = "GET",
                                   .server = url,
                                   .path = ROUTE_STATUS "?brief=true",
                                   .timeout_ms = timeout_ms};
    return probe_of(a, url, call_server(client, task, a, &call));
}

struct round {
    survey_callback *run;
    void *arg;
    struct task *waiter;
    size_t next, n_open;
    bool done;
};

static void run_callback(struct task *task, void *arg)
{
    struct round *round = arg;
    round->run(round->arg, task, round->next++);
    round->done = --round->n_open == 0;
    task_wake(round->waiter);
}

void survey_each(const struct host *host, size_t first, size_t end, survey_callback *run, void *arg)
{
    struct round round = {run, arg, host->task, first, end - first, first == end};
    for (size_t i = first; i < end; i++) {
        task_start(host->tasks, run_callback, &round);
    }
    task_await(host->task, &round.done);
}

struct probing {
    struct arena *arena;
    struct kube_client *client;
    struct server_probe *probes;
    bool is_answered;
};

static void probe_one(void *arg, struct task *task, size_t i)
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
    survey_each(host, 0, survey.n, probe_one, &probing);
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
    survey_each(host, survey.n, survey.n + n_named, probe_one, &probing);
    for (size_t i = 0; i < n_named; i++) {
        if (named[i].report != NULL) {
            survey.probes[survey.n++] = named[i];
        }
    }
    return survey;
}
