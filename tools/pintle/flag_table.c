/* flag_table.c - see flag_table.h. A heading is a row without type in `sections`, by the first flag below it. */
#include "tools/pintle/flag_table.h"

#include <string.h>

#define FLAG_FILE "tools/pintle/flags.def"
#include "tools/cli/define_tables.h"

/* Each heading stands above the flag named; NULL: from there on nothing is shown. */
static const struct {
    const char *first;
    const char *heading;
} sections[] = {
    {OPT_NAME->name, "Member:"},
    {OPT_INITIAL_ADVERTISE_PEER_URLS->name, "Clustering:"},
    {OPT_CERT_FILE->name, "Security:"},
    {OPT_AUTH_TOKEN->name, "Auth:"},
    {OPT_ENABLE_PPROF->name, "Monitoring:"},
    {OPT_LOGGER->name, "Logging:"},
    {OPT_ENABLE_DISTRIBUTED_TRACING->name, "Distributed tracing:"},
    {OPT_CORRUPT_CHECK_TIME->name, "Features:"},
    {OPT_FORCE_NEW_CLUSTER->name, "Unsafe:"},
    {OPT_CLUSTER_ACTIVE_SIZE->name, NULL},
};

const char *flag_section(const struct flag *f)
{
    const char *heading = NULL;
    for (const struct flag *p = flag_table; p <= f; p++) {
        for (size_t i = 0; i < sizeof(sections) / sizeof(sections[0]); i++) {
            if (strcmp(sections[i].first, p->name) == 0) {
                heading = sections[i].heading;
            }
        }
    }
    return heading;
}
