/* syscall_filter.c - two seccomp filters, which libseccomp compiles.
 *
 * A filter of libseccomp has one action for all calls that its rules do not name. So the first
 * filter allows the known calls and fails the others with ENOSYS, and the second denies some of the
 * known ones with EPERM. The kernel runs both.
 */
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <seccomp.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include "cluster/system/sandbox.h"

/* Calls with higher numbers fail with ENOSYS, because one that this table does not know might
 * create a link. */
#define LAST_KNOWN_CALL SYSCALL_FCHMODAT2
#define SET_ID (S_ISUID | S_ISGID)
/* The flag O_TMPFILE also has the bit of O_DIRECTORY, which alone creates nothing. */
#define TMPFILE (O_TMPFILE & ~O_DIRECTORY)
#define NAMESPACES                                                                                 \
    (CLONE_NEWNS | CLONE_NEWCGROUP | CLONE_NEWUTS | CLONE_NEWIPC | CLONE_NEWUSER | CLONE_NEWPID |  \
     CLONE_NEWNET)
#define FAMILY(family) (1u << (family))

/* When a rule denies its call. */
enum test {
    ALWAYS,
    HAS_BITS, /* the argument has any bit of `value` */
    /* The same, and the argument before it has O_CREAT or O_TMPFILE. Without those flags, open does
     * not use its argument `mode`, which may be garbage. */
    CREATES_WITH_BITS,
    EQUALS,       /* in the low 32 bits, which is all that the kernel reads */
    OTHER_FAMILY, /* the argument is not in `value`, which is a set of FAMILY bits */
};

/* libseccomp leaves out the calls that an architecture does not have. */
static const struct rule {
    int call;
    enum test test;
    uint32_t argument, value;
} rules[] = {
    /* No symbolic links, devices or setuid files. Root works in the server's folders too, and could
     * be tricked by them. */
    {.call = SCMP_SYS(symlink)},
    {.call = SCMP_SYS(symlinkat)},
    {.call = SCMP_SYS(mknod)},
    {.call = SCMP_SYS(mknodat)},
    {SCMP_SYS(chmod), HAS_BITS, 1, SET_ID},
    {SCMP_SYS(fchmod), HAS_BITS, 1, SET_ID},
    {SCMP_SYS(fchmodat), HAS_BITS, 2, SET_ID},
    {SYSCALL_FCHMODAT2, HAS_BITS, 2, SET_ID},
    {SCMP_SYS(creat), HAS_BITS, 1, SET_ID},
    {SCMP_SYS(open), CREATES_WITH_BITS, 2, SET_ID},
    {SCMP_SYS(openat), CREATES_WITH_BITS, 3, SET_ID},
    /* No namespaces or mounts. In a new user namespace, the process would have capabilities
     * again. */
    {SCMP_SYS(clone), HAS_BITS, 0, NAMESPACES},
    {SCMP_SYS(unshare), HAS_BITS, 0, NAMESPACES},
    {.call = SCMP_SYS(setns)},
    {.call = SCMP_SYS(mount)},
    {.call = SYSCALL_OPEN_TREE},
    {.call = SYSCALL_FSOPEN},
    {.call = SYSCALL_FSPICK},
    /* No injection of terminal input. With --foreground, the process's output may be root's
     * terminal. */
    {SCMP_SYS(ioctl), EQUALS, 1, TIOCSTI},
    {SCMP_SYS(ioctl), EQUALS, 1, TIOCLINUX},
#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__)
    {.call = SCMP_SYS(ptrace)},
    {.call = SCMP_SYS(personality)},
#endif
    {.call = SCMP_SYS(process_vm_readv)},
    {.call = SCMP_SYS(process_vm_writev)},
    {.call = SYSCALL_PIDFD_GETFD},
    /* Parts of the kernel that any user can reach, and that these processes do not need. Other
     * dangerous calls need a capability anyway. */
    {.call = SCMP_SYS(bpf)},
    {.call = SCMP_SYS(perf_event_open)},
    {.call = SCMP_SYS(userfaultfd)},
    {.call = SCMP_SYS(keyctl)},
    {.call = SCMP_SYS(add_key)},
    {.call = SCMP_SYS(request_key)},
    {.call = SCMP_SYS(syslog)},
    {.call = SCMP_SYS(modify_ldt)},
    {.call = SCMP_SYS(uselib)},
    {SCMP_SYS(socket), OTHER_FAMILY, 0,
     FAMILY(AF_UNIX) | FAMILY(AF_INET) | FAMILY(AF_INET6) | FAMILY(AF_NETLINK)},
    {SCMP_SYS(socketpair), OTHER_FAMILY, 0, FAMILY(AF_UNIX)},
};

