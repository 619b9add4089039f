/* saved.c - the last rules as a script for nft. No pod outlives a boot, so the file is in /run. */
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <unistd.h>

#include "base/files.h"
#include "node/netpol/shell.h"
#include "node/proxy/kernel.h"

#define RULES_FILE "/run/pintle-policy.nft"

/* NULL if there is none. */
static const char *read_rules(struct arena *a)
{
    struct slice text;
    return str_read_file(a, RULES_FILE, &text, &(struct err_ctx){{0}}) == OK ? str_of_slice(a, text)
                                                                             : NULL;
}

static void on_rule(const struct nlmsghdr *message, void *found)
{
    *(bool *)found |=
        str_eq(netlink_text(netlink_netfilter_field(message, NFTA_RULE_TABLE)), NETPOL_TABLE);
}

static bool kernel_has_rules(void)
{
    bool found = false;
    struct netlink link = netlink_open(NETLINK_NETFILTER, 0);
    union netlink_request request = {0};
    netlink_begin_netfilter(&request, NFNL_SUBSYS_NFTABLES, NFT_MSG_GETRULE, AF_INET, NLM_F_DUMP);
    mnl_attr_put_strz(&request.header, NFTA_RULE_TABLE, NETPOL_TABLE);
    (void)!netlink_ask(&link, &request, on_rule, &found); /* in doubt they are written again */
    netlink_close(&link);
    return found;
}

void netpol_saved_load(struct netpol *n)
{
    struct arena *a = xarena_create(0);
    const char *rules = read_rules(a);
    STRINGS_EACH (line, rules != NULL ? str_split(a, rules, '\n') : NULL) {
        const char *key = str_starts(*line, "add element ") ? strstr(*line, "{ ") : NULL;
        if (key != NULL) {
            key += strlen("{ ");
            netpol_model_recall(&n->model, slice_of(key, strcspn(key, " ")));
        }
    }
    n->is_damaged = rules != NULL && !kernel_has_rules();
    arena_destroy(&a);
}

void netpol_saved_store(struct netpol *n)
{
    struct bytes script = {0};
    struct err_ctx ec = {{0}};
    ruleset_dump(n->model.rules, &script);
    if (script.len == 0) {
        netpol_saved_remove();
    } else if (replace_file(RULES_FILE, bytes_slice(&script), 0600, &ec) != OK) {
        log_warn(n->config.client->log, "cannot save the rules of network policies",
                 F_STR("error", ec.text));
        netpol_saved_remove(); /* stale rules may name a reassigned address */
    }
    bytes_deinit(&script);
    n->is_saved = true;
}

enum err netpol_saved_restore(struct netpol *n, struct arena *a, struct err_ctx *ec)
{
    const char *rules = read_rules(a);
    if (rules == NULL) {
        return OK;
    }
    struct bytes script = {0};
    svc_nft_tables(&script, "delete", NETPOL_TABLE);
    svc_nft_tables(&script, "flush", NETPOL_TABLE);
    bytes_add_str(&script, rules);
    enum err e = nft_listener_write(&n->listener, n->task, bytes_slice(&script), ec);
    bytes_deinit(&script);
    log_info(n->config.client->log, "wrote the saved rules of network policies",
             F_BOOL("accepted", e == OK));
    return e;
}

void netpol_saved_remove(void)
{
    (void)unlink(RULES_FILE);
}
