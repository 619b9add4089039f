/* resolve.c - one c-ares channel for each lookup, with its sockets under uv_poll.
 *
 * c-ares cancels whole channels only, and reads resolv.conf when a channel is created. A channel
 * for each lookup therefore gives both cancellation and a current configuration. A channel must not
 * be destroyed from its own callback, so the callback stores the result and the timer delivers it.
 */
#include "api/srv/resolve.h"

#include <ares.h>
#include <resolv.h>
#include <stdlib.h>
#include <uv.h>

#include "base/assert.h"
#include "base/mem.h"

struct lookup_socket {
    uv_poll_t poll;
    int fd;
    struct lookup *lookup;
    struct lookup_socket *next;
};

struct lookup {
    uv_timer_t timer;
    ares_channel channel;          /* owned; NULL: none was needed */
    struct lookup_socket *sockets; /* owned */
    char *subject;                 /* owned; the name or address asked about */
    uint16_t port;
    uint64_t deadline_ms;  /* on the loop's clock */
    struct bytes *message; /* resolve_records_wait only */
    bool answered;
    struct resolved result;
    resolve_done_fn *done;
    void *arg;
};

/* --- results --- */

static void fill_address(struct host_address *out, const struct sockaddr *from, uint16_t port)
{
    *out = (struct host_address){0};
    bool v6 = from->sa_family == AF_INET6;
    out->len = v6 ? sizeof(out->v6) : sizeof(out->v4);
    memcpy(&out->v6, from, out->len);
    *(v6 ? &out->v6.sin6_port : &out->v4.sin_port) = htons(port);
    (void)uv_ip_name(from, out->ip, sizeof(out->ip));
}

static void set_outcome(struct lookup *l, int status)
{
    l->answered = true;
    struct resolved *r = &l->result;
    if (status == ARES_ENOTFOUND || status == ARES_ENODATA || status == ARES_EBADNAME) {
        r->err = err_set(&r->ec, ERR_NOT_FOUND, "lookup %s: no such host", l->subject);
    } else if (status == ARES_ETIMEOUT) {
        r->err = err_set(&r->ec, ERR_DEADLINE, "lookup %s: i/o timeout", l->subject);
    } else if (status != ARES_SUCCESS) {
        r->err = err_set(&r->ec, ERR_IO, "lookup %s: server misbehaving", l->subject);
    }
}

static void on_addresses(void *arg, int status, int timeouts, struct ares_addrinfo *found)
{
    (void)timeouts;
    struct lookup *l = arg;
    struct resolved *r = &l->result;
    if (found != NULL) {
        for (const struct ares_addrinfo_node *node = found->nodes;
             node != NULL && r->n < RESOLVE_ADDRESSES_MAX; node = node->ai_next) {
            fill_address(&r->addresses[r->n++], node->ai_addr, l->port);
        }
        ares_freeaddrinfo(found);
    }
    set_outcome(l, status == ARES_SUCCESS && r->n == 0 ? ARES_ENODATA : status);
}

static void on_name(void *arg, int status, int timeouts, struct hostent *found)
{
    (void)timeouts;
    struct lookup *l = arg;
    if (status == ARES_SUCCESS) {
        (void)snprintf(l->result.name, sizeof(l->result.name), "%s", found->h_name);
    }
    set_outcome(l, status);
}

static void on_message(void *arg, int status, int timeouts, unsigned char *message, int len)
{
    (void)timeouts;
    struct lookup *l = arg;
    if (status == ARES_SUCCESS) {
        bytes_add(l->message, message, (size_t)len);
    }
    set_outcome(l, status);
}

/* --- driving the channel --- */

static void on_timer(uv_timer_t *timer);

static void free_owner(uv_handle_t *handle)
{
    free(handle->data);
}

