/* nft.c - run the program nft. */
#include <unistd.h>

#include "api/task/child.h"
#include "controllers/proxy/kernel.h"
#include "controllers/proxy/plan.h"

#define NFT_PATH "/usr/sbin/nft" /* otherwise PATH is searched */

size_t svc_nft_families(void)
{
    return access("/proc/net/if_inet6", F_OK) == 0 ? SVC_FAMILIES : 1;
}

void svc_nft_tables(struct bytes *script, const char *verb, const char *table)
{
    for (size_t i = 0, n = svc_nft_families(); i < n; i++) {
        const char *family = svc_families[i].nft;
        bytes_printf(script, "add table %s %s\n%s table %s %s\n", family, table, verb, family,
                     table);
    }
}

enum err svc_nft_run(struct task *task, struct slice script, struct err_ctx *ec)
{
    const char *nft = access(NFT_PATH, X_OK) == 0 ? NFT_PATH : "nft";
    enum err e = task_run_program(task, STRINGS(nft, "-f", "-"), script, SVC_NFT_TIMEOUT_MS, ec);
    return e == ERR_UNSUPPORTED ? err_wrap(ec, ERR_IO, "the package nftables is needed") : e;
}
