/* fake_api.c - objects, and the history of their changes for watches. */
#include "api/kube/patch/patch.h"
#include "api/kube/rules/rules.h"
#include "tests/node/kubelet/shell/rig.h"

/* A watch, or a request that is left unanswered. */
struct open_request {
    struct open_request *next;
    const struct kube_resource *watched;
    struct http_exchange *exchange; /* NULL once it has ended */
};

struct fake_api {
    struct val *objects[KUBE_RESOURCE_COUNT]; /* maps by name */
    struct val *changes[KUBE_RESOURCE_COUNT]; /* lists of watch events */
    int64_t revision;
    const struct kube_resource *ignored, *lacked;
    const char *refused_text;
    int refusal;
    struct open_request *open;
};

static void send_change(struct rig *r, struct http_exchange *watch, const struct val *change)
{
    http_stream_send(watch, slice_str(str_printf(r->a, "%s\n", kube_json_text(r->a, change))));
}

static void announce(struct rig *r, const struct kube_resource *resource, const char *type,
                     struct val *object)
{
    val_set_str(r->a, object, "metadata.resourceVersion",
                str_printf(r->a, "%d", (int)++r->api->revision));
    struct val *change = val_push(r->api->changes[resource->id], rig_yaml(r, "{type: %s}", type));
    val_add(change, "object", val_clone(r->a, object));
    LINKED_EACH (request, r->api->open) {
        if (request->watched == resource && request->exchange != NULL) {
            send_change(r, request->exchange, change);
        }
    }
}

const struct val *api_list(struct rig *r, const struct kube_resource *resource)
{
    return r->api->objects[resource->id];
}

const struct val *api_get(struct rig *r, const struct kube_resource *resource, const char *name)
{
    return val_get(api_list(r, resource), name);
}

void api_put(struct rig *r, const struct kube_resource *resource, struct val *object)
{
    const char *name = meta_name(object);
    val_set_str(r->a, object, "kind", resource->kind);
    val_set_str(r->a, object, "apiVersion", resource->api_version);
    val_set_str(r->a, object, "metadata.uid", name);
    if (resource->namespaced) {
        val_set_str(r->a, object, "metadata.namespace", "default");
    }
    kube_apply_defaults(r->a, resource->type, object);
    announce(r, resource, api_get(r, resource, name) != NULL ? "MODIFIED" : "ADDED", object);
    val_put(r->a, r->api->objects[resource->id], name, object);
}

void api_patch(struct rig *r, const struct kube_resource *resource, const char *name,
               const struct val *patch)
{
    struct val *object = val_clone(r->a, api_get(r, resource, name));
    ASSERT(kube_patch_strategic(r->a, resource->type, object, patch) == NULL);
    api_put(r, resource, object);
}

void api_delete(struct rig *r, const struct kube_resource *resource, const char *name)
{
    announce(r, resource, "DELETED", val_remove(r->api->objects[resource->id], name));
}

size_t api_count_watches(struct rig *r, const struct kube_resource *resource)
{
    size_t n = 0;
    LINKED_EACH (request, r->api->open) {
        n += request->watched == resource && request->exchange != NULL;
    }
    return n;
}

void api_lack(struct rig *r, const struct kube_resource *resource)
{
    r->api->lacked = resource;
}

static void end_request(void *arg)
{
    struct open_request *request = arg;
    struct http_exchange *exchange = request->exchange;
    request->exchange = NULL;
    if (exchange != NULL && request->watched != NULL) {
        http_stream_end(exchange);
    } else if (exchange != NULL) {
        http_respond(exchange, 500, "application/json", NULL, slice_str("{}"));
    }
}

static void keep_open(struct rig *r, struct http_exchange *x, const struct kube_resource *watched)
{
    const struct open_request request = {r->api->open, watched, x};
    r->api->open = arena_dup(r->a, &request, sizeof(request));
    http_exchange_on_gone(x, end_request, r->api->open);
}

void api_ignore(struct rig *r, const struct kube_resource *resource)
{
    r->api->ignored = resource;
}

void api_refuse(struct rig *r, const char *text, int code)
{
    r->api->refused_text = text;
    r->api->refusal = code;
}

