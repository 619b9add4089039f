/* all.c - the list of all.h as an array. */
#include "controllers/manager/all.h"

#include "controllers/manager/simulated/simulated.h"

#define ADDRESS_OF(name) &name##_controller,

const struct controller *const all_controllers[] = {&simulated_nodes_controller,
                                                    ALL_CONTROLLERS(ADDRESS_OF) NULL};
