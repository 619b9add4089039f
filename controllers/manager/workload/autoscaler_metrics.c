/* autoscaler_metrics.c - requests to the three metrics APIs, and the wording of their results. */
#include "api/kube/object/selector.h"
#include "base/url_escape.h"
#include "controllers/manager/workload/autoscaler.h"

#define CUSTOM_GROUP "custom.metrics.k8s.io"
#define NOT_SERVED "the server could not find the requested resource"

/* The member of a metric that its type names: "containerResource" for "ContainerResource". */
static const struct val *source_of(const struct val *metric)
{
    VAL_EACH (member, metric) {
        if (val_has(member, "target")) {
            return member;
        }
    }
    return NULL;
}

static const char *metric_selector(struct arena *a, const struct val *source)
{
    struct selector selector = {0};
    const struct val *given = val_at(source, "metric.selector");
    /* For a bad selector the metrics server gets the error's text, which it refuses. */
    const char *error = given != NULL ? selector_from_object(a, given, &selector) : NULL;
    return error != NULL ? error : selector_text(a, &selector);
}

/* Validation has made sure that each name is one segment of a path. */
static const char *object_path(const struct sync *s, const struct val *object)
{
    const struct kube_resource *resource =
        cached_resource_of(s->cache, val_str(object, "apiVersion"), val_str(object, "kind"));
    if (resource == KUBE_RESOURCE(namespaces)) {
        return "metrics"; /* of the autoscaler's own namespace, whichever one it names */
    }
    const char *group = resource != NULL ? resource->group : "";
    return str_printf(s->arena, "%s%s%s/%s",
                      resource != NULL ? resource->plural : val_str(object, "kind"),
                      group[0] != '\0' ? "." : "", group, val_str(object, "name"));
}

static void add_parameter(struct bytes *query, const char *name, const char *value)
{
    if (value[0] != '\0') {
        url_query_add(query, name, value);
    }
}

void autoscaler_ask(const struct scaling *pass, const struct val *metric)
{
    struct sync *s = pass->sync;
    struct arena *a = s->arena;
    const struct val *source = source_of(metric);
    const char *labels = val_str(pass->scale, "status.selector");
    const char *api = "metrics.k8s.io/v1beta1";
    const char *tail = "pods";
    struct bytes query = {0};
    if (val_has(metric, "external")) {
        api = "external.metrics.k8s.io/v1beta1";
        tail = val_str(source, "metric.name");
        labels = metric_selector(a, source);
    } else if (val_probe(source, "metric") != NULL) {
        const struct val *object = val_probe(source, "describedObject");
        api = pass->uses_old_api ? CUSTOM_GROUP "/v1beta1" : CUSTOM_GROUP "/v1beta2";
        tail = str_printf(a, "%s/%s", object != NULL ? object_path(s, object) : "pods/*",
                          val_str(source, "metric.name"));
        labels = object != NULL ? "" : labels;
        add_parameter(&query, "metricLabelSelector", metric_selector(a, source));
    }
    add_parameter(&query, "labelSelector", labels);
    struct bytes url = {0};
    bytes_printf(&url, "/apis/%s/namespaces/%s/", api, s->namespace);
    url_escape(&url, slice_str(tail), URL_PATH);
    if (query.len > 0) {
        bytes_printf(&url, "?%s", str_take_bytes(a, &query));
    }
    act_request(s, "GET", str_take_bytes(a, &url), NULL)->with_previous = true;
}

void autoscaler_ask_versions(struct sync *s, const struct val *autoscaler)
{
    const struct val *metrics = val_at(autoscaler, "spec.metrics");
    if (val_find(metrics, "type", "Pods") != NULL || val_find(metrics, "type", "Object") != NULL) {
        act_request(s, "GET", "/apis/" CUSTOM_GROUP, NULL)->with_previous = true;
    }
}

/* What was asked for, in the words of an error. */
static const char *question_of(const struct sync *s, const struct val *metric)
{
    const struct val *source = source_of(metric);
    const char *name = val_str(val_probe(source, "metric.name"), "");
    if (val_has(metric, "external")) {
        return str_printf(s->arena, "external metric %s/%s/%s", s->namespace, name,
                          val_has(source, "metric.selector") ? metric_selector(s->arena, source)
                                                             : "nil");
    }
    return name[0] != '\0'
               ? str_printf(s->arena, "metric %s", name)
               : str_printf(s->arena, "metrics for resource %s", val_str(source, "name"));
}

static struct size_proposal propose(const struct scaling *pass, const struct val *metric,
                                    const struct action *answer)
{
    struct arena *a = pass->sync->arena;
    const struct val *source = source_of(metric);
    const struct val *items = val_at(answer->reply, "items");
    if (action_succeeded(answer) && val_first(items) != NULL) {
        return val_has(metric, "external") || val_has(metric, "object")
                   ? autoscaler_size_by_total(pass, source, items)
                   : autoscaler_size_by_pods(pass, source, items);
    }
    const char *api = val_has(metric, "external") ? "external" : "custom";
    const char *error = answer->error;
    if (val_probe(source, "metric") == NULL) {
        api = "resource";
        error = answer->code == 404 ? NOT_SERVED " (get pods.metrics.k8s.io)" : error;
    }
    error = action_succeeded(answer)
                ? str_printf(a, "no metrics returned from %s metrics API", api)
                : str_printf(a, "unable to fetch metrics from %s metrics API: %s", api, error);
    return (struct size_proposal){
        .error = str_printf(a, "unable to get %s: %s", question_of(pass->sync, metric), error)};
}

static void describe_resource(struct arena *a, const struct val *source, struct metric_result *out)
{
    const char *name = val_str(source, "name");
    const bool whole_pod = val_probe(source, "container") == NULL;
    const bool in_percent = !val_has(source, "target.averageValue");
    out->topic = whole_pod ? str_printf(a, "%s resource", name)
                           : str_printf(a, "%s container", val_str(source, "container"));
    out->title = in_percent ? str_printf(a, "%s %sresource utilization (percentage of request)",
                                         name, whole_pod ? "" : "container ")
                            : str_printf(a, "%s resource", name);
    if (out->proposal.error != NULL) {
        out->proposal.error = str_printf(a, "failed to get %s %s: %s", name,
                                         in_percent ? "utilization" : "usage", out->proposal.error);
    }
}

struct metric_result autoscaler_judge(const struct scaling *pass, const struct val *metric,
                                      const struct action *answer)
{
    struct arena *a = pass->sync->arena;
    const struct val *source = source_of(metric);
    const char *name = val_str(val_probe(source, "metric.name"), "");
    struct metric_result out = {.proposal = propose(pass, metric, answer),
                                .status = val_new_map(a)};
    if (val_has(metric, "external")) {
        out.topic = str_printf(a, "%s external", name);
        out.title =
            str_printf(a, "external metric %s(%s)", name,
                       val_has(source, "metric.selector") ? metric_selector(a, source) : "nil");
    } else if (val_has(metric, "object")) {
        out.topic = "object";
        out.title = str_printf(a, "%s metric %s", val_str(source, "describedObject.kind"), name);
    } else if (val_has(metric, "pods")) {
        out.topic = "pods";
        out.title = str_printf(a, "pods metric %s", name);
    } else {
        describe_resource(a, source, &out);
    }
    if (out.proposal.error == NULL && source != NULL) {
        val_carry(a, out.status, metric, "type");
        struct val *reading = val_put(a, out.status, source->key, val_clone(a, source));
        val_remove(reading, "target");
        val_add(reading, "current", out.proposal.current);
    }
    return out;
}
