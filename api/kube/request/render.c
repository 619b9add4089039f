/* render.c - every shape is first written as compact JSON, by splicing stored bytes. Indented JSON
 * and YAML are made from that text, and protobuf is transcoded from the stored bytes. */
#include "api/kube/request/render.h"

#include <inttypes.h>

#include "api/kube/identity/identity.h"
#include "api/kube/object/default_class.h"
#include "api/kube/object/json.h"
#include "api/kube/object/meta.h"
#include "api/kube/object/protobuf.h"
#include "api/kube/object/scan.h"
#include "api/kube/object/well_known.h"
#include "api/kube/object/yaml.h"
#include "api/kube/request/reduced_pod.h"
#include "api/kube/rules/convert.h"
#include "api/kube/storage/value.h"
#include "api/kube/table/table.h"
#include "base/assert.h"

#define METADATA_KIND "PartialObjectMetadata"
#define ITEM_DEPTH 2u /* in indented JSON */

/* Protobuf numbers in a list. The v1beta1 list of metadata has them the other way round. */
enum { FIELD_METADATA = 1, FIELD_ITEMS = 2 };

static const char *meta_version(const struct render *render)
{
    return render->form.beta ? "meta.k8s.io/v1beta1" : "meta.k8s.io/v1";
}

static struct slice take_slice(struct arena *a, struct bytes *b)
{
    size_t len = b->len;
    return slice_of(str_take_bytes(a, b), len);
}

static struct kube_status *init_table(struct render *render, struct kube_request *r)
{
    const struct kube_resource *resource = r->resource;
    if (r->subresource != NULL && render->type != resource->type) {
        render->table = kube_table_find(r->subresource->group, render->kind);
    } else if (resource->custom != NULL) {
        render->table =
            kube_table_custom(r->arena, val_at(resource->definition, "additionalPrinterColumns"));
    } else {
        const struct kube_resource *stored = resource->stored != NULL ? resource->stored : resource;
        render->table = kube_table_find(stored->group, stored->kind);
    }
    const char *include = kube_param(r, "includeObject");
    if (include == NULL || str_in(include, STRINGS("", "Metadata"))) {
        return NULL;
    }
    if (!str_in(include, STRINGS("Object", "None"))) {
        return kube_bad_request(r->arena,
                                "Unable to convert to Table as requested: includeObject: Invalid "
                                "value: %s: must be 'Metadata', 'Object', 'None', or empty",
                                str_quote(r->arena, include));
    }
    render->row_object = str_eq(include, "None") ? ROW_NONE : ROW_OBJECT;
    return NULL;
}

struct kube_status *render_init(struct render *render, struct kube_request *r,
                                const struct kube_form *form)
{
    *render = (struct render){.form = *form, .server = r->server, .resource = r->resource};
    if (r->resource == NULL) {
        return NULL;
    }
    const struct kube_subresource *sub = r->subresource;
    render->type = sub != NULL ? sub->type : r->resource->type;
    render->api_version = sub != NULL ? sub->api_version : r->resource->api_version;
    render->kind = sub != NULL ? sub->kind : r->resource->kind;
    render->reduces_pods = r->reduces_pods;
    render->own_node = r->reduces_pods ? kube_user_node(&r->user) : NULL;
    return form->shape == KUBE_AS_TABLE ? init_table(render, r) : NULL;
}

struct kube_status *render_check_shape(const struct render *render, struct arena *a, bool list)
{
    if (render->form.shape != (list ? KUBE_AS_METADATA : KUBE_AS_METADATA_LIST)) {
        return NULL;
    }
    const char *go_type = "unstructured.Unstructured";
    if (render->resource->custom == NULL) {
        go_type = str_printf(a, "%s.%s", str_split(a, render->resource->type->name, '.')[0],
                             render->kind);
    }
    return kube_fail(a, 406, "NotAcceptable",
                     "you requested " METADATA_KIND "%s, but the requested object is %s (*%s%s)",
                     list ? "" : "List", list ? "a list" : "not a list", go_type,
                     list ? "List" : "");
}

struct kube_status *render_failure(struct arena *a, const struct stored *object)
{
    return kube_internal_error(a, "the object stored at revision %" PRId64 " is damaged",
                               object->revision);
}

/* --- compact JSON --- */

/* Upstream keeps a DaemonSet's template generation outside the metadata that these shapes show. */
static struct stored without_template_generation(struct arena *a, struct stored object)
{
    struct val *tree = NULL;
    if (storage_decode(a, KUBE_RESOURCE(daemonsets), &object, &tree) == NULL) {
        val_remove(val_at(tree, "metadata.annotations"),
                   "deprecated.daemonset.template.generation");
        object.json = storage_encode(a, KUBE_RESOURCE(daemonsets), tree);
    }
    return object;
}

