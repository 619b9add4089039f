/* limits.h - the bounds of the member's shell.
 *
 * What        Constants with unit and origin; what happens at each. A memory limit lowers some of them (budgets.h).   Callers  raft/member.   Thread  none.
 */
#ifndef RAFT_MEMBER_LIMITS_H
#define RAFT_MEMBER_LIMITS_H

#include "base/rare.h"

#define MEMBER_INBOX_MAX 262144u        /* ops handed over and not yet seen by the member loop; full: ERR_TOO_MANY_REQUESTS */
#define MEMBER_MESSAGES_MAX THRESHOLD(8192u, 64u) /* from other members, not yet seen by the member loop; more are dropped, as etcd (4096 a link) */
#define MEMBER_HELD_PROPOSALS_MAX THRESHOLD(1024u, 2u) /* forwarded by others, while leadership moves; more are dropped */
#define MEMBER_APPLY_LAG_MAX THRESHOLD(5000u, 32u) /* committed, not applied entries; over: ERR_TOO_MANY_REQUESTS, as etcd */
#define MEMBER_LOG_INFLIGHT_MAX THRESHOLD(16384u, 16u) /* batches at the log thread; full: raft's actions wait. Bytes are bounded by what raft lets be uncommitted */
#define MEMBER_PRIORITY_LAG_MAX 10000u  /* the same for revocations of leases, with the gate PriorityRequest */
#define MEMBER_UNCOMMITTED_BYTES_MAX 268435456u /* proposed, not yet applied; over: ERR_TOO_MANY_REQUESTS */
#define MEMBER_KEPT_BYTES_MAX THRESHOLD(268435456u, 8192u) /* of proposals in flight, to repeat them; over: the next one fails if its leader does */
/* Under way to one follower, and one message more; full: the rest waits for its answers. A link drops what passes LINK_STREAM_BYTES_MAX of encoded messages,
 * and a leader that hears of it begins again. Of small entries the payload, which counts here, is less than half of what is encoded: so a quarter. */
#define MEMBER_INFLIGHT_BYTES_MAX 16777216u
#define MEMBER_CATCH_UP_BYTES 16777216u  /* of entries kept behind the applied index, however many --snapshot-catchup-entries allows */
#define MEMBER_CATCH_UP_STORE_BYTES 33554432u /* a smaller store is sent whole to a follower that needs more than that */
#define MEMBER_HELD_BYTES_MAX 268435456u /* kept in memory for a follower that takes a snapshot; over: compacted all the same */
#define MEMBER_SNAPSHOT_RETRY_MS 200u    /* after a refused snapshot; twice that after the next, ... */
#define MEMBER_SNAPSHOT_RETRY_MAX_MS THRESHOLD(10000u, 400u) /* ... and so on up to this */
#define MEMBER_SNAPSHOT_HOLD_MS 30000u  /* the log is kept so long behind a snapshot that was delivered, as etcd */
#define MEMBER_POSITIONS_MAX THRESHOLD(128u, 4u) /* durable positions remembered, as candidates for the store's witness */
#define MEMBER_DUTY_RETRY_MS 500u       /* until a refused proposal of the member's own is made again */
#define MEMBER_VERSION_MS 4000u         /* how often a leader compares the members' versions, as etcd */
#define MEMBER_VERSION_LOOK_MS 100u     /* how often a member looks whether the cluster's version has changed, for its log */
#define MEMBER_LEASE_SCAN_MS 100u       /* between scans for expired leases; an idle leader waits for its next tick */
#define MEMBER_LEASE_REVOKE_MAX THRESHOLD(1000u, 2u) /* revocations proposed at once; the rest follows when they are applied */
#define MEMBER_REQUEST_BASE_MS 5000u    /* ReqTimeout = this + 2 election timeouts, as etcd */
#define MEMBER_APPLIED_WAIT_MS 1000u    /* of MEMBER_WAIT_APPLIED, as etcd */
#define MEMBER_ACTIVE_MS 5000u          /* a link has to be up so long to count in the checks of a change of membership, as etcd */
#define MEMBER_FORWARD_POLL_MS 50u      /* start-up: how often connected members are counted ... */
#define MEMBER_FORWARD_MAX_MS 5000u     /* ... and for how long, as etcd */
#define MEMBER_FAILOVER_STEP_MS 10u     /* between the attempts of the voters that saw the leader's process go */
#define MEMBER_REMOVAL_WAIT_MS 10000u  /* a removed member stays so long for those who stay to hear of it; then it goes, unless one voter remains */
#define MEMBER_WARM_ROUNDS 2u           /* errands for one entry: its compares, then its reply; after them the member loop waits for the disk */
#define MEMBER_TURN_NS 3000000u         /* after so long a turn begins no more entries, steps or background work ... */
#define MEMBER_TURN_PAUSES_MAX THRESHOLD(64u, 1u) /* ... nor after so many pauses of a job, which also holds on a simulated clock */
#define MEMBER_LARGE_ENTRY_PAUSES THRESHOLD(32u, 8u) /* then the entry is named in the log; a deletion has about 30,000 keys behind it */
#define MEMBER_STEP_BUDGET THRESHOLD(64u, 2u) /* pieces of background work per idle turn */

#endif
