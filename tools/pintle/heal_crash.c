/* heal_crash.c - a crash may be the first sign of a damaged store. See heal.h.
 *
 * LMDB follows a bad page into a fault or an assertion. The handler cannot tell that from a bug, so
 * it restarts the process and the check at start decides. With a sound store the process then ends
 * by the same signal: bugs are not hidden. SIGBUS is an exception, because it always comes from a
 * mapped file, which may be LMDB's lock file.
 */
#include <signal.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "base/log_queue.h"
#include "tools/pintle/heal_internal.h"

#define HANDLER_S_MAX 10 /* a handler that hangs, as on a dead disk, is killed after this */

static const struct {
    int number;
    const char *reason;
} crashes[] = {
    {SIGBUS, "crash by SIGBUS"},
    {SIGSEGV, "crash by SIGSEGV"},
    {SIGFPE, "crash by SIGFPE"},
    {SIGABRT, "crash by SIGABRT"},
};

static void end_by(int number)
{
    log_queue_flush_all();
    (void)signal(number, SIG_DFL);
    (void)raise(number);
}

/* The timer does not survive execve. */
static void limit_handler(void)
{
    timer_t timer;
    struct sigevent event = {.sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGKILL};
    const struct itimerspec limit = {.it_value = {.tv_sec = HANDLER_S_MAX}};
    if (timer_create(CLOCK_MONOTONIC, &event, &timer) == 0) {
        (void)timer_settime(timer, 0, &limit, NULL);
    }
}

static void on_crash(int number, siginfo_t *info, void *context)
{
    (void)context;
    bool from_outside = info->si_code <= 0 && info->si_pid != getpid();
    for (size_t i = 0; i < ARRAY_LEN(crashes) && !from_outside; i++) {
        if (crashes[i].number != number) {
            continue;
        }
        if (number != SIGBUS && _Fork() == 0) { /* this copy leaves the core dump */
            closefrom(STDIN_FILENO);
            break;
        }
        limit_handler();
        restart_in_place(&(struct restart){0}, ERR_CORRUPT, crashes[i].reason);
    }
    end_by(number);
}

void heal_catch_crashes(bool on)
{
    const struct sigaction caught = {.sa_sigaction = on_crash, .sa_flags = SA_SIGINFO};
    for (size_t i = 0; i < ARRAY_LEN(crashes); i++) {
        struct sigaction before;
        int number = crashes[i].number;
        (void)sigaction(number, NULL, &before);
        /* A sanitizer keeps its handlers, which explain a bug better. */
        if (on && (before.sa_handler == SIG_DFL || number == SIGBUS)) {
            (void)sigaction(number, &caught, NULL);
        } else if (!on && before.sa_sigaction == on_crash) {
            (void)signal(number, SIG_DFL);
        }
    }
}

void heal_resume_crash(const struct restart *restart)
{
    for (size_t i = 0; i < ARRAY_LEN(crashes); i++) {
        if (crashes[i].number != SIGBUS && strcmp(restart->reason, crashes[i].reason) == 0) {
            (void)setrlimit(RLIMIT_CORE, &(struct rlimit){0}); /* keep the dump of the crash */
            end_by(crashes[i].number);
            _exit(1); /* a container's first process ignores its own signals */
        }
    }
}
