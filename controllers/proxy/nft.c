/* nft.c - run the program nft. */
#include <unistd.h>

#include "api/task/child.h"
#include "controllers/proxy/kernel.h"

#define NFT_PATH "/usr/sbin/nft" /* otherwise PATH is searched */

enum err svc_nft_run(struct task *task, struct slice script, struct err_ctx *ec)
{
    const char *nft = access(NFT_PATH, X_OK) == 0 ? NFT_PATH : "nft";
    enum err e = task_run_program(task, STRINGS(nft, "-f", "-"), script, SVC_NFT_TIMEOUT_MS, ec);
    return e == ERR_UNSUPPORTED ? err_wrap(ec, ERR_IO, "the package nftables is needed") : e;
}
