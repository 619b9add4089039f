/* verdict.h - what the kubelet asks of the process that probes pods, and what it learns.
 *
 * What        That process alone reads what pods answer. A pod may have taken it over, so its
 *             verdicts are foreign bytes. See node/kubelet/README.md, "Probes".
 * Callers     run/handlers.c asks, cluster/system/probe_process.c carries, perform.c answers.
 * Thread      the arena's owner.
 * Format      One byte with the result, and then the message.
 */
#ifndef NODE_KUBELET_PROBE_VERDICT_H
#define NODE_KUBELET_PROBE_VERDICT_H

#include "api/kube/object/val.h"
#include "api/task/task.h"

/* A longer message is cut off. Upstream has the same limit for a probe's body. */
#define PROBE_MESSAGE_BYTES_MAX 10240u

/* Callers rely on this order. */
enum probe_result {
    PROBE_RESULT_SUCCESS = 1,
    /* This counts as a success. Either a probe has ended at a redirect, and the message is its
     * body, or a hook that names HTTPS has found a port without TLS. */
    PROBE_RESULT_WARNING,
    PROBE_RESULT_FAILURE,
    PROBE_RESULT_UNKNOWN, /* the answer broke off after its head */
    /* The kubelet itself sets these two, when the probing process gives no verdict. */
    PROBE_RESULT_LOST,   /* the process got the request, so the pod may have been called */
    PROBE_RESULT_UNSENT, /* the process never got the request */
};

struct probe_verdict {
    enum probe_result result;
    const char *message; /* never NULL */
};

/* A request has `address` as "host:port", `timeoutSeconds` with 0 for none, `isHook`, and `httpGet`
 * or `grpc` as in a Probe. With neither, it only connects. */
struct probe_runner {
    /* Suspends until the verdict has come, for at most `wait_ms` after the request was sent, or until
     * *canceled is set. UINT64_MAX sets no limit. */
    struct probe_verdict (*ask)(void *arg, struct task *task, struct arena *a,
                                const struct val *request, uint64_t wait_ms, const bool *canceled);
    void *arg;
};

struct slice probe_verdict_encode(struct arena *a, struct probe_verdict verdict);
/* Whatever the bytes are, the message is sound UTF-8 within its limit. Bytes that are no verdict give
 * PROBE_RESULT_LOST. */
struct probe_verdict probe_verdict_decode(struct arena *a, struct slice wire);

#endif
