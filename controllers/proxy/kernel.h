/* kernel.h - the proxy's ways into netfilter.
 *
 * What        Writing goes through the program nft, reading through netlink.
 *             See docs/decisions/0022-nftables.md.
 * Callers     proxy.c, controllers/netpol, the pod network.
 * Thread      a task of the loop. Long listings yield between their parts.
 */
#ifndef CONTROLLERS_PROXY_KERNEL_H
#define CONTROLLERS_PROXY_KERNEL_H

#include <libmnl/libmnl.h>

#include "api/task/task.h"
#include "controllers/proxy/ruleset.h"

#define SVC_NFT_TIMEOUT_MS 300000u /* of one transaction; over: nft is killed */
#define SVC_NETLINK_BYTES 32768u   /* the largest part of a listing */

/* --- nft.c --- */

/* How many of svc_families this kernel has. */
size_t svc_nft_families(void);
/* Append a verb for the table of each family, whether that table exists or not. */
void svc_nft_tables(struct bytes *script, const char *verb, const char *table);
/* Run a script, wholly or not at all. ERR_INVALID: nft refused it, and says why. */
MUST_CHECK enum err svc_nft_run(struct task *task, struct slice script, struct err_ctx *ec);

/* --- netlink.c --- */

/* A netfilter socket that gets the multicast `groups`; NULL with errno set. */
struct mnl_socket *svc_netlink_open(unsigned groups);
/* Begin a request at `buffer`. */
struct nlmsghdr *svc_netlink_request(void *buffer, unsigned subsystem, unsigned command,
                                     uint8_t family, uint16_t flags);
/* Send a request with NLM_F_DUMP or NLM_F_ACK, and pass each answer to `each`, which may be NULL.
 * Returns false with errno set. */
bool svc_netlink_ask(struct task *task, struct mnl_socket *socket, const struct nlmsghdr *request,
                     mnl_cb_t each, void *arg);
/* The address family of a message. */
uint8_t svc_netlink_family(const struct nlmsghdr *message);
/* An attribute of a message, or of another attribute that may be NULL. NULL when absent. */
const struct nlattr *svc_netlink_field(const struct nlmsghdr *message, uint16_t type);
const struct nlattr *svc_netlink_nested(const struct nlattr *parent, uint16_t type);

/* --- guard.c --- */

/* Notices changes of our tables by other programs. */
struct svc_guard {
    const char *table;
    struct mnl_socket *events; /* owned */
    uint32_t generation;       /* the kernel's count of transactions */
    unsigned n_seen;           /* transactions on our tables since the last check */
    bool touched;              /* by the transaction whose events are being read */
};

/* `table` is borrowed until the close. */
MUST_CHECK enum err svc_guard_open(struct task *task, struct svc_guard *guard, const char *table,
                                   struct err_ctx *ec);
void svc_guard_close(struct svc_guard *guard);
/* Whether more than our own `n_own` transactions may have changed the tables since the last call. */
bool svc_guard_suspects(struct task *task, struct svc_guard *guard, unsigned n_own);
/* Report the chains and sets of the proxy's tables to ruleset_found. */
void svc_guard_survey(struct task *task, struct ruleset *rules);

/* --- conntrack.c --- */

/* Delete the UDP flows that the ruleset's notes do not allow, in one of svc_families. */
MUST_CHECK enum err svc_conntrack_clear(struct task *task, const struct ruleset *rules,
                                        size_t family, uint64_t *n_deleted, struct err_ctx *ec);

#endif
