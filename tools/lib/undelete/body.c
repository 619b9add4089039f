/* body.c - the two writes that bring an object back. See plan.h. */
#include <inttypes.h>

#include "api/kube/object/built_ins.h"
#include "api/kube/object/well_known.h"
#include "api/kube/object/words.h"
#include "tools/lib/undelete/plan.h"

#define MANAGERS "metadata.managedFields"
#define OWNERS "metadata.ownerReferences"

/* A claim that names its volume is never given a new one. */
static void renew_claim(struct arena *a, struct val *claim)
{
    meta_set_annotation(a, claim, ANNOTATION_BIND_COMPLETED, NULL);
    meta_set_annotation(a, claim, ANNOTATION_BOUND_BY_CONTROLLER, NULL);
}

/* A generated selector holds the old UID. */
static void renew_job(struct val *job)
{
    val_unset(job, "spec.selector");
    STRINGS_EACH (path, STRINGS("metadata.labels", "spec.template.metadata.labels")) {
        val_remove_all(val_at(job, *path),
                       STRINGS("controller-uid", "batch.kubernetes.io/controller-uid"));
    }
}

/* The scheduler's binding has no field manager, so a node with one was the user's choice. */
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

/* The address of a deleted pod may be another pod's by now. */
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

/* Whoever creates an object manages all its fields, and would conflict with the next apply. */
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

struct val *undelete_last_patch(struct arena *a, const struct undelete_step *step)
{
    struct val *patch = val_new_map(a);
    val_carry_all(a, patch, step->live, STRINGS("metadata.resourceVersion", OWNERS));
    val_set(a, patch, MANAGERS, former_managers(a, step));
    bool awaits_owner = false;
    for (const struct step_owner *owner = step->owners; owner != NULL; owner = owner->next) {
        const struct undelete_step *of = owner->step;
        if (of != NULL && !undelete_is_back(of)) {
            awaits_owner |= of->verdict == STEP_BLOCKED || of->verdict == STEP_WITHHELD;
            continue;
        }
        const char *uid = of != NULL ? meta_uid(of->live) : owner->uid;
        bool is_adopted =
            val_bool(owner->reference, "controller") && meta_controller(patch) != NULL;
        if (!is_adopted && val_find(val_at(patch, OWNERS), "uid", uid) == NULL) {
            val_set_str(a, val_append(a, patch, OWNERS, val_clone(a, owner->reference)), "uid",
                        uid);
        }
    }
    if (!awaits_owner) {
        meta_set_annotation(a, patch, UNDELETE_ANNOTATION, meta_uid(step->item->was.object));
    }
    return patch;
}
