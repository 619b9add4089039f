/* dump_counters.c - the servers end without exit handlers, so gcc's counters would be lost. Only
 * the programs that are trained link it. */
#include <signal.h>

/* gcc and the linker choose these names. NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl*) */
void __gcov_dump(void);
_Noreturn void __wrap__exit(int status);
_Noreturn void __real__exit(int status);
int __wrap_raise(int number);
int __real_raise(int number);

void __wrap__exit(int status)
{
    __gcov_dump();
    __real__exit(status);
}

int __wrap_raise(int number)
{
    if (number == SIGTERM) {
        __gcov_dump();
    }
    return __real_raise(number);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl*) */
