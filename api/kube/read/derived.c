/* derived.c - get and list of objects that are computed from stored ones. */
#include "api/kube/read/read_internal.h"

static struct kube_status *get(struct kube_request *r, const struct kube_derivation *d)
{
    struct stored source = {0};
    struct kube_status *failure = kube_negotiate(r, NULL);
    if (failure == NULL) {
        failure = storage_get(STORAGE_CALL(r), d->source, r->namespace, r->name, &source);
    }
    if (failure != NULL) {
        return failure;
    }
    d->survey(d->arg, r->arena, source.json);
    d->prepare(d->arg);
    const struct stored object = {.json = d->derive(d->arg, r->arena, source.json)};
    return object.json.len > 0
               ? kube_reply_stored(r, 200, &object)
               : kube_not_found(r->arena, r->resource->group, r->resource->plural, r->name);
}

static bool survey_item(void *arg, struct arena *scratch, const struct storage_item *item)
{
    const struct kube_derivation *d = arg;
    d->survey(d->arg, scratch, item->object.json);
    return true;
}

static struct kube_status *list(struct kube_request *r, struct kube_derivation d)
{
    struct kube_form form = {0};
    struct list_options options = {0};
    struct render render = {0};
    struct selection sources = {0};
    struct list_metadata unused;
    struct kube_status *failure = kube_negotiate(r, &form);
    failure = failure != NULL ? failure : list_options_parse(r, false, &options);
    failure = failure != NULL ? failure : render_init(&render, r, &form);
    options.limit = 0;
    options.continue_token = "";
    options.derivation = &d;
    failure = failure != NULL ? failure : selection_init(&sources, r, &options);
    if (failure != NULL) {
        return failure;
    }
    sources.derivation = NULL;
    sources.scan.visit = survey_item;
    sources.scan.arg = &d;
    failure = selection_run(&sources, r, &unused);
    if (failure != NULL) {
        return failure;
    }
    d.prepare(d.arg);
    return read_list(r, &options, &render);
}

struct kube_status *kube_read_derived(struct kube_request *r, const struct kube_derivation *d)
{
    if (str_eq(r->target.verb, "watch")) {
        return kube_list(r); /* it refuses */
    }
    return str_eq(r->target.verb, "get") ? get(r, d) : list(r, *d);
}
