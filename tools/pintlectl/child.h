/* child.h - other programs, for watch and lock.
 *
 * What        Starts a program without a shell, standard input empty, and waits for it.
 * Callers     watch.c, lock.c.   Thread  one.
 */
#ifndef TOOLS_PINTLECTL_CHILD_H
#define TOOLS_PINTLECTL_CHILD_H

#include <stddef.h>
#include <sys/types.h>

#include "base/slice.h"

#define CHILD_VARIABLES_MAX 8u

enum child_option {
    CHILD_OURS_WIN = 1,  /* the variables replace what is in the environment */
    CHILD_OWN_GROUP = 2, /* it leads a new process group */
};

/* Start words[0..n). `variables` ("NAME=value") are added to the environment.
 * false: `why` has Go's text. */
bool child_start(const char *const *words, size_t n, const char *const *variables,
                 size_t n_variables, unsigned options, pid_t *out, struct bytes *why);
/* Wait to the end. 0, or its exit status (-1 for a signal) with Go's text in `why`. */
int child_wait(pid_t pid, struct bytes *why);
/* Give the process group that `pid` leads `grace_ms` to end, then kill what is left of it. Returns
 * what waitpid tells of `pid`. */
int child_end_group(pid_t pid, unsigned grace_ms);
/* As child_wait, from what waitpid told. */
int child_status(int status, struct bytes *why);

#endif
