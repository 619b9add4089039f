/* world_objects.c - how a test writes and reads objects. */
#include "api/kube/object/json.h"
#include "api/kube/object/yaml.h"
#include "tests/controllers/world_internal.h"

const struct kube_resource *world_resource(const char *name)
{
    for (size_t i = 0; i < KUBE_RESOURCE_COUNT; i++) {
        const struct kube_resource *r = &kube_resources[i];
        if (r->stored == r && (str_eq(r->plural, name) || str_eq(r->kind, name))) {
            return r;
        }
    }
    world_abort(name, "no such resource");
}

static struct val *parse_documents(struct world *w, const char *yaml)
{
    const char *error = NULL;
    struct val *documents = kube_yaml_parse_all(w->arena, slice_str(yaml), &error);
    if (documents == NULL) {
        world_abort(yaml, error);
    }
    return documents;
}

struct val *world_parse(struct world *w, const char *yaml)
{
    return val_first(parse_documents(w, yaml));
}

static struct call call_of(struct world *w, const char *method, const char *path, struct val *body)
{
    struct call c = {.model = &w->model, .arena = w->arena, .method = method, .body = body};
    c.namespace = c.name = c.subresource = c.labels = "";
    c.content_type = "application/strategic-merge-patch+json";
    c.is_fixture = true;
    const char **parts = str_split(w->arena, path, '/');
    c.resource = world_resource(*parts++);
    if (c.resource->namespaced) {
        c.namespace = meta_namespace(body)[0] != '\0' ? meta_namespace(body) : "default";
        c.namespace = parts[0] != NULL && parts[1] != NULL ? *parts++ : c.namespace;
    }
    c.name = parts[0] != NULL ? parts[0] : "";
    char *colon = strrchr(c.name, ':');
    if (colon != NULL && kube_subresource_find(c.resource, colon + 1) != NULL) {
        *colon = '\0';
        c.subresource = colon + 1;
    }
    return c;
}

static struct kube_status *send_call(struct world *w, struct call *c)
{
    if (w->traces) {
        world_trace(w, "test %s %s/%s/%s %s", c->method, c->resource->plural, c->namespace, c->name,
                    kube_json_text(w->arena, c->body));
    }
    w->model.adds_tolerations = w->options.adds_tolerations;
    return model_call(c);
}

static const struct val *require(struct world *w, const char *method, const char *path,
                                 struct val *body)
{
    struct call c = call_of(w, method, path, body);
    const struct kube_status *status = send_call(w, &c);
    if (status != NULL) {
        world_abort(path, status->message);
    }
    return c.reply;
}

const struct val *world_put(struct world *w, const char *yaml_fmt, ...)
{
    const char *yaml = NULL;
    STR_FORMAT_ARGUMENTS(yaml, w->arena, yaml_fmt);
    const struct val *last = NULL;
    VAL_EACH (object, parse_documents(w, yaml)) {
        if (val_str_is(object, "kind", "Pod") && !val_has(object, "spec.containers")) {
            val_set(w->arena, object, "spec.containers", world_parse(w, "[{name: c, image: app}]"));
        }
        last = require(w, "POST", val_str(object, "kind"), object);
    }
    return last;
}

const struct val *world_patch(struct world *w, const char *path, const char *yaml_fmt, ...)
{
    const char *yaml = NULL;
    STR_FORMAT_ARGUMENTS(yaml, w->arena, yaml_fmt);
    return require(w, "PATCH", path, world_parse(w, yaml));
}

void world_delete(struct world *w, const char *path, const char *options)
{
    require(w, "DELETE", path, world_parse(w, options));
}

int world_try(struct world *w, const char *method, const char *path, const char *yaml)
{
    struct call c = call_of(w, method, path, world_parse(w, yaml));
    const struct kube_status *status = send_call(w, &c);
    if (status != NULL) {
        return status->code;
    }
    return str_eq(method, "POST") ? 201 : 200;
}

const struct val *world_get(struct world *w, const char *path)
{
    struct call c = call_of(w, "GET", path, NULL);
    return model_call(&c) == NULL ? c.reply : NULL;
}

struct objects world_list(struct world *w, const char *plural, const char *labels)
{
    struct objects found = model_list(&w->model, w->arena, world_resource(plural), "", labels);
    objects_sort_by_name(found);
    return found;
}

const char *world_column(struct world *w, const char *plural, const char *labels, const char *field)
{
    struct objects found = world_list(w, plural, labels);
    const char **cells = xarena_calloc(w->arena, found.n + 1, sizeof(*cells));
    for (size_t i = 0; i < found.n; i++) {
        const struct val *v = val_at(found.items[i], field);
        cells[i] = "-";
        if (v != NULL) {
            cells[i] = v->type == VAL_STRING ? v->string : kube_json_text(w->arena, v);
        }
    }
    return str_join(w->arena, cells, " ");
}

const char *world_path(struct world *w, const struct val *object)
{
    return str_printf(w->arena, "%s/%s", world_resource(val_str(object, "kind"))->plural,
                      meta_key(w->arena, object));
}

const char *world_event(struct world *w, const char *reason)
{
    static const size_t tables[] = {KUBE_RESOURCE_events, KUBE_RESOURCE_events_v1_events};
    const struct val *latest = NULL;
    for (size_t i = 0; i < ARRAY_LEN(tables); i++) {
        DICT_EACH (entry, &w->model.tables[tables[i]].objects) {
            if (val_str_is(entry->value, "reason", reason) &&
                meta_revision(entry->value) > meta_revision(latest)) {
                latest = entry->value;
            }
        }
    }
    return val_str(latest, val_has(latest, "note") ? "note" : "message");
}
