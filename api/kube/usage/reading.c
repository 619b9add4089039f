/* reading.c - samples from a Summary, and CPU rates from two samples.
 *
 * Pintle's kubelet measures when it is asked, so its own rate may cover a long time. Its samples
 * have exact times, and two of them give the rate. Upstream's kubelet rounds times to seconds, but
 * measures all the time, so its own rate is the better one.
 */
#include "api/kube/usage/reading.h"

#include <stdlib.h>

#include "api/kube/object/json.h"
#include "api/kube/object/names.h"
#include "api/kube/object/timestamp.h"
#include "base/hash.h"
#include "base/mem.h"

#define KUBELET_WINDOW_US (15 * TIMESTAMP_SECOND) /* about what a kubelet's own rate covers */
#define SPAN_MIN_US (TIMESTAMP_SECOND / 10)

uint64_t reading_pod_key(struct slice uid)
{
    return hash64(uid.data, uid.len) | 1;
}

static bool has_exact_time(const struct val *entry)
{
    return strchr(val_str(entry, "cpu.time"), '.') != NULL;
}

/* `earlier` may be NULL. Returns false when a figure is missing. */
static bool read_sample(const struct val *entry, const struct usage_sample *earlier,
                        struct usage_sample *s)
{
    s->start_us = timestamp_at(entry, "startTime");
    s->time_us = timestamp_at(entry, "cpu.time");
    s->cpu_ns = val_int_or(entry, "cpu.usageCoreNanoSeconds", -1);
    s->nano_cores = val_int_or(entry, "cpu.usageNanoCores", -1);
    s->memory_bytes = val_int_or(entry, "memory.workingSetBytes", -1);
    int64_t age_us = s->time_us - s->start_us;
    s->window_us = age_us > 0 && age_us < KUBELET_WINDOW_US ? age_us : KUBELET_WINDOW_US;
    if (earlier != NULL && has_exact_time(entry) && earlier->start_us == s->start_us &&
        earlier->cpu_ns >= 0 && earlier->cpu_ns <= s->cpu_ns &&
        s->time_us - earlier->time_us >= SPAN_MIN_US) {
        s->window_us = s->time_us - earlier->time_us;
        double rate = (double)(s->cpu_ns - earlier->cpu_ns) * 1e6 / (double)s->window_us;
        s->nano_cores = rate < 0x1p62 ? (int64_t)rate : -1;
    }
    return s->time_us > 0 && s->nano_cores >= 0 && s->memory_bytes >= 0;
}

static const struct usage_sample *find_earlier(const struct usage_reading *previous,
                                               const struct usage_sample *s)
{
    for (size_t i = 0; previous != NULL && i < previous->n_containers; i++) {
        const struct usage_sample *other = &previous->containers[i];
        if (other->pod == s->pod && str_eq(other->container, s->container)) {
            return other;
        }
    }
    return NULL;
}

/* A pod that lacks a container's figures would look idler than it is, so it is left out. */
static void add_pod(struct usage_reading *reading, const struct val *pod,
                    const struct usage_reading *previous)
{
    size_t n = reading->n_containers;
    VAL_EACH (entry, val_at(pod, "containers")) {
        const char *name = val_str(entry, "name");
        if (n == READING_CONTAINERS_MAX || strlen(name) >= READING_NAME_BYTES ||
            !name_is_valid(NAME_DNS_LABEL, name)) {
            return;
        }
        struct usage_sample *s = &reading->containers[n++];
        *s = (struct usage_sample){.pod = reading_pod_key(val_slice(pod, "podRef.uid"))};
        memcpy(s->container, name, strlen(name));
        if (!read_sample(entry, find_earlier(previous, s), s)) {
            return;
        }
    }
    reading->n_containers = n;
}

static size_t size_for(size_t n_containers)
{
    return sizeof(struct usage_reading) + n_containers * sizeof(struct usage_sample);
}

struct usage_reading *reading_parse(struct slice json, const struct usage_reading *previous)
{
    struct arena *a = xarena_create(0);
    const struct val *summary = kube_json_parse(a, json, NULL);
    const struct val *node = val_at(summary, "node");
    struct usage_reading *all = xarena_alloc(a, size_for(READING_CONTAINERS_MAX));
    *all = (struct usage_reading){.provisional = previous == NULL && has_exact_time(node)};
    struct usage_reading *reading = NULL;
    if (read_sample(node, previous != NULL ? &previous->node : NULL, &all->node)) {
        size_t n_pods = 0;
        VAL_EACH (pod, val_at(summary, "pods")) {
            if (n_pods++ < READING_CONTAINERS_MAX) {
                add_pod(all, pod, previous);
            }
        }
        reading = memcpy(xalloc(size_for(all->n_containers)), all, size_for(all->n_containers));
    }
    arena_destroy(&a);
    return reading;
}
