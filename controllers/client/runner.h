/* runner.h - the shell around a manager.
 *
 * What        discovery ──► informers ──► manager ──► sender ──► API server
 * Callers     tools/pintle-kube, for as long as the program is the leader.
 * Thread      the loop's.
 * Invariants  A runner starts from fresh, consistent lists, so it sees its predecessor's writes.
 */
#ifndef CONTROLLERS_CLIENT_RUNNER_H
#define CONTROLLERS_CLIENT_RUNNER_H

#include "base/metrics.h"
#include "controllers/client/client.h"
#include "controllers/frame/controller.h"

/* What it points to is borrowed until runner_stop. */
struct runner_config {
    struct kube_client *client;
    struct metrics *metrics;
    const struct controller *const *controllers; /* ends with NULL */
    const struct controller_settings *settings;
    bool use_accounts; /* --use-service-account-credentials */
    /* Optional: the `work` buffer of a base/pulse_page.h. The runner writes there which controller
     * and object it is working on, so that a hang or a crash can be blamed on them. */
    char *work;
};

struct runner; /* opaque */

struct runner *runner_start(const struct runner_config *config);
/* Let the runner sync and send only until `until_ms` on the loop's clock. Before the first call
 * there is no limit. */
void runner_limit(struct runner *runner, uint64_t until_ms);
/* Cancel the requests under way, and only follow the cache until the next runner_limit. */
void runner_pause(struct runner *runner);
/* Nothing is sent afterwards. */
void runner_stop(struct runner **runner);

#endif
