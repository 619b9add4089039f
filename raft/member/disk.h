/* disk.h - what a member does about a full disk, a hung disk and a pause.
 *
 * What        The store's side measures the disk and sizes the reserve file (reserve.c). The member
 *             loop decides (duties_disk.c, pause.c) and never touches the disk.
 * Callers     raft/member only.
 * Thread      the member loop, except where a function or field names another.
 */
#ifndef RAFT_MEMBER_DISK_H
#define RAFT_MEMBER_DISK_H

#include "raft/member/member.h"
#include "raft/member/space.h"

#define DISK_COMMIT_HANG_ELECTIONS 10u /* a store commit that takes so many timeouts hangs */
#define DISK_HANG_REPORT_MS 1000u      /* a shorter hang is no entry of the member's status */

/* Bits of the field `vote` of a MsgHeartbeatResp, which etcd neither sets nor reads there. */
enum { DISK_SHORT = 1, DISK_HUNG = 2 };

struct member_disk {
    /* Written by the store's thread. */
    _Atomic bool measured;
    _Atomic int64_t disk_bytes, reusable_bytes;
    _Atomic uint64_t commit_since_ms; /* 0: no commit is under way */
    /* Written by the member loop, read by any thread. */
    _Atomic bool stalled; /* it has dropped entries of the leader for lack of room */
    /* Member loop only. */
    enum space_level level;
    int64_t taken_bytes; /* of entries, since the level became SPACE_FULL */
    bool read_only;      /* the alarm for full disks stands */
    bool alarm_proposed;
    uint64_t alarm_at_ms;   /* no attempt before */
    uint64_t hung_since_ms; /* 0: the disk answers */
    bool hang_reported;
    uint64_t turn_end_ms;
    bool paused; /* it stepped down after a pause and knows no leader yet */
};

/* --- reserve.c [store's thread] --- */
/* Take room for the next commit out of the reserve. `rewrites`: a compaction or defragmentation
 * follows, which may copy every page in use. Returns whether the commit fits. */
bool reserve_make_room(struct member *m, bool rewrites);

/* --- duties_disk.c --- */
void disk_turn(struct member *m);
/* The answer to an op that there is no room for; OK: go on. */
enum err disk_admit(struct member *m, const struct member_op *op);
/* false: drop the message, there is no room for it. */
bool disk_receive(struct member *m, const struct raft_message *message);
uint64_t disk_troubles(const struct member *m); /* of this member: DISK_SHORT, DISK_HUNG */

/* --- pause.c --- */
void pause_begin_turn(struct member *m); /* before the inbox is read */
void pause_end_turn(struct member *m);

#endif
