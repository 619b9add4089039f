/* selection.c - the objects that a list's options select.
 *
 * Every read is linearizable or at an exact revision, which also satisfies "any" and "not older
 * than". Upstream serves all resources but events from a cache, and two effects of that are kept:
 * the version "0" switches the limit off, and a future version is awaited for a moment.
 */
#include <inttypes.h>

#include "api/kube/read/read_internal.h"
#include "api/kube/storage/continue.h"
#include "api/kube/storage/overrides.h"
#include "api/kube/storage/row.h"

#define FUTURE_WAIT_MS 3000u
#define FUTURE_POLL_MS 100u

struct run {
    const struct selection *selection;
    struct storage_scan scan;
    struct arena *arena;
    int64_t n_matches;
    struct slice next; /* set at the limit: the first key behind the last match */
};

static bool is_cached_upstream(const struct kube_resource *resource)
{
    return resource->stored != KUBE_RESOURCE(events);
}

struct kube_status *read_await_revision(struct kube_request *r,
                                        const struct kube_resource *resource, int64_t revision)
{
    const struct storage_call *call = STORAGE_CALL_FOR(STORAGE_CALL(r), resource);
    if (revision <= storage_revision_seen(call->storage)) {
        return NULL;
    }
    bool waits = is_cached_upstream(r->resource);
    uint64_t deadline_ms = loop_now_ms(r->server->loop) + FUTURE_WAIT_MS;
    int64_t current = 0;
    do {
        struct kube_status *failure = storage_revision(call, &current);
        if (failure != NULL || current >= revision) {
            return failure;
        }
    } while (waits && loop_now_ms(r->server->loop) < deadline_ms &&
             task_sleep(r->task, FUTURE_POLL_MS));
    struct kube_status *failure = kube_fail(
        r->arena, 504, "Timeout",
        "Timeout: Too large resource version: %" PRId64 ", current: %" PRId64, revision, current);
    kube_causes_add(r->arena, &failure->causes, "ResourceVersionTooLarge", "",
                    "Too large resource version");
    failure->retry_after_s = waits ? 1 : 0;
    return failure;
}

static struct kube_status *resume(struct selection *selection, struct kube_request *r,
                                  const struct list_options *options)
{
    struct continue_token token;
    struct kube_status *failure = continue_decode(r->arena, options->continue_token, &token);
    if (failure != NULL) {
        return failure;
    }
    if (options->revision != 0) {
        return kube_bad_request(r->arena,
                                "specifying resource version is not allowed when using continue");
    }
    selection->continued = true;
    selection->scan.start = token.start;
    selection->scan.revision = token.revision > 0 ? token.revision : 0;
    return read_await_revision(r, selection->scan.resource, selection->scan.revision);
}

struct kube_status *selection_init(struct selection *selection, struct kube_request *r,
                                   const struct list_options *options)
{
    bool unlimited = str_eq(options->version, "0") && is_cached_upstream(r->resource);
    *selection = (struct selection){.filter = &options->filter,
                                    .limit = unlimited ? 0 : options->limit,
                                    .scan = {.resource = r->resource, .namespace = r->namespace}};
    if (options->derivation != NULL) {
        selection->derivation = options->derivation;
        selection->scan.resource = options->derivation->source;
    }
    selection->scan.labels = &options->filter.labels;
    selection->scan.fields = &options->filter.fields;
    if (options->continue_token[0] != '\0') {
        return resume(selection, r, options);
    }
    if (!r->resource->namespaced || r->namespace[0] != '\0') {
        selection->scan.name = selector_exact(&options->filter.fields, "metadata.name");
    }
    if (str_eq(options->match, "Exact") || (options->match[0] == '\0' && options->limit > 0)) {
        selection->scan.revision = options->revision;
    }
    return read_await_revision(r, selection->scan.resource, options->revision);
}

static bool visit(void *arg, struct arena *scratch, const struct storage_item *item)
{
    struct run *run = arg;
    const struct selection *selection = run->selection;
    const struct kube_derivation *d = selection->derivation;
    if (d != NULL) {
        const struct storage_item derived = {
            .key = item->key, .object.json = d->derive(d->arg, scratch, item->object.json)};
        return derived.object.json.len == 0 ||
               selection->scan.visit(selection->scan.arg, scratch, &derived);
    }
    if (!selection->scan.visit(selection->scan.arg, scratch, item)) {
        return false;
    }
    if (++run->n_matches != selection->limit) {
        return true;
    }
    run->next = slice_of(str_of_slice(run->arena, item->key), item->key.len + 1);
    return false;
}

void selection_allow_outlines(struct selection *selection, const struct render *render)
{
    bool is_table = render->form.shape == KUBE_AS_TABLE;
    selection->scan.outlines = selection->derivation == NULL &&
                               render->form.shape != KUBE_AS_ITSELF && !render->reduces_pods &&
                               (!is_table || (render->row_object != ROW_OBJECT &&
                                              row_outline_fills_table(render->resource)));
}

struct kube_status *selection_run(const struct selection *selection, struct kube_request *r,
                                  struct list_metadata *out)
{
    struct run run = {.selection = selection, .scan = selection->scan, .arena = r->arena};
    run.scan.visit = visit;
    run.scan.arg = &run;
    run.scan.expected = selection->limit;
    struct kube_status *failure = storage_scan(STORAGE_CALL(r), &run.scan);
    if (selection->continued && kube_status_is(failure, "Expired")) {
        failure->message =
            "The provided continue parameter is too old to display a consistent list result. You "
            "can start a new list without the continue parameter, or use the continue token in "
            "this response to retrieve the remainder of the results. Continuing with the provided "
            "token results in an inconsistent list - objects that were created, modified, or "
            "deleted between the time the first chunk was returned and now may show up in the "
            "list.";
        failure->continue_token =
            continue_encode(r->arena, &(struct continue_token){-1, selection->scan.start});
    }
    *out = (struct list_metadata){.revision = run.scan.revision};
    if (failure == NULL && run.next.len > 0 && run.scan.remaining > 0) {
        out->continue_token =
            continue_encode(r->arena, &(struct continue_token){run.scan.revision, run.next});
        out->remaining = filter_is_empty(selection->filter) ? run.scan.remaining : 0;
    }
    return failure;
}
