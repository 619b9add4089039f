/* discovery.c - the lists of groups, versions and resources, plain and aggregated. */
#include "api/kube/discovery/discovery.h"

#include <inttypes.h>
#include <openssl/sha.h>

#include "api/kube/discovery/cache.h"
#include "api/kube/discovery/groups.h"
#include "api/kube/discovery/openapi.h"
#include "api/kube/object/json.h"
#include "api/kube/object/meta.h"
#include "api/kube/object/protobuf.h"
#include "api/kube/object/words.h"
#include "api/kube/object/yaml.h"
#include "api/kube/request/reply.h"
#include "base/hash.h"

#define AGGREGATED_GROUP "apidiscovery.k8s.io"
#define AGGREGATED_KIND "APIGroupDiscoveryList"
#define STORAGE_HASH_BYTES 8u
#define CACHED_RESOURCES_MIN 12u /* the list of a smaller version is made for each request */

static void add_verbs(struct arena *a, struct val *entry, unsigned verbs, bool custom)
{
    static const char *const custom_order[] = {
        "delete", "deletecollection", "get", "list", "patch", "create", "update", "watch", NULL};
    struct val *list = val_add(entry, "verbs", val_new_list(a));
    for (const char *const *name = custom ? custom_order : kube_verb_names; *name != NULL; name++) {
        if ((verbs & kube_verb_of(*name)) != 0) {
            words_add(a, list, *name);
        }
    }
}

/* The members that both forms have in common. */
static struct val *new_entry(struct arena *a, const struct kube_resource *resource)
{
    struct val *entry = val_new_map(a);
    bool terminating = resource->custom != NULL && resource->custom->terminating;
    unsigned hidden = terminating ? KUBE_VERB_CREATE | KUBE_VERB_UPDATE | KUBE_VERB_PATCH : 0;
    add_verbs(a, entry, resource->verbs & ~hidden, resource->custom != NULL);
    val_add(entry, "shortNames", words_of(a, resource->short_names));
    val_add(entry, "categories", words_of(a, resource->categories));
    return entry;
}

/* Group and version are left out when they are the `implied` apiVersion. */
static void add_kind(struct arena *a, struct val *to, const struct kube_subresource *body,
                     const char *implied)
{
    val_add_nonempty(a, to, "kind", body->kind);
    if (!str_eq(body->api_version, implied)) {
        val_add_nonempty(a, to, "group", body->group);
        val_add_nonempty(a, to, "version", body->version);
    }
}

static const char *storage_version_hash(struct arena *a, const struct kube_resource *resource)
{
    const char *version = resource->stored_as;
    if (version == NULL) {
        return NULL;
    }
    const char *text =
        str_printf(a, "%s%s/%s", strchr(version, '/') == NULL ? "/" : "", version, resource->kind);
    uint8_t digest[SHA256_DIGEST_LENGTH];
    SHA256((const uint8_t *)text, strlen(text), digest);
    return str_base64(a, slice_of(digest, STORAGE_HASH_BYTES), BASE64_PADDED);
}

static void add_plain_entries(struct arena *a, struct val *list,
                              const struct kube_resource *resource)
{
    struct val *entry = val_push(list, new_entry(a, resource));
    val_add_nonempty(a, entry, "name", resource->plural);
    val_add_nonempty(a, entry, "singularName", resource->singular);
    val_add_nonempty(a, entry, "kind", resource->kind);
    val_add_nonempty(a, entry, "storageVersionHash", storage_version_hash(a, resource));
    val_set_bool(a, entry, "namespaced", resource->namespaced);
    for (size_t i = 0; i < resource->n_subresources; i++) {
        const struct kube_subresource *sub = &resource->subresources[i];
        entry = val_push(list, val_new_map(a));
        val_add_nonempty(a, entry, "name", str_printf(a, "%s/%s", resource->plural, sub->name));
        val_set_bool(a, entry, "namespaced", resource->namespaced);
        add_kind(a, entry, sub, resource->api_version);
        add_verbs(a, entry, sub->verbs, false);
    }
}

static struct val *aggregated_entry(struct arena *a, const struct kube_resource *resource)
{
    const char *implied = resource->custom == NULL ? resource->api_version : "";
    struct kube_subresource self = openapi_self(resource);
    struct val *entry = new_entry(a, resource);
    val_add_nonempty(a, entry, "resource", resource->plural);
    val_add_nonempty(a, entry, "singularResource", resource->singular);
    val_add_nonempty(a, entry, "scope", resource->namespaced ? "Namespaced" : "Cluster");
    add_kind(a, val_add(entry, "responseKind", val_new_map(a)), &self, implied);
    struct val *list = val_add(entry, "subresources", val_new_list(a));
    for (size_t i = 0; i < resource->n_subresources; i++) {
        const struct kube_subresource *sub = &resource->subresources[i];
        struct val *item = val_push(list, val_new_map(a));
        val_add_nonempty(a, item, "subresource", sub->name);
        add_kind(a, val_add(item, "responseKind", val_new_map(a)), sub, implied);
        add_verbs(a, item, sub->verbs, false);
    }
    return entry;
}

