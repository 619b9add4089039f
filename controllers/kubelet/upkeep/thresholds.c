/* thresholds.c - a threshold is met, then overdue after its grace period, then relieved. */
#include "controllers/kubelet/upkeep/thresholds.h"

#include <stdlib.h>

#include "api/kube/object/quantity.h"
#include "api/kube/object/timestamp.h"
#include "base/log.h"

#define POD_MEMORY_SIGNAL "allocatableMemory.available" /* replaces memory.available for all pods */

const struct signal_facts eviction_signals[N_SIGNALS] = {
    [SIGNAL_MEMORY] = {"memory.available", "memory", PRESSURE_MEMORY},
    [SIGNAL_POD_MEMORY] = {"memory.available", "memory", PRESSURE_MEMORY},
    [SIGNAL_NODE_BYTES] = {"nodefs.available", "ephemeral-storage", PRESSURE_DISK},
    [SIGNAL_NODE_INODES] = {"nodefs.inodesFree", "inodes", PRESSURE_DISK},
    [SIGNAL_IMAGE_BYTES] = {"imagefs.available", "ephemeral-storage", PRESSURE_DISK},
    [SIGNAL_IMAGE_INODES] = {"imagefs.inodesFree", "inodes", PRESSURE_DISK},
    [SIGNAL_PIDS] = {"pid.available", "pids", PRESSURE_PID},
};

static bool parse_amount(const char *text, struct threshold_amount *out)
{
    *out = (struct threshold_amount){0};
    if (str_ends(text, "%")) {
        char *end = NULL;
        out->share = strtof(text, &end) / 100;
        return end != text && str_eq(end, "%") && out->share >= 0 && out->share <= 1;
    }
    struct quantity q;
    out->number = quantity_parse(slice_str(text), &q) == NULL ? quantity_value(q) : -1;
    return out->number >= 0 && out->number < INT64_MAX / 4;
}

static const char *check_amounts(struct arena *a, const struct val *config, const char *field)
{
    VAL_EACH (row, val_get(config, field)) {
        /* As upstream, the thresholds of containerfs always are those of its file system. */
        bool known = str_in(row->key, STRINGS("containerfs.available", "containerfs.inodesFree",
                                              POD_MEMORY_SIGNAL));
        for (size_t i = 0; i < N_SIGNALS; i++) {
            known = known || str_eq(row->key, eviction_signals[i].name);
        }
        struct threshold_amount amount;
        if (!known) {
            return str_printf(a, "%s: unknown signal %s", field, str_quote(a, row->key));
        }
        if (!parse_amount(val_str(row, ""), &amount)) {
            return str_printf(a, "%s: %s must be a quantity or a percentage", field, row->key);
        }
    }
    return NULL;
}

static const char *add_row(struct arena *a, const struct val *config, struct threshold row,
                           struct thresholds *t)
{
    const struct val *limits = val_get(config, row.hard ? "evictionHard" : "evictionSoft");
    const char *name = row.signal == SIGNAL_POD_MEMORY && val_get(limits, POD_MEMORY_SIGNAL) != NULL
                           ? POD_MEMORY_SIGNAL
                           : eviction_signals[row.signal].name;
    const char *limit = val_get_str(limits, name);
    const char *reclaim = val_get_str(val_get(config, "evictionMinimumReclaim"), name);
    const char *grace = val_get_str(val_get(config, "evictionSoftGracePeriod"), name);
    if (limit == NULL || str_in(limit, STRINGS("0%", "100%"))) {
        return NULL;
    }
    if (!row.hard && !duration_parse_ms(grace, &row.grace_ms)) {
        return str_printf(a, "evictionSoftGracePeriod needs a duration for %s", name);
    }
    if (row.signal == SIGNAL_POD_MEMORY && row.grace_ms > 0 && !str_eq(name, POD_MEMORY_SIGNAL)) {
        return NULL; /* only a threshold that acts at once also protects the group of all pods */
    }
    parse_amount(limit, &row.limit);
    parse_amount(reclaim != NULL ? reclaim : "0", &row.reclaim);
    t->rows[t->n++] = row;
    return NULL;
}

const char *thresholds_parse(struct arena *a, const struct val *config, struct thresholds *out)
{
    *out = (struct thresholds){0};
    duration_parse_ms(val_str(config, "evictionPressureTransitionPeriod"), &out->transition_ms);
    const char *fault = check_amounts(a, config, "evictionHard");
    fault = fault != NULL ? fault : check_amounts(a, config, "evictionSoft");
    fault = fault != NULL ? fault : check_amounts(a, config, "evictionMinimumReclaim");
    for (unsigned i = 0; fault == NULL && i < ARRAY_LEN(out->rows); i++) {
        fault = add_row(a, config, (struct threshold){.signal = i / 2, .hard = i % 2 == 0}, out);
    }
    return fault;
}

struct thresholds thresholds_of(const struct val *config)
{
    struct thresholds t;
    ASSERT(thresholds_parse(NULL, config, &t) == NULL); /* only a fault needs an arena */
    return t;
}

int64_t threshold_value(struct threshold_amount amount, int64_t capacity)
{
    return amount.number + (int64_t)((double)capacity * (double)amount.share);
}

int64_t thresholds_hard(const struct thresholds *t, enum eviction_signal signal, int64_t capacity)
{
    for (size_t i = 0; i < t->n; i++) {
        if (t->rows[i].signal == signal && t->rows[i].hard) {
            return threshold_value(t->rows[i].limit, capacity);
        }
    }
    return 0;
}

const struct threshold *thresholds_step(struct thresholds *t,
                                        const struct signal_level levels[N_SIGNALS],
                                        uint64_t now_ms, bool pressure[N_PRESSURES])
{
    const struct threshold *first = NULL;
    for (struct threshold *row = t->rows; row < t->rows + t->n; row++) {
        struct signal_level level = levels[row->signal];
        int64_t needed = threshold_value(row->limit, level.capacity) +
                         (row->overdue ? threshold_value(row->reclaim, level.capacity) : 0);
        row->met_since_ms = row->met ? row->met_since_ms : now_ms;
        row->met = level.capacity > 0 && level.available < needed;
        row->overdue = row->met && now_ms - row->met_since_ms >= row->grace_ms;
        if (row->met) {
            t->pressure_until_ms[eviction_signals[row->signal].pressure] =
                now_ms + t->transition_ms;
        }
        if (row->overdue && first == NULL) {
            first = row;
        }
    }
    for (size_t i = 0; i < N_PRESSURES; i++) {
        pressure[i] = now_ms < t->pressure_until_ms[i];
    }
    return first;
}

bool eviction_precedes(struct eviction_candidate x, struct eviction_candidate y)
{
    if ((x.excess > 0) != (y.excess > 0)) {
        return x.excess > 0;
    }
    return x.priority != y.priority ? x.priority < y.priority : x.excess > y.excess;
}
