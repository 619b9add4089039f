/* errand.h - reads from the disk that the member loop must not wait for.
 *
 * What        An errand runs on another thread, and then ends on the member loop. There are two:
 *             the cold records of an entry (apply.c), and old entries for a follower (catch_up.h).
 * Callers     raft/member; tests/sim plays the threads.
 * Thread      marked at each function.
 */
#ifndef RAFT_MEMBER_ERRAND_H
#define RAFT_MEMBER_ERRAND_H

#include "raft/member/member.h"

enum errand { ERRAND_WARM, ERRAND_READ_LOG, N_ERRANDS };

struct member_errands {
    /* Have member_run_errand called soon. At most one of each kind is under way. [member loop] */
    void (*start)(void *arg, enum errand errand);
    void *arg;
};

/* Before the first turn. Without it, the member waits for cold records and reads no old entries. */
void member_connect_errands(struct member *m, const struct member_errands *errands);
/* Do the errand, and tell the member. [any thread] */
void member_run_errand(struct member *m, enum errand errand);

/* A thread for each kind, connected to `m`. Stopping drops the errands that have not begun. */
struct errand_threads;
struct errand_threads *errand_threads_start(struct member *m);
void errand_threads_stop(struct errand_threads **threads);

#endif
