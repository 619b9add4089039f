/* advice.h - tells the user what to do after a failure.
 *
 * What        Scripts match the "Error:" line, so that line begins with etcdctl's text. The advice
 *             goes into a separate log line on standard error before it, where etcdctl writes its
 *             own warnings.
 * Callers     the commands, conn.c, dialer.c.
 * Thread      any.
 */
#ifndef TOOLS_PINTLECTL_ADVICE_H
#define TOOLS_PINTLECTL_ADVICE_H

#include <stdbool.h>

void advise(const char *message, const char *error, const char *next_step);

/* Log the next step for this error text, if one is known. */
void advice_for_error(const char *error);

/* Log why no endpoint could be reached. */
void advice_for_unreachable(const char *reasons);

/* Log what a member has given as the cause of a timeout, even if that is no fault. */
void advice_for_timeout(const char *cause, bool is_fault);

/* Log that a lease could not be renewed in time. */
void advice_for_overdue_lease(void);

/* Log why the key of a lock or an election was lost, or could not be deleted. */
void advice_for_lost_key(const char *error);
void advice_for_kept_key(const char *error);

/* The command that replaces one of older etcdctl versions; NULL for any other word. */
const char *advice_for_command(const char *word);

#endif
