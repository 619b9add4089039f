/* memory_qos.c - the formulas of KEP-2570. */
#include "node/kubelet/pod/memory_qos.h"

#include "api/kube/object/pod.h"
#include "api/kube/object/quantity.h"

#define BYTES_MAX 9e18 /* below INT64_MAX; a larger bound is none */

struct memory_policy memory_policy_of(const struct val *config, int64_t page_bytes)
{
    const struct val *factor = val_get(config, "memoryThrottlingFactor");
    return (struct memory_policy){
        .reserves = val_str_is(config, "memoryReservationPolicy", "TieredReservation"),
        .factor = val_is(factor, VAL_DOUBLE) ? factor->real : (double)val_int(factor, ""),
        .page_bytes = page_bytes,
    };
}

static int64_t memory_in(const struct val *amounts)
{
    return quantity_value(quantities_get(amounts, "memory"));
}

/* A limit of 0 means that nothing is throttled. */
static struct memory_bounds bounds_of(const struct memory_policy *policy, const struct val *pod,
                                      int64_t request, int64_t limit)
{
    struct memory_bounds bounds = {0};
    if (policy->reserves) {
        bool is_guaranteed = str_eq(pod_qos_class(pod), "Guaranteed");
        bounds.min_bytes = is_guaranteed ? request : 0;
        bounds.low_bytes = is_guaranteed ? 0 : request;
    }
    double high = (double)request + ((double)limit - (double)request) * policy->factor;
    if (policy->factor > 0 && limit > request && high < BYTES_MAX) {
        int64_t whole_pages = (int64_t)high / policy->page_bytes * policy->page_bytes;
        bounds.high_bytes = whole_pages > request ? whole_pages : 0;
    }
    return bounds;
}

struct memory_bounds memory_bounds_of_container(const struct memory_policy *policy,
                                                const struct val *pod, const struct val *container,
                                                int64_t allocatable_bytes)
{
    int64_t limit = memory_in(val_at(container, "resources.limits"));
    if (limit == 0 && memory_in(val_at(pod, "spec.resources.limits")) == 0) {
        limit = allocatable_bytes; /* under a limit of the pod, its group is throttled as a whole */
    }
    return bounds_of(policy, pod, memory_in(val_at(container, "resources.requests")), limit);
}

struct memory_bounds memory_bounds_of_pod(struct arena *a, const struct memory_policy *policy,
                                          const struct val *pod, int64_t limit_bytes)
{
    bool sized_as_pod =
        val_count(pod, "spec.resources.requests") + val_count(pod, "spec.resources.limits") > 0;
    bool requests =
        !str_eq(pod_qos_class(pod), "BestEffort"); /* the overhead does not count then */
    return bounds_of(policy, pod, requests ? memory_in(pod_requests(a, pod, 0)) : 0,
                     sized_as_pod ? limit_bytes : 0);
}
