/* heal_crash.c - a crash may be the first sign of a damaged store. See heal.h.
 *
 * LMDB trusts its pages, so a damaged one can cause a segmentation fault or a failed assertion. The
 * signal handler cannot tell that from a bug. So it restarts the process, and the check of the
 * store at the start decides. If the store is sound, the process then ends by the original signal,
 * so that the bug is not hidden. After SIGBUS it goes on instead, because that signal comes from a
 * mapped file and not from a bug. The file may be LMDB's lock file, which the check does not cover.
 */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/crash.h"
#include "tools/pintle/heal/heal_internal.h"

#define REASON "crash by "

static const int bug_signals[] = {SIGSEGV, SIGFPE, SIGABRT, SIGILL, SIGTRAP};

static void restart_after_crash(int number, const struct crash_work *work)
{
    if (number != SIGBUS && crash_wants_core() &&
        _Fork() == 0) { /* the child dies and dumps core */
        closefrom(STDIN_FILENO);
        return;
    }
    char reason[REPAIR_TEXT_BYTES];
    int len = snprintf(reason, sizeof(reason), REASON "%s", crash_signal_name(number));
    if (work != NULL) {
        (void)snprintf(reason + len, sizeof(reason) - (size_t)len,
                       work->index != 0 ? " while %s %" PRIu64 : " while %s", work->activity,
                       work->index);
    }
    restart_in_place(&(struct restart){0}, ERR_CORRUPT, reason);
}

void heal_catch_crashes(bool on)
{
    crash_set_sequel(on ? restart_after_crash : NULL);
}

void heal_resume_crash(const struct restart *restart, struct logger *log)
{
    for (size_t i = 0; i < ARRAY_LEN(bug_signals); i++) {
        char prefix[REPAIR_TEXT_BYTES];
        (void)snprintf(prefix, sizeof(prefix), REASON "%s", crash_signal_name(bug_signals[i]));
        if (strncmp(restart->reason, prefix, strlen(prefix)) == 0) {
            log_error(log, "the member has crashed although its store is sound",
                      F_STR("error", restart->reason),
                      F_STR("next-step", "this is probably a bug in Pintle; if it repeats, do not "
                                         "restart other members, and follow docs/crashes.md"));
            /* A second core dump could replace that of the crash. */
            (void)setrlimit(RLIMIT_CORE, &(struct rlimit){0});
            crash_end_by(bug_signals[i]);
        }
    }
}
