/* webhook_set.c - configurations are ordered by name, and their webhooks as they are listed. */
#include "api/kube/admit/webhook_set.h"

#include <stdlib.h>

#include "api/kube/admit/plugin.h"
#include "base/mem.h"

#define SET_ARENA_BYTES 16384u

struct webhook_source {
    struct kube_view *view;      /* owned */
    struct webhook_set *current; /* ref; NULL after a change */
};

static void on_changed(void *arg, const struct val *before, const struct val *after)
{
    (void)before;
    (void)after;
    struct webhook_source *source = arg;
    webhook_set_unref(&source->current);
}

void *webhook_source_create(struct kube_server *server, const struct kube_resource *resource)
{
    static const char *const paths[] = {"webhooks", NULL};
    struct webhook_source *source = xcalloc(1, sizeof(*source));
    const struct view_config config = {
        .resource = resource, .paths = paths, .changed = on_changed, .arg = source};
    source->view = view_open(server->storage, &config);
    return source;
}

void webhook_source_destroy(void *state)
{
    struct webhook_source *source = state;
    view_close(&source->view);
    webhook_set_unref(&source->current);
    free(source);
}

static struct webhook_entry entry_of(struct cel_policy *scope, const char *configuration,
                                     const struct val *hook)
{
    return (struct webhook_entry){
        .configuration = configuration,
        .id = str_printf(scope->arena, "%s/%s", configuration, val_str(hook, "name")),
        .hook = hook,
        .criteria.rules = val_at(hook, "rules"),
        .criteria.namespace_selector = val_at(hook, "namespaceSelector"),
        .criteria.object_selector = val_at(hook, "objectSelector"),
        .criteria.equivalent = !val_str_is(hook, "matchPolicy", "Exact"),
        .conditions = admit_compile(scope, val_at(hook, "matchConditions"), CEL_USE_CONDITION),
    };
}

static struct webhook_set *take_snapshot(const struct kube_view *view)
{
    struct arena *a = xarena_create(SET_ARENA_BYTES);
    struct val *by_name = val_new_map(a);
    size_t n = 0;
    VIEW_EACH (configuration, view, "") {
        struct val *copy = val_copy(a, configuration);
        val_add(by_name, val_str(copy, "metadata.name"), copy);
        n += val_count(copy, "webhooks");
    }
    val_sort_keys(by_name);
    struct webhook_set *set = xarena_alloc(a, sizeof(*set));
    *set = (struct webhook_set){.refs = 1, .arena = a};
    set->entries = xarena_calloc(a, n, sizeof(*set->entries));
    struct cel_policy *scope = cel_policy_create(a, NULL);
    VAL_EACH (configuration, by_name) {
        VAL_EACH (hook, val_at(configuration, "webhooks")) {
            set->entries[set->n++] = entry_of(scope, configuration->key, hook);
        }
    }
    return set;
}

struct kube_status *webhook_set_get(struct kube_admission *ad, struct webhook_set **out)
{
    struct webhook_source *source = ad->state;
    struct kube_status *failure = kube_await_view(ad->request, source->view);
    if (failure != NULL || view_count(source->view, "") == 0 || admit_is_exempt(ad)) {
        return failure;
    }
    if (source->current == NULL) {
        source->current = take_snapshot(source->view);
    }
    source->current->refs++;
    *out = source->current;
    return NULL;
}

void webhook_set_unref(struct webhook_set **set)
{
    if (*set != NULL && --(*set)->refs == 0) {
        struct arena *a = (*set)->arena;
        arena_destroy(&a);
    }
    *set = NULL;
}

/* Conditions that cannot be evaluated fall under the failure policy. */
static struct kube_status *check_conditions(struct kube_admission *ad,
                                            const struct webhook_entry *entry,
                                            const struct admit_subject *subject, bool *hold)
{
    const char *error = NULL;
    *hold = admit_conditions_hold(ad, subject, NULL, entry->conditions, &error);
    if (error == NULL || val_str_is(entry->hook, "failurePolicy", "Ignore")) {
        return NULL;
    }
    return kube_forbidden(ad->arena, ad->group, ad->plural, ad->name, "%s", error);
}

struct kube_status *webhook_select(struct kube_admission *ad, const struct webhook_entry *entry,
                                   struct admit_subject *subject, bool *selected)
{
    const struct kube_resource *resource = NULL;
    struct kube_status *failure = admit_match(ad, &entry->criteria, &resource);
    *selected = false;
    if (failure != NULL || resource == NULL) {
        return failure;
    }
    failure = admit_subject_load(ad, resource, subject);
    return failure != NULL ? failure : check_conditions(ad, entry, subject, selected);
}
