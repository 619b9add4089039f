/* measure.c - series are found by a short key; their label text is built once. */
#include "api/kube/serve/measure.h"

#include <stdlib.h>

#include "api/kube/schema/resource.h"
#include "api/kube/serve/target.h"
#include "api/kube/storage/storage.h"
#include "base/dict.h"
#include "base/mem.h"

#define COUNT_INTERVAL_MS 60000u

enum label { DRY_RUN, GROUP, RESOURCE, SCOPE, SUBRESOURCE, VERB, VERSION, N_LABELS };
static const char *const label_names[N_LABELS] = {"dry_run",     "group", "resource", "scope",
                                                  "subresource", "verb",  "version"};

/* Alert rules name these bounds. The objective's family begins at the third. */
static const double bounds_s[] = {0.005, 0.025, 0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1,  1.25, 1.5, 2,
                                  3,     4,     5,    6,   8,   10,  15,  20,  30, 45,   60};

struct series {
    struct counter *total;
    struct histogram *duration;
    struct histogram *objective;
};

struct kube_measure {
    struct metrics *metrics;
    struct arena *arena; /* owned: the series and their keys */
    struct dict series;
    struct bytes scratch;
    struct gauge *reading, *writing;
    uint64_t count_at_ms;
};

struct kube_measure *kube_measure_create(struct metrics *metrics)
{
    struct kube_measure *m = xcalloc(1, sizeof(*m));
    m->metrics = metrics;
    m->arena = xarena_create(0);
    const char *name = "apiserver_current_inflight_requests";
    const char *help = "Requests that are being handled.";
    m->reading = metrics_gauge(metrics, name, help, "request_kind=\"readOnly\"");
    m->writing = metrics_gauge(metrics, name, help, "request_kind=\"mutating\"");
    return m;
}

void kube_measure_destroy(struct kube_measure **measure)
{
    struct kube_measure *m = *measure;
    *measure = NULL;
    if (m != NULL) {
        dict_deinit(&m->series);
        bytes_deinit(&m->scratch);
        arena_destroy(&m->arena);
        free(m);
    }
}

static const char *verb_label(const struct kube_request *r)
{
    if (str_eq(r->target.verb, "list")) {
        return "LIST";
    }
    if (kube_target_is_long_running(&r->target)) {
        return kube_target_is_connect(&r->target) ? "CONNECT" : "WATCH";
    }
    if (str_starts(kube_header(r, "content-type"), "application/apply-patch")) {
        return "APPLY";
    }
    return str_in(r->method, STRINGS("GET", "POST", "PUT", "PATCH", "DELETE")) ? r->method
                                                                               : "other";
}

static void label_values(const struct kube_measure *m, const struct kube_request *r,
                         const char *values[N_LABELS])
{
    const struct kube_target *t = &r->target;
    bool named =
        r->resource != NULL && (r->resource->custom == NULL || m->series.n < MEASURE_SERIES_MAX);
    const char *scope = t->namespace[0] != '\0' ? "namespace" : "cluster";
    if (t->name[0] != '\0' || str_eq(t->verb, "create")) {
        scope = "resource";
    }
    values[DRY_RUN] = kube_param(r, "dryRun") != NULL ? "All" : "";
    values[GROUP] = named ? t->group : "";
    values[RESOURCE] = named ? t->plural : "";
    values[SCOPE] = named ? scope : "";
    values[SUBRESOURCE] = named && r->subresource != NULL ? t->subresource : "";
    values[VERB] = verb_label(r);
    values[VERSION] = named ? t->version : "";
}

static const char *label_text(struct arena *a, const char *values[N_LABELS], enum label first)
{
    struct bytes text = {0};
    metrics_label(&text, "component", "apiserver");
    for (enum label i = first; i < N_LABELS; i++) {
        metrics_label(&text, label_names[i], values[i]);
    }
    return str_take_bytes(a, &text);
}

