/* joining.h - what the leader's report says about a member that does not serve yet.
 *
 * What        Tells a copy that is going well from a join that is stuck, and has the sentences for
 *             both. The report is a few gauges of the leader (api/peer/report.c).
 * Callers     this folder, `pintlectl status` and `pintle up`.
 * Thread      the arena's owner. The functions are pure.
 * Invariants  The texts that they return are escaped.
 */
#ifndef RECOVERY_DIAGNOSIS_JOINING_H
#define RECOVERY_DIAGNOSIS_JOINING_H

#include "base/arena.h"
#include "recovery/diagnosis/facts.h"

enum joining_state {
    JOINING_UNKNOWN, /* no leader answers, or it is etcd or of release 0.7 */
    JOINING_UNREACHED,
    JOINING_COPYING,
    JOINING_COPY_FAILS,
    JOINING_REACHED, /* no copy is under way: the member gets entries, if it lacks any */
};

struct joining {
    enum joining_state state;
    double sent_bytes, size_bytes; /* of a copy; NAN: there is none, or its size is not known yet */
    /* While it copies, such as "3.1 MB of about 30 MB". In the two states of failure, a sentence
     * with the leader's error. Otherwise "". */
    const char *text;
    const char *fix; /* in the two states of failure, what to check if the member runs; else "" */
};

/* `leader` are the leader's metrics, or NULL. */
struct joining joining_of(struct arena *a, const struct metric_facts *leader, uint64_t member_id);

#endif
