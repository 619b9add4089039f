/* perform.h - carry out an HTTP, gRPC or TCP probe, or an HTTP hook.
 *
 * What        All code that reads a pod's answer is behind this header.
 * Callers     the process `pod-probes`, and never the kubelet itself.
 * Thread      the loop's, in a task.
 */
#ifndef NODE_KUBELET_PROBE_PERFORM_H
#define NODE_KUBELET_PROBE_PERFORM_H

#include "api/fetch/fetch.h"
#include "node/kubelet/probe/verdict.h"

struct probe_call {
    struct task *task;
    struct arena *a;
    struct fetch_client *http; /* it verifies no certificate */
    const struct val *request; /* see verdict.h */
    const bool *canceled;
};

struct probe_verdict probe_perform(const struct probe_call *call);

/* http_get.c */
struct probe_http_answer {
    int status;
    const char *error;      /* set if no answer came */
    bool lacks_tls;         /* no answer came because the server does not speak TLS */
    const char *body_error; /* the answer broke off after its head */
    const char *body;       /* the beginning of the body; set whenever `status` is */
};
/* Send the HTTP request that `get` describes. It is used in place of the HTTPGetAction in
 * call->request. */
struct probe_http_answer probe_http_get(const struct probe_call *call, const struct val *get);

#endif
