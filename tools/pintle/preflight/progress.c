/* progress.c - see progress.h. */
#include "tools/pintle/preflight/progress.h"

#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "recovery/offsite/janitor.h"

#define FILE_INTERVAL_S 5
#define ERASE_LINE "\r\033[K"

struct progress {
    const char *activity;
    int done_fd;
};

static void *show(void *arg)
{
    const struct progress *progress = arg;
    struct pollfd done = {.fd = progress->done_fd, .events = POLLIN};
    bool is_terminal = isatty(STDERR_FILENO) == 1;
    int interval_s = is_terminal ? 1 : FILE_INTERVAL_S;
    int elapsed_s = 0;
    do {
        (void)fprintf(stderr, is_terminal ? ERASE_LINE "%s (%d s)" : "%s (%d s)\n",
                      progress->activity, elapsed_s);
        elapsed_s += interval_s;
    } while (poll(&done, 1, interval_s * 1000) == 0);
    (void)fputs(is_terminal ? ERASE_LINE : "", stderr);
    return NULL;
}

void preflight_run_with_progress(struct preflight *p, preflight_check *check, const char *activity)
{
    struct progress progress = {activity, eventfd(0, EFD_CLOEXEC)};
    pthread_t thread;
    bool is_shown = progress.done_fd >= 0 && janitor_start_thread(&thread, show, &progress);
    check(p);
    if (is_shown) {
        ASSERT(eventfd_write(progress.done_fd, 1) == 0);
        ASSERT(pthread_join(thread, NULL) == 0);
    }
    file_close(progress.done_fd);
}
