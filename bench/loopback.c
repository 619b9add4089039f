/* loopback.c - how long a reply takes when the server does nothing but send it. */
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"
#include "bench/fleet.h"

static void connect_pair(int ends[2])
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct sockaddr *any = (struct sockaddr *)&address;
    socklen_t size = sizeof(address);
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    ends[0] = socket(AF_INET, SOCK_STREAM, 0);
    bool connected = bind(listener, any, size) == 0 && listen(listener, 1) == 0 &&
                     getsockname(listener, any, &size) == 0 && connect(ends[0], any, size) == 0;
    ends[1] = connected ? accept(listener, NULL, NULL) : -1;
    fleet_require(ends[1] >= 0, "cannot connect over loopback");
    close(listener);
    for (int i = 0; i < 2; i++) {
        (void)setsockopt(ends[i], IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    }
}

int bench_loopback(const struct options *o)
{
    int ends[2];
    connect_pair(ends);
    ssize_t size = o->value_bytes > 0 ? o->value_bytes : 1;
    uint8_t *reply = xalloc((size_t)size);
    memset(reply, 1, (size_t)size);
    pid_t server = fork();
    fleet_require(server >= 0, "cannot fork");
    if (server == 0) {
        close(ends[0]);
        while (read(ends[1], reply, 1) == 1 && write(ends[1], reply, (size_t)size) == size) {
        }
        _exit(0);
    }
    close(ends[1]);
    struct bench b = {.options = o, .latency = xcalloc(1, sizeof(*b.latency))};
    uint64_t began_ns = bench_now_ns();
    for (uint64_t i = 0; i < o->requests; i++) {
        uint64_t asked_ns = bench_now_ns();
        fleet_require(write(ends[0], reply, 1) == 1 &&
                          recv(ends[0], reply, (size_t)size, MSG_WAITALL) == size,
                      "the connection was lost");
        histogram_add(b.latency, bench_now_ns() - asked_ns);
    }
    (void)bench_print(&b, o->requests, bench_now_ns() - began_ns);
    close(ends[0]);
    (void)waitpid(server, NULL, 0);
    bench_close(&b);
    free(reply);
    return 0;
}
