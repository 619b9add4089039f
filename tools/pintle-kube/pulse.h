/* pulse.h - a command shows the parent that watches it that its loop turns.
 *
 * What        A task beats in the parent's base/pulse_page.h, until the program stops.
 * Callers     the commands `server`, `node` and `pod-dns`, once they have started.
 * Thread      main.
 */
#ifndef TOOLS_PINTLE_KUBE_PULSE_H
#define TOOLS_PINTLE_KUBE_PULSE_H

#include "tools/pintle-kube/program.h"

/* Without such a parent it does nothing. The task ends with the program's pool. */
void pulse_start(struct program *p);

#endif
