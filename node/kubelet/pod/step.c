/* step.c - what all parts of a step use: timers, actions and owned values. */
#include "node/kubelet/pod/step.h"

#include "base/back_off.h"
#include "base/hash.h"
#include "base/mem.h"

uint64_t step_key(const char *id)
{
    return hash64(id, strlen(id));
}

void step_keep(struct val **owned, const struct val *v)
{
    struct val *copy = v != NULL ? val_freeze(v) : NULL;
    free(*owned);
    *owned = copy;
}

void step_keep_text(char **owned, const char *text)
{
    char *copy = text != NULL ? xstrdup(text) : NULL;
    free(*owned);
    *owned = copy;
}

void step_keep_verdict(struct kept_verdict *owned, struct pod_verdict verdict)
{
    step_keep_text(&owned->reason, verdict.reason);
    step_keep_text(&owned->message, verdict.reason != NULL ? verdict.message : NULL);
}

void step_keep_size(struct container_size *owned, struct container_size size)
{
    step_keep(&owned->own, size.own);
    step_keep(&owned->inherited, size.inherited);
}

bool step_start_failed_with(const struct container_memory *c, const char *reason)
{
    return c->failure.reason != NULL && str_eq(c->failure.reason, reason);
}

void step_retry_later(struct retry *retry, uint64_t now_ms, uint64_t first_ms, uint64_t max_ms)
{
    retry->pause_ms = back_off_next(retry->pause_ms, first_ms, max_ms);
    retry->at_ms = now_ms + retry->pause_ms;
}

bool step_is_due(struct step *s, uint64_t at_ms)
{
    if (at_ms > s->host->now_ms) {
        s->plan.wake_ms = MIN(s->plan.wake_ms, at_ms);
    }
    return at_ms <= s->host->now_ms;
}

uint64_t step_time_after(const struct step *s, int64_t wall_us, uint64_t delay_ms)
{
    uint64_t age_ms = (uint64_t)MAX(0, s->host->wall_us - wall_us) / 1000;
    return s->host->now_ms + delay_ms - MIN(delay_ms, age_ms);
}

struct pod_action *step_act(struct step *s, enum pod_action_kind kind, const struct slot *c,
                            const char *id)
{
    struct pod_action *action = xarena_alloc(s->a, sizeof(*action));
    *action = (struct pod_action){.kind = kind, .container = c != NULL ? c->name : "", .id = id};
    *s->tail = action;
    s->tail = &action->next;
    return action;
}

struct pod_action *step_try(struct step *s, enum pod_action_kind kind, const struct slot *c,
                            const char *id)
{
    if (s->memory->busy || !step_is_due(s, s->memory->retries[kind].at_ms)) {
        return NULL;
    }
    s->memory->busy = true;
    return step_act(s, kind, c, id);
}

void step_event(struct step *s, const struct slot *c, const char *type, const char *reason,
                const char *fmt, ...)
{
    struct pod_action *event = step_act(s, POD_EVENT, c, "");
    event->type = type;
    event->reason = reason;
    STR_FORMAT_ARGUMENTS(event->message, s->a, fmt);
}
