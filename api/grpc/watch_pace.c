/* watch_pace.c - see watch_pace.h.
 *
 * The credit is one number in the connection's origin: the time up to which its responses have
 * been paid for. It may be a burst ahead of the clock before anything waits. */
#include "api/grpc/watch_pace.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/assert.h"
#include "base/mem.h"

#define BURST_US ((uint64_t)WATCH_PACE_BURST * WATCH_PACE_RESPONSE_US)

struct held_response {
    struct held_response *next;
    struct paced_watch *watch;
    struct bytes head, events;
};

static uint64_t now_ms_of(const struct watch_pace *pace)
{
    return loop_now_ms(grpc_call_loop(pace->call));
}

static void pay(struct client_origin *origin, uint64_t now_ms)
{
    uint64_t paid_us = MAX(origin->watch_paid_us, now_ms * 1000) + WATCH_PACE_RESPONSE_US;
    origin->watch_paid_us = MIN(paid_us, (now_ms + WATCH_PACE_WAIT_MS_MAX) * 1000 + BURST_US);
}

/* When the connection has credit again. */
static uint64_t due_ms(const struct client_origin *origin)
{
    return (MAX(origin->watch_paid_us, BURST_US) - BURST_US + 999) / 1000;
}

static void set_held_bytes(struct watch_pace *pace, size_t bytes)
{
    if (bytes != pace->held_bytes) {
        grpc_call_hold_shared(pace->call, pace->held_bytes, bytes);
        pace->held_bytes = bytes;
    }
}

void watch_pace_flush(struct watch_pace *pace)
{
    if (pace->first == NULL) {
        return;
    }
    loop_timer_clear(grpc_call_loop(pace->call), &pace->timer);
    set_held_bytes(pace, 0);
    while (pace->first != NULL) {
        struct held_response *held = pace->first;
        const struct slice pieces[] = {bytes_slice(&held->head), bytes_slice(&held->events)};
        pace->first = held->next;
        held->watch->held = NULL;
        pay(grpc_call_origin(pace->call), now_ms_of(pace));
        grpc_send(pace->call, pieces, ARRAY_LEN(pieces));
        bytes_deinit(&held->head);
        bytes_deinit(&held->events);
        free(held);
    }
}

static void on_due(struct loop *loop, struct loop_timer *timer)
{
    (void)loop;
    watch_pace_flush(CONTAINER_OF(timer, struct watch_pace, timer));
}

static void begin_holding(struct watch_pace *pace, struct paced_watch *watch, uint64_t until_ms)
{
    watch->held = xalloc(sizeof(*watch->held));
    *watch->held = (struct held_response){.watch = watch};
    if (pace->first == NULL) {
        pace->first = watch->held;
        pace->timer.fire = on_due;
        loop_timer_set(grpc_call_loop(pace->call), &pace->timer, until_ms);
    } else {
        pace->last->next = watch->held;
    }
    pace->last = watch->held;
}

bool watch_pace_hold(struct watch_pace *pace, struct paced_watch *watch, struct slice head,
                     const struct slice *events, size_t n, size_t bytes)
{
    uint64_t now_ms = now_ms_of(pace);
    bool is_busy = now_ms < watch->busy_until_ms;
    watch->busy_until_ms = now_ms + WATCH_PACE_QUIET_MS;
    if (pace->held_bytes >= WATCH_PACE_STREAM_BYTES ||
        (watch->held != NULL && watch->held->events.len + bytes > WATCH_PACE_WATCH_BYTES)) {
        watch_pace_flush(pace);
    }
    if (watch->held == NULL) {
        struct client_origin *origin = grpc_call_origin(pace->call);
        if (due_ms(origin) <= now_ms || !is_busy || bytes > WATCH_PACE_WATCH_BYTES / 2 ||
            pace->held_bytes >= grpc_call_queue_bytes_max(pace->call)) {
            pay(origin, now_ms);
            return false;
        }
        begin_holding(pace, watch, due_ms(origin));
    }
    struct held_response *held = watch->held;
    size_t others_bytes = pace->held_bytes - held->head.cap - held->events.cap;
    bytes_reset(&held->head);
    bytes_add(&held->head, head.data, head.len);
    for (size_t i = 0; i < n; i++) {
        bytes_add(&held->events, events[i].data, events[i].len);
    }
    set_held_bytes(pace, others_bytes + held->head.cap + held->events.cap);
    return true;
}
