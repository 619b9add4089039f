/* trim.c - returns what a burst of work has left unused, once the kubelet is quiet again. */
#include <malloc.h>

#include "node/kubelet/run/record.h"

#define QUIET_MS 1000u

static void trim(struct loop *loop, struct loop_timer *timer)
{
    (void)loop;
    task_pool_trim(CONTAINER_OF(timer, struct node_pods, trim_timer)->k->tasks);
    malloc_trim(0);
}

void pods_trim_when_quiet(struct node_pods *pods)
{
    pods->trim_timer.fire = trim;
    loop_timer_set(pods->k->loop, &pods->trim_timer, loop_now_ms(pods->k->loop) + QUIET_MS);
}
