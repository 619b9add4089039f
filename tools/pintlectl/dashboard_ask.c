/* dashboard_ask.c - see dashboard_ask.h. */
#include "tools/pintlectl/dashboard_ask.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "api/client/metrics_page.h"
#include "api/fetch/proxy.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/quote.h"
#include "base/text.h"
#include "tools/pintlectl/dashboard_metrics.h"
#include "tools/pintlectl/insight.h"
#include "tools/pintlectl/print.h"

#define NS_PER_MS UINT64_C(1000000)
#define ANSWER_BYTES_MAX (1024U * 1024U) /* a larger gRPC reply is an error */
#define TOP_MS 2000U
#define TOP_ROWS 20U
#define USAGE_ROWS 7U
#define CLIENTS_ROWS 1000U
#define USAGE_MS 60000U /* added to the timeout of Usage, which walks all keys */

struct asker {
    struct conn_options options;
    const char *target;
    uint64_t timeout_ns;
    struct conn *conn;     /* owned; NULL before a login has succeeded */
    CURL *curl;            /* owned; NULL before the first ASK_METRICS */
    struct trends *trends; /* owned; NULL before the first ASK_METRICS */
    int64_t chain_until_s; /* earliest expiry in the endpoint's certificate chain; 0: unknown */
    struct commit_mark commits[FACTS_COMMITS]; /* newest first */
};

void answer_deinit(struct answer *a)
{
    bytes_deinit(&a->json);
    bytes_deinit(&a->urls);
    etcdserverpb__member_list_response__free_unpacked(a->list, NULL);
    a->list = NULL;
}

struct asker *asker_create(const struct conn_options *options, const char *target,
                           uint64_t timeout_ns)
{
    struct asker *a = xalloc(sizeof(*a));
    *a = (struct asker){.options = *options, .target = target, .timeout_ns = timeout_ns};
    a->options.endpoints = &a->target;
    a->options.n_endpoints = 1;
    a->options.connects_once = true;
    a->options.sends_once = true; /* a retry could only go to the same endpoint */
    a->options.max_receive_bytes = ANSWER_BYTES_MAX;
    return a;
}

void asker_destroy(struct asker **a)
{
    if (*a != NULL) {
        conn_close(&(*a)->conn);
        curl_easy_cleanup((*a)->curl);
        trends_destroy(&(*a)->trends);
        free(*a);
        *a = NULL;
    }
}

static void add_commits(struct asker *a, struct commit_mark newest, struct bytes *out)
{
    memmove(&a->commits[1], &a->commits[0], sizeof(a->commits) - sizeof(a->commits[0]));
    a->commits[0] = newest;
    bytes_printf(out, "\"round\":%" PRIu64 ",\"commits\":[", newest.round);
    for (size_t i = 0; i < FACTS_COMMITS && a->commits[i].round != 0; i++) {
        bytes_printf(out, "%s[%" PRIu64 ",%" PRIu64 "]", i > 0 ? "," : "", a->commits[i].round,
                     a->commits[i].index);
    }
    bytes_add_str(out, "]");
}

static struct status_facts facts_of(const Etcdserverpb__StatusResponse *r)
{
    struct status_facts facts = {.leader_id = r->leader,
                                 .term = r->raftterm,
                                 .applied_index = r->raftappliedindex,
                                 .size_bytes = r->dbsize,
                                 .used_bytes = r->dbsizeinuse,
                                 .quota_bytes = r->dbsizequota,
                                 .is_learner = r->islearner};
    (void)snprintf(facts.version, sizeof(facts.version), "%s", r->version);
    if (r->header != NULL) {
        facts.cluster_id = r->header->cluster_id;
        facts.member_id = r->header->member_id;
        facts.revision = r->header->revision;
    }
    for (size_t i = 0; i < r->n_errors; i++) {
        status_facts_add_error(&facts, r->errors[i]);
    }
    return facts;
}

static bool ask_status(struct asker *a, struct answer *out, struct failure *f)
{
    Etcdserverpb__StatusRequest request = ETCDSERVERPB__STATUS_REQUEST__INIT;
    Etcdserverpb__StatusResponse *r = NULL;
    uint64_t asked_ms = now_ns() / NS_PER_MS;
    if (!conn_call(a->conn, "/etcdserverpb.Maintenance/Status", &request.base, false,
                   &etcdserverpb__status_response__descriptor, now_ns() + a->timeout_ns, &r, f)) {
        return false;
    }
    bytes_printf(&out->json, "{\"leader_id\":\"%" PRIx64 "\",", r->leader);
    add_commits(
        a, (struct commit_mark){asked_ms / ASK_STATUS_EVERY_MS, r->raftindex, now_ns() / NS_PER_MS},
        &out->json);
    bytes_add_str(&out->json, ",\"reply\":");
    json_message(&out->json, &r->base, true);
    bytes_add_str(&out->json, "}");
    out->status = facts_of(r);
    out->status.asked_ms = asked_ms;
    memcpy(out->status.commits, a->commits, sizeof(a->commits));
    etcdserverpb__status_response__free_unpacked(r, NULL);
    return true;
}

