/* more_cores.c - a preloaded library that reports PRETENDED_CORES cores as the affinity mask.
 *
 * A server then starts the threads that it would start on such a host, unless a CPU quota
 * of its cgroup allows fewer.
 */
#include <sched.h>
#include <stdlib.h>

int sched_getaffinity(pid_t pid, size_t cpusetsize, cpu_set_t *cpuset)
{
    (void)pid;
    const char *text = getenv("PRETENDED_CORES");
    CPU_ZERO_S(cpusetsize, cpuset);
    for (size_t i = text != NULL ? strtoul(text, NULL, 10) : 1; i > 0; i--) {
        CPU_SET_S(i - 1, cpusetsize, cpuset);
    }
    return 0;
}
