/* lock_times.c - a preloaded library that counts how often and how long each lock is held.
 *
 * It wraps the mutexes and read-write locks of pthreads, which OpenSSL and jemalloc use too. The
 * counts go into the mapped file LOCK_TIMES_FOLDER/PID, which probes.py reads. A time is the
 * holder's CPU time, so a thread that is preempted adds nothing. Readers are counted, but not timed.
 */
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#define LOCKS_MAX 65521u /* a prime; over: the process aborts */
#define HELD_MAX 256u    /* by one thread at a time; over: the process aborts */
#define CALLER_PERIOD 61 /* so that a rare caller seldom gives a lock its name */

/* Calls the C library's function of this name. */
#define REAL(name, ...)                                                                            \
    __extension__({                                                                                \
        static __typeof__(name) *_Atomic real;                                                     \
        if (real == NULL) {                                                                        \
            real = (__typeof__(name) *)dlsym(RTLD_NEXT, #name);                                    \
        }                                                                                          \
        real(__VA_ARGS__);                                                                         \
    })
#define TAKEN(result, lock, is_exclusive)                                                          \
    taken(result, lock, is_exclusive, __builtin_return_address(0))

struct lock_row {
    int64_t address, caller, last_thread;
    _Atomic int64_t n_taken, n_moves, held_ns; /* a move: another thread than the last takes it */
};

static struct lock_row *rows;
static _Thread_local struct {
    struct {
        struct lock_row *row;
        int64_t since_ns;
    } held[HELD_MAX];
    unsigned n_held;
    int64_t overhead_ns;
} own __attribute__((tls_model("initial-exec")));

__attribute__((constructor)) static void open_rows(void)
{
    char path[PATH_MAX];
    const char *folder = getenv("LOCK_TIMES_FOLDER");
    (void)snprintf(path, sizeof(path), "%s/%d", folder != NULL ? folder : ".", getpid());
    const size_t bytes = LOCKS_MAX * sizeof(*rows);
    int fd = open(path, O_RDWR | O_CREAT | O_TRUNC, 0600);
    void *map = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (map == MAP_FAILED || ftruncate(fd, (off_t)bytes) != 0) {
        abort();
    }
    (void)close(fd);
    rows = map;
}

static int64_t clock_ns(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return now.tv_sec * 1000000000 + now.tv_nsec;
}

/* Reading the clock takes longer than most locks are held. A second reading tells how long. */
static int64_t work_ns(void)
{
    int64_t first = clock_ns();
    own.overhead_ns += 2 * (clock_ns() - first);
    return first - own.overhead_ns;
}

static struct lock_row *row_of(const void *lock)
{
    for (size_t i = 0; i < LOCKS_MAX; i++) {
        struct lock_row *row = &rows[((uintptr_t)lock + i) % LOCKS_MAX];
        if (row->address == 0) {
            (void)__sync_bool_compare_and_swap(&row->address, 0, (intptr_t)lock);
        }
        if (row->address == (intptr_t)lock) {
            return row;
        }
    }
    abort();
}

static int taken(int result, const void *lock, bool is_exclusive, const void *caller)
{
    if (result != 0 || rows == NULL) {
        return result;
    }
    struct lock_row *row = row_of(lock);
    if (row->n_taken++ % CALLER_PERIOD == 0) {
        row->caller = (intptr_t)caller;
    }
    if (row->last_thread != (intptr_t)&own) {
        row->n_moves++;
        row->last_thread = (intptr_t)&own;
    }
    if (is_exclusive) {
        if (own.n_held == HELD_MAX) {
            abort();
        }
        own.held[own.n_held].row = row;
        own.held[own.n_held++].since_ns = work_ns();
    }
    return 0;
}

static void releasing(const void *lock)
{
    for (unsigned i = own.n_held; i-- > 0;) {
        if (own.held[i].row->address == (intptr_t)lock) {
            own.held[i].row->held_ns += work_ns() - own.held[i].since_ns;
            own.held[i] = own.held[--own.n_held];
            return;
        }
    }
}

int pthread_mutex_lock(pthread_mutex_t *mutex)
{
    return TAKEN(REAL(pthread_mutex_lock, mutex), mutex, true);
}

int pthread_mutex_trylock(pthread_mutex_t *mutex)
{
    return TAKEN(REAL(pthread_mutex_trylock, mutex), mutex, true);
}

int pthread_mutex_unlock(pthread_mutex_t *mutex)
{
    releasing(mutex);
    return REAL(pthread_mutex_unlock, mutex);
}

int pthread_rwlock_rdlock(pthread_rwlock_t *rwlock)
{
    return TAKEN(REAL(pthread_rwlock_rdlock, rwlock), rwlock, false);
}

int pthread_rwlock_wrlock(pthread_rwlock_t *rwlock)
{
    return TAKEN(REAL(pthread_rwlock_wrlock, rwlock), rwlock, true);
}

int pthread_rwlock_unlock(pthread_rwlock_t *rwlock)
{
    releasing(rwlock);
    return REAL(pthread_rwlock_unlock, rwlock);
}

int pthread_cond_wait(pthread_cond_t *cond, pthread_mutex_t *mutex)
{
    releasing(mutex);
    int result = REAL(pthread_cond_wait, cond, mutex);
    (void)TAKEN(0, mutex, true);
    return result;
}

int pthread_cond_timedwait(pthread_cond_t *cond, pthread_mutex_t *mutex,
                           const struct timespec *abstime)
{
    releasing(mutex);
    int result = REAL(pthread_cond_timedwait, cond, mutex, abstime);
    (void)TAKEN(0, mutex, true);
    return result;
}
