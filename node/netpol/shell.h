/* shell.h - what the files around the model share.
 *
 * What        netpol.c follows the API and writes the rules, current.c finds out how new they are
 *             here and on other nodes, and saved.c keeps them for the next process.
 * Callers     those files.
 * Thread      the loop's.
 */
#ifndef NODE_NETPOL_SHELL_H
#define NODE_NETPOL_SHELL_H

#include "api/task/periodic.h"
#include "controllers/client/informer.h"
#include "node/netlink/nft.h"
#include "node/netpol/model.h"
#include "node/netpol/netpol.h"

struct netpol_source {
    struct netpol *netpol;
    struct informer *informer; /* owned; may be NULL */
    uint64_t started_ms, heard_ms;
};

struct netpol {
    struct netpol_config config;
    struct netpol_model model;
    struct netpol_source sources[NETPOL_TABLES];
    struct nft_listener listener;
    struct task *task; /* NULL once it has returned */
    bool has_news;
    bool intact;     /* the kernel holds what the last script left */
    bool is_damaged; /* the kernel lacks even the saved rules, which have to be restored */
    bool is_saved;
    /* The rules in the kernel do not depend on the pods of other nodes, and those are not being
     * watched. */
    bool names_no_peers;
    /* The resourceVersion of the other nodes' pods that the rules, the tracked flows and the saved
     * file all reflect. It is 0 if that is unknown. */
    int64_t settled_revision;
    uint64_t retry_at_ms, retry_pause_ms, peers_until_ms, settle_at_ms;
    uint64_t ticket, listed_ticket, programmed_ticket;
    struct task_lock *flow_turns;
    /* The calls of netpol_end_flows that wait for the next pass over the flows. Each entry is on
     * its caller's stack. */
    struct flow_request *flow_requests;
    char *error, *flows_fault; /* owned; may be NULL */
};

/* --- netpol.c --- */

/* List a table again on a new connection. It keeps its objects meanwhile. */
void netpol_list_again(struct netpol *n, enum netpol_table which);

/* --- saved.c --- */

/* Tell the model which addresses the last process knew, and see whether its rules are there. */
void netpol_saved_load(struct netpol *n);
void netpol_saved_store(struct netpol *n);
/* Write the saved rules into the kernel, if there are any. */
MUST_CHECK enum err netpol_saved_restore(struct netpol *n, struct arena *a, struct err_ctx *ec);
void netpol_saved_remove(void);

#endif
