/* collect.h - settings, crash reports and logs of this host, for a bug report.
 *
 * What        Reads the ends of regular files, and the journal. What fails is noted in the report.
 * Callers     the commands `report`.
 * Thread      the arena's owner. It blocks.
 */
#ifndef TOOLS_LIB_REPORT_COLLECT_H
#define TOOLS_LIB_REPORT_COLLECT_H

#include "tools/lib/report/report.h"

#define COLLECT_TAIL_BYTES ((size_t)4 << 20) /* of a file or an output; the rest is left out */
#define COLLECT_PROGRAM_MS 30000u            /* then it is killed */

/* Lists end with NULL. Any member may be NULL. */
struct collect_places {
    const char *data_dir;
    const char *default_data_dir; /* if the settings name none either */
    const char *const *settings_files;
    const char *const *log_files; /* beside those that the settings name */
    const char *const *units;
};

void collect_host(struct report *r, const struct collect_places *places);

/* tail.c. These append whole lines that have not been through the sieve. They return NULL, or a
 * reason that is fit for the report. */
/* `flags` are further ones for openat. */
MUST_CHECK const char *collect_file(int directory, const char *path, int flags, struct bytes *out);
/* Its output and its errors. Its exit status is ignored. */
MUST_CHECK const char *collect_output(const char *const *words, uint32_t timeout_ms,
                                      struct bytes *out);

#endif
