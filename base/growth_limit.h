/* growth_limit.h - limits the memory of this process, so that a runaway allocation cannot exhaust
 * the host.
 *
 * What        It sets RLIMIT_DATA to the process's present size plus most of the memory that is
 *             still available. See controllers/README.md, "One thread in a child process".
 * Callers     the process of a server's controllers. Its parent counts against a cgroup's limit too.
 * Thread      one.
 */
#ifndef BASE_GROWTH_LIMIT_H
#define BASE_GROWTH_LIMIT_H

#include <stdint.h>

#define GROWTH_BYTES_MIN (UINT64_C(64) << 20)

/* In bytes. */
struct growth_facts {
    uint64_t available, free_swap; /* of the host */
    uint64_t cgroup_limit;         /* 0: there is none */
    /* a lower bound: the anonymous memory of this process and its parent */
    uint64_t cgroup_used;
};

struct growth_limit {
    uint64_t inherited; /* the soft limit at the start, which is never exceeded */
    uint64_t cgroup_limit;
};

/* By how many bytes the process may grow. */
uint64_t growth_allowed(const struct growth_facts *facts);

/* Reads the inherited limits. It also raises oom_score_adj, so that the OOM killer picks this
 * process first. That file is writable only while the process is dumpable, so call it before that
 * changes. */
void growth_limit_init(struct growth_limit *limit);
/* Recomputes the limit from the process's present size and the memory that is available now.
 * Without /proc it does nothing. */
void growth_limit_renew(const struct growth_limit *limit);

#endif
