/* flag_tables.c - the tables of flags.def. */
#include "tools/pintleutl/utl.h"

#define FLAG_FILE "tools/pintleutl/flags.def"
#include "tools/cli/define_tables.h"
