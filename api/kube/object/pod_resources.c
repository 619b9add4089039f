/* pod_resources.c - the resources that a pod needs, and its QoS class.
 *
 * Init containers run one after another, beside the sidecars that were started before them.
 * Then all sidecars and containers run together. The pod needs the peak of these phases.
 * During a resize there are three sets of amounts. Each is added up by itself, so moving a share
 * from one container to another needs no more room. */
#include "api/kube/object/meta.h"
#include "api/kube/object/names.h"
#include "api/kube/object/pod.h"
#include "api/kube/object/quantity.h"
#include "base/dict.h"

struct usage {
    struct quantity running;
    struct quantity peak;
};

enum stage { STAGE_DESIRED, STAGE_ALLOCATED, STAGE_IN_FORCE, N_STAGES };

struct tally {
    struct arena *arena;
    bool limits; /* else requests */
    bool with_status;
    bool infeasible;   /* the node has refused a resize, so the spec will not come into force */
    bool is_resizing;  /* the stages differ for some container */
    struct dict usage; /* by resource name */
};

static struct usage *usage_of(struct tally *t, const struct val *amount)
{
    return dict_ensure(&t->usage, val_key(amount), sizeof(struct usage));
}

/* The amounts in force for a pod with resources of its own. Its status includes the overhead. */
static const struct val *amounts_of(const struct tally *t, const struct val *spec,
                                    const struct val *status)
{
    const char *path = t->limits ? "resources.limits" : "resources.requests";
    if (!t->with_status || !val_has(status, "resources")) {
        return val_at(spec, path);
    }
    struct val *amounts = val_new_map(t->arena);
    quantities_max(t->arena, amounts, val_at(status, path));
    quantities_max(t->arena, amounts, t->limits ? NULL : val_at(status, "allocatedResources"));
    VAL_EACH (extra, val_at(spec, "overhead")) {
        struct quantity rest =
            quantity_sub(quantities_get(amounts, extra->key), quantity_of(extra));
        if (quantity_sign(rest) >= 0) {
            quantities_put(t->arena, amounts, extra->key, rest);
        }
    }
    quantities_max(t->arena, amounts, t->infeasible ? NULL : val_at(spec, path));
    return amounts;
}

/* What the node has not reported for a stage is taken from the stage before it. */
static const struct val *amounts_at(const struct tally *t, enum stage stage,
                                    const struct val *container, const struct val *status)
{
    const char *path = t->limits ? "resources.limits" : "resources.requests";
    const struct val *amounts = stage == STAGE_IN_FORCE ? val_at(status, path) : NULL;
    if (amounts == NULL && stage != STAGE_DESIRED && !t->limits) {
        amounts = val_at(status, "allocatedResources");
    }
    return amounts != NULL || t->infeasible ? amounts : val_at(container, path);
}

static void start_containers(struct tally *t, const struct val *pod, enum stage stage, bool init)
{
    const struct val *reported =
        val_at(pod, init ? "status.initContainerStatuses" : "status.containerStatuses");
    struct dict statuses = dict_of_elements(t->arena, t->with_status ? reported : NULL, "name");
    VAL_EACH (container, val_at(pod, init ? "spec.initContainers" : "spec.containers")) {
        bool stays = !init || pod_is_sidecar(container);
        const struct val *status = dict_get(&statuses, val_slice(container, "name"));
        const struct val *amounts = amounts_at(t, stage, container, status);
        for (enum stage later = stage + 1; later < N_STAGES && status != NULL; later++) {
            t->is_resizing |= !val_equal(amounts, amounts_at(t, later, container, status));
        }
        VAL_EACH (amount, amounts) {
            struct usage *usage = usage_of(t, amount);
            struct quantity now = quantity_add(usage->running, quantity_of(amount));
            usage->running = stays ? now : usage->running;
            usage->peak = quantity_cmp(now, usage->peak) >= 0 ? now : usage->peak;
        }
    }
}

static void apply_pod_level(struct tally *t, const struct val *pod)
{
    const struct val *spec = val_at(pod, "spec");
    struct dict in_force = dict_of_members(t->arena, amounts_of(t, spec, val_at(pod, "status")));
    VAL_EACH (amount, amounts_of(t, spec, NULL)) {
        if (resource_is_pod_level(amount->key)) {
            usage_of(t, amount)->peak = quantity_of(dict_get(&in_force, val_key(amount)));
        }
    }
}

