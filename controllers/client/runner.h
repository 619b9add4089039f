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
    char *work; /* optional: that of a base/pulse_page.h, for the controller and object at work */
};

struct runner; /* opaque */

struct runner *runner_start(const struct runner_config *config);
/* Nothing is synced or sent from this time on the loop's clock. At first there is no limit. */
void runner_limit(struct runner *runner, uint64_t until_ms);
/* Cancel the requests under way, and only follow the cache until the next runner_limit. */
void runner_pause(struct runner *runner);
/* Nothing is sent afterwards. */
void runner_stop(struct runner **runner);

#endif
