/* build_info.c - see build_info.h. */
#include "base/build_info.h"

#include "base/symbols.h"

void build_info_register(struct metrics *m, const char *release, const char *commit)
{
    char id[SYMBOLS_NAME_BYTES];
    symbols_build_id(id);
    struct bytes labels = {0};
    metrics_label(&labels, "build_id", id);
    metrics_label(&labels, "commit", commit);
    metrics_label(&labels, "release", release);
    bytes_add(&labels, "", 1);
    gauge_set(metrics_gauge(m, "pintle_build_info",
                            "Always 1. The labels hold the release, the commit and the build id.",
                            (const char *)labels.data),
              1);
    bytes_deinit(&labels);
}
