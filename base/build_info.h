/* build_info.h - the metric that names the build of a server.
 *
 * What        pintle_build_info has the release, the commit and the build id as labels.
 * Callers     each program that serves metrics, with the texts of version.h.
 * Thread      any.
 */
#ifndef BASE_BUILD_INFO_H
#define BASE_BUILD_INFO_H

#include "base/metrics.h"

void build_info_register(struct metrics *m, const char *release, const char *commit);

#endif
