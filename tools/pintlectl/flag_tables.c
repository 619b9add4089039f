/* flag_tables.c - the tables of flags.def. */
#include "tools/pintlectl/ctl.h"

#define FLAG_FILE "tools/pintlectl/flags.def"
#include "tools/cli/define_tables.h"