static void write_partial(struct bytes *out, struct arena *scratch, const struct render *render,
                          const struct stored *object)
{
    bytes_add_str(out, "{\"kind\":\"" METADATA_KIND "\",\"apiVersion\":\"");
    bytes_add_str(out, meta_version(render));
    bytes_add_str(out, "\",\"metadata\":");
    struct stored shown = render->type == KUBE_TYPE(apps_v1_DaemonSet)
                              ? without_template_generation(scratch, *object)
                              : *object;
    stored_write(out, &shown, STORED_METADATA);
    bytes_add(out, "}", 1);
}

static struct val *make_row(struct arena *a, const struct render *render,
                            const struct stored *object)
{
    const struct kube_resource *resource = render->resource;
    bool other_version = resource->stored != NULL && resource->stored != resource;
    struct val *tree = NULL;
    if (render->type != resource->type || (resource->custom == NULL && !other_version)) {
        tree = kube_json_parse_stored(a, object->json, NULL);
    } else if (storage_decode(a, resource, object, &tree) == NULL && resource->custom == NULL) {
        kube_convert(a, tree, resource->api_version, resource->stored->api_version);
    }
    if (render->default_class != NULL && !str_eq(meta_name(tree), render->default_class)) {
        val_unset(tree, "metadata.annotations");
    }
    return tree != NULL ? kube_table_row(a, render->table, tree, kube_now_us(render->server))
                        : NULL;
}

static bool write_row(struct bytes *out, struct arena *scratch, const struct render *render,
                      const struct stored *object)
{
    const struct val *row = make_row(scratch, render, object);
    if (row == NULL) {
        return false;
    }
    kube_json_write(out, row);
    out->len--; /* the closing brace */
    bytes_add_str(out, ",\"object\":");
    switch (render->row_object) {
    case ROW_METADATA:
        write_partial(out, scratch, render, object);
        break;
    case ROW_OBJECT:
        stored_write(out, object, STORED_WHOLE);
        break;
    case ROW_NONE:
        bytes_add_str(out, "null");
        break;
    }
    bytes_add(out, "}", 1);
    return true;
}

static bool write_json(struct bytes *out, struct arena *scratch, const struct render *render,
                       const struct stored *object, enum stored_part part)
{
    if (render->form.shape == KUBE_AS_TABLE) {
        return write_row(out, scratch, render, object);
    }
    if (render->form.shape == KUBE_AS_ITSELF) {
        stored_write(out, object, part);
    } else {
        write_partial(out, scratch, render, object);
    }
    return true;
}

/* --- other encodings --- */

/* Replace the compact JSON behind `start` by its indented or YAML form, if `form` wants that. */
static bool reformat(struct bytes *out, size_t start, struct arena *scratch,
                     const struct kube_form *form, bool item)
{
    struct slice json = slice_of(out->data + start, out->len - start);
    if (form->encoding == KUBE_AS_YAML) {
        struct val *tree = kube_json_parse_stored(scratch, json, NULL);
        if (tree == NULL) {
            return false;
        }
        struct val *list = val_new_list(scratch);
        val_push(list, tree);
        out->len = start;
        kube_yaml_write(out, item ? list : tree);
    } else if (form->pretty) {
        json = slice_of(str_of_slice(scratch, json), json.len);
        out->len = start;
        bytes_add_str(out, item ? "\n    " : "");
        kube_json_indent(out, json, item ? ITEM_DEPTH : 0);
    } else if (!item) {
        bytes_add(out, "\n", 1);
    }
    return true;
}

static bool write_message(struct bytes *out, const struct render *render,
                          const struct stored *object)
{
    const struct kube_type *type = render->form.shape == KUBE_AS_ITSELF
                                       ? render->type
                                       : KUBE_TYPE(meta_v1_PartialObjectMetadata);
    return kube_protobuf_transcode(out, object->json, type, object->revision);
}

static bool write_table_of_one(struct bytes *out, struct arena *scratch,
                               const struct render *render, const struct stored *object)
{
    struct list_metadata metadata = {.revision = object->revision};
    if (metadata.revision == 0) {
        struct slice version = kube_scan_path(object->json, "metadata.resourceVersion");
        (void)str_to_int(str_of_slice(scratch, kube_scan_text(scratch, version)),
                         &metadata.revision); /* an object may have none */
    }
    struct slice head;
    struct slice tail;
    render_frame(scratch, render, &metadata, 1, &head, &tail);
    bytes_add(out, head.data, head.len);
    bool ok = render_item(out, scratch, render, object, true);
    bytes_add(out, tail.data, tail.len);
    return ok;
}

