/* visit.h - one request to the node's API.
 *
 * What        serve.c finds the route, access.c admits the client, and a handler answers once.
 * Callers     node/kubelet/serve.
 * Thread      the loop's, in the request's task.
 */
#ifndef NODE_KUBELET_SERVE_VISIT_H
#define NODE_KUBELET_SERVE_VISIT_H

#include "api/kube/identity/cache.h"
#include "node/kubelet/host/facts.h"
#include "node/kubelet/run/pods.h"
#include "node/kubelet/serve/serve.h"

struct node_door {
    struct node_server *server;
    enum node_port port;
};

/* The cached answers and the pending requests of one kind, TokenReview or SubjectAccessReview. */
struct node_reviews {
    struct credential_cache answers;
    size_t n_waiting;
};

struct node_server {
    struct kubelet *kubelet;
    struct node_door doors[N_NODE_PORTS];
    size_t n_visits, n_log_queries, n_log_readers;
    struct fetch_client *streams;       /* owned: the client for the runtime's streaming server */
    struct client_authority *authority; /* owned; may be NULL */
    struct node_reviews tokens, permissions;
};

struct node_visit {
    struct node_server *server;
    struct kubelet *kubelet;
    struct task *task;
    struct arena *arena;
    enum node_port port;
    struct http_exchange *exchange;
    const char *method, *path;
    struct slice fields;
    bool upgrade;
    struct val *query;  /* a map in which a key may repeat */
    const char **parts; /* the segments of the path after the route's prefix */
    size_t n_parts;
    bool stirred; /* something has happened that the task may be waiting for */
};

/* Answer with plain text. */
void visit_reply(struct node_visit *v, int status, const char *fmt, ...) PRINTF_LIKE(3, 4);
/* A callback that sets `stirred` and wakes the task. */
void visit_stir(void *visit);
/* Wait until visit_stir is called or the time is over. Returns false when the client has left or
 * the kubelet stops. */
bool visit_pause(struct node_visit *v, uint64_t timeout_ms);
/* Begin an answer in plain text whose length is unknown. The handler calls http_stream_end. */
void visit_begin_text(struct node_visit *v);
/* Send a piece of it, and wait while the client is behind. Returns false when the client has left,
 * the kubelet stops, or the loop's time has reached `end_ms`. */
bool visit_send(struct node_visit *v, struct slice piece, uint64_t end_ms);
/* Find the pod that the path names. The path has to be NAMESPACE/POD[/UID], followed by `n_behind`
 * more segments. If there is no such pod, it answers 404 and returns false. */
bool visit_find_pod(struct node_visit *v, size_t n_behind, struct pod_view *pod);

/* access.c: whether the client may use one of these subresources of the Node, which are separated
 * by spaces. If not, it sends the error response itself. */
bool visit_is_admitted(struct node_visit *v, const char *verb, const char *subresources);

typedef void visit_fn(struct node_visit *v);
visit_fn visit_container_logs;                                    /* logs.c */
visit_fn visit_system_logs;                                       /* system_logs.c */
visit_fn visit_exec, visit_attach, visit_port_forward, visit_run; /* streams.c */
visit_fn visit_summary;                                           /* summary.c */
visit_fn visit_resource_metrics;                                  /* metrics_resource.c */
visit_fn visit_cadvisor_metrics;                                  /* metrics_cadvisor.c */
visit_fn visit_metrics, visit_probe_metrics, visit_health_metrics, visit_proxy_metrics,
    visit_dns_metrics; /* metrics.c */

#endif
