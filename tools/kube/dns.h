/* dns.h - the command that replaces CoreDNS.
 *
 * What        CoreDNS's flags and signals around controllers/dns.
 * Callers     main.c.
 * Thread      main.
 */
#ifndef TOOLS_KUBE_DNS_H
#define TOOLS_KUBE_DNS_H

#include "tools/kube/program.h"

extern const struct kube_command dns_command;

#endif
