/* info.c - the pages about the server itself: index, version and metrics. */
#include <sys/utsname.h>

#include "api/kube/discovery/discovery.h"
#include "api/kube/object/json.h"
#include "api/kube/object/words.h"
#include "api/kube/request/reply.h"
#include "api/kube/serve/internal.h"
#include "api/kube/serve/measure.h"

static struct kube_status *reply_indented(struct kube_request *r, const struct val *document)
{
    struct bytes text = {0};
    kube_json_indent(&text, slice_str(kube_json_text(r->arena, document)), 0);
    kube_reply_bytes(r, 200, KUBE_MEDIA_JSON, bytes_slice(&text));
    bytes_deinit(&text);
    return NULL;
}

struct kube_status *serve_index(struct kube_request *r)
{
    static const char *const own[] = {"/.well-known/openid-configuration",
                                      "/flagz",
                                      "/healthz",
                                      "/livez",
                                      "/metrics",
                                      "/metrics/slis",
                                      "/openid/v1/jwks",
                                      "/readyz",
                                      "/statusz",
                                      "/version"};
    struct val *index = val_new_map(r->arena);
    struct val *paths = val_add(index, "paths", val_new_list(r->arena));
    for (size_t i = 0; i < ARRAY_LEN(own); i++) {
        words_add(r->arena, paths, own[i]);
    }
    kube_discovery_paths(r, paths);
    val_sort_strings(paths);
    return reply_indented(r, index);
}

static bool accepts_json(struct kube_request *r)
{
    struct accept_clause clauses[ACCEPT_CLAUSES_MAX];
    size_t n = accept_parse(r->arena, kube_header(r, "accept"), clauses);
    for (size_t i = 0; i < n; i++) {
        if (str_eq(clauses[i].type, "*") || str_eq(clauses[i].subtype, "json")) {
            return true;
        }
    }
    return n == 0;
}

/* In Go's words, which clients compare. */
static const char *platform(struct arena *a)
{
    struct utsname host = {0};
    (void)uname(&host); /* fails only for a bad address */
    if (str_eq(host.machine, "x86_64")) {
        return "linux/amd64";
    }
    return str_printf(a, "linux/%s", str_eq(host.machine, "aarch64") ? "arm64" : host.machine);
}

struct kube_status *serve_version(struct kube_request *r)
{
    struct arena *a = r->arena;
    if (!str_in(r->rest, STRINGS("", "/"))) {
        return kube_no_such_path(a);
    }
    if (!accepts_json(r)) {
        struct kube_status *s =
            kube_fail(a, 406, "NotAcceptable",
                      "406: Not Acceptable\n\nAvailable representations: application/json");
        s->empty_details = true;
        return s;
    }
    /* Generated clients require every field, also those that describe a Go build. */
    const char *const fields[][2] = {
        {"major", KUBE_VERSION_MAJOR},
        {"minor", KUBE_VERSION_MINOR},
        {"emulationMajor", KUBE_VERSION_MAJOR},
        {"emulationMinor", KUBE_VERSION_MINOR},
        {"minCompatibilityMajor", KUBE_VERSION_MAJOR},
        {"minCompatibilityMinor", KUBE_VERSION_PREVIOUS_MINOR},
        {"gitVersion", KUBE_BUILD_VERSION},
        {"gitCommit", ""},
        {"gitTreeState", ""},
        {"buildDate", "1970-01-01T00:00:00Z"},
        {"goVersion", ""},
        {"compiler", "cc"},
        {"platform", platform(a)},
    };
    struct val *version = val_new_map(a);
    for (size_t i = 0; i < ARRAY_LEN(fields); i++) {
        val_add(version, fields[i][0], val_new_str(a, fields[i][1]));
    }
    return reply_indented(r, version);
}

struct kube_status *serve_metrics(struct kube_request *r)
{
    kube_measure_count_objects(serve_of(r)->measure, r);
    struct kube_stream page = {.r = r, .content_type = INSPECT_METRICS_TEXT, .may_compress = true};
    kube_measure_render(serve_of(r)->measure, &page);
    const struct kube_serve_config *config = &serve_of(r)->config;
    if (config->all_metrics.render != NULL) {
        config->all_metrics.render(config->all_metrics.arg, r->task, &page.pending);
    } else {
        metrics_render(r->server->metrics, &page.pending);
    }
    kube_aggregate_add_metrics(r, &page.pending);
    kube_stream_end(&page);
    return NULL;
}

struct kube_status *serve_store_metrics(struct kube_request *r)
{
    const struct kube_serve_config *config = &serve_of(r)->config;
    if (config->store_metrics.render == NULL) {
        return serve_page_not_found(r);
    }
    struct bytes text = {0};
    config->store_metrics.render(config->store_metrics.arg, &text);
    kube_reply_compressible(r, 200, INSPECT_METRICS_TEXT, bytes_slice(&text));
    bytes_deinit(&text);
    return NULL;
}
