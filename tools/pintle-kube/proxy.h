/* proxy.h - the command that replaces kube-proxy.
 *
 * What        proxy_flags.c has the flags and the configuration file; proxy.c runs the proxy.
 * Callers     main.c.
 * Thread      main.
 */
#ifndef TOOLS_PINTLE_KUBE_PROXY_H
#define TOOLS_PINTLE_KUBE_PROXY_H

#include "api/kube/object/val.h"
#include "tools/pintle-kube/program.h"

#define KUBE_PROXY_GROUP "kubeproxy.config.k8s.io"

extern const struct kube_command service_proxy_command;
extern const struct option_group service_proxy_options, conntrack_options;

/* Give the kernel the limits and timeouts of conntrack_options. A failure is logged. */
void service_proxy_tune_conntrack(struct program *p);
/* Set the flags that were not given from the text of --config, or end the program. */
void service_proxy_read_config(struct program *p, struct slice text);
/* The flags as a KubeProxyConfiguration. */
struct val *service_proxy_write_config(struct program *p);

#endif