/* These functions return 0 or a negative errno, as libseccomp does. */

/* Three calls have their arguments in memory, where a filter cannot read them. They are left out,
 * so that their callers fall back to older calls. */
static int allow_known_calls(scmp_filter_ctx filter)
{
    int error = 0;
    for (int call = 0; call <= LAST_KNOWN_CALL && error == 0; call++) {
        if (call != SYSCALL_CLONE3 && call != SYSCALL_OPENAT2 && call != SYSCALL_IO_URING_SETUP) {
            error = seccomp_rule_add(filter, SCMP_ACT_ALLOW, call, 0);
        }
    }
    return error;
}

#define DENY(filter, rule, ...)                                                                    \
    seccomp_rule_add(filter, SCMP_ACT_ERRNO(EPERM), (rule)->call, __VA_ARGS__)
#define HAS(argument, bit) SCMP_CMP(argument, SCMP_CMP_MASKED_EQ, bit, bit)

/* libseccomp has no test for "any of these", so each bit and each family needs a rule. */
static int deny(scmp_filter_ctx filter, const struct rule *r)
{
    if (r->test == ALWAYS) {
        return DENY(filter, r, 0);
    }
    if (r->test == EQUALS) {
        return DENY(filter, r, 1, SCMP_CMP(r->argument, SCMP_CMP_MASKED_EQ, UINT32_MAX, r->value));
    }
    int error = 0;
    for (uint32_t i = 0, bit = 1; bit != 0 && error == 0; i++, bit <<= 1) {
        bool is_set = (r->value & bit) != 0;
        if (r->test == HAS_BITS && is_set) {
            error = DENY(filter, r, 1, HAS(r->argument, bit));
        } else if (r->test == CREATES_WITH_BITS && is_set) {
            error = DENY(filter, r, 2, HAS(r->argument - 1, O_CREAT), HAS(r->argument, bit));
            error = error != 0
                        ? error
                        : DENY(filter, r, 2, HAS(r->argument - 1, TMPFILE), HAS(r->argument, bit));
        } else if (r->test == OTHER_FAMILY && bit > r->value) {
            return DENY(filter, r, 1, SCMP_CMP(r->argument, SCMP_CMP_GE, i, 0));
        } else if (r->test == OTHER_FAMILY && !is_set) {
            error = DENY(filter, r, 1, SCMP_CMP(r->argument, SCMP_CMP_EQ, i, 0));
        }
    }
    return error;
}

static int deny_by_rules(scmp_filter_ctx filter)
{
    int error = 0;
    for (size_t i = 0; i < ARRAY_LEN(rules) && error == 0; i++) {
        error = deny(filter, &rules[i]);
    }
    return error;
}

/* The calls of another architecture, including those of the x32 ABI, fail with ENOSYS. */
static int install(uint32_t otherwise, int (*add_rules)(scmp_filter_ctx filter))
{
    scmp_filter_ctx filter = seccomp_init(otherwise);
    int error = filter != NULL ? seccomp_attr_set(filter, SCMP_FLTATR_API_SYSRAWRC, 1) : -ENOMEM;
    error = error != 0 ? error
                       : seccomp_attr_set(filter, SCMP_FLTATR_ACT_BADARCH, SCMP_ACT_ERRNO(ENOSYS));
    error = error != 0 ? error : add_rules(filter);
    error = error != 0 ? error : seccomp_load(filter);
    seccomp_release(filter);
    return error;
}

bool syscall_filter_install(void)
{
    int error = install(SCMP_ACT_ERRNO(ENOSYS), allow_known_calls);
    errno = -(error != 0 ? error : install(SCMP_ACT_ALLOW, deny_by_rules));
    return errno == 0;
}
