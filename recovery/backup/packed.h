/* packed.h - a scheduled snapshot, read in place.
 *
 * What        Its frames are small and independent, so any page can be read without a copy of the
 *             whole store on a disk that may be short.
 * Callers     catalog.c; recovery/past.
 * Thread      one at a time.
 */
#ifndef RECOVERY_BACKUP_PACKED_H
#define RECOVERY_BACKUP_PACKED_H

#include "engine/bolt.h"

struct packed; /* opaque */

/* Called between frames. Returning false ends the reading with ERR_STOPPED. */
struct packed_pace {
    bool (*go_on)(void *arg); /* may be NULL */
    void *arg;
};

/* Verify every frame. *source reads the content until packed_close, which is called after an error
 * too. ERR_CORRUPT with the offset. */
MUST_CHECK enum err packed_open(const char *path, struct packed_pace pace, struct packed **out,
                                struct bolt_source *source, struct err_ctx *ec);
void packed_close(struct packed **packed);

#endif
