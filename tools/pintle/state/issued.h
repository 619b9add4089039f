/* issued.h - the certificates that `pintle invite --user` has issued.
 *
 * What        An application is all invited users of one name (notes.h). Each has one certificate,
 *             with a note NOTE_CERTIFICATE whose value is USER/END/NUMBER.
 * Callers     applications.c, and tools/pintle/up.
 * Thread      the arena's owner. The functions are pure.
 */
#ifndef TOOLS_PINTLE_STATE_ISSUED_H
#define TOOLS_PINTLE_STATE_ISSUED_H

#include "base/text.h"
#include "engine/auth.h"

/* The newest certificate of an application, among the users that exist. */
struct issued {
    const char *application, *user;
    int64_t end_s; /* since 1970; 0: it has no note */
    /* Counts the application's invitations, so that no clock decides which is the newest. It is 0
     * for those of release 0.7, of which the one that ends last counts as the newest. */
    int64_t number;
    bool is_doubtful; /* another user, which has no note, may be newer */
    struct issued *next;
};

const char *issued_text(struct arena *a, const char *user, int64_t end_s, int64_t number);
/* One for each application. Both lists must be sorted. */
struct issued *issued_newest(struct arena *a, struct auth_names names);

#endif
