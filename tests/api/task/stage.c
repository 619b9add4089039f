/* stage.c - see stage.h. */
#include "tests/api/task/stage.h"

#include <netinet/in.h>
#include <poll.h>
#include <sys/mman.h>
#include <unistd.h>
#include <uv.h>

#define TURNS_MAX 100000u
#define BACKLOG 1024
#define HOUR_MS 3600000u

static const char *path_of(const struct stage *s, int fd)
{
    return str_printf(s->arena, "/proc/self/fd/%d", fd);
}

void stage_open(struct stage *s)
{
    *s = (struct stage){.loop = loop_create(0),
                        .arena = xarena_create(0),
                        .listener = socket(AF_INET, SOCK_STREAM, 0),
                        .log_fd = memfd_create("log", 0),
                        .file_fd = memfd_create("file", 0)};
    s->tasks = task_pool_create(s->loop);
    s->log = log_create(s->log_fd, LOG_INFO, LOG_JSON, clock_real());
    s->file = path_of(s, s->file_fd);
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof(address);
    ASSERT(bind(s->listener, (struct sockaddr *)&address, len) == 0);
    ASSERT(getsockname(s->listener, (struct sockaddr *)&address, &len) == 0);
    ASSERT(listen(s->listener, BACKLOG) == 0);
    s->address = str_host_port(s->arena, "127.0.0.1", ntohs(address.sin_port));
}

void stage_drain(struct stage *s)
{
    task_pool_stop(s->tasks);
    while (task_pool_count(s->tasks) > 0) {
        stage_turn(s);
        loop_skip(s->loop, HOUR_MS);
    }
}

void stage_close(struct stage *s)
{
    task_pool_destroy(&s->tasks);
    loop_destroy(&s->loop);
    log_destroy(&s->log);
    arena_destroy(&s->arena);
    close(s->listener);
    close(s->log_fd);
    close(s->file_fd);
}

void stage_turn(struct stage *s)
{
    ASSERT(++s->n_turns < TURNS_MAX);
    loop_skip(s->loop, 0);
    (void)uv_run(loop_uv(s->loop), UV_RUN_NOWAIT);
    (void)poll(&(struct pollfd){.fd = uv_backend_fd(loop_uv(s->loop)), .events = POLLIN}, 1, 1);
}

bool stage_is_readable(int fd)
{
    return poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, 0) == 1;
}

int stage_accept(struct stage *s)
{
    STAGE_UNTIL(s, stage_is_readable(s->listener));
    return accept(s->listener, NULL, NULL);
}

void stage_read(struct stage *s, int fd, void *out, size_t len)
{
    for (size_t at = 0; at < len;) {
        STAGE_UNTIL(s, stage_is_readable(fd));
        ssize_t n = read(fd, (uint8_t *)out + at, len - at);
        ASSERT(n > 0);
        at += (size_t)n;
    }
}

void stage_save(const struct stage *s, const char *text)
{
    ASSERT(ftruncate(s->file_fd, 0) == 0);
    ASSERT(pwrite(s->file_fd, text, strlen(text), 0) == (ssize_t)strlen(text));
}

unsigned stage_said(const struct stage *s, const char *text)
{
    struct slice log;
    ASSERT(str_read_file(s->arena, path_of(s, s->log_fd), &log, NULL) == OK);
    unsigned n = 0;
    for (const char *at = (const char *)log.data; (at = strstr(at, text)) != NULL; at++) {
        n++;
    }
    return n;
}
