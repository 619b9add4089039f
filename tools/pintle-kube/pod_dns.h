/* pod_dns.h - the command `pod-dns`, which `node` runs as its child.
 *
 * What        The pods' name server and the service proxy's health port, without root and without a
 *             key. cluster/system/name_server.h is the node's end.
 * Callers     main.c.
 * Thread      main.
 */
#ifndef TOOLS_PINTLE_KUBE_POD_DNS_H
#define TOOLS_PINTLE_KUBE_POD_DNS_H

#include "tools/pintle-kube/program.h"

extern const struct kube_command pod_dns_command;

#endif
