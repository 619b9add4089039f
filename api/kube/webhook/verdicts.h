/* verdicts.h - a webhook's cached and awaited verdicts, which the loops of a server share.
 *
 * What        Each loop opens a webhook itself. Those with the same name get the same cache, so the
 *             webhook is asked no more often than by one loop, and all loops agree.
 * Callers     hook.c; webhook.c owns the table.
 * Thread      any loop.
 * Invariants  A loop that opens a name again, as after a reload, never gets its earlier cache back.
 */
#ifndef API_KUBE_WEBHOOK_VERDICTS_H
#define API_KUBE_WEBHOOK_VERDICTS_H

#include "api/kube/identity/cache.h"
#include "api/task/task.h"

struct verdict_table; /* opaque */
struct verdicts;      /* opaque */

struct verdict_table *verdict_table_create(void);
/* Call it after all caches in the table have been closed. */
void verdict_table_destroy(struct verdict_table **table);

/* With a NULL `table` the cache is the caller's alone. `loop_index` is below 64. */
struct verdicts *verdicts_open(struct verdict_table *table, const char *name, uint32_t loop_index);
void verdicts_close(struct verdicts **verdicts);

struct verdict {
    struct val *status;
    const char *error; /* why the call failed; NULL if `status` is valid */
    /* Set if the call was never sent, because too many others were waiting for a webhook that
     * works. Any client can cause that by flooding, so the request must be refused even where the
     * webhook's failures are ignored. */
    bool is_crowded;
};

/* A copy from the cache, or NULL when absent or expired. */
struct val *verdicts_get(struct verdicts *verdicts, struct arena *a,
                         struct credential_digest digest, uint64_t now_ms);
/* If somebody asks this question already, or has just done so, suspend for the verdict and return
 * true. Otherwise the caller has to ask, and then to call verdicts_settle. */
bool verdicts_await(struct verdicts *verdicts, struct task *task, struct arena *a,
                    struct credential_digest digest, struct verdict *out);
/* Give the verdict to those who wait. Unless `expires_ms` is 0, also cache it. */
void verdicts_settle(struct verdicts *verdicts, struct credential_digest digest,
                     struct verdict verdict, uint64_t expires_ms);

#endif
