/* network.c - calls between hosts: addresses, partitions, TLS, delays and lost answers. */
#include "tests/cluster/hosts/sim/api.h"

#define LOOK_MS 500u /* for the end of the server's process */

struct fetch_client {
    struct kube_serve *local;
    struct fetch_config tls;
    uint8_t texts[];
};

bool hosts_connect(const struct sim_host *x, const struct sim_host *y)
{
    return x->is_on && y->is_on && x->side == y->side;
}

struct sim_host *host_at(const char *url)
{
    const char *address = strstr(url, "//");
    EACH_HOST (h) {
        if (address != NULL && str_starts(address + 2, h->address) &&
            address[2 + strlen(h->address)] == ':') {
            return h;
        }
    }
    return NULL;
}

SIMULATE(fetch_client_create, enum err, struct loop *loop, const struct fetch_config *config,
         struct fetch_client **out, struct err_ctx *ec)
{
    if (config->cert_pem.len > 0 && !certificate_has_key(config->cert_pem, config->key_pem)) {
        return err_set(ec, ERR_INVALID, "the key does not match the certificate");
    }
    struct fetch_client *client =
        xalloc(sizeof(*client) + config->ca_pem.len + config->cert_pem.len);
    *client = (struct fetch_client){.tls = *config};
    if (config->ca_pem.len > 0) {
        client->tls.ca_pem.data = memcpy(client->texts, config->ca_pem.data, config->ca_pem.len);
    }
    if (config->cert_pem.len > 0) {
        client->tls.cert_pem.data =
            memcpy(client->texts + config->ca_pem.len, config->cert_pem.data, config->cert_pem.len);
    }
    *out = client;
    return OK;
}

SIMULATE(fetch_client_create_local, struct fetch_client *, struct loop *loop,
         struct http_handler handler)
{
    struct fetch_client *client = xcalloc(1, sizeof(*client));
    client->local = handler.arg;
    return client;
}

SIMULATE(fetch_client_destroy, void, struct fetch_client **client)
{
    free(*client);
    *client = NULL;
}

SIMULATE(fetch_client_close_idle, void, struct fetch_client *client)
{
}

static struct val *pairs_of(struct arena *a, const char *text, char separator, char sign)
{
    struct val *map = val_new_map(a);
    STRINGS_EACH (pair, str_split(a, text, separator)) {
        char *value = strchr(*pair, sign);
        if (value != NULL) {
            *value++ = '\0';
            val_add(map, sign == ':' ? str_lower(a, *pair) : *pair,
                    val_new_str(a, str_trim(a, value)));
        }
    }
    return map;
}

static struct http_exchange *exchange_of(const struct fetch_client *client,
                                         const struct fetch_request *request,
                                         struct kube_serve *serve)
{
    struct arena *a = xarena_create(16384);
    struct http_exchange *x = xarena_alloc(a, sizeof(*x));
    const char *path =
        client->local != NULL ? request->url : strchr(request->url + strlen("https://"), '/');
    const char *query = strchrnul(path, '?');
    *x = (struct http_exchange){
        .request = {.server = &serve->server,
                    .arena = a,
                    .exchange = x,
                    .method = str_copy(a, str_or(request->method, "GET")),
                    .path = str_of_slice(a, slice_of(path, (size_t)(query - path))),
                    .query = pairs_of(a, query + (*query == '?'), '&', '='),
                    .headers = pairs_of(a, str_or(request->headers, ""), '\n', ':'),
                    .body = slice_str(str_of_slice(a, request->body))},
        .serve = serve,
        .from = sim.process->host,
        .sender = sim.process,
        .caller = sim.task,
        .is_local = client->local != NULL,
        .certificate = slice_str(str_of_slice(a, client->tls.cert_pem)),
    };
    return x;
}

static void serve_exchange(struct task *task, void *arg)
{
    struct http_exchange *x = arg;
    x->request.task = task;
    sim_sleep(x->is_local ? 0 : 1 + sim_below(3));
    api_handle(x);
    x->is_answered = true;
    if (x->caller != NULL) {
        task_wake(x->caller);
    } else {
        arena_destroy(&x->request.arena);
    }
}

static struct fetch_result failure(enum err e, const char *text, uint64_t ms)
{
    sim_sleep(ms);
    return (struct fetch_result){.err = e, .error = text};
}

static struct fetch_result exchange(struct http_exchange *x, uint64_t timeout_ms, struct arena *a)
{
    const struct process *server = x->serve->process;
    const struct member *member = server->host->member;
    uint64_t end_ms = sim.now_ms + timeout_ms;
    task_start(x->serve->server.tasks, serve_exchange, x);
    while (!x->is_answered && server->host->member == member && sim.now_ms < end_ms) {
        task_await_for(sim.task, &x->is_answered, LOOK_MS);
    }
    x->caller = NULL;
    bool arrives = x->is_answered &&
                   (x->from == server->host ||
                    (hosts_connect(x->from, server->host) && !rng_chance(&sim.rng, sim.loss_rate)));
    const struct fetch_result result = {.status = x->request.code,
                                        .body = slice_str(str_of_slice(a, x->answer))};
    if (x->is_answered) {
        arena_destroy(&x->request.arena);
    }
    if (arrives) {
        return result;
    }
    return sim.now_ms < end_ms ? failure(ERR_CLOSED, "connection reset", 1)
                               : failure(ERR_DEADLINE, "timeout", 1);
}

static struct slice certificate_at(struct sim_host *h, bool of_api)
{
    if (!of_api) {
        return disk_read(h, DATA "/pki/store.crt");
    }
    struct slice now = disk_read(h, DATA "/pki/apiserver.crt");
    if (now.data != h->api->certificate.data &&
        certificate_has_key(now, disk_read(h, DATA "/pki/apiserver.key"))) {
        h->api->certificate = now;
    }
    return h->api->certificate;
}

SIMULATE(fetch_wait, struct fetch_result, struct task *task, struct fetch_client *client,
         const struct fetch_request *request, struct arena *a)
{
    struct sim_host *from = sim.process->host;
    uint64_t timeout_ms =
        request->head_timeout_ms != 0 ? request->head_timeout_ms : request->timeout_ms;
    if (!str_eq(str_or(request->method, "GET"), "GET")) {
        sim_effect();
    }
    if (client->local != NULL) {
        return exchange(exchange_of(client, request, client->local), FETCH_CONNECT_MS, a);
    }
    struct sim_host *to =
        str_starts(request->url, "https://127.0.0.1:") ? from : host_at(request->url);
    bool is_for_api = strstr(request->url, ":6443/") != NULL;
    if (to == NULL || !hosts_connect(from, to)) { /* ARP gives up after three seconds */
        return failure(ERR_DEADLINE, "no answer", MIN(timeout_ms, 3000));
    }
    if (is_for_api ? to->api == NULL : to->member == NULL) {
        return failure(ERR_STOPPED, "nothing listens", 1);
    }
    if (!client->tls.insecure && !certificate_is_trusted(certificate_at(to, is_for_api),
                                                         client->tls.ca_pem, host_clock_s(from))) {
        return failure(ERR_AUTH_FAILED, "the certificate is not trusted", 1);
    }
    if (!is_for_api) { /* the store's read barrier */
        return (struct fetch_result){.status = raft_await_leader(timeout_ms) ? 200 : 503};
    }
    return exchange(exchange_of(client, request, to->api), timeout_ms, a);
}
