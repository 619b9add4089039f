/* body.c - the writes that bring an object back. See plan.h. */
#include <inttypes.h>

#include "api/kube/object/built_ins.h"
#include "api/kube/object/json.h"
#include "api/kube/object/well_known.h"
#include "api/kube/object/words.h"
#include "cluster/undelete/plan.h"

#define MANAGERS "metadata.managedFields"
#define OWNERS "metadata.ownerReferences"
#define GUARD_UID "pintle-undelete"

/* Makes a claim look unbound, so that the binder binds it again. It keeps spec.volumeName, and a
 * claim that names its volume is never given a new, empty one. */
static void renew_claim(struct arena *a, struct val *claim)
{
    meta_set_annotation(a, claim, ANNOTATION_BIND_COMPLETED, NULL);
    meta_set_annotation(a, claim, ANNOTATION_BOUND_BY_CONTROLLER, NULL);
}

/* Removes the generated selector and labels, which contain the Job's old UID. The API server
 * generates them again. */
static void renew_job(struct val *job)
{
    val_unset(job, "spec.selector");
    STRINGS_EACH (path, STRINGS("metadata.labels", "spec.template.metadata.labels")) {
        val_remove_all(val_at(job, *path),
                       STRINGS("controller-uid", "batch.kubernetes.io/controller-uid"));
    }
}

/* Lets the pod be scheduled again, unless the user chose its node. The scheduler's binding records
 * no field manager, so spec.nodeName has one only if the user set it. */
static void renew_pod(struct val *pod)
{
    bool is_pinned = false;
    VAL_EACH (entry, val_at(pod, MANAGERS)) {
        is_pinned |= val_get(val_get(val_get(entry, "fieldsV1"), "f:spec"), "f:nodeName") != NULL;
    }
    if (!is_pinned) {
        val_unset(pod, "spec.nodeName");
    }
    val_unset(pod, "spec.ephemeralContainers");
}

/* Removes the subsets that point at pods. Those pods were deleted with the namespace, and their
 * addresses may belong to other pods by now. */
static void drop_pod_addresses(struct val *endpoints)
{
    struct val *subsets = val_at(endpoints, "subsets");
    VAL_EACH (subset, subsets) {
        if (val_find(val_at(subset, "addresses"), "targetRef.kind", "Pod") != NULL) {
            val_detach(subsets, subset);
        }
    }
}

struct val *undelete_body(struct arena *a, const struct deleted *item)
{
    struct val *body = val_clone(a, item->was.object);
    if (body == NULL) {
        return NULL;
    }
    if (UNDELETE_IS(item->name, persistentvolumeclaims)) {
        renew_claim(a, body);
    } else if (UNDELETE_IS(item->name, persistentvolumes)) {
        meta_set_annotation(a, body, LOCAL_ORDER_ANNOTATION, NULL);
    } else if (UNDELETE_IS(item->name, jobs) && !val_bool(body, "spec.manualSelector")) {
        renew_job(body);
    } else if (UNDELETE_IS(item->name, pods)) {
        renew_pod(body);
    } else if (UNDELETE_IS(item->name, endpoints) && item->tie == TIE_NAMESPACE) {
        drop_pod_addresses(body);
    }
    val_unset(body, item->name.built_in != NULL ? "status" : "status.observedGeneration");
    val_remove_all(val_at(body, "metadata"),
                   STRINGS("uid", "resourceVersion", "creationTimestamp", "generation", "selfLink",
                           "deletionTimestamp", "deletionGracePeriodSeconds", "managedFields",
                           "ownerReferences"));
    meta_set_annotation(a, body, UNDELETE_ANNOTATION,
                        str_printf(a, "%s" UNDELETE_UNFINISHED, meta_uid(item->was.object)));
    return body;
}

/* Lists the allocations of a Service's spec, and removes those in `taken`. */
static struct val *sift(struct arena *a, struct val *spec, const struct dict *taken)
{
    struct val *all = val_new_list(a);
    VAL_EACH (address, val_str_is(spec, "clusterIP", "None") ? NULL : val_at(spec, "clusterIPs")) {
        words_addf(a, all, "address %s", val_str(address, ""));
        if (dict_get(taken, val_slice(all->last, "")) != NULL) {
            val_remove_all(spec, STRINGS("clusterIP", "clusterIPs"));
        }
    }
    struct val *port = val_first(val_at(spec, "ports"));
    for (;; port = port->next) {
        struct val *holder = port != NULL ? port : spec;
        const char *field = port != NULL ? "nodePort" : "healthCheckNodePort";
        if (val_int(holder, field) != 0) {
            words_addf(a, all, "node port %" PRId64, val_int(holder, field));
            if (dict_get(taken, val_slice(all->last, "")) != NULL) {
                val_remove(holder, field);
            }
        }
        if (port == NULL) {
            return all;
        }
    }
}

struct val *undelete_allocations(struct arena *a, const struct val *service)
{
    return sift(a, val_at(service, "spec"), &(struct dict){0});
}

