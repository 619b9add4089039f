/* health.c - the health port, the metrics port, each Service's healthCheckNodePort, and the answers
 * to a process that serves these ports in the proxy's place. */
#include <stdlib.h>

#include "api/kube/object/json.h"
#include "api/kube/object/timestamp.h"
#include "base/mem.h"
#include "controllers/client/interfaces.h"
#include "controllers/client/relay.h"
#include "controllers/frame/meta.h"
#include "node/proxy/internal.h"

#define NO_SNIFF "X-Content-Type-Options: nosniff\r\n"
#define NOT_FOUND "404 page not found\n"

struct health_check {
    struct service_proxy *proxy;
    struct http_server *port; /* NULL while it cannot be opened, or if it is delegated */
    uint16_t number;
    uint64_t node_version;
    size_t n_ready[SVC_FAMILIES]; /* as programmed */
    bool reported;
    char key[];
};

/* As upstream, a proxy that still waits for its first lists is healthy. */
static bool is_healthy(const struct service_proxy *proxy)
{
    return proxy->waiting_since_ms == 0 ||
           loop_now_ms(proxy->loop) - proxy->waiting_since_ms < 2 * proxy->config.sync_period_ms;
}

static bool is_eligible(const struct val *node)
{
    return node != NULL && !meta_is_deleting(node) &&
           val_find(val_at(node, "spec.taints"), "key", "ToBeDeletedByClusterAutoscaler") == NULL;
}

static void serve_healthz(void *arg, struct http_exchange *x, const struct http_request *r)
{
    struct service_proxy *proxy = arg;
    if (!str_in(r->path, STRINGS("/healthz", "/livez"))) {
        plain_port_text(x, 404, NOT_FOUND);
        return;
    }
    struct arena *a = xarena_create(0);
    struct val *body = val_new_map(a);
    timestamp_set(a, body, "lastUpdated", proxy->updated_us, TIMESTAMP_MICROS);
    timestamp_set(a, body, "currentTime", svc_wall_us(), TIMESTAMP_MICROS);
    if (str_eq(r->path, "/healthz")) {
        val_set_bool(a, body, "nodeEligible", is_eligible(svc_model_node(&proxy->model)));
    }
    val_set_bool(a, body, "healthy", is_healthy(proxy));
    for (size_t i = 0; i < proxy->model.n_families; i++) {
        struct val *family =
            val_ensure(a, val_ensure(a, body, "status", VAL_MAP), svc_families[i].name, VAL_MAP);
        val_carry(a, family, body, "lastUpdated");
        val_carry(a, family, body, "healthy");
    }
    int code = is_healthy(proxy) && val_bool_or(body, "nodeEligible", true) ? 200 : 503;
    const char *metric = val_has(body, "nodeEligible") ? "kubeproxy_proxy_healthz_total"
                                                       : "kubeproxy_proxy_livez_total";
    counter_add(metrics_counter(proxy->config.metrics, metric, "Answers to health checks.",
                                str_printf(a, "code=\"%d\"", code)),
                1);
    http_respond(x, code, "application/json", NO_SNIFF, kube_json_encode(a, body, NULL));
    arena_destroy(&a);
}

static void serve_metrics(void *arg, struct http_exchange *x, const struct http_request *r)
{
    struct service_proxy *proxy = arg;
    if (str_eq(r->path, "/metrics")) {
        svc_report_state(proxy);
        plain_port_metrics(x, proxy->config.metrics);
    } else if (str_eq(r->path, "/healthz")) {
        plain_port_text(x, 200, "ok");
    } else if (str_eq(r->path, "/proxyMode")) {
        plain_port_text(x, 200, "nftables");
    } else if (str_eq(r->path, "/configz") && proxy->config.configz != NULL) {
        http_respond(x, 200, "application/json", NO_SNIFF, slice_str(proxy->config.configz));
    } else {
        plain_port_text(x, 404, NOT_FOUND);
    }
}

const char *service_proxy_family_of(const struct http_exchange *x)
{
    char remote[HTTP_REMOTE_BYTES];
    http_exchange_remote(x, remote);
    return svc_families[strchr(remote, '.') != NULL ? 0 : 1].name;
}

