/* guesses.h - what to run in place of a command or flag of k3s, k0s or kubeadm.
 *
 * What        One table of advice. A guess is never carried out: it stays an error.
 * Callers     main.c, and the commands `up` and `server`.
 * Thread      main.
 */
#ifndef TOOLS_PINTLE_KUBE_GUESSES_H
#define TOOLS_PINTLE_KUBE_GUESSES_H

#include "tools/pintle-kube/options.h"

/* The advice for an unknown command, or NULL. `next` is the word after it, and may be NULL. */
const char *guess_command(struct arena *a, const char *word, const char *next);
/* The same for a flag that `up` and `server` lack. `name` has no dashes in front. */
const char *guess_flag(struct arena *a, const char *name);
/* End the program if that file of flags has a key for which there is advice. */
void guess_check_file(const struct flag_set *flags, const char *path);
/* End the program if --disable has another distribution's name for an add-on. */
void guess_check_disable(const struct flag_set *flags);

#endif
