/* space.h - the rules for a disk that fills up.
 *
 * What        Pure functions from measured bytes to a level, a size for the reserve file, and the
 *             cluster's alarm. docs/reference/disks.md describes what users see.
 * Callers     raft/member/reserve.c and duties_disk.c.
 * Thread      any.
 */
#ifndef RAFT_MEMBER_SPACE_H
#define RAFT_MEMBER_SPACE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/rare.h"

#define SPACE_MIB (INT64_C(1) << 20)
#define SPACE_RESERVE_BYTES (16 * SPACE_MIB) /* the reserve file while there is room */
#define SPACE_LOW_BYTES (32 * SPACE_MIB)     /* less room, with the store's free pages: LOW */
#define SPACE_LOG_BYTES (8 * SPACE_MIB)      /* less room on the disk itself: LOW */
#define SPACE_FULL_BYTES (4 * SPACE_MIB)     /* less room on the disk itself: FULL */
#define SPACE_SLACK_BYTES (2 * SPACE_MIB)    /* kept free beyond what a commit should need */
#define SPACE_LAST_BYTES THRESHOLD(SPACE_MIB, 8192) /* of entries that a FULL member still takes */
#define SPACE_WATCH_MS 1000u                        /* between two measurements of an idle disk */
#define SPACE_RESERVE_NAME "reserve"
/* The member id of the NOSPACE alarm for full disks: "disk" in ASCII. A quota alarm carries a real
 * member's id (quota.h). */
#define SPACE_ALARM_ID UINT64_C(0x6469736b)

enum space_level { SPACE_AMPLE, SPACE_LOW, SPACE_FULL };

struct space {
    int64_t disk_bytes;     /* free on the disk, or held by the reserve file */
    int64_t reusable_bytes; /* free pages inside the store */
    int64_t pending_bytes;  /* applied and not yet stored */
};

/* A member leaves a level only with half as much room again as that level's limit. */
enum space_level space_level(const struct space *s, enum space_level before);
/* Whether the store can commit what is pending. */
bool space_fits_commit(const struct space *s);
/* How many more bytes may become pending, so that the commit fits and leaves the slack. */
int64_t space_room(const struct space *s);
/* The size of the reserve file that leaves room for the next commit, and for `rewritten_bytes` of
 * a compaction or defragmentation. */
int64_t space_reserve(const struct space *s, int64_t rewritten_bytes);

/* The voters as a leader knows them. The remaining ones are down or have not answered yet. */
struct space_census {
    size_t n_voters, n_ample, n_short;
    bool complete; /* every voter has had time to answer */
};
/* Whether the alarm should stand: no quorum is possible without a member that is short of space. */
bool space_alarm(const struct space_census *c, bool raised);

#endif
