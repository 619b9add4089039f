/* growth_limit.h - a process keeps a runaway allocation of its own from exhausting the host.
 *
 * What        It sets RLIMIT_DATA to what the process has, and most of what is still available.
 *             See docs/decisions/0124-controllers-process.md.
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
    uint64_t cgroup_used;          /* at least this */
};

struct growth_limit {
    uint64_t inherited; /* the soft limit at the start, which is never exceeded */
    uint64_t cgroup_limit;
};

/* By how many bytes the process may grow. */
uint64_t growth_allowed(const struct growth_facts *facts);

/* It also offers the process to the kernel as its first victim, so call it while that is dumpable. */
void growth_limit_init(struct growth_limit *limit);
/* Allow further growth from now on. Without /proc it does nothing. */
void growth_limit_renew(const struct growth_limit *limit);

#endif
