/* nft.h - write nftables, and learn when another program has changed them.
 *
 * What        Writing goes through the program nft (node/README.md, "Talking to the kernel"). The
 *             kernel's announcements tell a listener that its table, or the host's own rules, have
 *             changed.
 *             Rules of iptables-legacy are not in nftables, so they are never announced.
 * Callers     the service proxy, node/netpol, the pod network.
 * Thread      the loop's.
 * Invariants  The writers of one process share a watch. After lost announcements, only that lets
 *             it tell their transactions from foreign ones.
 */
#ifndef NODE_NETLINK_NFT_H
#define NODE_NETLINK_NFT_H

#include "node/netlink/events.h"

#define NFT_TIMEOUT_MS 300000u            /* nft is killed if a transaction takes longer */
#define NFT_USUAL_PROGRAM "/usr/sbin/nft" /* used if nft is not found in PATH */

/* Run a script, wholly or not at all. ERR_INVALID: nft refused it, and says why. */
MUST_CHECK enum err nft_run(struct task *task, struct slice script, struct err_ctx *ec);

struct nft_watch; /* opaque */

/* It needs CAP_NET_ADMIN. */
MUST_CHECK enum err nft_watch_open(struct loop *loop, struct nft_watch **out, struct err_ctx *ec);
/* While the loop runs, and after its last listener has stopped. Accepts NULL. */
void nft_watch_close(struct nft_watch **watch);

/* All fields are private. */
struct nft_listener {
    struct nft_listener *next;
    struct nft_watch *watch;
    const char *table;
    struct netlink_alarm alarm;
    unsigned n_seen; /* transactions on its table since it began to write its own script */
    bool touched;    /* the transaction whose announcements are being read affects its table */
    bool is_writing, has_changed;
};

/* Pass this as `table` to listen to all tables whose names do not begin with "pintle-". */
#define NFT_HOST_TABLES NULL

/* Call `changed` once for each burst of foreign transactions on `table`, in any family, and at most
 * twice a second. It must not suspend. `table` is borrowed until nft_listener_stop. */
void nft_listener_start(struct nft_listener *listener, struct nft_watch *watch, const char *table,
                        void (*changed)(void *arg), void *arg);
/* Accepts a zeroed one. */
void nft_listener_stop(struct nft_listener *listener);
/* Whether another program may have changed the listener's table since the last call. */
bool nft_listener_take_change(struct nft_listener *listener);
/* Like nft_run, for a script that changes the listener's table. That transaction is not reported to
 * the listener as a change. */
MUST_CHECK enum err nft_listener_write(struct nft_listener *listener, struct task *task,
                                       struct slice script, struct err_ctx *ec);

/* A small table of the family inet that is always written whole. Zero it, and start its listener. */
struct nft_table {
    struct nft_listener listener;
    uint64_t written; /* private: the hash of the content in the kernel; 0: unknown */
};

/* Whether the kernel's table has this content, as far as announcements tell. */
bool nft_table_holds(struct nft_table *table, const char *content);
/* Replace the table in one transaction, unless it has this content already. `content` is what nft
 * takes between a table's braces, or "" to remove the table. */
MUST_CHECK enum err nft_table_write(struct nft_table *table, struct task *task, const char *content,
                                    struct err_ctx *ec);
/* Remove such a table without a watch, if it exists. */
MUST_CHECK enum err nft_table_remove(struct task *task, const char *name, struct err_ctx *ec);

#endif
