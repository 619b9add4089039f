/* visible_close.c - lets ThreadSanitizer see when libuv closes a descriptor.
 *
 * libuv closes with syscall(SYS_close), which the sanitizer does not intercept. Nor does it see
 * F_DUPFD or openat hand out the same number again. It then takes the new file for the old socket,
 * and reports a race with the loop that last read that socket. This definition of syscall takes
 * the place of libc's in the whole program, and passes that one call to close().
 */
#include <dlfcn.h>
#include <stdarg.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { ARGUMENTS_MAX = 6 };

long syscall(long sysno, ...)
{
    long a[ARGUMENTS_MAX];
    va_list list;
    va_start(list, sysno);
    for (int i = 0; i < ARGUMENTS_MAX; i++) {
        a[i] = va_arg(list, long); /* the kernel ignores those that the caller did not pass */
    }
    va_end(list);
    if (sysno == SYS_close) {
        return close((int)a[0]);
    }
    long (*next)(long, ...) = NULL;
    *(void **)&next = dlsym(RTLD_NEXT, "syscall");
    return next(sysno, a[0], a[1], a[2], a[3], a[4], a[5]);
}