static void answer_check(const struct health_check *check, struct http_exchange *x,
                         const char *family)
{
    struct arena *a = xarena_create(0);
    size_t n = check->n_ready[str_eq(family, svc_families[0].name) ? 0 : 1];
    bool healthy = is_healthy(check->proxy);
    char *name = str_copy(a, check->key);
    const char *namespace = strsep(&name, "/");
    const char *body =
        str_printf(a,
                   "{\n\t\"service\": {\n\t\t\"namespace\": %s,\n\t\t\"name\": %s\n\t},\n"
                   "\t\"localEndpoints\": %zu,\n\t\"serviceProxyHealthy\": %s\n}",
                   str_quote(a, namespace), str_quote(a, name), n, healthy ? "true" : "false");
    http_respond(x, n > 0 && healthy ? 200 : 503, "application/json",
                 str_printf(a, NO_SNIFF KUBE_RELAY_WEIGHT ": %zu\r\n", n), slice_str(body));
    arena_destroy(&a);
}

static void serve_check(void *check, struct http_exchange *x, const struct http_request *r)
{
    (void)r;
    answer_check(check, x, service_proxy_family_of(x));
}

/* A health check is served wherever node ports are. `own` lists the host's addresses. Returns NULL
 * if they are needed, and `own` is NULL. */
static const char *const *check_addresses(const struct svc_model *m, struct arena *a,
                                          const struct val *own, unsigned port)
{
    const char **addresses = xarena_calloc(a, val_count(own, "") + 2, sizeof(*addresses));
    size_t n = 0;
    bool everywhere = true;
    for (size_t family = 0; family < m->n_families; family++) {
        struct svc_plan plan = svc_model_plan(m, a, family);
        const struct val *ranges = svc_node_port_ranges(&plan);
        everywhere = everywhere && val_contains(ranges, plan.family->everything);
        VAL_EACH (address, own) {
            if (svc_ranges_contain(ranges, address->string)) {
                addresses[n++] = str_printf(a, "[%s]:%u", address->string, port);
            }
        }
    }
    if (everywhere) {
        addresses[0] = str_printf(a, ":%u", port);
        addresses[1] = NULL;
    }
    return everywhere || own != NULL ? addresses : NULL;
}

static void report_failure(struct health_check *check, const char *error)
{
    if (!check->reported) {
        check->reported = true;
        log_warn(check->proxy->log, "cannot serve a health check", F_STR("service", check->key),
                 F_STR("error", error));
        svc_report_event(check->proxy, check->key, "FailedToStartServiceHealthcheck", error);
    }
}

static void open_check(struct service_proxy *proxy, struct health_check *check)
{
    struct arena *a = xarena_create(0);
    struct err_ctx ec = {{0}};
    const char *const *addresses =
        check_addresses(&proxy->model, a, interface_addresses(a, NULL), check->number);
    struct http_handler handler = {serve_check, check};
    if (addresses == NULL) {
        report_failure(check, INTERFACES_UNKNOWN);
    } else if (addresses[0] != NULL &&
               plain_port_open(proxy->loop, addresses, handler, &check->port, &ec) != OK) {
        report_failure(check, ec.text);
    }
    arena_destroy(&a);
}

static void close_check(struct task *task, struct health_check *check)
{
    plain_port_close(task, &check->port);
    dict_remove(&check->proxy->health_checks, slice_str(check->key));
    free(check);
}

static enum err open_fixed(struct service_proxy *proxy, const char *address,
                           struct http_handler handler, struct http_server **port,
                           struct err_ctx *ec)
{
    bool wanted = address != NULL && *port == NULL;
    return wanted ? plain_port_open(proxy->loop, STRINGS(address), handler, port, ec) : OK;
}

enum err svc_health_open(struct service_proxy *proxy, struct err_ctx *ec)
{
    enum err first =
        open_fixed(proxy, proxy->config.healthz_address,
                   (struct http_handler){serve_healthz, proxy}, &proxy->healthz_port, ec);
    enum err second =
        open_fixed(proxy, proxy->config.metrics_address,
                   (struct http_handler){serve_metrics, proxy}, &proxy->metrics_port, ec);
    return second != OK ? second : first;
}

