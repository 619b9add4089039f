/* library.h - what differs between the versions of nghttp2.
 *
 * What        Newer versions add limits whose defaults ordinary traffic reaches. All versions have
 *             the same soname, so a program may run with another one than it was built with.
 * Callers     api/http and api/client, for every session.
 * Thread      any.
 */
#ifndef API_H2_LIBRARY_H
#define API_H2_LIBRARY_H

#include <nghttp2/nghttp2.h>

/* Lifts those limits that the loaded version has. The caller's own bounds take their place. */
void h2_library_lift_limits(nghttp2_option *option);

#endif
