/* cpu_set.h - sets of CPUs, and the choice of CPUs for one container.
 *
 * What        Plain values. The text of a set is the kernel's list: "0-3,8".
 * Callers     node/kubelet.
 * Thread      any.
 */
#ifndef NODE_KUBELET_POD_CPU_SET_H
#define NODE_KUBELET_POD_CPU_SET_H

#include "base/text.h"

#define CPUS_MAX 8192u /* as in the kernel; a larger number is malformed */

struct cpu_set {
    uint64_t words[CPUS_MAX / 64];
};

/* One CPU of the machine. Both numbers are below CPUS_MAX. */
struct cpu_place {
    unsigned id;
    unsigned core;   /* equal for the threads of one core */
    unsigned domain; /* equal for the CPUs of one NUMA node, or else of one socket */
};

struct cpu_topology {
    struct cpu_place *cpus; /* sorted by ID */
    size_t n;
};

static inline bool cpu_set_has(const struct cpu_set *set, unsigned cpu)
{
    return (set->words[cpu / 64] >> cpu % 64 & 1) != 0;
}

static inline void cpu_set_put(struct cpu_set *set, unsigned cpu)
{
    set->words[cpu / 64] |= UINT64_C(1) << cpu % 64;
}

MUST_CHECK bool cpu_set_parse(struct arena *a, const char *text, struct cpu_set *out);
/* Like cpu_set_parse, but a malformed text gives the empty set. */
struct cpu_set cpu_set_of(struct arena *a, const char *text);
const char *cpu_set_text(struct arena *a, struct cpu_set set);
int64_t cpu_set_count(struct cpu_set set);
struct cpu_set cpu_set_union(struct cpu_set x, struct cpu_set y);
struct cpu_set cpu_set_minus(struct cpu_set x, struct cpu_set y);

/* Up to `n` of the free CPUs: in few domains, as whole cores, and then from cores that are split
 * already. With `whole_cores` no core is split, and none that is split is used. */
struct cpu_set cpu_set_choose(struct arena *a, struct cpu_topology topology, struct cpu_set free,
                              int64_t n, bool whole_cores);

#endif
