/* config.c - from a command's flags to what tools/lib/host takes. */
#include "tools/cli/flags.h"
#include "tools/pintle-kube/program.h"

struct host_config host_config_of(const struct program *p)
{
    size_t index = 0;
    bool has_directory = flags_find(p->flags, "data-dir", &index);
    const char *directory = has_directory ? option_text(p->flags, "data-dir") : ".";
    options_check(directory == NULL ? "--data-dir must not be empty" : NULL);
    return (struct host_config){.data_dir = directory};
}
