/* deletion_order.c - each pod gets a row of numbers, and the lowest row goes first. */
#include "controllers/manager/workload/deletion_order.h"

#include "api/kube/object/well_known.h"
#include "controllers/manager/cluster/node_pods.h"
#include "controllers/manager/workload/pods.h"
#include "controllers/manager/workload/stranded.h"

enum criterion {
    IS_NEEDED,
    HAS_NODE,
    PHASE,
    IS_READY,
    COST,
    CROWDING,
    READY_AGE,
    RESTARTS,
    SIDECAR_RESTARTS,
    AGE,
    N_CRITERIA
};

struct ranked {
    const struct val *pod;
    int64_t exact[N_CRITERIA];  /* the first difference picks the criterion */
    int64_t coarse[N_CRITERIA]; /* its value here decides, or else the UID does */
};

static int64_t age_us(const struct sync *s, int64_t time_us)
{
    return time_us != TIMESTAMP_ZERO ? s->now_us - time_us : INT64_MIN;
}

/* The binary logarithm of an age in nanoseconds. */
static int64_t magnitude(int64_t age)
{
    if (age <= 0) {
        return age == INT64_MIN ? INT64_MIN : -1;
    }
    return 63 - __builtin_clzll((uint64_t)smaller_of(age, INT64_MAX / 1000) * 1000);
}

static struct ranked rank(const struct sync *s, const struct val *pod, const struct dict *crowding)
{
    struct ranked row = {.pod = pod};
    int64_t *exact = row.exact;
    const char *phase = val_str(pod, "status.phase");
    exact[IS_NEEDED] = !stranded_is_spare(s, pod);
    exact[HAS_NODE] = val_has(pod, "spec.nodeName");
    exact[PHASE] = str_eq(phase, "Running") ? 2 : str_eq(phase, "Unknown");
    exact[IS_READY] = node_pod_is_ready(s, pod);
    exact[READY_AGE] = age_us(s, pods_ready_since(pod));
    exact[AGE] = age_us(s, meta_created_us(pod));
    VAL_EACH (status, val_at(pod, "status.containerStatuses")) {
        exact[RESTARTS] = smaller_of(exact[RESTARTS], -val_int(status, "restartCount"));
    }
    struct dict inits = dict_of_elements(s->arena, val_at(pod, "spec.initContainers"), "name");
    VAL_EACH (status, val_at(pod, "status.initContainerStatuses")) {
        if (pod_is_sidecar(dict_get(&inits, val_slice(status, "name")))) {
            exact[SIDECAR_RESTARTS] =
                smaller_of(exact[SIDECAR_RESTARTS], -val_int(status, "restartCount"));
        }
    }
    memcpy(row.coarse, exact, sizeof(row.coarse));
    if (crowding != NULL) {
        const int64_t *count = dict_get(crowding, val_slice(pod, "spec.nodeName"));
        row.coarse[COST] = exact[COST] =
            number_or(meta_annotation(pod, ANNOTATION_DELETION_COST), 0);
        row.coarse[CROWDING] = exact[CROWDING] = count != NULL ? -*count : 0;
        row.coarse[READY_AGE] = magnitude(exact[READY_AGE]);
        row.coarse[AGE] = magnitude(exact[AGE]);
    }
    return row;
}

static bool goes_before(const struct ranked *x, const struct ranked *y)
{
    size_t i = 0;
    while (i + 1 < N_CRITERIA && x->exact[i] == y->exact[i]) {
        i++;
    }
    return x->coarse[i] != y->coarse[i] ? x->coarse[i] < y->coarse[i]
                                        : strcmp(meta_uid(x->pod), meta_uid(y->pod)) < 0;
}

/* Upstream's order is not transitive, which qsort does not allow. A merge sort tolerates that. */
static void sort_pods(const struct sync *s, struct objects pods, const struct dict *crowding)
{
    struct ranked *rows = xarena_calloc(s->arena, pods.n + 1, sizeof(*rows));
    struct ranked *merged = xarena_calloc(s->arena, pods.n + 1, sizeof(*rows));
    for (size_t i = 0; i < pods.n; i++) {
        rows[i] = rank(s, pods.items[i], crowding);
    }
    for (size_t width = 1; width < pods.n; width *= 2) {
        for (size_t start = 0; start + width < pods.n; start += 2 * width) {
            size_t middle = start + width;
            size_t end = middle + width < pods.n ? middle + width : pods.n;
            for (size_t left = start, right = middle, i = start; i < end; i++) {
                bool from_right =
                    left == middle || (right < end && goes_before(&rows[right], &rows[left]));
                merged[i] = rows[from_right ? right++ : left++];
            }
            memcpy(rows + start, merged + start, (end - start) * sizeof(*rows));
        }
    }
    for (size_t i = 0; i < pods.n; i++) {
        pods.items[i] = rows[i].pod;
    }
}

void deletion_order_by_progress(const struct sync *s, struct objects pods)
{
    sort_pods(s, pods, NULL);
}

void deletion_order_count(struct dict *crowding, struct objects pods)
{
    OBJECTS_EACH (pod, pods) {
        struct slice node = val_slice(pod, "spec.nodeName");
        int64_t *count = dict_ensure(crowding, node, sizeof(*count));
        *count += pods_is_active(pod);
    }
}

void deletion_order_of_replicas(const struct sync *s, struct objects pods,
                                const struct dict *crowding)
{
    sort_pods(s, pods, crowding);
}
