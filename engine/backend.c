/* backend.c - what all backends share: the buckets' names, and a defragmentation in one call. */
#include "engine/backend.h"

#include "base/assert.h"
#include "base/rare.h"

static const char *const names[N_BUCKETS] = {
    [BUCKET_ALARM] = "alarm",
    [BUCKET_AUTH] = "auth",
    [BUCKET_AUTH_ROLES] = "authRoles",
    [BUCKET_AUTH_USERS] = "authUsers",
    [BUCKET_CLUSTER] = "cluster",
    [BUCKET_KEY] = "key",
    [BUCKET_LEASE] = "lease",
    [BUCKET_MEMBERS] = "members",
    [BUCKET_MEMBERS_REMOVED] = "members_removed",
    [BUCKET_META] = "meta",
    [BUCKET_PINTLE] = "pintle",
};

#define OFFLINE_STEP_BYTES THRESHOLD(32u << 20, 2048u) /* between two syncs */

const char *bucket_name(enum bucket b)
{
    ASSERT((unsigned)b < (unsigned)N_BUCKETS);
    return names[b];
}

enum err backend_defrag(struct backend *b, struct copy_goal goal, struct err_ctx *ec)
{
    enum err e = OK;
    for (bool done = false; e == OK && !done;) {
        e = b->ops->defrag_step(b, OFFLINE_STEP_BYTES, goal, &done, ec);
    }
    return e;
}
