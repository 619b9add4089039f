/* mirror.h - the installed definitions, and their way into the registry of each loop.
 *
 * What        The primary loop installs and retires definitions. Each loop, also that one, has a
 *             mirror, which applies those changes to its registry and ends outdated watches.
 * Callers     custom.c.
 * Thread      custom_set belongs to the primary loop, and a mirror to its own.
 * Invariants  A mirror applies the changes in their order, in the background or on demand.
 */
#ifndef API_KUBE_CUSTOM_MIRROR_H
#define API_KUBE_CUSTOM_MIRROR_H

#include "api/kube/custom/definition.h"

struct custom_set;    /* opaque */
struct custom_mirror; /* opaque */

struct custom_set *custom_set_create(void);
/* Call it after all mirrors of the set have been destroyed. */
void custom_set_destroy(struct custom_set **set);
const struct custom_servers *custom_set_servers(const struct custom_set *set);
/* NULL when no definition of this name is installed. */
struct custom_definition *custom_set_find(const struct custom_set *set, struct slice name);
/* Retire `old` and install `next`, whose reference the set takes. Either may be NULL. A mirror gets
 * both changes or neither, so no loop lacks the kind in between. */
void custom_set_replace(struct custom_set *set, struct custom_definition *old,
                        struct custom_definition *next, bool is_deleted);
void custom_set_terminate(struct custom_set *set, struct custom_definition *d);

struct custom_mirror *custom_mirror_create(struct custom_set *set, struct kube_server *server);
/* Call it after every task of the mirror's loop has returned. */
void custom_mirror_destroy(struct custom_mirror **mirror);
/* Apply the changes so far. It never suspends, and costs one atomic load if there are none. */
void custom_mirror_update(struct custom_mirror *mirror);

#endif
