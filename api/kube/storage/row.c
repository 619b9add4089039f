/* row.c - a field label is the path of a string, unless the table below says otherwise. */
#include "api/kube/storage/row.h"

#include "api/kube/object/scan.h"
#include "api/kube/table/table.h"

#define OUTLINED_BYTES_MIN 2048u
#define OUTLINE_DIVISOR 4u /* an outline has at most this part of its object's size */
#define KEPT_DEPTH_MAX 8u  /* below it, an outline keeps all or nothing of a value */
#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-"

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

static struct slice scan_field(const struct object_row *row, const char *label)
{
    struct field_label field = {.paths = {label}, .unset = ""};
    for (size_t i = 0; i < ARRAY_LEN(field_labels); i++) {
        if (field_labels[i].resource == row->resource->id && str_eq(field_labels[i].label, label)) {
            field = field_labels[i];
        }
    }
    for (size_t i = 0; i < ARRAY_LEN(field.paths) && field.paths[i] != NULL; i++) {
        struct slice value =
            kube_scan_text(row->scratch, kube_scan_path(row->json, field.paths[i]));
        if (value.len > 0) {
            return value;
        }
    }
    return slice_str(field.unset);
}

struct slice row_labels(struct object_row *row)
{
    if (row->labels.data == NULL) {
        struct slice labels = kube_scan_path(row->json, "metadata.labels");
        row->labels = labels.len > 0 ? labels : slice_str("{}");
    }
    return row->labels;
}

bool row_label(struct object_row *row, const char *key, struct slice *value)
{
    struct slice found = kube_scan_member(row_labels(row), slice_str(key));
    *value = kube_scan_text(row->scratch, found);
    return found.len > 0;
}

struct slice row_field(struct object_row *row, const char *label)
{
    const char *const *known = row->resource->field_selectors;
    size_t index = 0;
    while (known[index] != NULL && !str_eq(known[index], label)) {
        index++;
    }
    if (known[index] == NULL) {
        return scan_field(row, label);
    }
    if (row->fields == NULL) {
        size_t n_fields = index;
        while (known[n_fields] != NULL) {
            n_fields++;
        }
        row->fields = xarena_calloc(row->scratch, n_fields, sizeof(*row->fields));
    }
    if (row->fields[index].data == NULL) {
        row->fields[index] = scan_field(row, label);
    }
    return row->fields[index];
}

static bool find_label(void *row, const char *key, struct slice *value)
{
    return row_label(row, key, value);
}

static bool find_field(void *row, const char *key, struct slice *value)
{
    *value = row_field(row, key);
    return true;
}

bool row_matches(struct object_row *row, const struct selector *labels,
                 const struct selector *fields)
{
    return row->json.len > 0 && selector_matches_with(labels, find_label, row) &&
           selector_matches_with(fields, find_field, row);
}

static void add_key(struct bytes *out, struct slice key)
{
    bytes_add_str(out, out->data[out->len - 1] == '{' ? "\"" : ",\"");
    bytes_add(out, key.data, key.len);
    bytes_add_str(out, "\":");
}

/* The longest start of a JSONPath that only names members, as ".status.conditions". All that the
 * path finds is below it. Empty: it may find anything. */
static struct slice plain_start(const char *path)
{
    size_t len = 0;
    bool is_simple = strpbrk(path, "{}$") == NULL;
    for (size_t depth = 0; is_simple && depth < KEPT_DEPTH_MAX && path[len] == '.'; depth++) {
        size_t end = len + 1 + strspn(path + len + 1, NAME_CHARACTERS);
        is_simple = end > len + 1 && strchr(".[", path[end]) != NULL; /* or the NUL */
        len = is_simple ? end : len;
    }
    return slice_of(path, len);
}

static void add_kept(struct bytes *out, const struct object_row *row, struct slice json,
                     const struct slice *paths, size_t n_paths);