/* The object as far as the client may see it. Returns NULL if it is damaged. */
static const struct stored *visible_part(struct arena *a, const struct render *render,
                                         const struct stored *object)
{
    if (!render->reduces_pods) {
        return object;
    }
    struct stored *pod = arena_dup(a, object, sizeof(*object));
    return reduce_pod(a, render->own_node, pod) ? pod : NULL;
}

bool render_object(struct bytes *out, struct arena *scratch, const struct render *render,
                   const struct stored *object)
{
    if (render->form.shape == KUBE_AS_TABLE) {
        return write_table_of_one(out, scratch, render, object);
    }
    object = visible_part(scratch, render, object);
    if (object == NULL) {
        return false;
    }
    if (render->form.encoding == KUBE_AS_PROTOBUF) {
        size_t mark = render->form.shape == KUBE_AS_ITSELF
                          ? kube_protobuf_envelope_begin(out, render->api_version, render->kind)
                          : kube_protobuf_envelope_begin(out, meta_version(render), METADATA_KIND);
        bool ok = write_message(out, render, object);
        kube_protobuf_envelope_end(out, mark);
        return ok;
    }
    size_t start = out->len;
    return write_json(out, scratch, render, object, STORED_WHOLE) &&
           reformat(out, start, scratch, &render->form, false);
}

static void write_document(struct bytes *out, struct arena *scratch, const struct kube_form *form,
                           const struct val *tree)
{
    size_t start = out->len;
    kube_json_write(out, tree);
    bool parsed = reformat(out, start, scratch, form, false);
    ASSERT(parsed);
}

void render_status(struct bytes *out, struct arena *scratch, const struct kube_form *form,
                   const struct kube_status *status)
{
    const struct val *tree = kube_status_to_val(scratch, status);
    if (form->encoding == KUBE_AS_PROTOBUF) {
        kube_protobuf_write(out, tree, KUBE_TYPE(meta_v1_Status));
    } else {
        write_document(out, scratch, form, tree);
    }
}

/* --- lists --- */

bool render_item(struct bytes *out, struct arena *scratch, const struct render *render,
                 const struct stored *object, bool first)
{
    object = visible_part(scratch, render, object);
    if (object == NULL) {
        return false;
    }
    if (render->form.encoding == KUBE_AS_PROTOBUF) {
        size_t mark = kube_protobuf_begin(out, render->form.beta ? FIELD_METADATA : FIELD_ITEMS);
        bool ok = write_message(out, render, object);
        kube_protobuf_end(out, mark);
        return ok;
    }
    if (!first && render->form.encoding == KUBE_AS_JSON) {
        bytes_add(out, ",", 1);
    }
    size_t start = out->len;
    return write_json(out, scratch, render, object, STORED_ITEM) &&
           reformat(out, start, scratch, &render->form, true);
}

static const struct stored *in_table_order(struct arena *a, const struct render *render,
                                           const struct stored *items, size_t n_items)
{
    struct val *rows = val_new_list(a);
    for (size_t i = 0; i < n_items; i++) {
        struct val *row = make_row(a, render, &items[i]);
        if (row == NULL) {
            return items; /* rendering reports the damage */
        }
        val_set_int(a, val_push(rows, row), "index", (int64_t)i);
    }
    kube_table_sort(render->table, rows);
    struct stored *sorted = xarena_calloc(a, n_items, sizeof(*sorted));
    size_t n_sorted = 0;
    VAL_EACH (row, rows) {
        sorted[n_sorted++] = items[val_int(row, "index")];
    }
    return sorted;
}

static bool is_class_table(const struct render *render)
{
    return render->table != NULL && render->resource == KUBE_RESOURCE(storageclasses);
}

static const char *find_default_class(struct arena *a, const struct stored *items, size_t n_items)
{
    struct val *classes = val_new_list(a);
    for (size_t i = 0; i < n_items; i++) {
        struct val *class = kube_json_parse_stored(a, items[i].json, NULL);
        if (class != NULL) { /* else rendering reports the damage */
            val_push(classes, class);
        }
    }
    return meta_name(default_class_of(
        classes, STRINGS(ANNOTATION_DEFAULT_CLASS, ANNOTATION_BETA_DEFAULT_CLASS)));
}