static void add_overhead(struct tally *t, const struct val *pod)
{
    VAL_EACH (amount, val_at(pod, "spec.overhead")) {
        /* A resource without a limit stays unlimited. */
        struct usage *usage =
            t->limits ? dict_get(&t->usage, val_key(amount)) : usage_of(t, amount);
        if (usage != NULL && (!t->limits || quantity_sign(usage->peak) != 0)) {
            usage->peak = quantity_add(usage->peak, quantity_of(amount));
        }
    }
}

static struct val *total(struct arena *a, const struct val *pod, unsigned options, bool limits)
{
    const struct val *resize = meta_condition(pod, "PodResizePending");
    struct tally t = {.arena = a,
                      .limits = limits,
                      .with_status = (options & POD_WITH_STATUS) != 0,
                      .infeasible = (options & POD_WITH_STATUS) != 0 &&
                                    val_str_is(resize, "reason", "Infeasible"),
                      .usage = {.arena = a}};
    for (enum stage stage = STAGE_DESIRED; stage < (t.is_resizing ? N_STAGES : 1); stage++) {
        DICT_EACH_VALUE (struct usage, usage, &t.usage) {
            usage->running = (struct quantity){0};
        }
        start_containers(&t, pod, stage, true);
        start_containers(&t, pod, stage, false);
    }
    if ((options & POD_CONTAINERS_ONLY) == 0 && val_has(pod, "spec.resources")) {
        apply_pod_level(&t, pod);
    }
    if ((options & (POD_CONTAINERS_ONLY | POD_WITHOUT_OVERHEAD)) == 0) {
        add_overhead(&t, pod);
    }
    struct val *list = val_new_map(a);
    DICT_EACH (entry, &t.usage) {
        const struct usage *usage = entry->value;
        val_push(list, val_name(a, val_new_str(a, quantity_text(a, usage->peak)), entry->key));
    }
    return list;
}

struct val *pod_requests(struct arena *a, const struct val *pod, unsigned options)
{
    return total(a, pod, options, false);
}

struct val *pod_limits(struct arena *a, const struct val *pod, unsigned options)
{
    return total(a, pod, options, true);
}

enum { SEEN_AMOUNT = 1, SEEN_UNGUARANTEED = 2 };

static unsigned classify(const struct val *resources)
{
    unsigned seen = 0;
    for (const char *const *name = STRINGS("cpu", "memory"); *name != NULL; name++) {
        struct quantity request = quantities_get(val_get(resources, "requests"), *name);
        struct quantity limit = quantities_get(val_get(resources, "limits"), *name);
        if (quantity_sign(request) > 0 || quantity_sign(limit) > 0) {
            seen |= SEEN_AMOUNT;
        }
        if (quantity_sign(limit) <= 0 || quantity_cmp(request, limit) != 0) {
            seen |= SEEN_UNGUARANTEED;
        }
    }
    return seen;
}

const char *pod_qos_class(const struct val *pod)
{
    unsigned seen = 0;
    const struct val *own = val_at(pod, "spec.resources");
    /* Releases differ in what an empty spec.resources means, and a pod's class never changes. */
    if (own != NULL && val_count(own, "requests") + val_count(own, "limits") == 0 &&
        val_has(pod, "status.qosClass")) {
        return val_str(pod, "status.qosClass");
    }
    if (own != NULL) {
        seen = classify(own);
    } else {
        VAL_EACH (container, val_at(pod, "spec.initContainers")) {
            seen |= classify(val_get(container, "resources"));
        }
        VAL_EACH (container, val_at(pod, "spec.containers")) {
            seen |= classify(val_get(container, "resources"));
        }
    }
    if ((seen & SEEN_AMOUNT) == 0) {
        return "BestEffort";
    }
    return seen == SEEN_AMOUNT ? "Guaranteed" : "Burstable";
}

bool resource_is_huge_pages(const char *name)
{
    return str_starts(name, "hugepages-");
}

bool resource_is_native(const char *name)
{
    return strchr(name, '/') == NULL || strstr(name, "kubernetes.io/") != NULL;
}

bool resource_is_extended(const char *name)
{
    /* A quota has to be able to name the resource with this prefix. */
    static const char prefix[] = "requests.";
    return !resource_is_native(name) && !str_starts(name, prefix) &&
           name_is_valid(NAME_QUALIFIED, name) &&
           strlen(prefix) + strcspn(name, "/") <= NAME_SUBDOMAIN_BYTES_MAX;
}

bool resource_is_pod_level(const char *name)
{
    return str_eq(name, "cpu") || str_eq(name, "memory") || resource_is_huge_pages(name);
}
