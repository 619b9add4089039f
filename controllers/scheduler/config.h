/* config.h - the scheduler's plugins and profiles.
 *
 * What        A checked KubeSchedulerConfiguration.
 * Callers     controllers/scheduler.
 * Thread      immutable.
 */
#ifndef CONTROLLERS_SCHEDULER_CONFIG_H
#define CONTROLLERS_SCHEDULER_CONFIG_H

#include "controllers/scheduler/formulas.h"
#include "controllers/scheduler/scheduler.h"

/* Filters run in this order. */
enum plugin {
    PLUGIN_CORDON,
    PLUGIN_TAINTS,
    PLUGIN_NODE_AFFINITY,
    PLUGIN_PORTS,
    PLUGIN_FIT,
    PLUGIN_VOLUME_CONFLICTS,
    PLUGIN_VOLUME_LIMITS,
    PLUGIN_VOLUME_BINDING,
    PLUGIN_VOLUME_ZONE,
    PLUGIN_SPREAD,
    PLUGIN_POD_AFFINITY,
    PLUGIN_DEVICES,
    PLUGIN_FEATURES,
    PLUGIN_NODE_NAME, /* has nothing to do, because a pod that names a node is already bound */
    PLUGIN_BALANCE,
    PLUGIN_IMAGES,
    PLUGIN_PREEMPTION,
    PLUGIN_GATES,
    PLUGIN_SORT,
    PLUGIN_BINDER,
    N_PLUGINS
};

/* Sets of plugins are bit masks. */
#define PLUGIN(name) (1u << PLUGIN_##name)
#define PLUGINS_ALL ((1u << N_PLUGINS) - 1)
#define PLUGINS_OF_VOLUMES                                                                         \
    (PLUGIN(VOLUME_CONFLICTS) | PLUGIN(VOLUME_LIMITS) | PLUGIN(VOLUME_BINDING) |                   \
     PLUGIN(VOLUME_ZONE))

enum basic_resource { BASIC_CPU, BASIC_MEMORY, BASIC_STORAGE, N_BASIC };

/* The resources that one score looks at. */
struct scored_resources {
    size_t n;
    struct scored_resource {
        const char *name;
        enum basic_resource basic; /* N_BASIC for any other */
        int64_t weight;
    } items[SCORED_RESOURCES_MAX];
};

struct profile {
    const char *name;
    unsigned gates, filters, post_filters; /* sets of plugins */
    int64_t weights[N_PLUGINS];            /* 0: the plugin gives no score */
    int64_t nodes_percent;                 /* percentageOfNodesToScore; 0: by the cluster's size */

    struct fit_strategy strategy;
    struct scored_resources fit_resources, balance_resources;
    const struct val *ignored_resources, *ignored_groups;
    const struct val *added_affinity;
    const struct val *default_spread;
    bool spread_is_built_in;
    int64_t hard_affinity_weight;
    bool ignores_preferences_of_others;
    /* How many candidate nodes a preemption compares: a percentage of the nodes where it may help,
     * and a minimum. */
    int64_t candidates_percent, candidates_min;
    const struct val *volumes_shape; /* a list of {utilization, score} */
    int64_t volumes_timeout_us, devices_timeout_us;
};

struct scheduler_config {
    struct profile *profiles;
    size_t n_profiles;
    int64_t backoff_first_us, backoff_max_us;
    struct metrics *metrics;   /* NULL: nothing is measured */
    const struct clock *clock; /* only for the metrics */
};

/* In fit.c. Returns N_BASIC for any other name. */
enum basic_resource basic_resource_named(const char *name);

/* Shared by config.c and config_args.c. */
struct config_reader {
    struct arena *arena;
    const char *error; /* the first error, or NULL */
};

void scheduler_config_fail(struct config_reader *r, const char *fmt, ...) PRINTF_LIKE(2, 3);
/* Require the fields of `value` to occur in the YAML text `example`, with the same types. */
void scheduler_config_check(struct config_reader *r, const char *path, const struct val *value,
                            const char *example);
int64_t scheduler_config_number(struct config_reader *r, const struct val *map, const char *key,
                                int64_t fallback, int64_t min, int64_t max);
/* Fill the profile from the `args` of each plugin, which may be NULL. */
void scheduler_config_args(struct config_reader *r, const struct val *const args[N_PLUGINS],
                           struct profile *profile);

#endif