void svc_health_update(struct service_proxy *proxy)
{
    const struct svc_model *m = &proxy->model;
    for (size_t i = proxy->health_checks.n; i-- > 0;) {
        struct health_check *check = proxy->health_checks.entries[i].value;
        const struct svc_status *status = dict_get(&m->statuses, slice_str(check->key));
        if (status == NULL || status->health_port != check->number ||
            m->node_version != check->node_version) {
            close_check(proxy->task, check);
        }
    }
    DICT_EACH (entry, &m->statuses) {
        const struct svc_status *status = entry->value;
        struct health_check *check = dict_get(&proxy->health_checks, entry->key);
        if (status->health_port == 0) {
            continue;
        }
        if (check == NULL) {
            check = xalloc(sizeof(*check) + entry->key.len + 1);
            *check = (struct health_check){
                .proxy = proxy, .number = status->health_port, .node_version = m->node_version};
            memcpy(check->key, status->key, entry->key.len + 1);
            dict_put(&proxy->health_checks, slice_str(check->key), check);
        }
        for (size_t family = 0; family < SVC_FAMILIES; family++) {
            check->n_ready[family] = status->tallies[family].n_ready_here;
        }
        if (check->port == NULL && !proxy->config.delegates_checks) {
            open_check(proxy, check);
        }
    }
}

void svc_health_close(struct task *task, struct service_proxy *proxy)
{
    while (proxy->health_checks.n > 0) {
        close_check(task, proxy->health_checks.entries[0].value);
    }
    dict_deinit(&proxy->health_checks);
    plain_port_close(task, &proxy->healthz_port);
    plain_port_close(task, &proxy->metrics_port);
}

static struct health_check *find_check(const struct service_proxy *proxy, int64_t port)
{
    DICT_EACH_VALUE (struct health_check, check, &proxy->health_checks) {
        if (check->number == port) {
            return check;
        }
    }
    return NULL;
}

bool service_proxy_has_check(const struct service_proxy *proxy, uint16_t port)
{
    return proxy != NULL && find_check(proxy, port) != NULL;
}

static void list_checks(const struct service_proxy *proxy, struct http_exchange *x)
{
    struct arena *a = xarena_create(0);
    struct val *list = val_new_map(a);
    const struct val *own = proxy->health_checks.n > 0 ? interface_addresses(a, NULL) : NULL;
    DICT_EACH_VALUE (const struct health_check, check, &proxy->health_checks) {
        const char *const *addresses = check_addresses(&proxy->model, a, own, check->number);
        if (addresses == NULL) { /* the other process then leaves its ports as they are */
            plain_port_text(x, 503, INTERFACES_UNKNOWN "\n");
            arena_destroy(&a);
            return;
        }
        STRINGS_EACH (address, addresses) {
            val_add(list, *address, val_new_int(a, check->number));
        }
    }
    http_respond(x, 200, "application/json", NULL, kube_json_encode(a, list, NULL));
    arena_destroy(&a);
}

/* The other process keeps the port of a Service that is gone until its next update. */
static void answer_about_check(struct service_proxy *proxy, struct http_exchange *x,
                               const struct http_request *r)
{
    int64_t port = 0;
    struct health_check *check = str_to_int(r->path + strlen(SERVICE_PROXY_CHECK_PATH), &port)
                                     ? find_check(proxy, port)
                                     : NULL;
    if (check == NULL) {
        plain_port_text(x, 503, "no Service has this health check port\n");
    } else if (str_eq(r->method, "POST")) {
        struct arena *a = xarena_create(0);
        report_failure(check, str_of_slice(a, r->body));
        arena_destroy(&a);
        http_respond(x, 200, "application/json", NULL, slice_str("{}"));
    } else {
        answer_check(check, x, r->query);
    }
}

static void answer_target(const struct service_proxy *proxy, struct http_exchange *x,
                          const char *query)
{
    struct arena *a = xarena_create(0);
    int64_t port = 0;
    const char *target =
        str_to_int(query, &port) ? svc_relay_target(proxy->model.rules, a, port) : NULL;
    plain_port_text(x, target != NULL ? 200 : 404, str_or(target, NOT_FOUND));
    arena_destroy(&a);
}

bool service_proxy_answer(struct service_proxy *proxy, struct http_exchange *x,
                          const struct http_request *r)
{
    bool asks_health = str_in(r->path, STRINGS("/healthz", "/livez"));
    bool asks_target = str_eq(r->path, SERVICE_PROXY_TARGET_PATH);
    if (!asks_health && !asks_target && !str_starts(r->path, SERVICE_PROXY_CHECKS_PATH)) {
        return false;
    }
    if (proxy == NULL) {
        plain_port_text(x, 503, "the service proxy is starting\n");
    } else if (asks_health) {
        serve_healthz(proxy, x, r);
    } else if (asks_target) {
        answer_target(proxy, x, r->query);
    } else if (str_starts(r->path, SERVICE_PROXY_CHECK_PATH)) {
        answer_about_check(proxy, x, r);
    } else {
        list_checks(proxy, x);
    }
    return true;
}
