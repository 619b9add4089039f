/* gates.h - which of upstream's feature gates are on.
 *
 * What        gates.txt has a row for each gate of the release. Most keep their defaults whatever
 *             --feature-gates says. A *switch* is a gate that can be turned off. A *held* gate is
 *             off, unless it is asked for, in a cluster that was founded before the gate was on by
 *             default.
 * Callers     tools/pintle-kube fills a struct kube_gates; all components read it.
 * Thread      any; it does not change once a component runs.
 */
#ifndef API_KUBE_SCHEMA_GATES_H
#define API_KUBE_SCHEMA_GATES_H

#include "base/text.h"

enum kube_gate_state {
    KUBE_GATE_OFF, /* it is off by default upstream, and so it is off here */
    KUBE_GATE_IMPLEMENTED,
    KUBE_GATE_MEANINGLESS, /* it tunes a part of upstream that Pintle does not have */
    /* The gate is on upstream, but Pintle lacks all or part of the feature. */
    KUBE_GATE_ABSENT,
};

struct kube_gate {
    const char *name;
    enum kube_gate_state state;
    uint64_t bit; /* its bit in struct kube_gates if it can be turned off; else 0 */
    /* If not 0, the gate stays off by default in clusters that were founded before Kubernetes
     * 1.held_minor. */
    unsigned held_minor;
};

extern const struct kube_gate kube_gate_table[]; /* the last row has no name */

/* The state of the gates that can be turned off. A zeroed struct stands for the release's
 * defaults. */
struct kube_gates {
    uint64_t off;   /* the kube_gate.bit of each gate that is off */
    uint64_t named; /* the kube_gate.bit of each gate that --feature-gates has set */
};

/* `gates` may be NULL for the defaults. `name` must be a switch. */
bool kube_gate_on(const struct kube_gates *gates, const char *name);

/* Apply one entry of --feature-gates, "NAME=BOOL". Returns NULL if the programs then behave as it
 * asks, and otherwise why they do not. */
MUST_CHECK const char *kube_gates_set(struct kube_gates *gates, struct arena *a, const char *entry);
/* Turns off the gates that were not yet on by default in Kubernetes 1.`minor`, on which the cluster
 * was founded, and that have a `held_minor`. Gates that --feature-gates has set stay as they
 * are. */
void kube_gates_hold(struct kube_gates *gates, unsigned minor);
/* Returns the names of the switchable gates that are off, as a list that ends with NULL. */
const char *const *kube_gates_off(const struct kube_gates *gates, struct arena *a);

#endif
