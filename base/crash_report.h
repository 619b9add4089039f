/* crash_report.h - the text of a crash report, and its way out of the process.
 *
 * What        Each line goes to standard error at once, so a report that breaks off still helps.
 * Callers     base/crash.c, in its signal handler.
 * Thread      one at a time.
 */
#ifndef BASE_CRASH_REPORT_H
#define BASE_CRASH_REPORT_H

#include <sys/types.h>

#include "base/crash.h"
#include "base/frames.h"

#define CRASH_REPORT_BYTES_MAX (128u << 10u) /* over: further lines are left out */

struct crash_report {
    const char *program;
    bool is_output_stuck;
    size_t len;
    char text[CRASH_REPORT_BYTES_MAX];
};

/* Adds the line's end. */
__attribute__((format(printf, 2, 3))) void crash_report_line(struct crash_report *r,
                                                             const char *format, ...);
/* The time, the release and the build id. */
void crash_report_build(struct crash_report *r, const char *version, const char *commit);
/* `work` may be NULL. */
void crash_report_thread(struct crash_report *r, pid_t thread, const struct crash_work *work,
                         const struct frames *frames);
/* A thread that has not shown its frames. */
void crash_report_silent_thread(struct crash_report *r, pid_t thread);
/* Paused tasks with equal frames are shown once. No other thread may switch stacks. */
void crash_report_tasks(struct crash_report *r);
void crash_report_append_to(const struct crash_report *r, const char *path);

#endif
