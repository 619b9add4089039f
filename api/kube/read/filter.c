/* filter.c - a field label is the path of a string, unless the table below says otherwise. */
#include "api/kube/read/filter.h"

#include "api/kube/object/json.h"
#include "api/kube/object/scan.h"
#include "base/assert.h"

static const struct field_label {
    enum kube_resource_id resource;
    const char *label;
    const char *paths[2]; /* the first one with a value counts */
    const char *unset;
} field_labels[] = {
    {KUBE_RESOURCE_pods, "spec.host", {"spec.nodeName"}, ""},
    {KUBE_RESOURCE_pods, "spec.hostNetwork", {"spec.hostNetwork"}, "false"},
    {KUBE_RESOURCE_pods, "status.podIPs", {NULL}, ""}, /* upstream accepts it and never sets it */
    {KUBE_RESOURCE_nodes, "spec.unschedulable", {"spec.unschedulable"}, "false"},
    {KUBE_RESOURCE_events, "source", {"source.component", "reportingComponent"}, ""},
    {KUBE_RESOURCE_replicationcontrollers, "status.replicas", {"status.replicas"}, "0"},
    {KUBE_RESOURCE_jobs, "status.successful", {"status.succeeded"}, "0"},
};

struct subject {
    const struct kube_resource *resource;
    struct arena *scratch;
    struct slice json; /* the object, or its labels */
    /* Terms are sorted by key, so one remembered field spares most repeated scans. */
    const char *last_key;
    struct slice last_value;
};

static struct kube_status *refuse_label(struct arena *a, const struct kube_resource *resource,
                                        const char *label)
{
    if (resource == KUBE_RESOURCE(jobs)) {
        return kube_bad_request(a, "field label %s not supported for %s", str_quote(a, label),
                                resource->kind);
    }
    if (resource == KUBE_RESOURCE(resourceslices)) {
        return kube_bad_request(a, "field label not supported for %s, Kind=%s: %s",
                                resource->api_version, resource->kind, label);
    }
    bool has_own = resource->custom != NULL;
    for (const char *const *known = resource->field_selectors; *known != NULL; known++) {
        has_own = has_own || !str_starts(*known, "metadata.");
    }
    if (has_own) {
        return kube_bad_request(a, "field label not supported: %s", label);
    }
    return kube_bad_request(
        a, "%s is not a known field selector: only \"metadata.name\", \"metadata.namespace\"",
        str_quote(a, label));
}

struct kube_status *filter_parse(struct arena *a, const struct kube_resource *resource,
                                 const char *labels, const char *fields, struct filter *out)
{
    *out = (struct filter){.resource = resource};
    const char *error = selector_parse_labels(a, labels, &out->labels);
    if (error == NULL) {
        error = selector_parse_fields(a, fields, &out->fields);
    }
    if (error != NULL) {
        return kube_bad_request(a, "%s", error);
    }
    for (size_t i = 0; i < out->fields.n_terms; i++) {
        if (!str_in(out->fields.terms[i].key, resource->field_selectors)) {
            return refuse_label(a, resource, out->fields.terms[i].key);
        }
    }
    const char *node = selector_exact(&out->fields, "spec.nodeName");
    if (resource->custom == NULL && node != NULL && node[0] != '\0') {
        out->needle =
            slice_str(str_printf(a, "\"nodeName\":%s", kube_json_text(a, val_new_str(a, node))));
    }
    return NULL;
}

bool filter_is_empty(const struct filter *filter)
{
    return filter->labels.n_terms == 0 && filter->fields.n_terms == 0;
}

static bool find_label(void *context, const char *key, struct slice *value)
{
    const struct subject *subject = context;
    struct slice found = kube_scan_member(subject->json, slice_str(key));
    *value = kube_scan_text(subject->scratch, found);
    return found.len > 0;
}

static struct slice field_value(const struct subject *subject, const char *label)
{
    struct field_label field = {.paths = {label}, .unset = ""};
    for (size_t i = 0; i < ARRAY_LEN(field_labels); i++) {
        if (field_labels[i].resource == subject->resource->id &&
            str_eq(field_labels[i].label, label)) {
            field = field_labels[i];
        }
    }
    for (size_t i = 0; i < ARRAY_LEN(field.paths) && field.paths[i] != NULL; i++) {
        struct slice value =
            kube_scan_text(subject->scratch, kube_scan_path(subject->json, field.paths[i]));
        if (value.len > 0) {
            return value;
        }
    }
    return slice_str(field.unset);
}

static bool find_field(void *context, const char *key, struct slice *value)
{
    struct subject *subject = context;
    if (subject->last_key == NULL || !str_eq(subject->last_key, key)) {
        subject->last_key = key;
        subject->last_value = field_value(subject, key);
    }
    *value = subject->last_value;
    return true;
}

bool filter_matches(const struct filter *filter, struct arena *scratch, struct slice json)
{
    if (json.len == 0 || filter_is_empty(filter)) {
        return json.len > 0;
    }
    if (filter->needle.len > 0 &&
        memmem(json.data, json.len, filter->needle.data, filter->needle.len) == NULL) {
        return false;
    }
    struct subject subject = {.resource = filter->resource, .scratch = scratch};
    if (filter->labels.n_terms > 0) {
        subject.json = kube_scan_path(json, "metadata.labels");
        if (!selector_matches_with(&filter->labels, find_label, &subject)) {
            return false;
        }
    }
    subject.json = json;
    return selector_matches_with(&filter->fields, find_field, &subject);
}