static struct val *aggregated_version(struct arena *a, const struct listed_version *listed,
                                      bool with_resources)
{
    if (listed->remote != NULL && with_resources) {
        return val_clone(a, listed->remote);
    }
    struct val *version = val_new_map(a);
    val_add_nonempty(a, version, "version", listed->version);
    val_add_nonempty(a, version, "freshness", "Current");
    for (size_t i = 0; with_resources && i < listed->n_resources; i++) {
        val_append(a, version, "resources", aggregated_entry(a, listed->resources[i]));
    }
    return version;
}

/* A list of APIGroupDiscovery: the core group, or all others. */
static struct val *list_groups(struct arena *a, const struct served *served, bool core,
                               bool with_resources)
{
    struct val *groups = val_new_list(a);
    size_t n = 0;
    const struct listed_version *all = groups_list(a, served, &n);
    for (const struct listed_version *listed = all; listed < all + n; listed++) {
        if ((*listed->group == '\0') != core) {
            continue;
        }
        if (listed == all || !str_eq(listed->group, listed[-1].group)) {
            val_set_str(a, val_push(groups, val_new_map(a)), "metadata.name", listed->group);
        }
        val_append(a, groups->last, "versions", aggregated_version(a, listed, with_resources));
    }
    return groups;
}

/* The APIGroup for an APIGroupDiscovery. */
static struct val *plain_group(struct arena *a, const struct val *aggregated)
{
    const char *name = meta_name(aggregated);
    struct val *group = val_new_map(a);
    val_add_nonempty(a, group, "name", name);
    struct val *versions = val_add(group, "versions", val_new_list(a));
    VAL_EACH (version, val_at(aggregated, "versions")) {
        struct val *entry = val_push(versions, val_new_map(a));
        val_add_nonempty(a, entry, "groupVersion",
                         str_printf(a, "%s/%s", name, val_str(version, "version")));
        val_carry(a, entry, version, "version");
    }
    val_add(group, "preferredVersion", val_clone(a, versions->first));
    return group;
}

/* A document without a text. Its parts are the APIGroups by name, in the order of discovery. */
static struct document *build_groups(const struct served *served, const struct document *previous,
                                     const void *arg)
{
    (void)previous;
    (void)arg;
    struct document *document = document_create();
    struct arena *a = xarena_create(0);
    VAL_EACH (aggregated, list_groups(a, served, false, false)) {
        const struct val *group = val_copy(document->arena, plain_group(a, aggregated));
        dict_put(&document->parts, val_slice(group, "name"), group);
    }
    arena_destroy(&a);
    return document;
}

/* A list of APIGroup in the request's arena: the one with this name, or all if that is NULL. */
static struct val *list_named_groups(struct kube_request *r, const char *name)
{
    struct served *served = served_take(r);
    const struct document_order order = {
        .name = "groups", .version = served->fingerprint, .queue = "groups", .build = build_groups};
    struct document *document = document_get(r, served, &order);
    served_release(&served);
    struct val *groups = val_new_list(r->arena);
    DICT_EACH (part, &document->parts) {
        if (name == NULL || slice_eq(part->key, slice_str(name))) {
            val_push(groups, val_copy(r->arena, part->value));
        }
    }
    document_unref(&document);
    return groups;
}

/* The aggregated form wins wherever it stands in Accept. */
static bool wants_aggregated(struct kube_request *r, enum kube_encoding *encoding)
{
    struct accept_clause clauses[ACCEPT_CLAUSES_MAX];
    size_t n = accept_parse(r->arena, kube_header(r, "accept"), clauses);
    for (const struct accept_clause *c = clauses; c < clauses + n; c++) {
        if (!val_str_is(c->parameters, "g", AGGREGATED_GROUP) ||
            !val_str_is(c->parameters, "v", "v2") ||
            !val_str_is(c->parameters, "as", AGGREGATED_KIND)) {
            continue;
        }
        const char *media = str_printf(r->arena, "%s/%s", c->type, c->subtype);
        for (*encoding = KUBE_AS_JSON; *encoding <= KUBE_AS_PROTOBUF; (*encoding)++) {
            if (str_in(media, STRINGS(accept_media_type(*encoding), "*/*", "application/*"))) {
                return true;
            }
        }
    }
    return false;
}

