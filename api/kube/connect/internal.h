/* internal.h - what the handlers of api/kube/connect share.
 *
 * What        connect.c: dispatch, options, admission; kubelet.c: a pod's kubelet; log.c; exec.c
 *             and channels.c: exec, attach and portforward; proxy.c.
 * Callers     api/kube/connect and its tests.
 * Thread      the server's loop. Functions that take a request may suspend.
 */
#ifndef API_KUBE_CONNECT_INTERNAL_H
#define API_KUBE_CONNECT_INTERNAL_H

#include "api/kube/connect/connect.h"
#include "api/kube/webhook/clients.h"
#include "base/ip.h"

#define SPDY_UPGRADE_LINES "Connection: Upgrade\r\nUpgrade: SPDY/3.1\r\n"
#define CHANNELS_PROTOCOL "v5.channel.k8s.io"

struct kube_connect {
    struct kube_connect_config config; /* the flags, with defaults filled in */
    /* The owned CA bundle that verifies kubelets, in base64. If it is NULL, kubelets are not
     * verified. */
    char *kubelet_bundle;
    uint64_t bundle_read_ms;
    struct kube_clients kubelets;
    struct kube_clients others;   /* for pods and services, which get no client certificate */
    struct kube_tunnels *tunnels; /* owned */
};

struct kubelet_address {
    const char *host;
    int64_t port;
    const struct fetch_proxy *proxy; /* the node's tunnel, or the cluster's proxy; may be NULL */
    /* Set when connect_find_kubelet fails because the node is simulated, and so has no kubelet. */
    bool is_simulated;
};

/* Reads the kubelets' CA file again if that is due. Call it only if such a file is configured. */
void connect_reload_bundle(struct kube_connect *connect);

/* Give `options` their kind and run admission. */
struct kube_status *connect_admit(struct kube_request *r, struct val *options);

struct kube_status *connect_find_kubelet(struct kube_request *r, const char *node_name,
                                         struct kubelet_address *out);
/* Sets the URL and proxy in *out for calling the kubelet's `endpoint` about the request's pod. The
 * URL is NULL when the pod has no node. `container` is NULL for an endpoint that takes none, and ""
 * for the pod's only container. For a simulated node it fails, unless `has_empty_log` is given:
 * then it sets that instead. */
struct kube_status *connect_pod_call(struct kube_request *r, const char *endpoint,
                                     const char *container, const char *query,
                                     struct fetch_request *out, bool *has_empty_log);
/* Returns the HTTP client for kubelets. It is valid until the task next suspends. */
struct fetch_client *connect_kubelet_client(struct kube_connect *connect, bool skip_verify);

struct kube_status *connect_log(struct kube_request *r);
struct kube_status *connect_exec(struct kube_request *r); /* handles both exec and attach */
struct kube_status *connect_port_forward(struct kube_request *r);
struct kube_status *connect_proxy(struct kube_request *r);
/* Serves the client a WebSocket with CHANNELS_PROTOCOL, and translates it to SPDY for the kubelet's
 * endpoint in `call`. */
struct kube_status *connect_channels(struct kube_request *r, struct fetch_request call,
                                     const struct val *options);

/* Whether the proxy may connect to this address: it has to be a global unicast address. */
bool connect_ip_allowed(const struct ip *ip);

/* The ready endpoints of a Service in the request's namespace, as lists of the `subsets` of an
 * Endpoints object. The list of the primary IP family comes first. */
struct kube_status *connect_find_backends(struct kube_request *r, const char *service,
                                          struct val **out);

#endif