static struct series *add_series(struct kube_measure *m, const struct kube_request *r,
                                 const char *values[N_LABELS], struct slice key)
{
    const char *labels = label_text(r->arena, values, DRY_RUN);
    struct series *s = xarena_alloc(m->arena, sizeof(*s));
    s->total = metrics_counter(m->metrics, "apiserver_request_total", "Answered requests.",
                               str_printf(r->arena, "code=\"%d\",%s", r->code, labels));
    s->duration = metrics_histogram_of(m->metrics, "apiserver_request_duration_seconds",
                                       "Time from a request to the end of its reply.", labels,
                                       bounds_s, ARRAY_LEN(bounds_s));
    s->objective = metrics_histogram_of(m->metrics, "apiserver_request_sli_duration_seconds",
                                        "Request time, in the buckets of the latency objectives.",
                                        label_text(r->arena, values, GROUP), bounds_s + 2,
                                        ARRAY_LEN(bounds_s) - 2);
    dict_put(&m->series, slice_of(str_of_slice(m->arena, key), key.len), s);
    return s;
}

void kube_measure_in_flight(struct kube_measure *m, const struct kube_request *r, int change)
{
    gauge_add(str_eq(r->method, "GET") ? m->reading : m->writing, change);
}

struct gauge *kube_measure_long_running(struct kube_measure *m, const struct kube_request *r)
{
    const char *values[N_LABELS];
    label_values(m, r, values);
    return metrics_gauge(m->metrics, "apiserver_longrunning_requests", "Open watches and tunnels.",
                         label_text(r->arena, values, GROUP));
}

void kube_measure_end(struct kube_measure *m, const struct kube_request *r, uint64_t duration_ns)
{
    const char *values[N_LABELS];
    label_values(m, r, values);
    bytes_reset(&m->scratch);
    bytes_add(&m->scratch, &r->code, sizeof(r->code));
    for (size_t i = 0; i < N_LABELS; i++) {
        bytes_add(&m->scratch, values[i], strlen(values[i]) + 1);
    }
    struct series *s = dict_get(&m->series, bytes_slice(&m->scratch));
    if (s == NULL) {
        s = add_series(m, r, values, bytes_slice(&m->scratch));
    }
    counter_add(s->total, 1);
    histogram_observe_ns(s->duration, duration_ns);
    histogram_observe_ns(s->objective, duration_ns);
}

void kube_measure_termination(struct kube_measure *m, const struct kube_request *r)
{
    const char *values[N_LABELS];
    label_values(m, r, values);
    const char *labels =
        str_printf(r->arena, "code=\"%d\",%s", r->code, label_text(r->arena, values, GROUP));
    counter_add(metrics_counter(m->metrics, "apiserver_request_terminations_total",
                                "Requests that the server ended to protect itself.", labels),
                1);
}

static bool count_first(void *arg, struct arena *scratch, const struct storage_item *item)
{
    (void)scratch;
    (void)item;
    *(int64_t *)arg = 1;
    return false;
}

static bool count_resource(struct kube_measure *m, struct kube_request *r,
                           const struct kube_resource *resource)
{
    int64_t n_visited = 0;
    struct storage_scan scan = {
        .resource = resource, .expected = 1, .visit = count_first, .arg = &n_visited};
    if (storage_scan(STORAGE_CALL(r), &scan) != NULL) {
        return false;
    }
    struct bytes labels = {0};
    metrics_label(&labels, "resource", kube_qualified(r->arena, resource->plural, resource->group));
    gauge_set(metrics_gauge(m->metrics, "apiserver_storage_objects", "Stored objects.",
                            str_take_bytes(r->arena, &labels)),
              (double)(n_visited + scan.remaining));
    return true;
}

void kube_measure_count_objects(struct kube_measure *m, struct kube_request *r)
{
    uint64_t now_ms = loop_now_ms(r->server->loop);
    if (now_ms < m->count_at_ms) {
        return;
    }
    m->count_at_ms = now_ms + COUNT_INTERVAL_MS;
    const struct kube_registry *registry = r->server->registry;
    bool answered = true;
    for (size_t i = 0; answered && i < kube_registry_count(registry); i++) {
        const struct kube_resource *resource = kube_resource_ref(kube_registry_at(registry, i));
        if (resource->key != NULL && resource->stored == resource) {
            answered = count_resource(m, r, resource);
        }
        kube_resource_unref(&resource);
    }
}
