/* thread.h - starting the threads that a program cannot do without.
 *
 * What        A limit of processes or of memory can deny a thread. That is an operating error, so
 *             it ends the program with its cause and its fix, and leaves no crash report.
 * Callers     everything that has no way to go on without its thread.
 * Thread      any.
 */
#ifndef BASE_THREAD_H
#define BASE_THREAD_H

#include <pthread.h>

#define THREAD_LIMIT_FIX                                                                           \
    "raise the limit of processes: `ulimit -u`, TasksMax= and LimitNPROC= of systemd, or the "     \
    "container's; each thread also needs address space for its stack"

/* Start a thread, and give it `name` of at most 15 bytes. Calls thread_die if that fails. */
void thread_start(pthread_t *thread, const char *name, void *(*run)(void *arg), void *arg);
/* Say that the thread could not be started, for the errno `error`, and exit with status 1. */
_Noreturn void thread_die(const char *name, int error);
/* How many more threads, up to `n_wanted`, this process can have at once. It starts and ends them. */
unsigned thread_count_available(unsigned n_wanted);

#endif