void undelete_yield(struct arena *a, struct undelete_step *service, const struct dict *taken)
{
    VAL_EACH (phrase, sift(a, val_at(service->body, "spec"), taken)) {
        if (dict_get(taken, val_slice(phrase, "")) != NULL) {
            words_addf(a, service->notes, "its %s is taken, so it gets another", phrase->string);
        }
    }
}

static struct slice manager_key(struct arena *a, const struct val *entry)
{
    return slice_str(str_printf(a, "%s %s %s", val_str(entry, "operation"),
                                val_str(entry, "subresource"), val_str(entry, "manager")));
}

/* Returns the object's old field managers, merged with any that have written to it since it was
 * recreated. Undelete's own entry is dropped. As the creator it would own all fields, and the next
 * server-side apply would conflict with it. */
static struct val *former_managers(struct arena *a, const struct undelete_step *step)
{
    struct val *managers = val_new_list(a);
    struct dict seen = {.arena = a};
    const struct val *const sources[] = {step->live, step->item->was.object};
    for (size_t i = 0; i < ARRAY_LEN(sources); i++) {
        VAL_EACH (entry, val_at(sources[i], MANAGERS)) {
            if (!val_str_is(entry, "manager", UNDELETE_MANAGER) &&
                dict_add(&seen, manager_key(a, entry))) {
                val_push(managers, val_clone(a, entry));
            }
        }
    }
    return managers;
}

/* Adds the *guard*, an owner reference of a kind that does not exist. A garbage collector leaves an
 * object alone if it cannot resolve the kind of an owner, and no CustomResourceDefinition can have
 * this group, which lacks a dot. With the guard in the first place, the other references can name
 * owners that have not been recreated yet. */
static void add_guard(struct arena *a, struct val *references)
{
    const char *guard =
        "{\"apiVersion\":\"pintle/v1\",\"kind\":\"Undelete\",\"name\":\"unfinished\","
        "\"uid\":\"" GUARD_UID "\"}";
    val_insert(references, NULL, kube_json_parse(a, slice_str(guard), NULL));
}

/* If the guard is there, removes it and the references to the object's former owners that were
 * written with it. set_owners then adds those again as they are now. */
static void drop_guarded(const struct undelete_step *step, struct val *references)
{
    VAL_EACH (reference, val_find(references, "uid", GUARD_UID) != NULL ? references : NULL) {
        bool is_ours = val_str_is(reference, "uid", GUARD_UID);
        VAL_EACH (old, val_at(step->item->was.object, OWNERS)) {
            is_ours |= val_str_is(reference, "kind", val_str(old, "kind")) &&
                       val_str_is(reference, "name", val_str(old, "name"));
        }
        if (is_ours) {
            val_detach(references, reference);
        }
    }
}

/* Sets the object's owner references, with the owners' new UIDs. Once no owner is still to be
 * recreated, it also removes UNDELETE_UNFINISHED from the annotation. */
static void set_owners(struct arena *a, const struct undelete_step *step, struct val *object)
{
    struct val *references = val_ensure(a, object, OWNERS, VAL_LIST);
    bool awaits_owner = false, needs_guard = false;
    drop_guarded(step, references);
    for (const struct step_owner *owner = step->owners; owner != NULL; owner = owner->next) {
        const struct undelete_step *of = owner->step;
        const char *uid = of != NULL ? meta_uid(of->live) : owner->uid;
        if (of != NULL && !undelete_is_back(of)) {
            awaits_owner |= of->verdict != STEP_LEFT && of->verdict != STEP_DELETED_AGAIN;
            uid = undelete_is_due(of) ? of->new_uid : NULL;
            needs_guard |= uid != NULL;
        }
        bool is_adopted =
            val_bool(owner->reference, "controller") && meta_controller(object) != NULL;
        if (uid != NULL && !is_adopted && val_find(references, "uid", uid) == NULL) {
            val_set_str(a, val_push(references, val_clone(a, owner->reference)), "uid", uid);
        }
    }
    if (needs_guard) {
        add_guard(a, references);
    }
    if (!awaits_owner) {
        meta_set_annotation(a, object, UNDELETE_ANNOTATION, meta_uid(step->item->was.object));
    }
}

void undelete_make_whole(struct arena *a, const struct undelete_step *step, struct val *body)
{
    const struct val *old = step->item->was.object;
    if (step->name.built_in == NULL || undelete_is_finished_job(step->item)) {
        val_carry_all(a, body, old,
                      STRINGS("status", "metadata.generation", "metadata.creationTimestamp"));
    }
    val_carry(a, body, old, MANAGERS);
    val_set_str(a, body, "metadata.uid", step->new_uid);
    set_owners(a, step, body);
}

struct val *undelete_last_patch(struct arena *a, const struct undelete_step *step)
{
    struct val *patch = val_new_map(a);
    val_carry_all(a, patch, step->live, STRINGS("metadata.resourceVersion", OWNERS));
    val_set(a, patch, MANAGERS, former_managers(a, step));
    set_owners(a, step, patch);
    return patch;
}
