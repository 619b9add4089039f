/* other_machine.c - a preloaded library with which test_machines.py imitates other machines.
 *
 * PINTLE_TEST_PAGE_BYTES   LMDB is told this page size.
 * PINTLE_TEST_NFS          Paths that contain this text are on NFS.
 * SIGUSR2                  The thread crashes, and any allocation after that ends the process.
 * LMDB's maps are always aligned as badly as the real kernel allows.
 */
#include <dlfcn.h>
#include <linux/magic.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/vfs.h>
#include <unistd.h>

#define NEXT(function) ((__typeof__(&(function)))dlsym(RTLD_NEXT, #function))
#define LARGEST_PAGE_BYTES ((size_t)65536)
#define ALLOCATED_AFTER_CRASH 99

static _Thread_local volatile sig_atomic_t crashed;

static bool is_lmdb(const void *caller)
{
    Dl_info found;
    return dladdr(caller, &found) != 0 && strstr(found.dli_fname, "liblmdb") != NULL;
}

long sysconf(int name)
{
    const char *page_bytes = getenv("PINTLE_TEST_PAGE_BYTES");
    if (name == _SC_PAGESIZE && page_bytes != NULL && is_lmdb(__builtin_return_address(0))) {
        return strtol(page_bytes, NULL, 10);
    }
    return NEXT(sysconf)(name);
}

void *mmap(void *addr, size_t len, int prot, int flags, int fd, off_t offset)
{
    if (fd >= 0 && is_lmdb(__builtin_return_address(0))) {
        char *room = NEXT(mmap)(NULL, len + 2 * LARGEST_PAGE_BYTES, PROT_NONE,
                                MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
        if (room == MAP_FAILED) {
            return room;
        }
        addr = room + LARGEST_PAGE_BYTES - (uintptr_t)room % LARGEST_PAGE_BYTES + getpagesize();
        flags |= MAP_FIXED;
    }
    return NEXT(mmap)(addr, len, prot, flags, fd, offset);
}

int statfs(const char *file, struct statfs *buf)
{
    const char *remote = getenv("PINTLE_TEST_NFS");
    int result = NEXT(statfs)(file, buf);
    if (result == 0 && remote != NULL && strstr(file, remote) != NULL) {
        buf->f_type = NFS_SUPER_MAGIC;
    }
    return result;
}

static void refuse_after_crash(void)
{
    if (crashed) {
        _exit(ALLOCATED_AFTER_CRASH);
    }
}

void *malloc(size_t size)
{
    refuse_after_crash();
    return NEXT(malloc)(size);
}

void *calloc(size_t nmemb, size_t size)
{
    refuse_after_crash();
    return NEXT(calloc)(nmemb, size);
}

void *realloc(void *ptr, size_t size)
{
    refuse_after_crash();
    return NEXT(realloc)(ptr, size);
}

static void crash(int number)
{
    (void)number;
    crashed = 1;
    (void)raise(SIGBUS);
}

__attribute__((constructor)) static void prepare(void)
{
    (void)signal(SIGUSR2, crash);
}
