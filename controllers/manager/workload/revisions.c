/* revisions.c - find, add and delete ControllerRevisions. */
#include "controllers/manager/workload/revisions.h"

#include "api/kube/object/json.h"
#include "api/kube/object/normalize.h"
#include "api/kube/rules/later_defaults.h"
#include "api/kube/rules/rules.h"
#include "controllers/manager/workload/adoption.h"
#include "controllers/manager/workload/template.h"

#define NAME_PREFIX_BYTES_MAX 223 /* as upstream */

static bool is_of_daemons(const struct revisions *history)
{
    return history->resource == KUBE_RESOURCE(daemonsets);
}

/* A DaemonSet labels its pods with the hash, and a StatefulSet with the whole name. */
static const char *label_for(const struct revisions *history, const struct val *revision)
{
    const char *hash = meta_label(revision, REVISIONS_POD_LABEL);
    return is_of_daemons(history) && hash != NULL ? hash : meta_name(revision);
}

static struct val *template_of(struct arena *a, const struct val *revision)
{
    struct val *template = val_clone(a, val_at(revision, "data.spec.template"));
    if (!val_is(template, VAL_MAP)) {
        return NULL;
    }
    val_remove(template, "$patch");
    kube_drop_zeros(template, KUBE_TYPE(core_v1_PodTemplateSpec));
    return template;
}

static const struct val *with_defaults(struct arena *a, const struct val *template)
{
    struct val *full = val_clone(a, template);
    kube_apply_defaults(a, KUBE_TYPE(core_v1_PodTemplateSpec), full);
    return later_defaults_without(a, KUBE_TYPE(core_v1_PodTemplateSpec), full);
}

/* A server fills new defaults into a workload, but not into its stored revisions. */
static bool holds_template(struct arena *a, const struct val *revision, const struct val *owner)
{
    const struct val *stored = template_of(a, revision);
    const struct val *wanted = val_at(owner, "spec.template");
    return val_equal(stored, wanted) ||
           (stored != NULL && wanted != NULL &&
            val_equal(with_defaults(a, stored), with_defaults(a, wanted)));
}

/* kubectl compares these bytes with its own, which have always-printed fields and sorted keys.
 * With a later default in them, the controller of an earlier release would see another template. */
static struct val *patch_for(struct arena *a, const struct val *owner)
{
    struct slice printed =
        kube_json_encode(a, template_of_workload(a, owner), KUBE_TYPE(core_v1_PodTemplateSpec));
    struct val *patch = val_new_map(a);
    val_set(a, patch, "spec.template", kube_json_parse_stored(a, printed, NULL));
    val_set_str(a, patch, "spec.template.$patch", "replace");
    return kube_json_parse_stored(a, kube_json_encode(a, patch, NULL), NULL);
}

static void add_revision(struct sync *s, const struct revisions *history, int64_t number)
{
    struct arena *a = s->arena;
    const struct val *owner = history->owner;
    const char *hash = template_hash(a, owner);
    const char *name = str_printf(a, "%.*s-%s", NAME_PREFIX_BYTES_MAX, s->name, hash);
    if (cached_get(s->cache, KUBE_RESOURCE(controllerrevisions), s->namespace, name) != NULL) {
        struct val *changed = val_clone(a, owner);
        template_count_collision(a, changed);
        act_update(s, history->resource, "status", owner, changed);
        return;
    }
    struct val *revision = workload_new_child(a, owner);
    val_set_str(a, revision, "metadata.name", name);
    val_carry(a, revision, owner, "metadata.annotations");
    val_carry(a, revision, val_at(owner, "spec.template"), "metadata.labels");
    meta_set_label(a, revision,
                   is_of_daemons(history) ? REVISIONS_POD_LABEL : "controller.kubernetes.io/hash",
                   hash);
    val_set(a, revision, "data", patch_for(a, owner));
    val_set_int(a, revision, "revision", number);
    act_create(s, KUBE_RESOURCE(controllerrevisions), revision);
}

static int by_number(const struct val *x, const struct val *y)
{
    int order = order_of(val_int(x, "revision"), val_int(y, "revision"));
    return order != 0 ? order : order_of(meta_created_us(x), meta_created_us(y));
}

bool revisions_load(struct sync *s, const struct kube_resource *resource, const struct val *owner,
                    struct revisions *out)
{
    struct arena *a = s->arena;
    struct adoption adoption = {resource, KUBE_RESOURCE(controllerrevisions), .owner = owner};
    struct objects all;
    if (!adoption_claim(s, &adoption, &all)) {
        return false;
    }
    objects_sort(all, by_number);
    *out = (struct revisions){resource, owner, all, .up_to_date = {.arena = a}};
    const struct val *match = NULL;
    const struct val *highest = NULL;
    OBJECTS_EACH (revision, all) {
        highest = revision;
        if (holds_template(a, highest, owner)) {
            match = highest;
            out->latest = label_for(out, match);
            dict_add(&out->up_to_date, slice_str(out->latest));
        }
    }
    if (meta_is_deleting(owner) || (match != NULL && match == highest)) {
        return match != NULL;
    }
    int64_t number = smaller_of(val_int(highest, "revision"), INT64_MAX - 1) + 1;
    if (match == NULL) {
        add_revision(s, out, number);
    } else {
        struct val *changed = val_clone(a, match);
        val_set_int(a, changed, "revision", number);
        act_update(s, KUBE_RESOURCE(controllerrevisions), "", match, changed);
    }
    return false;
}

const char *revisions_label_of(const struct val *pod)
{
    return val_str(pod, "metadata.labels." REVISIONS_POD_LABEL);
}

bool revisions_is_up_to_date(const struct revisions *history, const struct val *pod)
{
    return dict_get(&history->up_to_date, slice_str(revisions_label_of(pod))) != NULL;
}

const struct val *revisions_template(struct arena *a, const struct revisions *history,
                                     const char *label)
{
    OBJECTS_EACH (revision, history->all) {
        if (str_eq(label_for(history, revision), label)) {
            return template_of(a, revision);
        }
    }
    return NULL;
}

void revisions_trim(struct sync *s, const struct revisions *history, struct objects pods)
{
    int64_t limit = val_int_or(history->owner, "spec.revisionHistoryLimit", -1);
    int64_t n_old = (int64_t)history->all.n - 1;
    if (limit < 0 || n_old <= limit) {
        return;
    }
    struct dict used = {.arena = s->arena};
    dict_add(&used, slice_str(history->latest));
    if (!is_of_daemons(history)) {
        dict_add(&used, val_slice(history->owner, "status.currentRevision"));
    }
    OBJECTS_EACH (pod, pods) {
        dict_add(&used, slice_str(revisions_label_of(pod)));
    }
    struct objects unused = objects_with_room(s->arena, history->all.n);
    OBJECTS_EACH (revision, history->all) {
        if (dict_get(&used, slice_str(label_for(history, revision))) == NULL) {
            unused.items[unused.n++] = revision;
        }
    }
    /* Only a DaemonSet counts the revisions in use against its limit. */
    int64_t n_surplus = (is_of_daemons(history) ? n_old : (int64_t)unused.n) - limit;
    for (int64_t i = 0; i < smaller_of(n_surplus, (int64_t)unused.n); i++) {
        action_set_apart(
            act_delete_unchanged(s, KUBE_RESOURCE(controllerrevisions), unused.items[i]))
            ->news = NULL;
    }
}
