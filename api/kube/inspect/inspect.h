/* inspect.h - the pages on which a component tells about itself.
 *
 * What        /healthz, /livez and /readyz with their single checks, /metrics/slis, /statusz, /flagz,
 *             /configz and /debug/flags/v, in upstream's formats.
 * Callers     api/kube/serve and the ports of controller manager and scheduler, after authorization.
 * Thread      any loop. A check may suspend the caller's task.
 */
#ifndef API_KUBE_INSPECT_INSPECT_H
#define API_KUBE_INSPECT_INSPECT_H

#include "api/kube/object/val.h"
#include "base/log.h"
#include "base/metrics.h"

#define INSPECT_VERBOSITY_DEBUG 4 /* the lowest --v that logs at the level debug */
#define INSPECT_PLAIN_TEXT "text/plain; charset=utf-8"
#define INSPECT_METRICS_TEXT "text/plain; version=0.0.4; charset=utf-8; escaping=underscores"

enum { ON_HEALTHZ = 1, ON_LIVEZ = 2, ON_READYZ = 4, ON_ALL = 7 };

struct health_check {
    const char *name;
    unsigned pages; /* a set of ON_ flags */
    /* Returns NULL if the check passes, and otherwise why it fails. If `run` is NULL, the check
     * always passes: it only shows that the event loop answers. */
    const char *(*run)(void *arg);
    /* If set, a failure is listed on a page such as /readyz without failing that page. Only the
     * check's own path, /readyz/NAME, fails. */
    bool advisory;
};

/* One of several health checks that share a function and differ by an index, such as one for each
 * additional store. */
struct health_member {
    struct health_check check;
    const char *(*run)(void *arg, size_t index); /* is called in place of check.run */
    size_t index;
    const char *group; /* ?exclude= with this name excludes the member too */
};

/* kube_inspector_create copies this struct. What it points to is borrowed until
 * kube_inspector_destroy. */
struct kube_inspect_config {
    const char *component; /* upstream's name of the program */
    const struct health_check *checks;
    size_t n_checks;
    const struct health_member *members; /* they are listed after `checks` */
    size_t n_members;
    const struct val *flags;  /* for /flagz: a map from flag names to strings */
    const struct val *config; /* for /configz; NULL: there is no such page */
    struct logger *log;
    struct metrics *metrics; /* the metric kubernetes_build_info is added to it */
};

struct inspect_request {
    struct arena *arena; /* for the reply */
    const char *method, *path;
    const char *query; /* the query string, not yet decoded */
    const char *accept;
    struct slice body;
    void *arg; /* is passed to each health check */
};

struct inspect_reply {
    int code;
    const char *content_type;
    const char *text;
};

struct kube_inspector; /* opaque */

struct kube_inspector *kube_inspector_create(const struct kube_inspect_config *config);
void kube_inspector_destroy(struct kube_inspector **inspector);
/* Answers a request for one of the pages that this header lists. Any other path gets 404. */
struct inspect_reply kube_inspect(struct kube_inspector *inspector,
                                  const struct inspect_request *request);

#endif
