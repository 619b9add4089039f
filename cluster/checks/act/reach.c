/* reach.c - see reach.h. */
#include "cluster/checks/act/reach.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <sched.h>

#include "api/task/periodic.h"
#include "base/connect.h"
#include "base/files.h"
#include "node/dns/message.h"

#define TRY_MS 200u
/* The limit is a count and not a deadline, so that a process that is starved of CPU still makes all
 * its attempts. */
#define TRIES_MAX (REACH_WAIT_MS / TRY_MS)
#define LOOK_MAX_MS 25u
/* A fixed DNS query ID will do, because each socket is connected and sends only one query. */
#define QUERY_ID 0x7074u

union endpoint {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

static socklen_t endpoint_of(const struct reach_target *target, union endpoint *out)
{
    if (target->address.len == 4) {
        out->v4 = (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons(target->port)};
        memcpy(&out->v4.sin_addr, target->address.bytes, 4);
        return sizeof(out->v4);
    }
    out->v6 = (struct sockaddr_in6){.sin6_family = AF_INET6, .sin6_port = htons(target->port)};
    memcpy(&out->v6.sin6_addr, target->address.bytes, 16);
    return sizeof(out->v6);
}

/* Creates a socket in another network namespace. The thread enters it only for that call, since a
 * socket stays in the namespace in which it was created. */
static int socket_in(int network, int family, int type)
{
    type |= SOCK_NONBLOCK | SOCK_CLOEXEC;
    if (network == REACH_HOST) {
        return socket(family, type, 0);
    }
    int fd = -1;
    int home = open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC);
    if (home >= 0 && setns(home, CLONE_NEWNET) == 0 && setns(network, CLONE_NEWNET) == 0) {
        fd = socket(family, type, 0);
        int reason = errno;
        /* This cannot fail, because the same call was tested above, before leaving. */
        ASSERT(setns(home, CLONE_NEWNET) == 0);
        errno = reason;
    }
    file_close(home);
    return fd;
}

int reach_listen(int network, struct reach_target *target)
{
    union endpoint at;
    socklen_t len = endpoint_of(target, &at);
    int fd = socket_in(network, at.any.sa_family, SOCK_STREAM);
    if (fd < 0 || bind(fd, &at.any, len) != 0 || listen(fd, TRIES_MAX) != 0 ||
        getsockname(fd, &at.any, &len) != 0) {
        file_close(fd);
        return -1;
    }
    target->port = ntohs(at.any.sa_family == AF_INET ? at.v4.sin_port : at.v6.sin6_port);
    return fd;
}

static bool send_query(struct arena *a, int fd, const struct reach_target *target)
{
    const struct dns_message query = {.id = QUERY_ID,
                                      .flags = DNS_RD,
                                      .name = target->name,
                                      .type = target->expected.len == 4 ? DNS_A : DNS_AAAA,
                                      .class = DNS_CLASS_IN};
    struct slice wire = dns_message_encode(a, &query, DNS_UDP_BYTES);
    return send(fd, wire.data, wire.len, 0) >= 0;
}

static struct pollfd begin_try(struct arena *a, int network, struct reach_target *target)
{
    union endpoint to;
    socklen_t len = endpoint_of(target, &to);
    bool is_udp = target->kind == REACH_NAME;
    bool is_v4 = to.any.sa_family == AF_INET;
    int fd = socket_in(network, to.any.sa_family, is_udp ? SOCK_DGRAM : SOCK_STREAM);
    int on = 1;
    if (fd < 0 ||
        setsockopt(fd, is_v4 ? SOL_IP : SOL_IPV6, is_v4 ? IP_RECVERR : IPV6_RECVERR, &on,
                   sizeof(on)) != 0 ||
        (connect(fd, &to.any, len) != 0 && errno != EINPROGRESS) ||
        (is_udp && !send_query(a, fd, target))) {
        target->error = str_lower(a, strerror(errno));
        file_close(fd);
        return (struct pollfd){.fd = -1};
    }
    return (struct pollfd){.fd = fd, .events = is_udp ? POLLIN : POLLOUT};
}

static const char *read_answer(struct arena *a, int fd, const struct reach_target *target)
{
    uint8_t wire[DNS_UDP_BYTES];
    ssize_t len = recv(fd, wire, sizeof(wire), 0);
    struct dns_message answer;
    if (len < 0 || !dns_message_read(a, slice_of(wire, (size_t)len), &answer)) {
        return "a malformed answer";
    }
    DNS_EACH (record, &answer.sections[DNS_ANSWER]) {
        if (slice_eq(record->data, slice_of(target->expected.bytes, target->expected.len))) {
            return NULL;
        }
    }
    return str_printf(a, "%s without the address of %s", dns_word_of(DNS_CODE_WORDS, answer.code),
                      target->name);
}

/* Returns the error of a finished attempt, or NULL. An ICMP "port unreachable" gives ECONNREFUSED
 * just as a TCP reset does. Only the former also leaves a message in the socket's error queue,
 * which tells them apart. */
static const char *end_try(struct arena *a, int fd, const struct reach_target *target)
{
    int error = connect_error(fd);
    if (error == 0) {
        return target->kind == REACH_NAME ? read_answer(a, fd, target) : NULL;
    }
    char quoted;
    bool is_reset = error == ECONNREFUSED && recv(fd, &quoted, 1, MSG_ERRQUEUE) < 0;
    return is_reset && target->kind == REACH_MACHINE ? NULL : str_lower(a, strerror(error));
}

/* Returns how many targets have answered so far. */
static size_t look(struct arena *a, struct reach_target *targets, size_t n, struct pollfd *tries,
                   size_t n_tries)
{
    (void)poll(tries, n_tries, 0); /* if it fails, the next call sees the events */
    for (size_t i = 0; i < n_tries; i++) {
        struct reach_target *target = &targets[i % n];
        if (tries[i].fd >= 0 && tries[i].revents != 0) {
            target->error = target->error != NULL ? end_try(a, tries[i].fd, target) : NULL;
            file_close(tries[i].fd);
            tries[i].fd = -1;
        }
    }
    size_t n_answered = 0;
    for (size_t i = 0; i < n; i++) {
        n_answered += targets[i].error == NULL;
    }
    return n_answered;
}

size_t reach_all(struct task *task, struct arena *a, int network, struct reach_target *targets,
                 size_t n, const bool *stopping)
{
    ASSERT(n <= REACH_TARGETS_MAX);
    struct pollfd tries[TRIES_MAX * REACH_TARGETS_MAX];
    size_t n_tries = 0;
    size_t n_answered = 0;
    for (size_t i = 0; i < n; i++) {
        targets[i].error = "no answer";
    }
    while (n_answered < n && n_tries < TRIES_MAX * n && !*stopping) {
        for (size_t i = 0; i < n; i++) {
            tries[n_tries++] = targets[i].error != NULL ? begin_try(a, network, &targets[i])
                                                        : (struct pollfd){.fd = -1};
        }
        uint64_t next_ms = loop_now_ms(task_loop(task)) + TRY_MS;
        for (uint64_t pause_ms = 0;
             n_answered < n && loop_now_ms(task_loop(task)) < next_ms &&
             !task_await_for(task, stopping, task_back_off(&pause_ms, 1, LOOK_MAX_MS));) {
            n_answered = look(a, targets, n, tries, n_tries);
        }
    }
    for (size_t i = 0; i < n_tries; i++) {
        file_close(tries[i].fd);
    }
    return n_answered;
}
