/* delete.c - one attempt at a delete.
 *
 *   present ──► marked (deletionTimestamp) ──no finalizer, no grace left──► removed
 *      └───────────────────no finalizer, not a pod─────────────────────────────┘
 *
 * Namespaces and custom resource definitions are always marked first, for their content to go.
 */
#include "api/kube/object/meta.h"
#include "api/kube/object/pod.h"
#include "api/kube/object/timestamp.h"
#include "api/kube/object/words.h"
#include "api/kube/write/write_internal.h"

#define ORPHAN_FINALIZER "orphan"
#define FOREGROUND_FINALIZER "foregroundDeletion"
#define DELETION_TIME "metadata.deletionTimestamp"
#define DELETION_GRACE "metadata.deletionGracePeriodSeconds"
#define GRACE_S_MAX INT64_C(9000000000) /* a longer period gets this deletionTimestamp */

static bool has_content(const struct write *w)
{
    return w->resource == KUBE_RESOURCE(namespaces) ||
           w->resource == KUBE_RESOURCE(customresourcedefinitions);
}

static bool namespace_is_held(const struct write *w, const struct val *object)
{
    return w->resource == KUBE_RESOURCE(namespaces) && val_count(object, "spec.finalizers") > 0;
}

bool write_is_held(const struct write *w, const struct val *object)
{
    return val_count(object, "metadata.finalizers") > 0 || namespace_is_held(w, object);
}

struct kube_status *write_check_preconditions(struct write *w)
{
    static const struct {
        const char *field, *shown, *explanation;
    } preconditions[] = {
        {"uid", "UID", "deleted and then recreated"},
        {"resourceVersion", "ResourceVersion", "modified"},
    };
    const struct kube_resource *resource = w->resource;
    for (size_t i = 0; i < ARRAY_LEN(preconditions); i++) {
        const char *field = preconditions[i].field;
        const char *shown = preconditions[i].shown;
        const char *wanted = val_get_str(val_get(w->options, "preconditions"), field);
        const char *found = val_str(val_get(w->old, "metadata"), field);
        if (wanted == NULL || str_eq(wanted, found)) {
            continue;
        }
        if (has_content(w)) {
            return kube_conflict(
                w->arena, resource->group, resource->plural, w->name,
                "Precondition failed: %s in precondition: %s, %s in object meta: %s", shown, wanted,
                shown, found);
        }
        return kube_conflict(w->arena, resource->group, resource->kind, w->name,
                             "the %s in the precondition (%s) does not match the %s in record "
                             "(%s). The object might have been %s",
                             shown, wanted, shown, found, preconditions[i].explanation);
    }
    return NULL;
}

static void set_finalizer(struct write *w, const char *name, bool wanted)
{
    struct val *finalizers = val_ensure(w->arena, w->object, "metadata.finalizers", VAL_LIST);
    if (wanted && !val_contains(finalizers, name)) {
        words_add(w->arena, finalizers, name);
    }
    struct val *previous = NULL;
    VAL_EACH (finalizer, finalizers) {
        if (!wanted && val_str_is(finalizer, "", name)) {
            val_detach_after(finalizers, previous);
        } else {
            previous = finalizer;
        }
    }
    if (finalizers->len == 0) {
        val_unset(w->object, "metadata.finalizers");
    }
}

/* The propagation policy that the options ask for; "" when they leave it open. */
static const char *requested_policy(const struct write *w)
{
    if (val_has(w->options, "orphanDependents")) {
        return val_bool(w->options, "orphanDependents") ? "Orphan" : "Background";
    }
    return val_str(w->options, "propagationPolicy");
}

/* Set the finalizers that tell the garbage collector what to do with the dependents. */
static void propagate(struct write *w)
{
    const char *policy = requested_policy(w);
    if (policy[0] == '\0' && w->resource->delete_orphans &&
        !meta_has_finalizer(w->old, FOREGROUND_FINALIZER)) {
        policy = "Orphan";
    }
    if (policy[0] != '\0' && w->resource->stored != KUBE_RESOURCE(events)) {
        set_finalizer(w, ORPHAN_FINALIZER, str_eq(policy, "Orphan"));
        set_finalizer(w, FOREGROUND_FINALIZER, str_eq(policy, "Foreground"));
    }
}

static int64_t grace_us(int64_t grace_s)
{
    return (grace_s < GRACE_S_MAX ? grace_s : GRACE_S_MAX) * TIMESTAMP_SECOND;
}

/* The grace period that this delete gives. It cannot extend that of an earlier delete. */
static int64_t grace_period_s(const struct write *w)
{
    bool marked = val_has(w->old, DELETION_TIME);
    bool runs = val_has(w->old, "spec.nodeName") && !pod_has_ended(w->old);
    if (!w->resource->graceful || (!marked && !runs)) {
        return 0;
    }
    int64_t usual_s =
        val_int(w->old, marked ? DELETION_GRACE : "spec.terminationGracePeriodSeconds");
    int64_t grace_s = val_int_or(w->options, "gracePeriodSeconds", usual_s);
    usual_s = usual_s < 0 ? 1 : usual_s;
    grace_s = grace_s < 0 ? 1 : grace_s;
    return marked && grace_s > usual_s ? usual_s : grace_s;
}

