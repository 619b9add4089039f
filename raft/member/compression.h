/* compression.h - whether the member compresses the values that it stores.
 *
 * What        --compress-values decides. Without the flag, a compressed store becomes uncompressed
 *             ("plain") at the next defragmentation that a client requests. That copy is given up
 *             if its real size does not fit the quota or the disk. Then, or while the estimated
 *             plain size does not fit, the member goes on compressing, and warns. It also goes on
 *             compressing, without a warning, while it rebuilds a store that was compressed.
 * Callers     recover.c, defrag.c; api/peer; recovery/migrate/form.c; tools/pintle-kube.
 * Thread      any.
 */
#ifndef RAFT_MEMBER_COMPRESSION_H
#define RAFT_MEMBER_COMPRESSION_H

#include "engine/format.h"
#include "raft/member/member.h"

/* The free bytes that a copy of the store in `dir` may use. It is INT64_MAX if `dir` is NULL or its
 * file system reports no figure; a copy that does not fit then fails when the disk is full. */
int64_t compression_room_bytes(struct vfs *vfs, const char *dir);
/* What decides the form of the member's store now. */
struct format_facts compression_facts(struct member *m);
/* Go on compressing against --compress-values=false, and warn of it. `obstacle` is a
 * CHOICE_KEPT_FOR_ value. */
void compression_keep(struct member *m, enum format_choice obstacle);

/* Decide by the estimated plain size whether to compress new values, and tell the engine. Returns
 * whether values are compressed from now on. */
bool member_review_compression(struct member *m);

/* Sets the value of --compress-values, and calls member_review_compression. */
void member_want_compression(struct member *m, bool wants);
bool member_wants_compression(const struct member *m);

#endif
