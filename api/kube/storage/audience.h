/* audience.h - the readers of a feed of changes (feed.h), indexed by what they select.
 *
 * What        Readers with the same namespace and selectors form a *circle*, so a change is matched
 *             once for all of them. A circle is indexed under a name, a namespace, a label or a
 *             field value that all its matching objects have, so most changes are never compared
 *             with it.
 * Callers     the feed.
 * Thread      its owner's.
 */
#ifndef API_KUBE_STORAGE_AUDIENCE_H
#define API_KUBE_STORAGE_AUDIENCE_H

#include <sys/queue.h>

#include "api/kube/storage/interest.h"
#include "base/dict.h"

/* A reader's membership in an audience. The reader embeds it, and sets `interest` before it
 * joins. */
struct audience_member {
    struct interest interest;
    struct circle *circle; /* NULL: it is in no audience */
    LIST_ENTRY(audience_member) link;
};

/* Zero-initialize. */
struct audience {
    struct dict circles; /* each struct circle, by the interest that its members share */
    struct dict by_name, by_namespace, by_cell;
    uint64_t n_changes;
    uint64_t n_judged; /* how often a circle was compared with a change, in total */
};

/* All members must have left the audience. */
void audience_deinit(struct audience *audience);
/* Adds the member. Returns how many members have the same interest, including this one. */
size_t audience_join(struct audience *audience, struct audience_member *member);
/* Removes the member from its audience. It does nothing if the member is in none. */
void audience_leave(struct audience_member *member);
/* Calls `visit` for each member that the change may concern, which means that its verdict is not
 * CHANGE_NONE. `visit` may remove only that member. Each of the change's rows (interest.h) must
 * have the columns that all members need, or be NULL. */
void audience_visit(struct audience *audience, const struct change_summary *change,
                    struct arena *scratch,
                    void (*visit)(void *arg, struct audience_member *member,
                                  enum change_verdict verdict),
                    void *arg);

#endif
