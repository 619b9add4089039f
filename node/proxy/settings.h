/* settings.h - the choices of the administrator that shape the rules.
 *
 * What        Only `node_name` is required. Lists end with NULL, and may be NULL.
 * Callers     tools/pintle-kube fills it; the model reads it.
 * Thread      any.
 */
#ifndef NODE_PROXY_SETTINGS_H
#define NODE_PROXY_SETTINGS_H

#include "base/text.h"

#define SVC_MASQUERADE_MARK 0x4000u   /* kube-proxy's bit 14 */
#define SVC_RELAY_ADDRESS "127.0.0.2" /* where the socket of loopback_relay.h listens */

struct svc_settings {
    const char *node_name;
    const char *node_address; /* takes the place of the Node's address of its family */
    /* Which packets come from pods. At most one of these three is set. */
    const char *const *pod_ranges;
    bool pods_in_node_ranges;
    const char *pod_interface; /* a name, or a prefix and '*' */

    const char *const
        *node_port_ranges;          /* CIDRs, "primary", "localhost" or "all"; NULL: "primary" */
    const char *const *host_ranges; /* the host's subnets, router and name servers, as CIDRs */
    uint16_t relay_port;            /* the relay's port; 0: no node port is served at 127.0.0.1 */
    bool masquerade_all;
    bool ignore_external_ips;
    uint32_t masquerade_mark; /* 0: SVC_MASQUERADE_MARK */

    /* The hosts' own ports, which no Service may take. Their owner may replace the content while
     * the proxy's task is suspended. With NULL the proxy serves any address and port, as kube-proxy
     * does. */
    const struct reserved_ports *reserved;
    bool has_node_balancer; /* the built-in load balancer is on */
};

/* ERR_INVALID names the first bad value. */
MUST_CHECK enum err svc_settings_check(const struct svc_settings *settings, struct err_ctx *ec);

#endif
