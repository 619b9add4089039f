/* prober.c - see prober.h. */
#include "cluster/system/prober.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/connect.h"
#include "base/ip.h"

/* Closes with a TCP reset, so that neither host keeps any state, such as TIME_WAIT, for the
 * connection. */
static void hang_up(int fd)
{
    const struct linger at_once = {.l_onoff = 1};
    (void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof(at_once));
    (void)close(fd);
}

static void disconnect(struct probed *to)
{
    if (to->is_connected) {
        hang_up(to->fd);
        to->is_connected = false;
    }
}

/* Removes a pending probe, by moving the last one into its slot. */
static void drop_probe(struct prober *p, size_t index)
{
    p->n_pending--;
    p->sockets[index] = p->sockets[p->n_pending];
    p->pending[index] = p->pending[p->n_pending];
}

static void forget(struct prober *p, struct probed *to)
{
    for (size_t i = p->n_pending; i-- > 0;) {
        if (p->pending[i].to == to) {
            hang_up(p->sockets[i].fd);
            drop_probe(p, i);
        }
    }
    disconnect(to);
    failover_forget(&to->target);
}

struct probed *prober_target(struct prober *p, const char *name)
{
    return dict_ensure(&p->targets, slice_str(name), offsetof(struct probed, name));
}

/* A node reports its own address, so that is not trusted. It could otherwise direct the probes at
 * this host's loopback, or at a cloud's link-local metadata service. */
static bool may_probe(const char *address, int64_t port)
{
    struct ip ip;
    return port > 0 && port <= UINT16_MAX && ip_parse(slice_str(address), &ip) &&
           !ip.leading_zeros && !ip_is_unspecified(&ip) && !ip_is_loopback(&ip) &&
           !ip_is_link_local(&ip) &&
           ip.bytes[0] < (ip.len == 4 ? 224 : 255); /* excludes multicast and broadcast */
}

void prober_aim(struct prober *p, struct probed *to, const char *address, int64_t port)
{
    struct host_address wanted = {0};
    if (!may_probe(address, port) || !resolve_literal(address, (uint16_t)port, &wanted)) {
        wanted.len = 0;
    }
    if (wanted.len != to->address.len || memcmp(&wanted.any, &to->address.any, wanted.len) != 0) {
        forget(p, to);
        to->address = wanted;
    }
}

void prober_remove(struct prober *p, const char *name)
{
    struct probed *to = dict_remove(&p->targets, slice_str(name));
    if (to != NULL) {
        forget(p, to);
        free(to);
    }
}

/* Keeps the connection of a successful probe, with keepalives. Errors of setsockopt are ignored:
 * without keepalives the connection only looks overdue, and a new probe is sent. */
static void keep(struct probed *to, int fd)
{
    const int on = 1;
    const int seconds = FAILOVER_KEEPALIVE_S;
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &seconds, sizeof(seconds));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &seconds, sizeof(seconds));
    (void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on));
    disconnect(to);
    to->fd = fd;
    to->is_connected = true;
}

/* Whether a connection attempt with this result shows that the host is alive. A refusal or a reset
 * comes from its running kernel. "No route to host" does not. */
static bool is_answer(int error)
{
    return error == 0 || error == ECONNREFUSED || error == ECONNRESET || error == EPIPE;
}

/* Handles the pending probes that have finished or timed out. Returns false if poll fails. */
static bool collect(struct prober *p, uint64_t now_ms)
{
    if (p->n_pending > 0 && poll(p->sockets, p->n_pending, 0) < 0) {
        return false;
    }
    for (size_t i = p->n_pending; i-- > 0;) {
        int fd = p->sockets[i].fd;
        int error = ETIMEDOUT;
        if (p->sockets[i].revents != 0) {
            error = connect_error(fd);
        } else if (now_ms < p->pending[i].sent_ms + FAILOVER_PROBE_MS) {
            continue;
        }
        if (is_answer(error)) {
            failover_hear(&p->pending[i].to->target, p->pending[i].sent_ms);
        }
        if (error == 0) {
            keep(p->pending[i].to, fd);
        } else {
            hang_up(fd);
        }
        drop_probe(p, i);
    }
    return true;
}

/* Counts the connection's last acknowledgment as an answer. A kubelet closes an idle connection
 * after some seconds, but its kernel answers keepalives for a while longer, so the connection is
 * used until it is fully closed. */
static void look_at_connection(struct probed *to, uint64_t now_ms)
{
    struct tcp_info info;
    if (getsockopt(to->fd, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof(info)}) != 0 ||
        info.tcpi_state == TCP_CLOSE) {
        disconnect(to);
    } else if (info.tcpi_last_ack_recv < MIN(FAILOVER_OVERDUE_MS, now_ms)) {
        failover_hear(&to->target, now_ms - info.tcpi_last_ack_recv);
    }
}

/* A probe that this host cannot send, for lack of a socket, a port or memory, is not counted, so
 * that it is not held against the target. */
static void send_probe(struct prober *p, struct probed *to, uint64_t now_ms)
{
    int fd = socket(to->address.any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return;
    }
    int error = connect(fd, &to->address.any, to->address.len) == 0 ? EINPROGRESS : errno;
    if (error != EADDRNOTAVAIL && error != ENOBUFS && error != ENOMEM && error != EAGAIN) {
        failover_probed(&to->target, now_ms);
        p->n_probes++;
    }
    if (error != EINPROGRESS) {
        (void)close(fd);
        return;
    }
    p->sockets[p->n_pending] = (struct pollfd){.fd = fd, .events = POLLOUT};
    p->pending[p->n_pending].to = to;
    p->pending[p->n_pending++].sent_ms = now_ms;
}

uint64_t prober_pass(struct prober *p, uint64_t now_ms)
{
    if (!collect(p, now_ms)) {
        prober_rest(p);
    }
    uint64_t next_ms = now_ms + FAILOVER_PROBE_MS;
    unsigned n_tried = 0;
    const uint32_t first = p->turn;
    for (uint32_t i = 0; i < p->targets.n; i++) {
        uint32_t index = (first + i) % p->targets.n;
        struct probed *to = dict_value_at(&p->targets, index);
        if (to->address.len == 0) {
            continue;
        }
        if (to->is_connected && failover_probe_at_ms(&to->target) <= now_ms) {
            look_at_connection(to, now_ms);
        }
        if (failover_probe_at_ms(&to->target) <= now_ms && n_tried < PROBER_PASS_PROBES_MAX &&
            p->n_pending < PROBER_PENDING_MAX) {
            send_probe(p, to, now_ms);
            n_tried++;
            p->turn = index + 1;
        }
        next_ms = MIN(next_ms, failover_probe_at_ms(&to->target));
    }
    next_ms = p->n_pending > 0 ? MIN(next_ms, now_ms + FAILOVER_HURRY_MS) : next_ms;
    return MAX(next_ms, now_ms + PROBER_PASS_MS);
}

void prober_rest(struct prober *p)
{
    DICT_EACH_VALUE (struct probed, to, &p->targets) {
        forget(p, to);
    }
}

void prober_deinit(struct prober *p)
{
    prober_rest(p);
    dict_clear(&p->targets, free);
}