bool render_needs_all_items(const struct render *render)
{
    return is_class_table(render) || (render->table != NULL && kube_table_is_sorted(render->table));
}

struct kube_status *render_items(struct bytes *out, struct arena *a, const struct render *render,
                                 const struct stored *items, size_t n_items)
{
    if (render->table != NULL && kube_table_is_sorted(render->table)) {
        items = in_table_order(a, render, items, n_items);
    }
    struct render of_list = *render;
    of_list.default_class = is_class_table(render) ? find_default_class(a, items, n_items) : NULL;
    struct arena *scratch = xarena_create(0);
    size_t n_done = 0;
    while (n_done < n_items && render_item(out, scratch, &of_list, &items[n_done], n_done == 0)) {
        arena_reset(scratch);
        n_done++;
    }
    arena_destroy(&scratch);
    return n_done < n_items ? render_failure(a, &items[n_done]) : NULL;
}

static const char *items_key(const struct render *render)
{
    return render->form.shape == KUBE_AS_TABLE ? "rows" : "items";
}

/* The list without its items. */
static struct val *make_envelope(struct arena *a, const struct render *render,
                                 const struct list_metadata *from, bool empty)
{
    bool itself = render->form.shape == KUBE_AS_ITSELF;
    bool table = render->form.shape == KUBE_AS_TABLE;
    bool custom = itself && render->resource->custom != NULL;
    const char *meta_kind = table ? "Table" : METADATA_KIND "List";
    struct val *list = val_new_map(a);
    val_set_str(a, list, "kind", itself ? render->resource->list_kind : meta_kind);
    val_set_str(a, list, "apiVersion", itself ? render->api_version : meta_version(render));
    struct val *metadata = val_add(list, "metadata", val_new_map(a));
    if (from->revision != 0) {
        val_set_str(a, metadata, "resourceVersion", str_printf(a, "%" PRId64, from->revision));
    }
    if (from->continue_token != NULL || custom) {
        val_set_str(a, metadata, "continue",
                    from->continue_token != NULL ? from->continue_token : "");
    }
    if (from->remaining != 0) {
        val_set_int(a, metadata, "remainingItemCount", from->remaining);
    }
    if (table) {
        val_add(list, "columnDefinitions",
                render->without_columns ? val_new(a, VAL_NULL)
                                        : kube_table_columns(a, render->table));
    }
    val_add(list, items_key(render), val_new(a, empty && !itself && !table ? VAL_NULL : VAL_LIST));
    if (custom) {
        val_sort_keys(list);
        val_sort_keys(metadata);
    }
    return list;
}

static void frame_protobuf(struct arena *a, const struct render *render, const struct val *list,
                           size_t items_bytes, struct slice *head, struct slice *tail)
{
    struct bytes b = {0};
    size_t mark = kube_protobuf_begin(&b, render->form.beta ? FIELD_ITEMS : FIELD_METADATA);
    kube_protobuf_write_message(&b, val_get(list, "metadata"), KUBE_TYPE(meta_v1_ListMeta));
    kube_protobuf_end(&b, mark);
    struct slice metadata = take_slice(a, &b);
    kube_protobuf_envelope_head(&b, val_str(list, "apiVersion"), val_str(list, "kind"),
                                metadata.len + items_bytes);
    bytes_add(&b, metadata.data, metadata.len);
    *head = take_slice(a, &b);
    kube_protobuf_envelope_tail(&b);
    *tail = take_slice(a, &b);
}

/* In the text encodings, the empty list is written and then cut open at its last "[]". */
void render_frame(struct arena *a, const struct render *render,
                  const struct list_metadata *metadata, size_t items_bytes, struct slice *head,
                  struct slice *tail)
{
    const struct val *list = make_envelope(a, render, metadata, items_bytes == 0);
    if (render->form.encoding == KUBE_AS_PROTOBUF) {
        frame_protobuf(a, render, list, items_bytes, head, tail);
        return;
    }
    struct bytes document = {0};
    write_document(&document, a, &render->form, list);
    char *text = str_take_bytes(a, &document);
    const char *rest = "";
    if (items_bytes > 0) {
        char *bracket = strrchr(text, '[');
        if (render->form.encoding == KUBE_AS_YAML) {
            rest = bracket + strlen("[]\n");
            memcpy(bracket - 1, "\n", sizeof("\n"));
        } else {
            rest = str_join(a, STRINGS(render->form.pretty ? "\n  " : "", bracket + 1), "");
            bracket[1] = '\0';
        }
    }
    *head = slice_str(text);
    *tail = slice_str(rest);
}
