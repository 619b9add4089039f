/* large_host.c - a library for LD_PRELOAD that imitates a host with 16 cores, and counts locks.
 *
 * If PINTLE_TEST_LOCKS names a file, each use of a read-write lock adds 1 to a counter in that file.
 * The lock's address selects the counter, so two locks that share one can only raise a count.
 */
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#define CORES 16u
#define COUNTERS 65521u

typedef int lock_fn(pthread_rwlock_t *lock);

static _Atomic uint32_t *counters;

__attribute__((constructor)) static void map_counters(void)
{
    const char *path = getenv("PINTLE_TEST_LOCKS");
    if (path == NULL) {
        return;
    }
    size_t size = COUNTERS * sizeof(*counters);
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0 || ftruncate(fd, (off_t)size) != 0) {
        abort();
    }
    counters = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    close(fd);
}

static int count_and_call(const char *name, pthread_rwlock_t *lock)
{
    if (counters != NULL) {
        counters[(uintptr_t)lock % COUNTERS]++;
    }
    return ((lock_fn *)dlsym(RTLD_NEXT, name))(lock);
}

int pthread_rwlock_rdlock(pthread_rwlock_t *rwlock)
{
    return count_and_call("pthread_rwlock_rdlock", rwlock);
}

int pthread_rwlock_wrlock(pthread_rwlock_t *rwlock)
{
    return count_and_call("pthread_rwlock_wrlock", rwlock);
}

int sched_getaffinity(pid_t pid, size_t cpusetsize, cpu_set_t *cpuset)
{
    (void)pid;
    CPU_ZERO_S(cpusetsize, cpuset);
    for (size_t i = 0; i < CORES; i++) {
        CPU_SET_S(i, cpusetsize, cpuset);
    }
    return 0;
}
