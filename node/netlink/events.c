/* events.c - see events.h. */
#include "node/netlink/events.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>
#include <uv.h>

#include "base/mem.h"

#define QUEUE_BYTES (8 << 20) /* over: announcements are lost */

struct netlink_events {
    struct netlink_events_config config;
    struct netlink link;
    uv_poll_t poll;
};

static void on_readable(uv_poll_t *poll, int status, int flags)
{
    (void)flags;
    netlink_events_drain(poll->data);
    if (status < 0) { /* an overflow is an error of the socket, at which libuv stops polling */
        uv_poll_start(poll, UV_READABLE, on_readable);
    }
}

static void on_closed(uv_handle_t *poll)
{
    free(poll->data);
}

enum err netlink_events_open(struct loop *loop, const struct netlink_events_config *config,
                             struct netlink_events **out, struct err_ctx *ec)
{
    struct netlink link = netlink_open(config->bus, config->groups);
    if (link.socket == NULL) {
        return err_set(ec, err_from_errno(link.error), "%s", link.reason);
    }
    int fd = mnl_socket_get_fd(link.socket);
    int bytes = QUEUE_BYTES;
    if (setsockopt(fd, SOL_SOCKET, SO_RCVBUFFORCE, &bytes, sizeof(bytes)) != 0) {
        (void)setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &bytes, sizeof(bytes)); /* up to rmem_max */
    }
    struct netlink_events *events = xalloc(sizeof(*events));
    *events = (struct netlink_events){.config = *config, .link = link};
    int code = uv_poll_init(loop_uv(loop), &events->poll, fd);
    if (code != 0) {
        netlink_close(&link);
        free(events);
        return err_set(ec, ERR_IO, "poll a netlink socket: %s", uv_strerror(code));
    }
    events->poll.data = events;
    uv_poll_start(&events->poll, UV_READABLE, on_readable);
    *out = events;
    return OK;
}

void netlink_events_close(struct netlink_events **events)
{
    struct netlink_events *e = *events;
    *events = NULL;
    if (e != NULL) {
        uv_close((uv_handle_t *)&e->poll, on_closed);
        netlink_close(&e->link);
    }
}

void netlink_events_drain(struct netlink_events *events)
{
    const struct netlink_events_config *config = &events->config;
    bool lost = false;
    for (;;) {
        if (netlink_receive(&events->link, config->each, config->arg)) {
            continue;
        }
        if (errno != ENOBUFS && errno != ENOSPC) { /* libmnl's code for a truncated datagram */
            break;
        }
        lost = true;
    }
    config->drained(lost, config->arg);
}

static void on_alarm(struct loop *loop, struct loop_timer *timer)
{
    struct netlink_alarm *alarm = CONTAINER_OF(timer, struct netlink_alarm, timer);
    alarm->is_set = false;
    alarm->rests_until_ms = loop_now_ms(loop) + NETLINK_REST_MS;
    alarm->ring(alarm->arg);
}

void netlink_alarm_set(struct netlink_alarm *alarm)
{
    if (!alarm->is_set) {
        alarm->is_set = true;
        alarm->timer.fire = on_alarm;
        loop_timer_set(alarm->loop, &alarm->timer,
                       MAX(loop_now_ms(alarm->loop) + NETLINK_BURST_MS, alarm->rests_until_ms));
    }
}

void netlink_alarm_clear(struct netlink_alarm *alarm)
{
    if (alarm->is_set) {
        alarm->is_set = false;
        loop_timer_clear(alarm->loop, &alarm->timer);
    }
}
