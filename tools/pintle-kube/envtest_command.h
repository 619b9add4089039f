/* envtest_command.h - the command `envtest`: controller-runtime's envtest starts this program.
 *
 * What        It runs a command under a keeper (keeper.h), with variables that lead envtest to links
 *             named etcd and kube-apiserver. The tests start and stop those servers themselves.
 * Callers     main.c.
 * Thread      main.
 */
#ifndef TOOLS_PINTLE_KUBE_ENVTEST_COMMAND_H
#define TOOLS_PINTLE_KUBE_ENVTEST_COMMAND_H

#include "tools/pintle-kube/program.h"

#define ENVTEST_STORE_LINK "etcd"

extern const struct kube_command envtest_command;

/* What a link named ENVTEST_STORE_LINK runs, because the program `pintle` may not be installed.
 * Returns the exit status. */
int envtest_store_main(int argc, char **argv);

#endif
