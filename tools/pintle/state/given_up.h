/* given_up.h - the note in which a restore records a history that it has given up.
 *
 * What        `pintle restore` and `pintle recover` write one such note for each history that their
 *             new cluster replaces. The notes of earlier restores stay, so a history may have several.
 * Callers     tools/pintle/up, and this folder.
 * Thread      the arena's owner. The functions are pure.
 * Format      docs/data-format.md
 */
#ifndef TOOLS_PINTLE_STATE_GIVEN_UP_H
#define TOOLS_PINTLE_STATE_GIVEN_UP_H

#include "base/text.h"

struct given_up {
    const char *history;
    /* The last log entry of that history that the restoring host had; zeros: it knew of none. */
    uint64_t term, index;
    int64_t revision; /* up to which the new cluster has that history's data; 0: it has none */
    /* The writes from before this time are given up too. It is by the restoring host's clock, and
     * counts from 1970. It is 0 after `pintle recover`. */
    uint64_t time_ms;
    const char *const *member_ids; /* of the old members, in hexadecimal without leading zeros */
    struct given_up *next;
};

/* All notes of the kind NOTE_GAVE_UP among `roles`. Malformed ones are skipped. */
const struct given_up *given_up_of(struct arena *a, const char *const *roles);
/* The name of the role that holds `note`. */
const char *given_up_text(struct arena *a, const struct given_up *note);

#endif
