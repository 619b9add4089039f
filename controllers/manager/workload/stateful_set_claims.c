/* stateful_set_claims.c - create the claims of a StatefulSet and apply its retention policy. */
#include "controllers/manager/workload/stateful_set_claims.h"

#include "base/dict.h"

#define CLAIMS KUBE_RESOURCE(persistentvolumeclaims)
#define TEMPLATES "spec.volumeClaimTemplates"

static const char *claim_name(struct arena *a, const struct val *template, const struct val *pod)
{
    return str_printf(a, "%s-%s", meta_name(template), meta_name(pod));
}

static const struct val *find_claim(const struct sync *s, const struct val *template,
                                    const struct val *pod)
{
    return cached_get(s->cache, CLAIMS, s->namespace, claim_name(s->arena, template, pod));
}

static bool deletes_claims(const struct val *set, const char *when)
{
    return val_str_is(val_at(set, "spec.persistentVolumeClaimRetentionPolicy"), when, "Delete");
}

/* The UID does not count, so an earlier object of that name matches too. */
static bool refers_to(const struct val *reference, const char *kind, const struct val *object)
{
    return val_str_is(reference, "kind", kind) && val_str_is(reference, "name", meta_name(object));
}

void stateful_claims_mount(struct arena *a, const struct val *set, struct val *pod)
{
    struct dict templates = dict_of_elements(a, val_at(set, TEMPLATES), "metadata.name");
    struct val *volumes = val_new_list(a);
    DICT_EACH (template, &templates) {
        struct val *volume = val_push(volumes, val_new_map(a));
        val_set_str(a, volume, "name", meta_name(template->value));
        val_set_str(a, volume, "persistentVolumeClaim.claimName",
                    claim_name(a, template->value, pod));
    }
    VAL_EACH (volume, val_at(pod, "spec.volumes")) {
        if (dict_get(&templates, val_slice(volume, "name")) == NULL) {
            val_push(volumes, val_clone(a, volume));
        }
    }
    val_set(a, pod, "spec.volumes", volumes->len > 0 ? volumes : NULL);
}

bool stateful_claims_are_leaving(struct sync *s, const struct val *set, const struct val *pod)
{
    VAL_EACH (template, val_at(set, TEMPLATES)) {
        const struct val *claim = find_claim(s, template, pod);
        VAL_EACH (reference, val_at(claim, "metadata.ownerReferences")) {
            if (deletes_claims(set, "whenScaled") && refers_to(reference, "Pod", pod)) {
                return true;
            }
        }
        if (meta_is_deleting(claim)) {
            act_event(s, set, "Warning", "FailedCreate",
                      "Create Pod %s in StatefulSet %s failed error: pvc %s is being deleted",
                      meta_name(pod), s->name, meta_name(claim));
            return true;
        }
    }
    return false;
}

struct action *stateful_claims_create(struct sync *s, const struct val *set, const struct val *pod)
{
    struct arena *a = s->arena;
    struct action *first = NULL;
    VAL_EACH (template, val_at(set, TEMPLATES)) {
        if (find_claim(s, template, pod) != NULL) {
            continue;
        }
        const char *name = claim_name(a, template, pod);
        struct val *claim = val_clone(a, template);
        val_set_str(a, claim, "metadata.name", name);
        val_set_str(a, claim, "metadata.namespace", s->namespace);
        VAL_EACH (label, val_at(set, "spec.selector.matchLabels")) {
            meta_set_label(a, claim, label->key, val_str(label, ""));
        }
        if (deletes_claims(set, "whenDeleted") && meta_controller(claim) == NULL) {
            val_append(a, claim, "metadata.ownerReferences", meta_controller_reference(a, set));
        }
        struct action *create = act_create(s, CLAIMS, claim);
        act_on_success(s, create, set, "SuccessfulCreate",
                       "Create Claim %s Pod %s in StatefulSet %s success", name, meta_name(pod),
                       s->name);
        act_on_failure(s, create, set, "FailedCreate",
                       "Create Claim %s for Pod %s in StatefulSet %s failed error: ", name,
                       meta_name(pod), s->name);
        act_on_failure(s, create, set, "FailedCreate",
                       "Create Pod %s in StatefulSet %s failed error: failed to create PVC %s: ",
                       meta_name(pod), s->name, name);
        first = first != NULL ? first : create;
    }
    return first;
}

/* `owner` is the set, the pod or NULL. */
static struct action *set_owner(struct sync *s, const struct val *set, const struct val *pod,
                                const struct val *claim, const struct val *owner)
{
    struct arena *a = s->arena;
    const struct val *before = val_at(claim, "metadata.ownerReferences");
    struct val *after = val_new_list(a);
    bool has_other_controller = false;
    VAL_EACH (reference, before) {
        if (!refers_to(reference, "StatefulSet", set) && !refers_to(reference, "Pod", pod)) {
            val_push(after, val_clone(a, reference));
            has_other_controller = has_other_controller || val_bool(reference, "controller");
        } else if (!str_in(val_str(reference, "uid"), STRINGS(meta_uid(set), meta_uid(pod)))) {
            return NULL; /* the claim goes with an earlier owner */
        }
    }
    if (owner != NULL && has_other_controller) {
        act_event(s, set, "Warning", "ConflictingController",
                  "PersistentVolumeClaim %s has a conflicting OwnerReference that acts as a "
                  "manging controller, the retention policy is ignored for this claim",
                  meta_name(claim));
    } else if (owner != NULL) {
        val_push(after, meta_controller_reference(a, owner));
    }
    if (val_equivalent(before, after)) {
        return NULL;
    }
    struct val *changed = val_clone(a, claim);
    val_set(a, changed, "metadata.ownerReferences", after);
    return action_set_apart(act_update(s, CLAIMS, "", claim, changed));
}

const struct action *stateful_claims_set_owner(struct sync *s, const struct val *set,
                                               const struct val *pod, bool is_scaled_away)
{
    const struct val *owner = deletes_claims(set, "whenDeleted") ? set : NULL;
    if (is_scaled_away && deletes_claims(set, "whenScaled")) {
        owner = pod;
    }
    const struct action *last = NULL;
    VAL_EACH (template, val_at(set, TEMPLATES)) {
        const struct val *claim = find_claim(s, template, pod);
        struct action *update = claim != NULL ? set_owner(s, set, pod, claim, owner) : NULL;
        if (update != NULL) {
            update->needs = last;
            last = update;
        }
    }
    return last;
}
