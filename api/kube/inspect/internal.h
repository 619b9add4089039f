/* internal.h - what the files of api/kube/inspect share.
 *
 * What        inspect.c: the paths and the pages about the process; health.c: the checks.
 * Callers     api/kube/inspect.
 * Thread      one loop.
 */
#ifndef API_KUBE_INSPECT_INTERNAL_H
#define API_KUBE_INSPECT_INTERNAL_H

#include "api/kube/inspect/inspect.h"

#define INSPECT_NOT_FOUND ((struct inspect_reply){404, INSPECT_PLAIN_TEXT, "404 page not found\n"})

struct kube_inspector {
    struct kube_inspect_config config;
    struct metrics *indicators; /* owned; the metrics that /metrics/slis shows */
    int64_t started_us;
};

/* INSPECT_NOT_FOUND unless the path is that of a health page or of one of its checks. */
struct inspect_reply inspect_health(struct kube_inspector *in, const struct inspect_request *r);
struct inspect_reply inspect_indicators(struct kube_inspector *in, const struct inspect_request *r);

#endif
