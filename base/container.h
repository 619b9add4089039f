/* container.h - the cores and the memory that this process may use.
 *
 * What        The affinity mask, and the tightest limits of the process's cgroups and of their
 *             visible ancestors, in versions 1 and 2. A missing or odd file means no limit.
 *             Each call reads the files, so callers ask when they start.
 * Callers     programs and shells. A core gets the result through its configuration.
 * Thread      any.
 * Source      raft/README.md, "In a container"
 */
#ifndef BASE_CONTAINER_H
#define BASE_CONTAINER_H

#include <stdint.h>

struct arena;

/* The number of cores that the affinity mask and the cgroups' CPU quotas allow; at least 1. */
unsigned cores_usable(void);
/* The cgroups' memory limit in bytes, for budget_of (budget.h), or 0 if there is none. */
uint64_t memory_usable(void);
/* Under a small limit, make the allocator return freed blocks to the system at once, since no budget
 * counts those that it keeps. Call it before the first thread starts. */
void memory_fit_allocator(void);
/* At the end of each thread's heap, the C library keeps up to twice the largest block that the
 * process has ever freed, and malloc_trim does not return that. This makes it at most 4 MiB. */
void memory_bound_heap_ends(void);

/* --- The steps of the functions above. They read /proc and the mounts below `root`, usually "".
 * --- */

/* The tightest CPU quota in cores, rounded up, or UINT_MAX if there is none. */
unsigned cores_quota(const char *root);
/* The tightest memory limit in bytes, or 0 if there is none. */
uint64_t memory_limit(const char *root);
/* The folders that may limit a controller such as "cpu", by the texts of /proc/self/cgroup and
 * /proc/self/mountinfo. The list ends with NULL. */
const char **cgroup_folders(struct arena *a, const char *groups, const char *mounts,
                            const char *controller);

#endif
