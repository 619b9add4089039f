/* dashboard_files.h - the files of the folder page, inside the program.
 *
 * What        cmake/embed.cmake writes the table.
 * Callers     dashboard.c.
 * Thread      any.
 */
#ifndef TOOLS_PINTLECTL_DASHBOARD_FILES_H
#define TOOLS_PINTLECTL_DASHBOARD_FILES_H

#include "base/slice.h"

struct dashboard_file {
    const char *name;
    struct slice content;
};

extern const struct dashboard_file dashboard_files[]; /* ended by one without a name */

#endif
