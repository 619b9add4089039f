/* access.h - authentication in a world, and the judge of the permission checks that members make
 * from their own state.
 *
 * What        An operator turns authentication on, and then keeps granting and revoking one user's
 *             permission to read each of a few keys. All other requests come from root.
 * Callers     tests/sim, in worlds with settings.authenticates.
 * Thread      one.
 */
#ifndef TESTS_SIM_ACCESS_H
#define TESTS_SIM_ACCESS_H

#include "api/proto/raft_internal.pb-c.h"
#include "tests/sim/sim.h"

/* The operator's next request: a step of the set-up, or a change of permissions. The parts of
 * `request` are allocated in `arena`. */
void access_draw(struct node *n, struct arena *arena, Etcdserverpb__InternalRaftRequest *request);

/* Make a request root's, if this world has authentication. */
void access_sign(const struct sim *s, Etcdserverpb__RequestHeader *header);

/* Whether applying refuses `request`. That happens to the expiry of a lease with keys, if the leader
 * proposed it just before authentication was turned on. It is then proposed again. */
bool access_refuses(const struct model *m, const Etcdserverpb__InternalRaftRequest *request);

/* Let the model execute a committed request. It ignores those that do not concern access. */
void access_execute(struct model *m, const Etcdserverpb__InternalRaftRequest *request);

/* The member must grant exactly what the log had granted at its applied index. */
void access_judge(struct node *n);

#endif
