/* renewal.h - when the certificate of a podCertificate source is requested, and when it is late.
 *
 *   IDLE ──it is due──► ASKED ──issued, or the request is deleted──► IDLE
 *                         └──► DENIED, FAILED: final until the kubelet restarts
 *
 * What        Pure decisions. The certificate that a pod has stays in use in every stage.
 * Callers     volume/pod_certificate.c.
 * Thread      any.
 * Clocks      A certificate's times are on the wall clock (_us). Pauses are monotonic (_ms), so a
 *             clock that is far ahead of the signer's causes one request a minute and no more.
 */
#ifndef NODE_KUBELET_POD_RENEWAL_H
#define NODE_KUBELET_POD_RENEWAL_H

#include "base/timestamp.h"

/* A renewal is planned for a random time up to this long after beginRefreshAt. */
#define RENEWAL_JITTER_US (300 * TIMESTAMP_SECOND)
/* A renewal counts as overdue this long after its planned time. */
#define RENEWAL_OVERDUE_US (600 * TIMESTAMP_SECOND)
#define RENEWAL_REST_MS 60000u  /* the least time from a new certificate to the next request */
#define RENEWAL_RETRY_MS 10000u /* the pause after a request has failed or vanished */

enum renewal_stage { RENEWAL_IDLE, RENEWAL_ASKED, RENEWAL_DENIED, RENEWAL_FAILED };

/* It starts zeroed. */
struct pod_renewal {
    enum renewal_stage stage;
    bool has_certificate;
    int64_t taken_us, refresh_at_us, not_after_us;
    uint64_t rest_until_ms;
    bool told_overdue, told_expired;
};

struct renewal_time {
    int64_t wall_us;
    uint64_t steady_ms;
};

struct renewal_step {
    /* These ask the caller to report that the renewal is overdue, or that the certificate has
     * expired. Each is set only once for a certificate. */
    bool tells_overdue, tells_expired;
    int64_t look_again_us; /* when to review again; INT64_MAX: only when the request changes */
};

/* Whether to make a request now. Without a certificate the pod's own back-off sets the pace. */
bool renewal_is_due(const struct pod_renewal *r, struct renewal_time now);
/* A certificate has come. `random` spreads the renewals of pods that started together. */
void renewal_take(struct pod_renewal *r, struct renewal_time now, int64_t begin_refresh_us,
                  int64_t not_after_us, uint64_t random);
/* A request could not be made, or has been deleted. */
void renewal_retry(struct pod_renewal *r, struct renewal_time now);
struct renewal_step renewal_review(struct pod_renewal *r, struct renewal_time now);
/* For the metric: not_yet_issued, fresh, overdue_for_refresh, expired, denied or failed. */
const char *renewal_state(const struct pod_renewal *r, int64_t now_us);

#endif
