/* openapi.c - the endpoints below /openapi.
 *
 * Version 2 is one document. Version 3 has an index and a document for each part of the API, such
 * as "apis/apps/v1". A part's hash is computed from its inputs, so the index builds no document.
 */
#include "api/kube/discovery/openapi.h"

#include <inttypes.h>

#include "api/kube/discovery/cache.h"
#include "api/kube/object/json.h"
#include "api/kube/object/scan.h"
#include "api/kube/request/reply.h"
#include "base/assert.h"
#include "base/hash.h"

/* Raise it when this folder's code changes a document: clients cache them by hash forever. */
#define DOCUMENT_REVISION 1
#define V3_ROOT "/openapi/v3"
#define PLAIN_TEXT "text/plain; charset=utf-8"

static const struct page {
    const char *part, *tag, *id;
    const struct kube_type *type;
} pages[] = {
    {"api", "core", "getCoreAPIVersions", KUBE_TYPE(meta_v1_APIVersions)},
    {"apis", "apis", "getAPIVersions", KUBE_TYPE(meta_v1_APIGroupList)},
    {"version", "version", "getCodeVersion", KUBE_TYPE(version_Info)},
};

struct val *openapi_literal(struct arena *a, const char *fmt, ...)
{
    char *text = NULL;
    STR_FORMAT_ARGUMENTS(text, a, fmt);
    for (char *quote = strchr(text, '\''); quote != NULL; quote = strchr(quote, '\'')) {
        *quote = '"';
    }
    struct val *v = kube_json_parse_stored(a, slice_str(text), NULL);
    return v != NULL ? v : val_new_map(a); /* a name that bypassed validation */
}

struct kube_status *openapi_no_such_page(struct kube_request *r)
{
    kube_reply_bytes(r, 404, PLAIN_TEXT, slice_str("404 page not found\n"));
    return NULL;
}

/* The part that describes the resource's group; NULL when there is none. */
static const char *group_part(struct arena *a, const struct kube_resource *resource)
{
    bool described = resource->custom == NULL && *resource->group != '\0';
    return described ? str_printf(a, "apis/%s", resource->group) : NULL;
}

/* Add the paths of `part`, or all when it is NULL. Returns whether all are of custom resources. */
static bool add_paths(struct openapi *doc, const struct kube_registry *registry, const char *part)
{
    struct arena *a = doc->arena;
    size_t n_custom = 0;
    for (const struct page *page = pages; page < pages + ARRAY_LEN(pages); page++) {
        if (part == NULL || str_eq(part, page->part)) {
            openapi_add_page(doc, str_printf(a, "/%s/", page->part), page->tag, page->id,
                             page->type);
        }
    }
    for (size_t i = 0; i < kube_registry_count(registry); i++) {
        const struct kube_resource *resource = kube_registry_at(registry, i);
        const char *group = group_part(a, resource);
        if (group != NULL && (part == NULL || str_eq(part, group))) {
            openapi_add_group_page(doc, resource);
        }
        if (part != NULL && !str_eq(part, openapi_prefix(a, resource))) {
            continue;
        }
        size_t before = doc->paths->len;
        openapi_add_resource(doc, resource);
        if (resource->custom == NULL) {
            openapi_add_version_page(doc, resource);
        } else {
            n_custom += doc->paths->len - before;
        }
    }
    return n_custom == doc->paths->len;
}

/* A NULL `part` stands for the document of version 2. */
static struct val *build(struct arena *a, const struct kube_registry *registry, const char *part)
{
    struct openapi doc = {a, part != NULL, val_new_map(a), val_new_map(a), {.arena = a}};
    bool custom = add_paths(&doc, registry, part);
    val_sort_keys(doc.paths);
    val_sort_keys(doc.definitions);
    struct val *root = openapi_literal(a, doc.v3 ? "{'openapi':'3.0.0'}" : "{'swagger':'2.0'}");
    val_set_str(a, root, "info.title", custom ? "Kubernetes CRD Swagger" : "Kubernetes");
    val_set_str(a, root, "info.version",
                custom ? "v0.1.0" : KUBE_VERSION_MAJOR "." KUBE_VERSION_MINOR);
    val_add(root, "paths", doc.paths);
    val_set(a, root, doc.v3 ? "components.schemas" : "definitions", doc.definitions);
    if (!custom) {
        val_set(a, root, doc.v3 ? "components.securitySchemes" : "securityDefinitions",
                openapi_literal(a, "{'BearerToken':{'type':'apiKey','name':'authorization',"
                                   "'in':'header','description':'Bearer Token authentication'}}"));
    }
    if (!doc.v3) {
        val_add(root, "security", openapi_literal(a, "[{'BearerToken':[]}]"));
    }
    return root;
}

/* `urls` maps parts to their URLs. Each call mixes one more input into the hash in a URL. */
static void add_input(struct dict *urls, const char *part, const char *input)
{
    const char *before = dict_get(urls, slice_str(part));
    const char *all = str_printf(urls->arena, "%d %" PRIu32 " %s %s", DOCUMENT_REVISION,
                                 kube_schema_checksum, before == NULL ? part : before, input);
    dict_put(
        urls, slice_str(part),
        str_printf(urls->arena, V3_ROOT "/%s?hash=%016" PRIX64, part, hash64(all, strlen(all))));
}