static struct document *document_of_tree(struct arena *a, const struct val *tree,
                                         const struct kube_type *type, enum kube_encoding encoding)
{
    struct bytes text = {0};
    if (encoding == KUBE_AS_PROTOBUF) {
        kube_protobuf_write(&text, tree, type);
    } else if (encoding == KUBE_AS_YAML) {
        kube_yaml_write(&text, kube_json_parse_stored(a, kube_json_encode(a, tree, type), NULL));
    } else {
        kube_json_write_typed(&text, tree, type);
        bytes_add_str(&text, "\n");
    }
    struct document *document = document_of_text(bytes_slice(&text));
    bytes_deinit(&text);
    return document;
}

struct aggregated_form {
    bool core;
    enum kube_encoding encoding;
    const char *unreadable;
};

static struct document *build_aggregated(const struct served *served,
                                         const struct document *previous, const void *arg)
{
    (void)previous;
    const struct aggregated_form *form = arg;
    const struct kube_type *type = KUBE_TYPE(apidiscovery_v2_APIGroupDiscoveryList);
    struct arena *a = xarena_create(0);
    struct val *list = val_new_map(a);
    val_add_nonempty(a, list, "kind", AGGREGATED_KIND);
    val_add_nonempty(a, list, "apiVersion", type->api_version);
    val_add(list, "items", list_groups(a, served, form->core, true));
    if (!form->core && form->unreadable[0] != '\0') {
        struct val *group = val_append_map(a, list, "items");
        val_set_str(a, group, "metadata.name", form->unreadable);
        struct val *version = val_append_map(a, group, "versions");
        val_set_str(a, version, "version", "unreadable");
        val_set_str(a, version, "freshness", "Stale");
    }
    struct document *document = document_of_tree(a, list, type, form->encoding);
    arena_destroy(&a);
    return document;
}

static void reply_aggregated(struct kube_request *r, bool core, enum kube_encoding encoding,
                             const char *unreadable)
{
    const char *media = str_printf(r->arena, "%s;g=" AGGREGATED_GROUP ";v=v2;as=" AGGREGATED_KIND,
                                   accept_media_type(encoding));
    struct served *served = served_take(r);
    uint64_t version = served->fingerprint + hash64(unreadable, strlen(unreadable));
    const struct document_order order = {
        .name = str_printf(r->arena, "%s %s", core ? "api" : "apis", media),
        .version = core ? 0 : version, /* the core group never changes */
        .queue = "lists",
        .build = build_aggregated,
        .arg = &(struct aggregated_form){core, encoding, unreadable}};
    struct document *document = document_get(r, served, &order);
    served_release(&served);
    const char *tag = str_printf(r->arena, "\"%016" PRIX64 "\"", document->hash);
    kube_add_header(r, "Etag", tag);
    kube_add_header(r, "Cache-Control", "public");
    kube_add_header(r, "Vary", "Accept");
    if (str_eq(kube_header(r, "if-none-match"), tag)) {
        kube_reply_bytes(r, 304, NULL, slice_str(""));
    } else {
        document_reply(r, document, media, true);
    }
    document_unref(&document);
}

/* The documents below /api have no apiVersion. */
static struct kube_status *reply_plain(struct kube_request *r, const struct kube_type *type,
                                       struct val *document)
{
    bool any_method =
        type == KUBE_TYPE(meta_v1_APIGroup) || type == KUBE_TYPE(meta_v1_APIGroupList);
    struct kube_form form;
    struct kube_status *failure =
        accept_choose(r->arena, kube_header(r, "accept"), ACCEPT_PROTOBUF, &form);
    if (any_method && failure != NULL) {
        failure =
            accept_refuse(r->arena, KUBE_MEDIA_JSON ", " KUBE_MEDIA_YAML ", " KUBE_MEDIA_PROTOBUF);
    } else if (!any_method && !str_eq(r->method, "GET")) {
        failure = kube_fail(r->arena, 405, "MethodNotAllowed",
                            "the server does not allow this method on the requested resource");
        failure->empty_details = true;
    }
    if (failure != NULL) {
        return failure;
    }
    val_add_nonempty(r->arena, document, "kind", kube_type_short_name(type));
    val_add_nonempty(r->arena, document, "apiVersion", str_starts(r->path, "/apis") ? "v1" : "");
    return kube_reply_tree(r, 200, type, document);
}

static struct kube_status *serve_root(struct kube_request *r, bool core, const char *unreadable)
{
    struct arena *a = r->arena;
    enum kube_encoding encoding = KUBE_AS_JSON;
    if (wants_aggregated(r, &encoding)) {
        reply_aggregated(r, core, encoding, unreadable);
        return NULL;
    }
    struct val *document = val_new_map(a);
    if (!core) {
        val_add(document, "groups", list_named_groups(r, NULL));
        return reply_plain(r, KUBE_TYPE(meta_v1_APIGroupList), document);
    }
    const char *host = r->server->settings.advertise_address;
    val_add(document, "versions", words_of(a, STRINGS("v1")));
    struct val *address = val_append_map(a, document, "serverAddressByClientCIDRs");
    val_add_nonempty(a, address, "clientCIDR", "0.0.0.0/0");
    val_add_nonempty(a, address, "serverAddress",
                     str_host_port(a, host, r->server->settings.secure_port));
    return reply_plain(r, KUBE_TYPE(meta_v1_APIVersions), document);
}

