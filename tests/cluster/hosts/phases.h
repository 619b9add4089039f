/* phases.h - the legal moves between the phases of a host, for the plans' tests and the simulator. */
#ifndef TESTS_CLUSTER_HOSTS_PHASES_H
#define TESTS_CLUSTER_HOSTS_PHASES_H

#include "cluster/host/state.h"

const char *host_phase_name(enum host_phase phase);
/* Whether one action, or the loss or return of the store, can lead from one to the other. */
bool host_may_move(enum host_phase from, enum host_phase to);

#endif
