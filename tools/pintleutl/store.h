/* store.h - a member's store, opened while its server does not run.
 *
 * What        Finds it, and waits for whoever has it open, as long as --timeout says.
 * Callers     hashkv.c, defrag.c, restore.c, recover.c, convert.c.   Thread  one.
 */
#ifndef TOOLS_PINTLEUTL_STORE_H
#define TOOLS_PINTLEUTL_STORE_H

#include "base/files.h"
#include "engine/backend.h"
#include "recovery/migrate/form.h"
#include "tools/pintleutl/utl.h"

/* The folder of our store that `path` means: a data directory, the folder itself, or the file in
 * it. NULL: none of ours. The caller frees. */
char *store_dir_of(const char *path);
/* The owner of the store in the folder `dir`. */
struct file_owner store_owner(const char *dir);
/* ERR_LOCKED after the timeout, which is then logged; else as backend_lmdb_open. */
MUST_CHECK enum err store_open(struct utl *u, const char *dir, struct backend **out,
                               struct err_ctx *ec);
/* After the store was closed or could not be opened: give its files back to `owner`, who had the
 * store before. Returns `so_far` if that is an error. */
MUST_CHECK enum err store_give_back(const char *dir, struct file_owner owner, enum err so_far,
                                    struct err_ctx *ec);
/* The server's quota, from --quota-backend-bytes or else ETCD_QUOTA_BACKEND_BYTES. 0: not known. */
int64_t store_quota(const struct utl *u);
/* What --compress-values or else ETCD_COMPRESS_VALUES asks for, with that quota or the default. */
struct form_request store_form_request(const struct utl *u);
/* Warn if the store that was just written to `dir` may not fit its server's quota. `source_bytes`
 * is what the quota counted of the store that it is from; INT64_MAX if that says nothing. */
void store_advise_quota(const struct utl *u, const char *dir, int64_t source_bytes);

#endif
