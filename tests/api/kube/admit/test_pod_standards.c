/* test_pod_standards.c - the releases in which the Pod Security Standards changed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/kube/admit/pod_standards.h"
#include "api/kube/object/yaml.h"
#include "base/assert.h"

static void each_change_takes_effect_in_its_release(void **state)
{
    static const struct {
        const char *claim;
        struct pod_standard standard;
        const char *spec, *before, *after;
    } rows[] = {
        {"the seccomp field counts",
         {POD_BASELINE, 19},
         "securityContext: {seccompProfile: {type: Unconfined}}",
         "",
         "seccompProfile"},
        {"container_engine_t is allowed",
         {POD_BASELINE, 31},
         "securityContext: {seLinuxOptions: {type: container_engine_t}}",
         "seLinuxOptions",
         ""},
        {"tcp_rmem is safe",
         {POD_BASELINE, 32},
         "securityContext: {sysctls: [{name: net.ipv4.tcp_rmem}]}",
         "forbidden sysctls",
         ""},
        {"hooks may not name a host",
         {POD_BASELINE, 34},
         "initContainers: [{lifecycle: {preStop: {httpGet: {host: h}}}}]",
         "",
         "probe or lifecycle host"},
        {"a user namespace may unmask /proc",
         {POD_BASELINE, 35},
         "hostUsers: false, containers: [{securityContext: {procMount: Unmasked}}]",
         "procMount",
         ""},
        {"user 0 is refused",
         {POD_RESTRICTED, 23},
         "securityContext: {runAsUser: 0}",
         "",
         "runAsUser=0"},
        {"Windows pods skip the Linux rules",
         {POD_RESTRICTED, 25},
         "os: {name: windows}, ephemeralContainers: [{securityContext: {runAsNonRoot: true}}]",
         "allowPrivilegeEscalation != false, unrestricted capabilities, seccompProfile",
         ""},
        {"root in a user namespace is allowed",
         {POD_RESTRICTED, 35},
         "hostUsers: false, securityContext: {runAsUser: 0}",
         "runAsUser=0",
         ""},
    };
    (void)state;
    struct arena *a = xarena_create(4096);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const char *error = NULL;
        const struct val *pod =
            kube_yaml_parse(a, slice_str(str_printf(a, "spec: {%s}", rows[i].spec)), &error);
        struct pod_standard earlier = {rows[i].standard.level, rows[i].standard.minor - 1};
        const char *before = pod_standard_violations(a, earlier, pod, false);
        const char *after = pod_standard_violations(a, rows[i].standard, pod, false);
        if (!str_eq(before, rows[i].before) || !str_eq(after, rows[i].after)) {
            fail_msg("%s: before \"%s\", after \"%s\"", rows[i].claim, before, after);
        }
    }
    arena_destroy(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(each_change_takes_effect_in_its_release)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
