/* fuzz_cgroups.c - any texts of /proc/self/cgroup and mountinfo, with a "|" between them. */
#include "base/container.h"
#include "base/text.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(0);
    char *groups = str_of_slice(a, slice_of(data, size));
    char *bar = strchr(groups, '|');
    if (bar != NULL) {
        *bar = '\0';
        const char **folders = cgroup_folders(a, groups, bar + 1, "memory");
        ASSERT(folders[0] == NULL || strstr(bar + 1, " - cgroup") != NULL);
    }
    arena_destroy(&a);
    return 0;
}
