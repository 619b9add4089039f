/* kernel.h - the proxy's tables and flows in the kernel.
 *
 * What        What the proxy needs beyond node/netlink.
 * Callers     proxy.c, node/netpol.
 * Thread      a task of the loop. Long listings yield between their parts.
 */
#ifndef NODE_PROXY_KERNEL_H
#define NODE_PROXY_KERNEL_H

#include "node/netlink/nft.h"
#include "node/proxy/ruleset.h"

/* How many of svc_families this kernel has. */
size_t svc_nft_families(void);
/* Append a verb for the table of each family, whether that table exists or not. */
void svc_nft_tables(struct bytes *script, const char *verb, const char *table);
/* Report the chains and sets of the proxy's tables to ruleset_found. */
void svc_nft_survey(struct task *task, struct ruleset *rules);
/* Delete the UDP flows that the ruleset's notes do not allow, in one of svc_families. */
MUST_CHECK enum err svc_conntrack_clear(struct task *task, const struct ruleset *rules,
                                        size_t family, uint64_t *n_deleted, struct err_ctx *ec);

#endif
