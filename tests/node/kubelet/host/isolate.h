/* isolate.h - mounts and a network of the test's own.
 *
 * Callers     the kubelet's rig and its simulator, before they start a thread.
 */
#ifndef TESTS_NODE_KUBELET_HOST_ISOLATE_H
#define TESTS_NODE_KUBELET_HOST_ISOLATE_H

#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <unistd.h>

#include "base/files.h"

#define SKIPPED 77

static inline void isolate_or_skip(void)
{
    struct arena *a = xarena_create(0);
    const char *users = str_printf(a, "0 %u 1", geteuid());
    const char *groups = str_printf(a, "0 %u 1", getegid());
    bool isolated = unshare(CLONE_NEWNS | CLONE_NEWNET) == 0 ||
                    (unshare(CLONE_NEWUSER | CLONE_NEWNS | CLONE_NEWNET) == 0 &&
                     file_write(a, "/proc/self/setgroups", slice_str("deny"), 0) == NULL &&
                     file_write(a, "/proc/self/uid_map", slice_str(users), 0) == NULL &&
                     file_write(a, "/proc/self/gid_map", slice_str(groups), 0) == NULL);
    arena_destroy(&a);
    if (!isolated || mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0) {
        puts("skipped: this system allows no mount namespaces");
        exit(SKIPPED);
    }
}

#endif