/* The request is not linearizable, so a member without a quorum answers it too, from its own
 * list. */
static bool ask_members(struct asker *a, struct answer *out, struct failure *f)
{
    Etcdserverpb__MemberListRequest request = ETCDSERVERPB__MEMBER_LIST_REQUEST__INIT;
    Etcdserverpb__MemberListResponse *r = NULL;
    if (!conn_call(a->conn, "/etcdserverpb.Cluster/MemberList", &request.base, false,
                   &etcdserverpb__member_list_response__descriptor, now_ns() + a->timeout_ns, &r,
                   f)) {
        return false;
    }
    json_message(&out->json, &r->base, true);
    out->cluster_id = r->header != NULL ? r->header->cluster_id : 0;
    size_t n_urls = 0;
    for (size_t i = 0; i < r->n_members; i++) {
        for (size_t k = 0; k < r->members[i]->n_clienturls && n_urls < ASK_URLS_MAX; k++) {
            const char *url = r->members[i]->clienturls[k];
            bytes_add(&out->urls, url, strlen(url) + 1);
            n_urls++;
        }
    }
    out->list = r;
    return true;
}

/* Makes libcurl use the same proxy as the gRPC calls, or none. Its own rules differ: it would obey
 * http_proxy, even for loopback. */
static void choose_proxy(struct asker *a)
{
    const char *host = strstr(a->target, "://");
    struct fetch_url server = {.secure = true};
    struct fetch_proxy proxy;
    if (a->options.client.proxy != CLIENT_PROXY_USED || host == NULL ||
        !fetch_address_parse(slice_str(host + strlen("://")), 0, &server.address) ||
        fetch_proxy_from_environment(&server, &proxy) != NULL || !fetch_proxy_is_set(&proxy)) {
        return;
    }
    const char *setting = getenv("HTTPS_PROXY");
    (void)curl_easy_setopt(a->curl, CURLOPT_PROXY,
                           setting != NULL && *setting != '\0' ? setting : getenv("https_proxy"));
    (void)curl_easy_setopt(a->curl, CURLOPT_PROXYPORT, (long)proxy.address.port);
    (void)curl_easy_setopt(a->curl, CURLOPT_NOPROXY, "");
    (void)curl_easy_setopt(a->curl, CURLOPT_HTTPPROXYTUNNEL, 1L);
}

/* The URL of /metrics, with the socket or proxy that gRPC calls take. The caller frees it. */
static char *route_metrics(struct asker *a)
{
    bool is_secure = str_starts(a->target, "https:") || str_starts(a->target, "unixs:");
    (void)curl_easy_setopt(a->curl, CURLOPT_PROXY, "");
    if (str_starts(a->target, "unix")) {
        const char *path = strchr(a->target, ':') + 1;
        const char *slash = strrchr(path, '/');
        const char *file = slash != NULL ? slash + 1 : path;
        (void)curl_easy_setopt(a->curl, CURLOPT_UNIX_SOCKET_PATH, path);
        return is_secure ? xasprintf("https://%.*s/metrics", (int)strcspn(file, ":"), file)
                         : xstrdup("http://localhost/metrics");
    }
    choose_proxy(a);
    return xasprintf("%s/metrics", a->target);
}

static bool fail_metrics(struct asker *a, const char *reason, struct failure *f)
{
    char *url = route_metrics(a);
    *f = (struct failure){.code = CLIENT_CODE_UNAVAILABLE};
    (void)snprintf(f->text, sizeof(f->text), "%s: %s", url, reason);
    free(url);
    return false;
}

bool asker_get_metrics(struct asker *a, struct bytes *page, struct failure *f)
{
    if (a->curl == NULL) {
        a->curl = curl_easy_init();
        ASSERT(a->curl != NULL);
        (void)curl_easy_setopt(a->curl, CURLOPT_CERTINFO, 1L);
        /* Reconnect every minute, so that a renewed certificate is noticed. */
        (void)curl_easy_setopt(a->curl, CURLOPT_MAXLIFETIME_CONN, 60L);
        a->trends = trends_create();
    }
    char *url = route_metrics(a);
    CURLcode code = metrics_page_get(a->curl, &a->options.client.tls, url,
                                     left_ms(now_ns() + a->timeout_ns, INT32_MAX), page);
    free(url);
    if (code != CURLE_OK) {
        (void)fail_metrics(a, curl_easy_strerror(code), f);
        f->handshake = code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CONNECT_ERROR;
    }
    return code == CURLE_OK;
}

