/* progress.h - a line on standard error that shows which check is running, and for how long.
 *
 * What        A terminal gets one line that is rewritten every second and erased at the end. A file
 *             gets a line for each check, and another every five seconds.
 * Callers     command.c.
 * Thread      main; a thread of its own prints.
 */
#ifndef TOOLS_PINTLE_PREFLIGHT_PROGRESS_H
#define TOOLS_PINTLE_PREFLIGHT_PROGRESS_H

#include "tools/pintle/preflight/checks.h"

/* Show `activity` until `check` returns. */
void preflight_run_with_progress(struct preflight *p, preflight_check *check, const char *activity);

#endif
