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
/* Append the nft command "VERB table" for each IP family. The table is added first, so the command
 * works whether or not it exists. */
void svc_nft_tables(struct bytes *script, const char *verb, const char *table);
/* Report the chains and sets of the proxy's tables to ruleset_found. */
void svc_nft_survey(struct task *task, struct ruleset *rules);
/* Delete the UDP flows of one of svc_families that lead to an endpoint which their Service no
 * longer has. The notes that svc_plan_service leaves in the ruleset list the valid endpoints. */
MUST_CHECK enum err svc_conntrack_clear(struct task *task, const struct ruleset *rules,
                                        size_t family, uint64_t *n_deleted, struct err_ctx *ec);

#endif
