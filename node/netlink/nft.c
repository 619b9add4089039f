/* nft.c - the program nft, and what others did to our tables.
 *
 * The kernel announces each changed object, and then the end of the transaction. Counting the
 * transactions that name a table finds any foreign change without reading the rules back.
 * When announcements were lost, all transactions count, whatever table they were for.
 */
#include "node/netlink/nft.h"

#include <arpa/inet.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <stdlib.h>

#include "api/task/child.h"
#include "base/hash.h"
#include "base/linked.h"
#include "base/mem.h"

#define OWN_PREFIX "pintle-"

struct nft_watch {
    struct loop *loop;
    struct netlink_events *events; /* owned */
    struct nft_listener *listeners;
    uint32_t generation;         /* the kernel's count of transactions */
    uint32_t settled_generation; /* up to it, each listener knows what concerns it */
    unsigned n_own;              /* our transactions after settled_generation */
    unsigned n_writing;
    bool lost;
};

enum err nft_run(struct task *task, struct slice script, struct err_ctx *ec)
{
    enum err e = task_run_program(task, STRINGS("nft", "-f", "-"), script, NFT_TIMEOUT_MS, ec);
    if (e == ERR_UNSUPPORTED) {
        e = task_run_program(task, STRINGS(NFT_USUAL_PROGRAM, "-f", "-"), script, NFT_TIMEOUT_MS,
                             ec);
    }
    return e == ERR_UNSUPPORTED ? err_wrap(ec, ERR_IO, "the package nftables is needed") : e;
}

static void report(struct nft_listener *listener)
{
    listener->has_changed = true;
    netlink_alarm_set(&listener->alarm);
}

static void on_generation(const struct nlmsghdr *message, void *arg)
{
    struct nft_watch *watch = arg;
    watch->generation = ntohl(netlink_u32(netlink_netfilter_field(message, NFTA_GEN_ID)));
}

static void on_event(const struct nlmsghdr *message, void *arg)
{
    struct nft_watch *watch = arg;
    if (NFNL_MSG_TYPE(message->nlmsg_type) != NFT_MSG_NEWGEN) {
        /* Every kind of object has its table in the attribute of the same number. */
        const char *table = netlink_text(netlink_netfilter_field(message, NFTA_TABLE_NAME));
        LINKED_EACH (listener, watch->listeners) {
            listener->touched |= listener->table != NFT_HOST_TABLES
                                     ? str_eq(table, listener->table)
                                     : !str_starts(table, OWN_PREFIX);
        }
        return;
    }
    on_generation(message, watch);
    LINKED_EACH (listener, watch->listeners) {
        if (listener->touched && listener->is_writing) {
            listener->n_seen++;
        } else if (listener->touched) {
            report(listener);
        }
        listener->touched = false;
    }
}

static enum err read_generation(struct nft_watch *watch, struct err_ctx *ec)
{
    union netlink_request request = {0};
    struct netlink link = netlink_open(NETLINK_NETFILTER, 0);
    netlink_begin_netfilter(&request, NFNL_SUBSYS_NFTABLES, NFT_MSG_GETGEN, AF_UNSPEC, NLM_F_ACK);
    bool answered = netlink_ask(&link, &request, on_generation, watch);
    netlink_close(&link);
    return answered ? OK : err_set(ec, ERR_IO, "%s", link.reason);
}

/* The count is exact only while none of our scripts runs. */
static void on_drained(bool lost, void *arg)
{
    struct nft_watch *watch = arg;
    watch->lost |= lost;
    if (watch->n_writing > 0) {
        return;
    }
    if (watch->lost) {
        bool foreign = read_generation(watch, NULL) != OK ||
                       watch->generation - watch->settled_generation > watch->n_own;
        LINKED_EACH (listener, watch->listeners) {
            listener->touched = false;
            if (foreign) {
                report(listener);
            }
        }
    }
    watch->lost = false;
    watch->settled_generation = watch->generation;
    watch->n_own = 0;
}

