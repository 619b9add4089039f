/* turn_meter.c - see turn_meter.h. */
#include "base/turn_meter.h"

#include <stdlib.h>
#include <time.h>

#include "base/mem.h"

/* The bounds double from here, so the fourth is 25 ms and the last 6.4 s. */
#define FIRST_BOUND_S 0.003125
#define N_BOUNDS 12u

void turn_meter_init(struct turn_meter *m, struct metrics *metrics, const char *loop)
{
    char *labels = xasprintf("loop=\"%s\"", loop);
    *m = (struct turn_meter){
        .turns = metrics_histogram(metrics, "pintle_loop_turn_cpu_seconds",
                                   "CPU time of those turns of the store's loops that used 2 ms "
                                   "or more.",
                                   labels, FIRST_BOUND_S, 2, N_BOUNDS)};
    free(labels);
}

/* The CPU time since the last reading, or 0 if no reading is due. */
static uint64_t take_used_ns(struct turn_meter *m, uint64_t now_ms)
{
    if (now_ms == m->read_at_ms || m->turns == NULL) {
        return 0;
    }
    struct timespec used;
    if (clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used) != 0) {
        return 0;
    }
    uint64_t before_ns = m->cpu_ns;
    m->cpu_ns = (uint64_t)used.tv_sec * 1000000000u + (uint64_t)used.tv_nsec;
    m->read_at_ms = now_ms;
    return m->cpu_ns - before_ns;
}

void turn_meter_begin(struct turn_meter *m, uint64_t now_ms)
{
    (void)take_used_ns(m, now_ms);
}

void turn_meter_end(struct turn_meter *m, uint64_t now_ms)
{
    uint64_t used_ns = take_used_ns(m, now_ms);
    if (used_ns >= TURN_METER_NS_MIN) {
        histogram_observe_ns(m->turns, used_ns);
    }
}
