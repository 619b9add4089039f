/* inspect.c - the paths, and the pages about the process: status, flags, configuration, log level. */
#include <inttypes.h>
#include <stdlib.h>

#include "api/kube/inspect/internal.h"
#include "api/kube/object/json.h"
#include "api/kube/object/timestamp.h"
#include "api/kube/request/accept.h"
#include "api/kube/request/server.h"
#include "base/mem.h"

#define ZPAGE_GROUP "config.k8s.io"
#define MINOR_VERSION KUBE_VERSION_MAJOR "." KUBE_VERSION_MINOR
#define FOR_PEOPLE "This text is for people, and its form may change.\n\n"

static int64_t now_us(void)
{
    return (int64_t)(clock_wall_ns(clock_real()) / 1000u);
}

static struct inspect_reply plain(int code, const char *text)
{
    return (struct inspect_reply){code, INSPECT_PLAIN_TEXT, text};
}

static struct inspect_reply json(struct arena *a, const struct val *document)
{
    return (struct inspect_reply){200, KUBE_MEDIA_JSON, kube_json_text(a, document)};
}

/* The head of the object of this kind, if the client asks for one in place of text; else NULL. */
static struct val *wanted_object(const struct kube_inspector *in, const struct inspect_request *r,
                                 const char *kind)
{
    struct accept_clause clauses[ACCEPT_CLAUSES_MAX];
    size_t n = accept_parse(r->arena, r->accept, clauses);
    for (size_t i = 0; i < n; i++) {
        const struct val *parameters = clauses[i].parameters;
        const char *version = val_str(parameters, "v");
        if (str_eq(clauses[i].subtype, "json") && val_str_is(parameters, "as", kind) &&
            val_str_is(parameters, "g", ZPAGE_GROUP) &&
            str_in(version, STRINGS("v1alpha1", "v1beta1"))) {
            struct val *object = val_new_map(r->arena);
            val_set_str(r->arena, object, "kind", kind);
            val_set_str(r->arena, object, "apiVersion",
                        str_printf(r->arena, ZPAGE_GROUP "/%s", version));
            val_set_str(r->arena, object, "metadata.name", in->config.component);
            return object;
        }
    }
    return NULL;
}

static struct inspect_reply show_status(struct kube_inspector *in, const struct inspect_request *r)
{
    static const char *const all_paths[] = {"/configz", "/flagz",  "/healthz", "/livez",
                                            "/metrics", "/readyz", "/statusz", NULL};
    const char *const *paths = all_paths + (in->config.config == NULL);
    struct arena *a = r->arena;
    const char *started = timestamp_text(a, in->started_us, TIMESTAMP_SECONDS);
    int64_t up_s = (now_us() - in->started_us) / TIMESTAMP_SECOND;
    struct val *object = wanted_object(in, r, "Statusz");
    if (object == NULL) {
        return plain(200, str_printf(a,
                                     "%s statusz\n" FOR_PEOPLE "Started: %s\n"
                                     "Up: %" PRId64 " hr %02" PRId64 " min %02" PRId64 " sec\n"
                                     "Binary version: %s\nEmulation version: " MINOR_VERSION "\n"
                                     "Paths: %s\n",
                                     in->config.component, started, up_s / 3600, up_s / 60 % 60,
                                     up_s % 60, &KUBE_BUILD_VERSION[1], str_join(a, paths, " ")));
    }
    val_set_str(a, object, "startTime", started);
    val_set_int(a, object, "uptimeSeconds", up_s);
    val_set_str(a, object, "binaryVersion", &KUBE_BUILD_VERSION[1]);
    val_set_str(a, object, "emulationVersion", MINOR_VERSION);
    for (; *paths != NULL; paths++) {
        val_append_str(a, object, "paths", *paths);
    }
    return json(a, object);
}

static struct inspect_reply show_flags(struct kube_inspector *in, const struct inspect_request *r)
{
    struct val *object = wanted_object(in, r, "Flagz");
    if (object != NULL) {
        val_set(r->arena, object, "flags", val_clone(r->arena, in->config.flags));
        return json(r->arena, object);
    }
    struct bytes text = {0};
    bytes_printf(&text, "%s flagz\n" FOR_PEOPLE, in->config.component);
    VAL_EACH (flag, in->config.flags) {
        bytes_printf(&text, "%s=%s\n", flag->key, flag->string);
    }
    return plain(200, str_take_bytes(r->arena, &text));
}

static struct inspect_reply show_config(struct kube_inspector *in, const struct inspect_request *r)
{
    return in->config.config != NULL ? json(r->arena, in->config.config) : INSPECT_NOT_FOUND;
}

static struct inspect_reply set_verbosity(struct kube_inspector *in,
                                          const struct inspect_request *r)
{
    int64_t level = 0;
    if (!str_eq(r->method, "PUT")) {
        return plain(406, "unsupported http method\n");
    }
    if (!str_to_int(str_trim(r->arena, str_of_slice(r->arena, r->body)), &level) || level < 0 ||
        level > INT32_MAX) {
        return plain(400, "the body must be a verbosity, such as 4\n");
    }
    log_set_level(in->config.log, level >= INSPECT_VERBOSITY_DEBUG ? LOG_DEBUG : LOG_INFO);
    log_info(in->config.log, "the log's verbosity has changed", F_INT("v", level));
    return plain(
        200,
        str_printf(r->arena, "successfully set klog.logging.verbosity to %" PRId64 "\n", level));
}

struct inspect_reply kube_inspect(struct kube_inspector *inspector,
                                  const struct inspect_request *request)
{
    static const struct {
        const char *path;
        struct inspect_reply (*show)(struct kube_inspector *in, const struct inspect_request *r);
    } pages[] = {
        {"/metrics/slis", inspect_indicators},
        {"/statusz", show_status},
        {"/flagz", show_flags},
        {"/configz", show_config},
        {"/debug/flags/v", set_verbosity},
    };
    for (size_t i = 0; i < ARRAY_LEN(pages); i++) {
        if (str_eq(request->path, pages[i].path)) {
            return pages[i].show(inspector, request);
        }
    }
    return inspect_health(inspector, request);
}

struct kube_inspector *kube_inspector_create(const struct kube_inspect_config *config)
{
    struct kube_inspector *in = xalloc(sizeof(*in));
    *in = (struct kube_inspector){*config, metrics_create(), now_us()};
    gauge_set(metrics_gauge(in->indicators, "process_start_time_seconds",
                            "When the component started, in seconds since 1970.", NULL),
              (double)in->started_us / (double)TIMESTAMP_SECOND);
    gauge_set(metrics_gauge(config->metrics, "kubernetes_build_info",
                            "The served version, as labels.",
                            "git_version=\"" KUBE_BUILD_VERSION "\",major=\"" KUBE_VERSION_MAJOR
                            "\",minor=\"" KUBE_VERSION_MINOR "\""),
              1);
    return in;
}

void kube_inspector_destroy(struct kube_inspector **inspector)
{
    if (*inspector != NULL) {
        metrics_destroy(&(*inspector)->indicators);
        free(*inspector);
        *inspector = NULL;
    }
}