static void arm(struct lookup *l)
{
    uint64_t now_ms = uv_now(l->timer.loop);
    uint64_t wait_ms = l->answered || now_ms >= l->deadline_ms ? 0 : l->deadline_ms - now_ms;
    struct timeval next;
    if (wait_ms > 0 && ares_timeout(l->channel, NULL, &next) != NULL) {
        uint64_t next_ms = (uint64_t)(next.tv_sec * 1000 + next.tv_usec / 1000 + 1);
        wait_ms = next_ms < wait_ms ? next_ms : wait_ms;
    }
    ASSERT(uv_timer_start(&l->timer, on_timer, wait_ms, 0) == 0);
}

static void on_timer(uv_timer_t *timer)
{
    struct lookup *l = timer->data;
    if (!l->answered && uv_now(timer->loop) >= l->deadline_ms) {
        set_outcome(l, ARES_ETIMEOUT);
    }
    if (l->answered) {
        l->done(l->arg, &l->result);
        resolve_cancel(&l);
        return;
    }
    ares_process_fd(l->channel, ARES_SOCKET_BAD, ARES_SOCKET_BAD);
    arm(l);
}

static void on_poll(uv_poll_t *poll, int status, int events)
{
    const struct lookup_socket *s = poll->data;
    bool readable = status < 0 || (events & UV_READABLE) != 0; /* a read finds the error */
    ares_process_fd(s->lookup->channel, readable ? s->fd : ARES_SOCKET_BAD,
                    (events & UV_WRITABLE) != 0 ? s->fd : ARES_SOCKET_BAD);
    arm(s->lookup);
}

static void on_socket_state(void *arg, ares_socket_t fd, int readable, int writable)
{
    struct lookup *l = arg;
    struct lookup_socket **at = &l->sockets;
    while (*at != NULL && (*at)->fd != fd) {
        at = &(*at)->next;
    }
    if (*at == NULL) {
        *at = xalloc(sizeof(**at));
        **at = (struct lookup_socket){.fd = fd, .lookup = l};
        ASSERT(uv_poll_init(l->timer.loop, &(*at)->poll, fd) == 0);
        (*at)->poll.data = *at;
    }
    struct lookup_socket *s = *at;
    int events = (readable ? UV_READABLE : 0) | (writable ? UV_WRITABLE : 0);
    if (events != 0) {
        ASSERT(uv_poll_start(&s->poll, events, on_poll) == 0);
    } else {
        *at = s->next;
        uv_close((uv_handle_t *)&s->poll, free_owner);
    }
}

static bool open_channel(struct lookup *l)
{
    struct ares_options options = {.sock_state_cb = on_socket_state, .sock_state_cb_data = l};
    int given = ARES_OPT_SOCK_STATE_CB;
    /* c-ares 1.18 ignores the options `timeout` and `attempts`, so the C library reads them. */
    struct __res_state settings = {0};
    if (res_ninit(&settings) == 0) {
        options.timeout = (settings.retrans > 0 ? settings.retrans : 1) * 1000;
        options.tries = settings.retry > 0 ? settings.retry : 1;
        given |= ARES_OPT_TIMEOUTMS | ARES_OPT_TRIES;
        res_nclose(&settings);
    }
    int status = ares_init_options(&l->channel, &options, given);
    if (status != ARES_SUCCESS) {
        l->channel = NULL;
        set_outcome(l, status);
    }
    return status == ARES_SUCCESS;
}

static struct lookup *lookup_create(uv_loop_t *loop, const char *subject, resolve_done_fn *done,
                                    void *arg)
{
    struct lookup *l = xcalloc(1, sizeof(*l));
    l->subject = xstrdup(subject);
    l->deadline_ms = UINT64_MAX;
    l->done = done;
    l->arg = arg;
    ASSERT(uv_timer_init(loop, &l->timer) == 0);
    l->timer.data = l;
    return l;
}

static void copy_result(void *arg, const struct resolved *result)
{
    *(struct resolved *)arg = *result;
}

