/* alarm.c - the member's alarm (member_transport.set_alarm).
 *
 * It is a timerfd, which any thread can set without waking another. It rings on the peer loop,
 * which has to send the messages that the member then releases.
 */
#include <sys/timerfd.h>
#include <unistd.h>

#include "api/peer/internal.h"
#include "base/assert.h"
#include "raft/member/borrow.h"

static void on_ring(uv_poll_t *poll, int status, int events)
{
    (void)events;
    ASSERT(status == 0);
    struct peer_transport *t = CONTAINER_OF(poll, struct peer_transport, alarm);
    uint64_t n_rings = 0;
    if (read(t->alarm_fd, &n_rings, sizeof(n_rings)) < 0) {
        return; /* it has been set again since the poll */
    }
    bool borrowed = member_borrow(t->member);
    member_link_news(t->member, RAFT_NONE, LINK_NEWS_ALARM);
    if (borrowed) {
        member_give_back(t->member, 1);
    }
}

void peer_alarm_init(struct peer_transport *t)
{
    t->alarm_fd = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
    ASSERT(t->alarm_fd >= 0); /* it fails only if the process starts without free descriptors */
}

void peer_alarm_start(struct peer_transport *t)
{
    ASSERT(uv_poll_init(loop_uv(t->cfg.loop), &t->alarm, t->alarm_fd) == 0);
    ASSERT(uv_poll_start(&t->alarm, UV_READABLE, on_ring) == 0);
}

void peer_alarm_set(void *transport, uint32_t after_ns)
{
    const struct peer_transport *t = transport;
    const struct itimerspec once = {.it_value.tv_nsec = after_ns};
    ASSERT(timerfd_settime(t->alarm_fd, 0, &once, NULL) == 0);
}

void peer_alarm_stop(struct peer_transport *t)
{
    if (t->started) {
        uv_close((uv_handle_t *)&t->alarm, NULL);
    }
}

void peer_alarm_deinit(struct peer_transport *t)
{
    (void)close(t->alarm_fd);
}