static struct slice index_document(struct kube_request *r)
{
    struct arena *a = r->arena;
    struct bytes *document = kube_discovery_document(r->server->discovery, V3_ROOT);
    if (document->len > 0) {
        return bytes_slice(document);
    }
    struct dict urls = {.arena = a};
    for (size_t i = 0; i < ARRAY_LEN(pages); i++) {
        add_input(&urls, pages[i].part, "");
    }
    for (size_t i = 0; i < kube_registry_count(r->server->registry); i++) {
        const struct kube_resource *resource = kube_registry_at(r->server->registry, i);
        add_input(&urls, openapi_prefix(a, resource),
                  str_printf(a, "%s %s %s %d %" PRIx64, resource->plural, resource->kind,
                             resource->custom == NULL ? "" : resource->list_kind,
                             resource->namespaced, val_hash(resource->definition)));
        const char *group = group_part(a, resource);
        if (group != NULL) {
            add_input(&urls, group, "");
        }
    }
    VAL_EACH (remote, r->server->discovery->remote) {
        if (val_has(remote, "openapi")) {
            const char *part =
                str_printf(a, "apis/%s/%s", val_str(remote, "group"), val_str(remote, "version"));
            add_input(&urls, part, val_str(remote, "openapi"));
        }
    }
    struct val *index = val_new_map(a);
    struct val *paths = val_add(index, "paths", val_new_map(a));
    DICT_EACH (entry, &urls) {
        val_add_nonempty(a, val_add(paths, (const char *)entry->key.data, val_new_map(a)),
                         "serverRelativeURL", entry->value);
    }
    kube_json_write_typed(document, index, NULL);
    return bytes_slice(document);
}

/* NULL when the client accepts neither JSON nor protobuf. */
static const char *choose_media(struct kube_request *r, int version)
{
    const char *stem =
        str_printf(r->arena, "application/com.github.proto-openapi.spec.v%d", version);
    struct accept_clause clauses[ACCEPT_CLAUSES_MAX];
    const char *accept = kube_header(r, "accept");
    size_t n = accept_parse(r->arena, *accept == '\0' ? "*/*" : accept, clauses);
    for (size_t i = 0; i < n; i++) {
        const char *media = str_printf(r->arena, "%s/%s", clauses[i].type, clauses[i].subtype);
        if (str_in(media, STRINGS(KUBE_MEDIA_JSON, "application/*", "*/*"))) {
            return KUBE_MEDIA_JSON;
        }
        if (str_starts(media, stem) &&
            str_in(media + strlen(stem), STRINGS("@v1.0+protobuf", ".v1.0+protobuf"))) {
            return str_printf(r->arena, "%s.v1.0+protobuf", stem);
        }
    }
    return NULL;
}

/* Set the entity tag. If the client has that version, reply with 304 and return true. */
static bool reply_unchanged(struct kube_request *r, const char *hash)
{
    const char *tag = str_printf(r->arena, "\"%s\"", hash);
    const char *known = kube_header(r, "if-none-match");
    kube_add_header(r, "Etag", tag);
    if (!str_eq(known, "*") && strstr(known, tag) == NULL) {
        return false;
    }
    kube_reply_bytes(r, 304, NULL, slice_str(""));
    return true;
}

static struct slice encoded(struct kube_request *r, const char *part, const char *media)
{
    struct bytes *document = kube_discovery_document(r->server->discovery,
                                                     str_printf(r->arena, "%s %s", r->path, media));
    if (document->len == 0) {
        const struct val *tree = build(r->arena, r->server->registry, part);
        if (str_eq(media, KUBE_MEDIA_JSON)) {
            kube_json_write(document, tree);
        } else {
            openapi_write_protobuf(document, tree, part != NULL);
        }
    }
    return bytes_slice(document);
}

static void serve_part(struct kube_request *r, const char *part, struct slice index)
{
    struct slice entry = kube_scan_member(kube_scan_path(index, "paths"), slice_str(part));
    const char *url = str_of_slice(
        r->arena, kube_scan_text(r->arena, kube_scan_path(entry, "serverRelativeURL")));
    const char *media = choose_media(r, 3);
    kube_add_header(r, "Vary", "Accept");
    if (entry.len == 0 || media == NULL) {
        kube_reply_bytes(r, entry.len == 0 ? 404 : 406, NULL, slice_str(""));
        return;
    }
    const char *hash = strrchr(url, '=') + 1;
    const char *wanted = kube_param(r, "hash");
    if (wanted != NULL && str_eq(wanted, hash)) {
        kube_add_header(r, "Cache-Control", "public, immutable");
    } else if (wanted != NULL && *wanted != '\0') {
        kube_add_header(r, "Location", url);
        kube_reply_bytes(r, 301, media, slice_str(""));
        return;
    }
    if (!reply_unchanged(r, hash)) {
        kube_reply_bytes(r, 200, media, encoded(r, part, media));
    }
}

struct kube_status *kube_openapi_serve(struct kube_request *r)
{
    struct slice index = index_document(r);
    if (str_eq(r->path, V3_ROOT)) {
        kube_reply_bytes(r, 200, PLAIN_TEXT, index);
        return NULL;
    }
    if (str_starts(r->path, V3_ROOT "/")) {
        serve_part(r, r->path + strlen(V3_ROOT "/"), index);
        return NULL;
    }
    if (!str_eq(r->path, "/openapi/v2")) {
        return openapi_no_such_page(r);
    }
    const char *media = choose_media(r, 2);
    kube_add_header(r, "Vary", "Accept-Encoding, Accept");
    if (media == NULL) {
        kube_reply_bytes(r, 406, NULL, slice_str(""));
    } else if (!reply_unchanged(
                   r, str_printf(r->arena, "%016" PRIX64, hash64(index.data, index.len)))) {
        kube_reply_compressible(r, 200, media, encoded(r, NULL, media));
    }
    return NULL;
}