/* Run a loop that serves only this lookup to its end, and close the loop. */
static void wait_for(struct lookup *l)
{
    uv_loop_t *loop = l->timer.loop;
    arm(l);
    (void)uv_run(loop, UV_RUN_DEFAULT);
    ASSERT(uv_loop_close(loop) == 0);
}

/* --- public --- */

bool resolve_literal(const char *host, uint16_t port, struct host_address *out)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICHOST};
    struct addrinfo *found = NULL;
    if (getaddrinfo(host, NULL, &hints, &found) != 0) {
        return false;
    }
    fill_address(out, found->ai_addr, port);
    freeaddrinfo(found);
    return true;
}

struct lookup *resolve_host(uv_loop_t *loop, const char *host, uint16_t port, resolve_done_fn *done,
                            void *arg)
{
    struct lookup *l = lookup_create(loop, host, done, arg);
    l->port = port;
    if (resolve_literal(host, port, &l->result.addresses[0])) {
        l->result.n = 1;
        set_outcome(l, ARES_SUCCESS);
    } else if (host[0] == '\0') {
        set_outcome(l, ARES_EBADNAME);
    } else if (open_channel(l)) {
        const struct ares_addrinfo_hints hints = {.ai_socktype = SOCK_STREAM};
        ares_getaddrinfo(l->channel, host, NULL, &hints, on_addresses, l);
    }
    arm(l);
    return l;
}

struct lookup *resolve_reverse(uv_loop_t *loop, const char *ip, resolve_done_fn *done, void *arg)
{
    struct lookup *l = lookup_create(loop, ip, done, arg);
    struct host_address a;
    if (!resolve_literal(ip, 0, &a)) {
        set_outcome(l, ARES_EBADNAME);
    } else if (open_channel(l)) {
        bool v6 = a.any.sa_family == AF_INET6;
        ares_gethostbyaddr(l->channel, v6 ? (void *)&a.v6.sin6_addr : (void *)&a.v4.sin_addr,
                           v6 ? sizeof(a.v6.sin6_addr) : sizeof(a.v4.sin_addr), a.any.sa_family,
                           on_name, l);
    }
    arm(l);
    return l;
}

void resolve_cancel(struct lookup **lookup)
{
    struct lookup *l = *lookup;
    *lookup = NULL;
    if (l == NULL) {
        return;
    }
    if (l->channel != NULL) {
        ares_destroy(l->channel);
    }
    ASSERT(l->sockets == NULL);
    free(l->subject);
    uv_close((uv_handle_t *)&l->timer, free_owner);
}

enum err resolve_wait(const char *host, uint16_t port, uint64_t timeout_ms, struct resolved *out)
{
    *out = (struct resolved){0};
    uv_loop_t loop;
    if (resolve_literal(host, port, &out->addresses[0])) {
        out->n = 1;
    } else if (uv_loop_init(&loop) != 0) {
        out->err = err_set(&out->ec, ERR_IO, "lookup %s: too many open files", host);
    } else {
        struct lookup *l = resolve_host(&loop, host, port, copy_result, out);
        l->deadline_ms = timeout_ms == 0 ? UINT64_MAX : uv_now(&loop) + timeout_ms;
        wait_for(l);
    }
    return out->err;
}

enum err resolve_records_wait(const char *name, int type, struct bytes *message)
{
    uv_loop_t loop;
    if (uv_loop_init(&loop) != 0) {
        return ERR_IO;
    }
    struct resolved result = {0};
    struct lookup *l = lookup_create(&loop, name, copy_result, &result);
    l->message = message;
    if (open_channel(l)) {
        ares_search(l->channel, name, ns_c_in, type, on_message, l);
    }
    wait_for(l);
    return result.err;
}

const struct host_address *resolve_preferred(const struct resolved *result)
{
    for (size_t i = 0; i < result->n; i++) {
        if (result->addresses[i].any.sa_family == AF_INET) {
            return &result->addresses[i];
        }
    }
    return &result->addresses[0];
}
