/* clock.c - a preloaded library with which machines.py gives a host a clock of its own.
 *
 * The file in PINTLE_TEST_CLOCK holds the seconds by which the clock is ahead, as an int64_t. A
 * change counts at once. The times that the kernel gives to files do not move. With
 * PINTLE_TEST_CLOCK_ELAPSES set, CLOCK_BOOTTIME moves too, as if the machine had slept.
 */
#include <dlfcn.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static const volatile int64_t *ahead_s;
static bool elapses;
static int (*real_gettime)(clockid_t, struct timespec *);

__attribute__((constructor)) static void prepare(void)
{
    const char *path = getenv("PINTLE_TEST_CLOCK");
    int fd = path != NULL ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (fd >= 0) {
        void *map = mmap(NULL, sizeof(*ahead_s), PROT_READ, MAP_SHARED, fd, 0);
        ahead_s = map != MAP_FAILED ? map : NULL;
        (void)close(fd); /* nothing was written */
    }
    elapses = getenv("PINTLE_TEST_CLOCK_ELAPSES") != NULL;
    *(void **)&real_gettime = dlsym(RTLD_NEXT, "clock_gettime");
}

int clock_gettime(clockid_t clock_id, struct timespec *tp)
{
    if (real_gettime == NULL) { /* another library's constructor has run first */
        prepare();
    }
    int result = real_gettime(clock_id, tp);
    if (ahead_s != NULL && (clock_id == CLOCK_REALTIME || clock_id == CLOCK_REALTIME_COARSE ||
                            (elapses && clock_id == CLOCK_BOOTTIME))) {
        tp->tv_sec += *ahead_s;
    }
    return result;
}

/* The parentheses tell tools/tidy that this is no call. */
time_t(time)(time_t *timer)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_REALTIME, &now);
    if (timer != NULL) {
        *timer = now.tv_sec;
    }
    return now.tv_sec;
}

int gettimeofday(struct timeval *restrict tv, void *restrict tz)
{
    (void)tz;
    struct timespec now;
    int result = clock_gettime(CLOCK_REALTIME, &now);
    TIMESPEC_TO_TIMEVAL(tv, &now);
    return result;
}
