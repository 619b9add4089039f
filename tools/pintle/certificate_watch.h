/* certificate_watch.h - reports when this member's certificates expire.
 *
 * What        Each certificate or CA file gets a gauge with its expiry, and a daily warning in its
 *             last 30 days. Both describe the certificates that a handshake would use now. So if a
 *             file was replaced by an unusable one, they still describe its earlier content.
 * Callers     tools/pintle/heal/claim_watch.c, and the preflight check.
 * Thread      one at a time. It reads the files that have changed.
 */
#ifndef TOOLS_PINTLE_CERTIFICATE_WATCH_H
#define TOOLS_PINTLE_CERTIFICATE_WATCH_H

#include "base/metrics.h"
#include "tools/pintle/tls.h"

struct certificate_watch { /* zero it before the first use */
    struct certificate_file {
        const char *path; /* borrowed from the server_tls; NULL: the row is unused */
        int64_t end_s;    /* the earliest expiry among the file's certificates */
        int64_t warned_end_s, warned_at_s; /* the expiry that was last warned of, and when */
    } files[5]; /* at most two files of the client port, and three of the peer port */
};

/* Update the gauges, and log the warnings that are due. `metrics` may be NULL. `now_s` is Unix
 * time. */
void certificate_watch_look(struct certificate_watch *w, const struct config *c,
                            const struct server_tls *tls, struct metrics *metrics, int64_t now_s);

#endif
