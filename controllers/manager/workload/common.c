/* common.c - counts, deadlines and lists. */
#include "controllers/manager/workload/common.h"

int64_t seconds_after(int64_t time_us, int64_t seconds)
{
    int64_t result = 0;
    bool overflows = __builtin_mul_overflow(seconds, TIMESTAMP_SECOND, &result) ||
                     __builtin_add_overflow(time_us, result, &result);
    return overflows ? TIME_NEVER : result;
}

int64_t number_or(const char *text, int64_t fallback)
{
    int64_t number = 0;
    return text != NULL && str_to_int(text, &number) ? number : fallback;
}

const char *number_text(struct arena *a, int64_t number)
{
    return str_printf(a, "%" PRId64, number);
}

int64_t amount_of(struct arena *a, const struct val *amount, int64_t total, enum rounding rounding)
{
    const char *text = val_str(amount, "");
    if (!str_ends(text, "%")) {
        return val_int(amount, "");
    }
    int64_t percent = number_or(str_of_slice(a, slice_of(text, strlen(text) - 1)), 0);
    int64_t hundredths = smaller_of(percent, INT32_MAX) * total;
    return smaller_of((hundredths + (rounding == ROUND_UP ? 99 : 0)) / 100, INT32_MAX);
}

struct val *workload_new_child(struct arena *a, const struct val *owner)
{
    struct val *child = val_new_map(a);
    val_carry(a, child, owner, "metadata.namespace");
    val_append(a, child, "metadata.ownerReferences", meta_controller_reference(a, owner));
    return child;
}

void workload_report(struct sync *s, const struct kube_resource *resource,
                     const struct val *current, struct val *changed)
{
    val_set_int(s->arena, changed, "status.observedGeneration",
                val_int(current, "metadata.generation"));
    action_set_apart(act_update(s, resource, "status", current, changed));
}

const struct action *workload_last_failure(const struct sync *s, const char *method,
                                           const struct kube_resource *resource)
{
    for (const struct action *action = s->previous; action != NULL; action = action->next) {
        if (action_failed(action) && action->resource == resource &&
            str_eq(action->method, method) && !reply_names_terminating_namespace(action->reply)) {
            return action;
        }
    }
    return NULL;
}

const struct action *workload_last_read(const struct sync *s, const struct kube_resource *resource,
                                        const char *name)
{
    for (const struct action *action = s->previous; action != NULL; action = action->next) {
        if (action->resource == resource && str_eq(action->method, "GET") &&
            str_eq(action->name, name) && (action_succeeded(action) || action->code == 404)) {
            return action;
        }
    }
    return NULL;
}
