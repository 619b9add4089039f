/* trial.h - the checks whose result depends on who runs them, and in which sandbox.
 *
 * What        `pintle trial QUESTION ARGUMENT` prints the answer to one question. A command has
 *             systemd run that as it would run the member (host_ask_service). For a member in the
 *             foreground, the command calls trial_answer itself.
 * Callers     main.c, and this folder.
 * Thread      main.
 */
#ifndef TOOLS_PINTLE_UP_TRIAL_H
#define TOOLS_PINTLE_UP_TRIAL_H

#include "base/text.h"

#define TRIAL_COMMAND "trial"

/* The answer to the first four is the cause of a failure, or "". */
#define TRIAL_VALUES                                                                               \
    "values"                /* Would the server take its variables? The argument is --state-dir. */
#define TRIAL_START "start" /* The same, and could it also listen, and read its files? */
#define TRIAL_TLS "tls"     /* Do its TLS files work, for its URLs and with members like itself? */
#define TRIAL_BUCKET "bucket" /* Has it the credentials for this URL? It asks no bucket. */
/* Can it keep files in this directory? The answer is "ERRNO DEVICE INODE PATH", where the last three
 * are of the nearest path at or above the directory that it can find. */
#define TRIAL_DIRECTORY "directory"
#define TRIAL_OWN_DIRECTORY "own-directory" /* The same, once the directory is given to its user. */

const char *trial_answer(struct arena *a, const char *question, const char *argument,
                         char **environment);
/* `argument` is in base64, so that systemd expands nothing in it. Returns the exit status. */
int trial_main(const char *question, const char *argument);

#endif
