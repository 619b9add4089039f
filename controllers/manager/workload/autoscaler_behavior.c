/* autoscaler_behavior.c - stabilization windows, scaling policies and bounds. */
#include <sys/param.h>

#include "base/mem.h"
#include "controllers/manager/workload/autoscaler.h"

#define WINDOW_MAX_US (3600 * TIMESTAMP_SECOND) /* the longest that validation admits */
#define PLAIN_GROWTH_FACTOR 2                   /* of one step without spec.behavior */
#define PLAIN_GROWTH_FLOOR 4                    /* such a step may always reach this size */

enum direction { DOWN = -1, UP = 1 };

void autoscaler_remember(const struct sync *s, struct size_history *history, int64_t replicas)
{
    int64_t since_us = s->now_us - MAX(WINDOW_MAX_US, s->settings->autoscaler.down_window_us);
    size_t kept = 0;
    for (size_t i = 0; i < history->n; i++) {
        if (history->samples[i].time_us >= since_us) {
            history->samples[kept++] = history->samples[i];
        }
    }
    history->n = kept + 1;
    history->samples = xrealloc(history->samples, history->n * sizeof(*history->samples));
    history->samples[kept] = (struct size_sample){s->now_us, replicas};
}

static const struct val *rules_of(const struct scaling *pass, enum direction direction)
{
    return val_at(pass->autoscaler,
                  direction == UP ? "spec.behavior.scaleUp" : "spec.behavior.scaleDown");
}

/* The proposal within the direction's window that goes least far in that direction. */
static int64_t most_cautious(const struct scaling *pass, enum direction direction, int64_t proposed)
{
    const struct val *seconds = val_at(rules_of(pass, direction), "stabilizationWindowSeconds");
    int64_t window_us = val_int(seconds, "") * TIMESTAMP_SECOND;
    if (seconds == NULL && direction == DOWN) {
        window_us = pass->sync->settings->autoscaler.down_window_us;
    }
    const struct size_history *history = &pass->record->proposals;
    for (size_t i = 0; i < history->n; i++) {
        const struct size_sample *sample = &history->samples[i];
        if (sample->time_us > pass->sync->now_us - window_us &&
            direction * sample->replicas < direction * proposed) {
            proposed = sample->replicas;
        }
    }
    return proposed;
}

static int64_t stabilize(const struct scaling *pass, int64_t proposed)
{
    int64_t stable = most_cautious(pass, DOWN, proposed);
    if (val_has(pass->autoscaler, "spec.behavior")) {
        int64_t lowest = most_cautious(pass, UP, proposed);
        stable = MIN(stable, MAX(pass->current, lowest));
    }
    autoscaler_remember(pass->sync, &pass->record->proposals, proposed);
    if (stable > proposed) {
        autoscaler_set_condition(pass, "AbleToScale", true, "ScaleDownStabilized",
                                 "recent recommendations were higher than current one, applying "
                                 "the highest recent recommendation");
    } else if (stable < proposed) {
        autoscaler_set_condition(pass, "AbleToScale", true, "ScaleUpStabilized",
                                 "recent recommendations were lower than current one, applying the "
                                 "lowest recent recommendation");
    } else {
        autoscaler_set_condition(pass, "AbleToScale", true, "ReadyForNewScale",
                                 "recommended size matches current size");
    }
    return stable;
}

/* How many more replicas the policy lets this period add or remove. */
static int64_t policy_step(const struct scaling *pass, enum direction direction,
                           const struct val *policy)
{
    int64_t since_us = pass->sync->now_us - val_int(policy, "periodSeconds") * TIMESTAMP_SECOND;
    const struct size_history *history = &pass->record->changes;
    int64_t added = 0;
    for (size_t i = 0; i < history->n; i++) {
        added += history->samples[i].time_us > since_us ? history->samples[i].replicas : 0;
    }
    int64_t step = val_int(policy, "value");
    if (val_str_is(policy, "type", "Percent")) {
        step = autoscaler_round_up((double)(pass->current - added) * (double)step / 100);
    }
    return MAX(0, step - direction * added);
}

static int64_t furthest_size(const struct scaling *pass, enum direction direction)
{
    const struct val *rules = rules_of(pass, direction);
    if (rules == NULL) {
        return direction == UP ? MAX(PLAIN_GROWTH_FACTOR * pass->current, PLAIN_GROWTH_FLOOR) : 0;
    }
    const bool least = val_str_is(rules, "selectPolicy", "Min");
    int64_t chosen = least ? INT32_MAX : 0;
    VAL_EACH (policy, val_at(rules, "policies")) {
        int64_t step = policy_step(pass, direction, policy);
        chosen = least ? MIN(chosen, step) : MAX(chosen, step);
    }
    return pass->current + (val_str_is(rules, "selectPolicy", "Disabled") ? 0 : direction * chosen);
}

static int64_t limited(const struct scaling *pass, int64_t size, const char *reason,
                       const char *cause)
{
    autoscaler_set_condition(pass, "ScalingLimited", true, reason,
                             "the desired replica count is %s", cause);
    return size;
}

int64_t autoscaler_limit(const struct scaling *pass, int64_t proposed)
{
    const int64_t size = stabilize(pass, proposed);
    const int64_t min = val_int_or(pass->autoscaler, "spec.minReplicas", 1);
    const int64_t max = val_int(pass->autoscaler, "spec.maxReplicas");
    const int64_t highest = furthest_size(pass, UP);
    const int64_t lowest = furthest_size(pass, DOWN);
    if (size > highest && highest < max) {
        return limited(pass, highest, "ScaleUpLimit",
                       "increasing faster than the maximum scale rate");
    }
    if (size > max) {
        return limited(pass, max, "TooManyReplicas", "more than the maximum replica count");
    }
    if (size < lowest && lowest > min) {
        return limited(pass, lowest, "ScaleDownLimit",
                       "decreasing faster than the maximum scale rate");
    }
    if (size < min) {
        return limited(pass, min, "TooFewReplicas", "less than the minimum replica count");
    }
    autoscaler_set_condition(pass, "ScalingLimited", false, "DesiredWithinRange",
                             "the desired count is within the acceptable range");
    return size;
}
