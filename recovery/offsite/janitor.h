/* janitor.h - removes decrypted files however the program ends.
 *
 * What        A child process in a session of its own waits for the end of its parent, and then
 *             removes some paths. A signal that asks the program to stop ends it only after that.
 *             After SIGKILL or a crash the paths go a moment later. They stay if the child is
 *             killed too, as with a whole container.
 * Callers     those of offsite_fetch, and the preflight check.
 * Thread      main. A program has one janitor at a time.
 * Invariants  The child shares the program's open files, so their locks last until it is done.
 */
#ifndef RECOVERY_OFFSITE_JANITOR_H
#define RECOVERY_OFFSITE_JANITOR_H

#include <pthread.h>
#include <stdbool.h>

#include "base/files.h"

/* `paths` ends with NULL. They need not exist yet. */
MUST_CHECK enum err janitor_begin(const char *const *paths, struct err_ctx *ec);
/* The same for a new private folder in `parent`, whose name begins with `prefix`. Folders that were
 * left there under that prefix are removed first. */
MUST_CHECK enum err janitor_begin_folder(const char *parent, const char *prefix,
                                         struct file_path *out, struct err_ctx *ec);
/* Remove the paths now, and give the signals their former handlers. Does nothing if none has begun. */
void janitor_end(void);

/* Start a thread that takes no signals. They must halt the main thread, or it could create files
 * behind the janitor. false: the system refuses another thread. */
bool janitor_start_thread(pthread_t *thread, void *(*run)(void *), void *arg);

#endif
