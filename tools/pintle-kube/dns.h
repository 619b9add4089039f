/* dns.h - the command that replaces CoreDNS.
 *
 * What        CoreDNS's flags and signals around node/dns.
 * Callers     main.c.
 * Thread      main.
 */
#ifndef TOOLS_PINTLE_KUBE_DNS_H
#define TOOLS_PINTLE_KUBE_DNS_H

#include "tools/pintle-kube/program.h"

extern const struct kube_command dns_command;

#endif
