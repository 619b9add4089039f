/* dispatch.h - a program with several commands.
 *
 * What        Chooses a command by the first word, or by the name of a link to the program.
 * Callers     main.c of pintle-kube and of pintle-node.
 * Thread      main.
 */
#ifndef TOOLS_PINTLE_KUBE_DISPATCH_H
#define TOOLS_PINTLE_KUBE_DISPATCH_H

#include "tools/pintle-kube/program.h"

/* Returns the exit status. `program` is for help texts. `commands` ends with NULL. */
int dispatch_command(const char *program, const struct kube_command *const *commands, int argc,
                     char **argv);

#endif
