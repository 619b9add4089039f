/* log_keep.h - keeping the log's files for a reader that follows them, such as the archiver.
 *
 * What        The member releases no file that the reader still needs, as long as that costs at most
 *             LOG_KEEP_BYTES or the store's size, whichever is more, and a share of the free disk
 *             space (catch_up.h). Beyond that it releases them, and the reader finds a gap.
 * Callers     recovery/backup.
 * Thread      any.
 */
#ifndef RAFT_MEMBER_LOG_KEEP_H
#define RAFT_MEMBER_LOG_KEEP_H

#include "base/rare.h"
#include "raft/member/member.h"

#define LOG_KEEP_BYTES THRESHOLD(UINT64_C(256) << 20, UINT64_C(256) << 10)
#define LOG_KEEP_NOTHING 0u
#define LOG_KEEP_ALL 1u

/* Keep the entries from `index` on. */
void member_keep_log(struct member *m, uint64_t index);
/* The log's files have the entries up to this one. It falls when uncommitted entries are replaced. */
uint64_t member_durable_index(const struct member *m);
/* Whether an entry is no client's request: a new leader's first one, or a member's publication. */
bool member_entry_is_inert(const struct raft_entry *entry);

#endif
