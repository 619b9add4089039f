/* all.c - the list of all.h as an array. */
#include "controllers/manager/all.h"

#define ADDRESS_OF(name) &name##_controller,

const struct controller *const all_controllers[] = {ALL_CONTROLLERS(ADDRESS_OF) NULL};