bool api_has_unanswered(struct rig *r)
{
    LINKED_EACH (request, r->api->open) {
        if (request->watched == NULL && request->exchange != NULL) {
            return true;
        }
    }
    return false;
}

void api_mend(struct rig *r)
{
    r->api->ignored = NULL;
    for (struct open_request *request = r->api->open; request != NULL; request = request->next) {
        if (request->watched == NULL) {
            end_request(request);
        }
    }
}

static void watch(struct rig *r, struct http_exchange *x, const struct kube_resource *resource,
                  const char *query)
{
    const char *version = strstr(query, "resourceVersion=");
    ASSERT(version != NULL);
    int64_t after = file_number_in(version, "resourceVersion=");
    http_stream_begin(x, 200, "application/json", NULL);
    VAL_EACH (change, r->api->changes[resource->id]) {
        if (meta_revision(val_get(change, "object")) > after) {
            send_change(r, x, change);
        }
    }
    keep_open(r, x, resource);
}

/* Returns NULL when the object is not found. `name` is NULL for the whole collection. */
static const struct val *answer(struct rig *r, const struct http_request *request,
                                const struct kube_resource *resource, const char *name)
{
    struct val *all = r->api->objects[resource->id];
    struct val *body = val_copy(r->a, kube_json_parse(r->a, request->body, NULL));
    if (resource == r->api->lacked) {
        return rig_yaml(r,
                        "{code: 404, message: the server could not find the requested resource}");
    }
    if (r->api->refused_text != NULL &&
        strstr(str_of_slice(r->a, request->body), r->api->refused_text) != NULL) {
        return rig_yaml(r, "{code: %d, message: refused}", r->api->refusal);
    }
    if (str_in(request->method, STRINGS("POST", "PUT"))) {
        bool conflicts = name == NULL && val_get(all, meta_name(body)) != NULL;
        if (!conflicts) {
            api_put(r, resource, body);
        }
        return conflicts ? rig_yaml(r, "{code: 409, message: it exists}") : body;
    }
    if (name != NULL && val_get(all, name) == NULL) {
        return NULL;
    }
    if (name != NULL && str_eq(request->method, "PATCH")) {
        api_patch(r, resource, name, body);
    }
    struct val *list =
        rig_yaml(r, "{metadata: {resourceVersion: '%d'}, items: []}", (int)r->api->revision);
    VAL_EACH (object, all) {
        if (name == NULL || str_eq(object->key, name)) {
            val_append(r->a, list, "items", val_clone(r->a, object));
            if (str_eq(request->method, "DELETE")) {
                announce(r, resource, "DELETED", val_detach(all, object));
            }
        }
    }
    return name != NULL ? val_first(val_get(list, "items")) : list;
}

static void serve(void *arg, struct http_exchange *x, const struct http_request *request)
{
    struct rig *r = arg;
    const char **words = str_split(r->a, request->path + 1, '/');
    words += str_eq(words[0], "api") ? 2 : 3;
    words += str_eq(words[0], "namespaces") ? 2 : 0;
    const struct kube_resource *resource = kube_resources;
    while (!str_eq(resource->plural, words[0])) {
        resource++;
        ASSERT(resource < kube_resources + KUBE_RESOURCE_COUNT);
    }
    if (resource == r->api->ignored) {
        keep_open(r, x, NULL);
    } else if (strstr(request->query, "watch=true") != NULL) {
        watch(r, x, resource, request->query);
    } else {
        const struct val *reply = answer(r, request, resource, words[1]);
        reply = reply != NULL ? reply : rig_yaml(r, "{code: 404, message: not found}");
        http_respond(x, (int)val_int_or(reply, "code", 200), "application/json", NULL,
                     slice_str(kube_json_text(r->a, reply)));
    }
}

struct fake_api *fake_api_create(struct rig *r)
{
    struct fake_api *api = xarena_calloc(r->a, 1, sizeof(*api));
    api->revision = 1;
    for (size_t i = 0; i < KUBE_RESOURCE_COUNT; i++) {
        api->objects[i] = val_new_map(r->a);
        api->changes[i] = val_new_list(r->a);
    }
    kube_client_connect_local(&r->client, (struct http_handler){.handle = serve, .arg = r});
    return api;
}