static void mark(struct write *w, int64_t grace_s)
{
    int64_t now_us = kube_now_us(w->request->server);
    int64_t due_us = timestamp_at(w->old, DELETION_TIME);
    int64_t earlier_grace_s = val_int(w->old, DELETION_GRACE);
    int64_t generation = val_int(w->old, "metadata.generation");
    if (due_us == TIMESTAMP_ZERO) {
        due_us = now_us + grace_us(grace_s);
        if (generation > 0 && generation < INT64_MAX) {
            val_set_int(w->arena, w->object, "metadata.generation", generation + 1);
        }
    } else if (grace_s < earlier_grace_s) {
        due_us += grace_us(grace_s) - grace_us(earlier_grace_s);
        if (due_us < now_us) {
            /* The kubelet must still stop the pod, so only the client may choose 0. */
            due_us = now_us;
            grace_s = grace_s > 0 ? 1 : 0;
        }
    }
    timestamp_set(w->arena, w->object, DELETION_TIME, due_us, TIMESTAMP_SECONDS);
    val_set_int(w->arena, w->object, DELETION_GRACE, grace_s);
}

static struct kube_status *start_emptying(struct write *w)
{
    timestamp_set(w->arena, w->object, DELETION_TIME, kube_now_us(w->request->server),
                  TIMESTAMP_SECONDS);
    if (w->resource == KUBE_RESOURCE(namespaces)) {
        val_set_str(w->arena, w->object, "status.phase", "Terminating");
        propagate(w);
    } else {
        set_finalizer(w, "customresourcecleanup.apiextensions.k8s.io", true);
        write_set_condition(w, w->object, "Terminating", true, "InstanceDeletionPending",
                            "CustomResourceDefinition marked for deletion; CustomResource deletion "
                            "will begin soon");
    }
    return write_put(w);
}

/* Remove a pod that was just marked. Its kubelet sees the mark and may be faster. */
static struct kube_status *remove_marked(struct write *w)
{
    const char *uid = meta_uid(w->old);
    w->current = w->outcome.object;
    struct kube_status *status = write_remove(w);
    for (unsigned n_lost = 0; w->lost_race && write_back_off(w, n_lost); n_lost++) {
        w->lost_race = false;
        status = write_load(w);
        if (kube_status_is(status, "NotFound") || !val_str_is(w->old, "metadata.uid", uid)) {
            return NULL;
        }
        status = status != NULL ? status : write_remove(w);
    }
    return status;
}

static struct kube_status *admit(struct write *w)
{
    if (w->resource == KUBE_RESOURCE(priorityclasses) &&
        str_in(w->name, STRINGS("system-node-critical", "system-cluster-critical"))) {
        return kube_forbidden(w->arena, w->resource->group, w->resource->plural, w->name,
                              "this is a system priority class and cannot be deleted");
    }
    if (w->resource == KUBE_RESOURCE(jobs) && requested_policy(w)[0] == '\0') {
        kube_warn(w->request, "child pods are preserved by default when jobs are deleted; set "
                              "propagationPolicy=Background to remove them or set "
                              "propagationPolicy=Orphan to suppress this warning");
    }
    struct kube_admission admission = write_admission(w, ADMIT_DELETE);
    struct kube_status *status = kube_admit_mutate(&admission);
    return status != NULL ? status : kube_admit_validate(&admission);
}

struct kube_status *write_delete(struct write *w)
{
    struct kube_status *status = write_load(w);
    status = status != NULL ? status : write_check_preconditions(w);
    status = status != NULL || w->admitted ? status : admit(w);
    if (status != NULL) {
        return status;
    }
    w->outcome.code = val_bool_or(w->options, "orphanDependents", true) ? 200 : 202;
    w->outcome.object = w->current;
    w->object = val_clone(w->arena, w->old);
    if (has_content(w) && !val_has(w->old, DELETION_TIME)) {
        return start_emptying(w);
    }
    int64_t grace_s = grace_period_s(w);
    if (namespace_is_held(w, w->old) ||
        (grace_s > 0 && grace_s == val_int(w->old, DELETION_GRACE))) {
        return NULL;
    }
    propagate(w);
    bool stays = grace_s > 0 || write_is_held(w, w->object);
    if (stays || w->resource->graceful) {
        mark(w, grace_s);
        status = write_put(w);
    }
    if (stays || (status != NULL && status->failure != KUBE_STORE_FULL)) {
        return status;
    }
    w->outcome.code = 200;
    w->outcome.answer = w->resource->delete_answers_object ? ANSWER_OBJECT : ANSWER_DELETED;
    return w->resource->graceful ? remove_marked(w) : write_remove(w);
}