/* The resources of one version, and how the client wants them. */
struct version_form {
    const struct kube_resource **resources; /* refs */
    size_t n_resources;
    struct kube_form form;
};

static struct val *plain_version(struct arena *a, const struct version_form *v)
{
    struct val *list = val_new_map(a);
    val_set_str(a, list, "groupVersion", v->resources[0]->api_version);
    struct val *entries = val_add(list, "resources", val_new_list(a));
    for (size_t i = 0; i < v->n_resources; i++) {
        add_plain_entries(a, entries, v->resources[i]);
    }
    return list;
}

static struct document *build_version(const struct served *served, const struct document *previous,
                                      const void *arg)
{
    (void)served;
    (void)previous;
    const struct version_form *v = arg;
    struct arena *a = xarena_create(0);
    struct val *list = plain_version(a, v);
    val_add_nonempty(a, list, "kind", "APIResourceList");
    val_add_nonempty(a, list, "apiVersion", *v->resources[0]->group != '\0' ? "v1" : "");
    struct document *document =
        document_of_tree(a, list, KUBE_TYPE(meta_v1_APIResourceList), v->form.encoding);
    arena_destroy(&a);
    return document;
}

static struct kube_status *reply_version(struct kube_request *r, struct version_form *v)
{
    if (v->n_resources < CACHED_RESOURCES_MIN || !str_eq(r->method, "GET") || r->audit_reply ||
        kube_negotiate(r, &v->form) != NULL || v->form.pretty) {
        return reply_plain(r, KUBE_TYPE(meta_v1_APIResourceList), plain_version(r->arena, v));
    }
    const char *media = accept_media_type(v->form.encoding);
    struct served *served = served_take(r);
    const struct document_order order = {
        str_printf(r->arena, "%s %s", v->resources[0]->api_version, media), served->fingerprint,
        "groups", build_version, v};
    struct document *document = document_get(r, served, &order);
    served_release(&served);
    document_reply(r, document, media, true);
    document_unref(&document);
    return NULL;
}

static struct kube_status *serve_version(struct kube_request *r, const char *group,
                                         const char *version)
{
    size_t n = kube_registry_count(r->server->registry);
    struct version_form v = {.resources = xarena_alloc(r->arena, n * sizeof(void *))};
    bool built_in = false;
    for (size_t i = 0; i < n; i++) {
        const struct kube_resource *resource = kube_registry_at(r->server->registry, i);
        bool in_group = str_eq(resource->group, group);
        built_in |= in_group && resource->custom == NULL;
        if (in_group && str_eq(resource->version, version)) {
            v.resources[v.n_resources++] = kube_resource_ref(resource);
        }
    }
    if (v.n_resources == 0) {
        return built_in ? kube_no_such_path(r->arena) : openapi_no_such_page(r);
    }
    struct kube_status *failure = reply_version(r, &v);
    for (size_t i = 0; i < v.n_resources; i++) {
        kube_resource_unref(&v.resources[i]);
    }
    return failure;
}

struct kube_status *kube_discovery_serve(struct kube_request *r, const char *unreadable)
{
    const char **parts = str_split(r->arena, r->path + 1, '/');
    bool core = str_eq(parts[0], "api");
    if (parts[1] == NULL || *parts[1] == '\0') {
        return serve_root(r, core, unreadable);
    }
    if (core) {
        return serve_version(r, "", parts[1]);
    }
    if (parts[2] != NULL && *parts[2] != '\0') {
        return serve_version(r, parts[1], parts[2]);
    }
    struct val *group = list_named_groups(r, parts[1])->first;
    return group == NULL ? openapi_no_such_page(r)
                         : reply_plain(r, KUBE_TYPE(meta_v1_APIGroup), group);
}

void kube_discovery_paths(struct kube_request *r, struct val *paths)
{
    static const char *const fixed[] = {"/api",        "/api/v1",     "/apis",        "/apis/",
                                        "/openapi/v2", "/openapi/v3", "/openapi/v3/", NULL};
    struct arena *a = r->arena;
    for (const char *const *path = fixed; *path != NULL; path++) {
        words_add(a, paths, *path);
    }
    VAL_EACH (group, list_named_groups(r, NULL)) {
        const char *path = str_printf(a, "/apis/%s", val_str(group, "name"));
        words_add(a, paths, path);
        VAL_EACH (version, val_at(group, "versions")) {
            words_addf(a, paths, "%s/%s", path, val_str(version, "version"));
        }
    }
}
