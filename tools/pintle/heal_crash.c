/* heal_crash.c - a crash may be the first sign of a damaged store. See heal.h.
 *
 * LMDB follows a bad page into a fault or an assertion. The handler cannot tell that from a bug, so
 * it restarts the process and the check at start decides. With a sound store the process then ends
 * by the same signal: bugs are not hidden. SIGBUS is an exception, because it always comes from a
 * mapped file, which may be LMDB's lock file.
 */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/crash.h"
#include "tools/pintle/heal_internal.h"

#define REASON "crash by "

static const int bug_signals[] = {SIGSEGV, SIGFPE, SIGABRT, SIGILL, SIGTRAP};

static void restart_after_crash(int number, const struct crash_work *work)
{
    if (number != SIGBUS && crash_wants_core() &&
        _Fork() == 0) { /* this copy leaves the core dump */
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
            (void)setrlimit(RLIMIT_CORE, &(struct rlimit){0}); /* keep the dump of the crash */
            crash_end_by(bug_signals[i]);
        }
    }
}
