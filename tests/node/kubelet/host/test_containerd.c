/* test_containerd.c - the table of containerd's versions. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/text.h"
#include "node/kubelet/cri/containerd.h"

static void versions_are_compared_by_their_numbers(void **state)
{
    (void)state;
    static const struct {
        const char *version;
        enum containerd_trait trait;
        bool has;
    } rows[] = {
        {"1.6.20~ds1", CONTAINERD_ENDS_STALLED_PULLS, false},
        {"v1.7.0", CONTAINERD_ENDS_STALLED_PULLS, true},
        {"1.7.3", CONTAINERD_SYNCS_LAYERS, false},
        {"containerd containerd.io 1.7.25 9f\n", CONTAINERD_SYNCS_LAYERS, false},
        {"v1.7.26-k3s1", CONTAINERD_SYNCS_LAYERS, true},
        {"containerd github.com/containerd/containerd/v2 v2.0.0 1a\n", CONTAINERD_SYNCS_LAYERS,
         true},
        {"containerd github.com/containerd/containerd 9f3a v", CONTAINERD_SYNCS_LAYERS, false},
        {"", CONTAINERD_SYNCS_LAYERS, false},
        {"2.0.5", CONTAINERD_MOUNTS_IMAGES, false},
        {"2.1.9+unknown", CONTAINERD_MOUNTS_IMAGES, true},
        {"2.1.9+unknown", CONTAINERD_MOUNTS_IMAGE_SUB_PATHS, false},
        {"2.10.0", CONTAINERD_MOUNTS_IMAGE_SUB_PATHS, true},
        {"2.3.7", CONTAINERD_MAY_IGNORE_CREDENTIALS, false},
        {"v2.4.0-beta.0", CONTAINERD_MAY_IGNORE_CREDENTIALS, true},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_int_equal(containerd_has(rows[i].version, rows[i].trait), rows[i].has);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(versions_are_compared_by_their_numbers)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
