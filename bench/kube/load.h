/* load.h - requests against a Kubernetes API server, as fast as it answers.
 *
 * What        Each client has one HTTP/1.1 connection and one request under way. Answers are
 *             counted, not decoded, so that the server gets most of the machine.
 * Callers     main.c.
 * Thread      the caller's.
 */
#ifndef BENCH_KUBE_LOAD_H
#define BENCH_KUBE_LOAD_H

#include "base/err.h"
#include "base/slice.h"

#define LOAD_NUMBER_MARK "########"    /* in a body: replaced by the request's number */
#define LOAD_TICK_MEMBER "\"tick\":\"" /* its value is the mark, and updates change it */

enum load_scene { LOAD_CREATE, LOAD_UPDATE, LOAD_GET, LOAD_WATCH };

struct load_plan {
    enum load_scene scene;
    const char *url; /* of a collection; for LOAD_GET of anything */
    const char *token, *accept, *body;
    int64_t n_clients, n_watchers;
    int64_t first; /* the number of the first request */
    /* No request starts after either of these is reached. */
    int64_t n_requests, duration_ms;
};

struct load_result {
    int64_t n_done;    /* answers; for LOAD_WATCH the events that all watchers got */
    int64_t n_resumed; /* watches that the server ended */
    uint64_t bytes;
    double seconds;
};

/* Any answer other than a success ends the run with ERR_IO. */
MUST_CHECK enum err load_run(const struct load_plan *plan, struct load_result *out,
                             struct err_ctx *ec);

#endif
