/* compression.h - whether the member compresses the values that it stores.
 *
 * What        --compress-values decides. Without it, a compressed store becomes plain with its next
 *             file. But while the plain store would not fit the quota or the disk, the member goes on
 *             compressing, and warns.
 * Callers     recover.c, defrag.c, install.c; tools/pintle before a resync; api/peer;
 *             tools/pintle-kube.
 * Thread      any.
 */
#ifndef RAFT_MEMBER_COMPRESSION_H
#define RAFT_MEMBER_COMPRESSION_H

#include "raft/member/member.h"

/* Decide anew, and tell the engine. Call it at the start, and before the store gets a new file.
 * Returns whether values are compressed from now on. */
bool member_review_compression(struct member *m);

/* Take this value for --compress-values from now on, and decide anew. */
void member_want_compression(struct member *m, bool wants);
bool member_wants_compression(const struct member *m);

#endif
