/* bodies.h - the JSON of the routes join, members and hosts.
 *
 * What        One request for all three. An earlier release leaves out what it does not know.
 * Callers     tools/lib/host, on both sides of a call.
 * Thread      the arena's owner.
 */
#ifndef CONTROLLERS_CLUSTER_MEMBERS_BODIES_H
#define CONTROLLERS_CLUSTER_MEMBERS_BODIES_H

#include "controllers/cluster/members/holder.h"

struct host_request {
    const struct val *source;
    const char *name;
    struct machine machine;

    /* join */
    const char *role;
    const char *addresses; /* with commas */
    const char *proof;
    bool backdate;

    /* members */
    const char *url, *peer_url;

    /* hosts */
    bool only_waits;
};

#define REMOVAL_GONE "gone" /* the answer of hosts; false: the server is only marked */

extern const struct shape_member host_request_shape[];

/* Whatever `body` lacks is empty, and so is a machine with a text that no host would have. */
struct host_request host_request_decode(struct arena *a, const struct val *body);

#endif