/* libcurl has the server's chain only after a request that has made a new connection. */
static void note_chain(struct asker *a)
{
    struct curl_certinfo *chain = NULL;
    (void)curl_easy_getinfo(a->curl, CURLINFO_CERTINFO, &chain);
    for (int i = 0; chain != NULL && i < chain->num_of_certs; i++) {
        for (const struct curl_slist *line = chain->certinfo[i]; line != NULL; line = line->next) {
            if (str_starts(line->data, "Expire date:")) {
                int64_t end_s = curl_getdate(strchr(line->data, ':') + 1, NULL);
                a->chain_until_s = i == 0 || end_s < a->chain_until_s ? end_s : a->chain_until_s;
            }
        }
    }
}

static bool ask_metrics(struct asker *a, struct answer *out, struct failure *f)
{
    struct bytes page = {0};
    bool is_read = asker_get_metrics(a, &page, f) &&
                   (trends_add(a->trends, bytes_slice(&page), now_ns() / NS_PER_MS) ||
                    fail_metrics(a, "not the metrics of a member", f));
    if (is_read) {
        trends_json(a->trends, &out->json);
        out->metrics = *trends_facts(a->trends);
        note_chain(a);
    }
    if (is_read && out->metrics.n_certificates == 0 && a->chain_until_s > 0) {
        out->metrics.certificates[out->metrics.n_certificates++].until_s = a->chain_until_s;
    }
    bytes_deinit(&page);
    return is_read;
}

static bool ask_top(struct asker *a, struct answer *out, struct failure *f)
{
    Pintlepb__TopRequest request = PINTLEPB__TOP_REQUEST__INIT;
    Pintlepb__TopResponse *r = NULL;
    request.duration_ms = TOP_MS;
    request.limit = TOP_ROWS;
    if (!insight_top(a->conn, &request, now_ns() + TOP_MS * NS_PER_MS + a->timeout_ns, &r, f)) {
        return false;
    }
    insight_top_json(&out->json, r);
    pintlepb__top_response__free_unpacked(r, NULL);
    return true;
}

static bool ask_usage(struct asker *a, struct answer *out, struct failure *f)
{
    Pintlepb__UsageRequest request = PINTLEPB__USAGE_REQUEST__INIT;
    Pintlepb__UsageResponse *r = NULL;
    request.limit = USAGE_ROWS;
    if (!insight_usage(a->conn, &request, now_ns() + USAGE_MS * NS_PER_MS + a->timeout_ns, &r, f)) {
        return false;
    }
    insight_usage_json(&out->json, r);
    double history_bytes = (double)r->total->history_bytes;
    double counted_bytes = MAX(history_bytes + (double)r->total->live_bytes, 1);
    out->usage = (struct usage_facts){history_bytes / counted_bytes, (double)r->total->keys,
                                      MAX(counted_bytes, (double)r->plain_bytes)};
    pintlepb__usage_response__free_unpacked(r, NULL);
    return true;
}

static bool ask_clients(struct asker *a, struct answer *out, struct failure *f)
{
    Pintlepb__ClientsRequest request = PINTLEPB__CLIENTS_REQUEST__INIT;
    request.limit = CLIENTS_ROWS;
    request.certificate_end_before_s =
        (int64_t)(clock_wall_ns(clock_real()) / (1000 * NS_PER_MS)) + EXPIRY_NOTICE_S;
    Pintlepb__ClientsResponse *r = insight_clients(a->conn, &request, now_ns() + a->timeout_ns, f);
    if (r == NULL) {
        return false;
    }
    for (size_t i = 0; i < r->n_rows; i++) {
        const Pintlepb__ClientRow *row = r->rows[i];
        client_facts_add(&out->clients, row->user, row->address, row->certificate_end_s);
    }
    pintlepb__clients_response__free_unpacked(r, NULL);
    return true;
}

bool asker_ask(struct asker *a, enum question question, struct answer *out, struct failure *f)
{
    static bool (*const asks[N_QUESTIONS])(struct asker *, struct answer *, struct failure *) = {
        [ASK_STATUS] = ask_status, [ASK_MEMBERS] = ask_members, [ASK_METRICS] = ask_metrics,
        [ASK_TOP] = ask_top,       [ASK_USAGE] = ask_usage,     [ASK_CLIENTS] = ask_clients,
    };
    if (question != ASK_METRICS && a->conn == NULL && !conn_open(&a->options, &a->conn, f)) {
        return false;
    }
    if (asks[question](a, out, f)) {
        return true;
    }
    if (f->context && a->conn != NULL) {
        /* Reconnect after a timeout, because the connection may be dead without having been
         * closed. */
        conn_drop(a->conn);
    }
    return false;
}
