/* floor.c - what this machine does to whoever is paced, without any server: how late a timer is, and how long a small write takes to be on the disk. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "bench/bench.h"

#define NS_PER_S 1000000000u
#define WRITE_BYTES 512u
#define FILE_BYTES (1024u * 1024u) /* written over and over */

struct floor_file {
    int fd;
    uint64_t at;
};

/* A file whose blocks are all written, so that no sync has to note where they are. */
static bool make_file(const char *folder, struct floor_file *f)
{
    char *path = xasprintf("%s/pintle-bench-floor-XXXXXX", folder);
    uint8_t *zeroes = xcalloc(1, FILE_BYTES);
    f->fd = mkstemp(path);
    bool good = f->fd >= 0 && unlink(path) == 0 && pwrite(f->fd, zeroes, FILE_BYTES, 0) == (ssize_t)FILE_BYTES && fsync(f->fd) == 0;
    if (!good) {
        (void)fprintf(stderr, "%s: %s\n", path, strerror(errno));
    }
    free(zeroes);
    free(path);
    return good;
}

static bool write_one(struct floor_file *f)
{
    static const uint8_t bytes[WRITE_BYTES];
    bool good = pwrite(f->fd, bytes, sizeof(bytes), (off_t)f->at) == (ssize_t)sizeof(bytes) && fdatasync(f->fd) == 0;
    f->at = (f->at + WRITE_BYTES) % FILE_BYTES;
    return good;
}

static bool is_interrupted(void)
{
    sigset_t pending;
    return sigpending(&pending) == 0 && sigismember(&pending, SIGINT) == 1;
}

int bench_floor(const struct options *o)
{
    struct floor_file f = {.fd = -1};
    bool good = o->path[0] == '\0' || make_file(o->path, &f);
    struct histogram *late = xcalloc(1, sizeof(*late));
    struct histogram *sync = xcalloc(1, sizeof(*sync));
    struct histogram *put = xcalloc(1, sizeof(*put));
    (void)prctl(PR_SET_TIMERSLACK, 1); /* as the load programs */
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigprocmask(SIG_BLOCK, &signals, NULL);
    uint64_t start = bench_now_ns();
    uint64_t n = (uint64_t)o->rate * o->seconds;
    for (uint64_t i = 1; i <= n && good && !is_interrupted();) {
        uint64_t due = start + i * NS_PER_S / o->rate;
        struct timespec t = {.tv_sec = (time_t)(due / NS_PER_S), .tv_nsec = (long)(due % NS_PER_S)};
        while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &t, NULL) == EINTR) {
        }
        uint64_t awake = bench_now_ns();
        histogram_add(late, awake - due);
        if (f.fd >= 0) {
            good = write_one(&f);
        }
        /* As in a log, one sync serves all puts that were due when it began. */
        uint64_t done = bench_now_ns();
        histogram_add(sync, done - awake);
        for (; i <= n && due <= awake; due = start + ++i * NS_PER_S / o->rate) {
            histogram_add(put, done - due);
        }
    }
    bench_print_latency("timer", late);
    if (f.fd >= 0) {
        bench_print_latency("sync", sync);
        (void)close(f.fd);
    }
    const struct bench result = {.latency = put, .n_failed = !good, .first_failure = "cannot write"};
    good = bench_print(&result, put->n, bench_now_ns() - start);
    free(put);
    free(late);
    free(sync);
    return good ? 0 : 1;
}
