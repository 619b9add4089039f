/* advice.h - the next step after a failure.
 *
 * What        Scripts match the "Error:" line, so it keeps etcdctl's text. The advice goes into a
 *             log line on standard error before it, where etcdctl writes its own warnings.
 * Callers     ctl.c, conn.c, main.c.
 * Thread      any.
 */
#ifndef TOOLS_PINTLECTL_ADVICE_H
#define TOOLS_PINTLECTL_ADVICE_H

/* Log the next step for this error text, if one is known. */
void advice_for_error(const char *error);

/* Log why no endpoint could be reached. */
void advice_for_unreachable(const char *reasons);

/* The command that replaces one of older etcdctl versions; NULL for any other word. */
const char *advice_for_command(const char *word);

#endif
