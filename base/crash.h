/* crash.h - the report that a program leaves when it crashes or is aborted.
 *
 * What        A fault, a failed assertion or SIGQUIT writes a report to standard error: the signal,
 *             the release, the build id, and the thread's work and frames. A signal from another
 *             process shows all threads and paused tasks. The process then ends by that signal.
 *             See base/README.md, "Crash reports".
 * Callers     each program's main; the code that knows a thread's work.
 * Thread      crash_install: main, before other threads start. The others: any.
 * Invariants  A report has no keys, values or credentials. Writing it uses neither the heap nor
 *             a lock of ours, and the process is killed if it lasts longer than CRASH_S_MAX.
 *             No core is dumped unless CRASH_CORE_VARIABLE is 1. The process forbids that only as
 *             it ends, so debuggers can attach until then, and children inherit no changed limit.
 */
#ifndef BASE_CRASH_H
#define BASE_CRASH_H

#include <signal.h>
#include <stdbool.h>
#include <stdint.h>

#define CRASH_CORE_VARIABLE "PINTLE_CORE_DUMPS"
#define CRASH_S_MAX 10
#define CRASH_FILE_BYTES_MAX (256u << 10u) /* a longer file is emptied by the next report */
#define CRASH_APPLYING "applying entry"
#define CRASH_LOADING "loading the store"

/* What a thread is doing. It reads "ACTIVITY [INDEX] [SUBJECT]". */
struct crash_work {
    const char *activity; /* such as CRASH_APPLYING */
    uint64_t index;       /* 0: none */
    const char *subject;  /* such as an object's name; may be NULL */
};

/* Keeps the texts until the exit. Until a report begins, a sanitizer keeps its own handlers, except
 * that of SIGBUS. */
void crash_install(const char *program, const char *version, const char *commit);

/* Makes reports go to this file too, besides standard error. The file's directory is not created.
 * The path is copied. */
void crash_keep_in(const char *path);

/* Gives the calling thread a spare stack, so that an overflow of its own or a task's is reported. */
void crash_guard_thread(void);

/* Sets what a report says that this thread was doing, and returns the former value. `work` is
 * borrowed until the thread's next call. Both may be NULL. */
const struct crash_work *crash_set_work(const struct crash_work *work);

/* Records the place of a failed assertion for the report. base/assert.c calls it before it
 * aborts. */
void crash_note_assertion(const char *file, int line);

/* A hook that runs in the signal handler after the report, but only if the process has crashed by
 * itself, and not for a signal from outside. `work` may be NULL. If the hook returns, the process
 * ends. */
typedef void (*crash_sequel_fn)(int signal_number, const struct crash_work *work);
void crash_set_sequel(crash_sequel_fn sequel);

/* Such as "SIGSEGV"; NULL for a signal that causes no report. */
const char *crash_signal_name(int signal_number);

/* Whether the operator has asked for core dumps. */
bool crash_wants_core(void);
/* Forbids a core dump, unless the operator has asked for them. Call it just before the process ends
 * by a signal's default action. */
void crash_prevent_core(void);
/* All signals but those of a thread's own faults. If one of these is blocked when the fault occurs,
 * the kernel skips the handler and dumps core. */
sigset_t crash_blockable_signals(void);

/* Flushes the log, and ends the process by this signal without a report. */
_Noreturn void crash_end_by(int signal_number);

#endif
