/* keeper.h - a command and its server, of which nothing outlives the run.
 *
 *   caller ──► front ──► keeper ──► server     keeper and server have a session of their own
 *                          └──────► command    it stays in the front's process group
 *
 * What        The front passes signals down and the exit status up. The keeper cleans up when the
 *             command, the server, the front or the caller ends; the front does if the keeper is
 *             killed. See tools/pintle-kube/README.md, "The keeper".
 * Callers     the commands `sandbox` and `envtest`.
 * Thread      main, before there is another one.
 */
#ifndef TOOLS_PINTLE_KUBE_KEEPER_H
#define TOOLS_PINTLE_KUBE_KEEPER_H

#include "base/text.h"

#define KEEPER_GRACE_MS 2000u /* between SIGTERM and SIGKILL for the processes that are left */

/* As with env(1). */
enum { KEEPER_EXIT_FAILED = 125, KEEPER_EXIT_CANNOT_RUN = 126, KEEPER_EXIT_NOT_FOUND = 127 };

struct keeper_config {
    const char *directory;     /* removed at the end */
    const char *const *server; /* this program's name and arguments; NULL: no server */
    const char *log;           /* the file for the server's output */
};

/* Create PREFIX-XXXXXX in TMPDIR, or end this process. */
const char *keeper_make_directory(struct arena *a, const char *prefix);
/* The calling process becomes the front. Returns only in the process for the command. */
void keeper_fork(struct arena *a, const struct keeper_config *config);
/* Replace the process in which keeper_fork has returned with the command. */
_Noreturn void keeper_exec(struct arena *a, const char *const *command, size_t n_words);
/* Print "Error: ..." and end this process. */
_Noreturn void keeper_fail(int status, const char *error);

#endif