static void add_kept_members(struct bytes *out, const struct object_row *row, struct slice map,
                             const struct slice *paths, size_t n_paths)
{
    struct slice *below = xarena_calloc(row->scratch, n_paths, sizeof(*below));
    struct slice rest = kube_scan_enter(map);
    struct slice key;
    struct slice value;
    bytes_add_str(out, "{");
    while (kube_scan_next(&rest, &key, &value)) {
        size_t n_below = 0;
        size_t len = 1 + key.len;
        bool keeps_key = false;
        for (const struct slice *path = paths; path < paths + n_paths; path++) {
            if (slice_eq(*path, slice_str(".#"))) {
                keeps_key = true;
            } else if (path->len >= len && memcmp(path->data + 1, key.data, key.len) == 0 &&
                       (path->len == len || path->data[len] == '.')) {
                below[n_below++] = slice_of(path->data + len, path->len - len);
            }
        }
        if (n_below > 0 || keeps_key) {
            add_key(out, key);
            add_kept(out, row, n_below > 0 ? value : slice_str("\"\""), below, n_below);
        }
    }
    bytes_add_str(out, "}");
}

static void add_kept_elements(struct bytes *out, const struct object_row *row, struct slice list,
                              const struct slice *paths, size_t n_paths)
{
    struct slice rest = kube_scan_enter(list);
    struct slice element;
    bytes_add_str(out, "[");
    for (const char *comma = ""; kube_scan_next(&rest, NULL, &element); comma = ",") {
        bytes_add_str(out, comma);
        if (element.len > 0 && element.data[0] == '{') {
            add_kept_members(out, row, element, paths, n_paths);
        } else {
            bytes_add(out, element.data, element.len);
        }
    }
    bytes_add_str(out, "]");
}

/* Add the value with all that is at or below one of `paths`, which are relative to it. */
static void add_kept(struct bytes *out, const struct object_row *row, struct slice json,
                     const struct slice *paths, size_t n_paths)
{
    bool is_whole = false;
    for (size_t i = 0; i < n_paths; i++) {
        is_whole |= paths[i].len == 0;
    }
    if (!is_whole && json.data[0] == '{') {
        add_kept_members(out, row, json, paths, n_paths);
    } else if (!is_whole && json.data[0] == '[') {
        add_kept_elements(out, row, json, paths, n_paths);
    } else {
        bytes_add(out, json.data, json.len);
    }
}

static void add_metadata_and_columns(struct bytes *out, const struct object_row *row)
{
    struct arena *a = row->scratch;
    const struct kube_resource *resource = row->resource;
    const struct val *columns = val_at(resource->definition, "additionalPrinterColumns");
    const struct val *reads = NULL;
    if (resource->custom == NULL) {
        reads = kube_table_reads(a, kube_table_find(resource->group, resource->kind));
    }
    struct slice *paths =
        xarena_calloc(a, 3 + val_count(columns, "") + val_count(reads, ""), sizeof(*paths));
    size_t n_paths = 0;
    paths[n_paths++] = slice_str(".kind");
    paths[n_paths++] = slice_str(".apiVersion");
    paths[n_paths++] = slice_str(".metadata");
    VAL_EACH (column, columns) {
        paths[n_paths++] = plain_start(val_str(column, "jsonPath"));
    }
    VAL_EACH (path, reads) {
        paths[n_paths++] =
            slice_str(path->len > 0 ? str_join(a, STRINGS(".", path->string), "") : "");
    }
    add_kept(out, row, row->json, paths, n_paths);
}

struct slice row_outline(const struct object_row *row)
{
    size_t len_max = row->json.len / OUTLINE_DIVISOR;
    if (row->json.len < OUTLINED_BYTES_MIN ||
        kube_scan_member(row->json, slice_str("metadata")).len > len_max) {
        return slice_str("");
    }
    struct bytes outline = {0};
    add_metadata_and_columns(&outline, row);
    struct slice text = outline.len <= len_max ? bytes_slice(&outline) : slice_str("");
    text = slice_of(str_of_slice(row->scratch, text), text.len);
    bytes_deinit(&outline);
    return text;
}

bool row_outline_fills_table(const struct kube_resource *resource)
{
    return resource->custom != NULL ||
           kube_table_is_outlined(kube_table_find(resource->group, resource->kind));
}