enum err nft_watch_open(struct loop *loop, struct nft_watch **out, struct err_ctx *ec)
{
    struct nft_watch *watch = xcalloc(1, sizeof(*watch));
    const struct netlink_events_config config = {.bus = NETLINK_NETFILTER,
                                                 .groups = 1u << (NFNLGRP_NFTABLES - 1),
                                                 .each = on_event,
                                                 .drained = on_drained,
                                                 .arg = watch};
    watch->loop = loop;
    enum err e = netlink_events_open(loop, &config, &watch->events, ec);
    e = e != OK ? e : read_generation(watch, ec);
    if (e != OK) {
        nft_watch_close(&watch);
        return err_wrap(ec, ERR_IO, "watch nftables, which needs CAP_NET_ADMIN");
    }
    watch->settled_generation = watch->generation;
    *out = watch;
    return OK;
}

void nft_watch_close(struct nft_watch **watch)
{
    struct nft_watch *w = *watch;
    *watch = NULL;
    if (w != NULL) {
        ASSERT(w->listeners == NULL);
        netlink_events_close(&w->events);
        free(w);
    }
}

void nft_listener_start(struct nft_listener *listener, struct nft_watch *watch, const char *table,
                        void (*changed)(void *arg), void *arg)
{
    *listener = (struct nft_listener){.next = watch->listeners,
                                      .watch = watch,
                                      .table = table,
                                      .alarm = {.loop = watch->loop, .ring = changed, .arg = arg}};
    watch->listeners = listener;
}

void nft_listener_stop(struct nft_listener *listener)
{
    if (listener->watch == NULL) {
        return;
    }
    struct nft_listener **place = &listener->watch->listeners;
    while (*place != listener) {
        place = &(*place)->next;
    }
    *place = listener->next;
    netlink_alarm_clear(&listener->alarm);
    listener->watch = NULL;
}

bool nft_listener_take_change(struct nft_listener *listener)
{
    netlink_events_drain(listener->watch->events);
    bool has_changed = listener->has_changed;
    listener->has_changed = false;
    return has_changed;
}

enum err nft_listener_write(struct nft_listener *listener, struct task *task, struct slice script,
                            struct err_ctx *ec)
{
    struct nft_watch *watch = listener->watch;
    ASSERT(!listener->is_writing);
    netlink_events_drain(watch->events);
    listener->is_writing = true;
    listener->n_seen = 0;
    watch->n_writing++;
    enum err e = nft_run(task, script, ec);
    netlink_events_drain(watch->events);
    if (listener->n_seen > (e == OK)) {
        report(listener);
    }
    listener->touched &= !watch->lost; /* else the next transaction would seem to be for it */
    listener->is_writing = false;
    watch->n_own += e == OK;
    watch->n_writing--;
    on_drained(false, watch);
    return e;
}

static uint64_t hash_of(const char *content)
{
    return hash64(content, strlen(content)) | 1;
}

/* Deleting the table also undoes foreign chains, policies and flags. */
static struct bytes replacement(const char *name, const char *content)
{
    struct bytes script = {0};
    bytes_printf(&script, "add table inet %s\ndelete table inet %s\n", name, name);
    if (content[0] != '\0') {
        bytes_printf(&script, "table inet %s {\n%s}\n", name, content);
    }
    return script;
}

bool nft_table_holds(struct nft_table *table, const char *content)
{
    if (nft_listener_take_change(&table->listener)) {
        table->written = 0;
    }
    return table->written == hash_of(content);
}

enum err nft_table_write(struct nft_table *table, struct task *task, const char *content,
                         struct err_ctx *ec)
{
    if (nft_table_holds(table, content)) {
        return OK;
    }
    struct bytes script = replacement(table->listener.table, content);
    table->written = 0;
    enum err e = nft_listener_write(&table->listener, task, bytes_slice(&script), ec);
    table->written = e == OK ? hash_of(content) : 0;
    bytes_deinit(&script);
    return e;
}

enum err nft_table_remove(struct task *task, const char *name, struct err_ctx *ec)
{
    struct bytes script = replacement(name, "");
    enum err e = nft_run(task, bytes_slice(&script), ec);
    bytes_deinit(&script);
    return e;
}
