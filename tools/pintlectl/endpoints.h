/* endpoints.h - endpoints one by one.
 *
 * What        Which endpoints a command asks each for itself, and a connection to one of them.
 * Callers     endpoint.c, insight.c, maintenance.c, snapshot.c.   Thread  one.
 */
#ifndef TOOLS_PINTLECTL_ENDPOINTS_H
#define TOOLS_PINTLECTL_ENDPOINTS_H

#include "tools/pintlectl/ctl.h"

struct named_member {
    uint64_t id;
    const char *name; /* unescaped; empty if it has never started */
};

/* All of it is the arena's. */
struct endpoint_list {
    const char *const *texts;
    size_t n;
    const struct named_member *members; /* none without --cluster */
    size_t n_members;
};

/* The words of --endpoints, or with --cluster what the members say that they serve. On a host of
 * `pintle up` the default is its own member, so that `defrag` does not stall all. After
 * ctl_configure. */
struct endpoint_list endpoints_of(struct ctl *ctl);
/* The same from one member's own list, which needs no quorum, but may lack the latest change. */
struct endpoint_list endpoints_without_quorum(struct ctl *ctl);

/* The same endpoints, with those last that take no connection within a second. */
struct endpoint_list endpoints_reachable_first(struct ctl *ctl, struct endpoint_list e);
/* Connect and log in to the endpoint with the index `i`. One of several is given up after some
 * seconds, however long --command-timeout is. A wrong password, and any failure of a sole endpoint's
 * login, ends the program. The caller closes *out in any case. */
MUST_CHECK bool endpoint_open(struct ctl *ctl, struct endpoint_list e, size_t i, struct conn **out, struct failure *f);

/* The first of the endpoints whose member answers a linearizable read within --dial-timeout, and
 * so has every acknowledged write. NULL, with the reason in the log: there is none, or those that
 * answer belong to different clusters. */
const char *const *endpoint_with_quorum(struct ctl *ctl);

#endif
