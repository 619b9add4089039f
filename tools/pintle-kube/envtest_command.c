/* envtest_command.c - the links, and the variables that envtest and setup-envtest read. */
#include "tools/pintle-kube/envtest_command.h"

#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/kube/schema/release.h"
#include "api/task/child.h"
#include "base/container.h"
#include "base/files.h"
#include "tools/pintle-kube/api_loops.h"
#include "tools/pintle-kube/keeper.h"
#include "tools/pintle/run.h"

#define ASSETS_VARIABLE "KUBEBUILDER_ASSETS"

static const char *add_link(struct arena *a, const char *assets, const char *name,
                            const char *target)
{
    const char *path = path_join(a, assets, name);
    if (symlink(target, path) != 0) {
        keeper_fail(KEEPER_EXIT_FAILED, file_error(a, "create", path));
    }
    return path;
}

/* envtest does not search PATH for kubectl. Few suites run it, so it may be absent. */
static void link_kubectl(struct arena *a, const char *assets)
{
    const char *folders =
        str_printf(a, "%s:%s", str_or(getenv(ASSETS_VARIABLE), ""), str_or(getenv("PATH"), ""));
    STRINGS_EACH (folder, str_split(a, folders, ':')) {
        char whole[PATH_MAX];
        const char *path = realpath(*folder, whole) != NULL ? path_join(a, whole, "kubectl") : "";
        struct stat status;
        if (stat(path, &status) == 0 && S_ISREG(status.st_mode) && access(path, X_OK) == 0) {
            (void)add_link(a, assets, "kubectl", path);
            return;
        }
    }
}

static void host(struct program *p)
{
    struct arena *a = p->arena;
    if (option_given(p->flags, OPT_FEATURE_GATES)) {
        options_fail("--feature-gates: the tests start the API server, so set its gates there");
    }
    /* setup-envtest accepts a directory without kubectl only if it is named X.Y.Z-WORD-WORD. */
    const char *assets = keeper_make_directory(a, str_printf(a, "%s-pintle", &KUBE_VERSION[1]));
    keeper_fork(a, &(struct keeper_config){.directory = assets});
    char room[PATH_MAX];
    const char *self = task_own_program(room);
    link_kubectl(a, assets);
    /* These two take precedence if a Makefile sets ASSETS_VARIABLE to another directory. */
    ASSERT(setenv("TEST_ASSET_ETCD", add_link(a, assets, ENVTEST_STORE_LINK, self), 1) == 0);
    ASSERT(setenv("TEST_ASSET_KUBE_APISERVER", add_link(a, assets, "kube-apiserver", self), 1) ==
           0);
    /* With these two, setup-envtest prints this directory and downloads nothing. */
    ASSERT(setenv(ASSETS_VARIABLE, assets, 1) == 0);
    ASSERT(setenv("ENVTEST_USE_ENV", "true", 1) == 0);
    /* Suites start many servers side by side, and none of them needs a second core. */
    ASSERT(setenv(API_LOOPS_VARIABLE, "1", 0) == 0);
    /* If this stayed set, the tests would run against the user's own cluster. */
    ASSERT(unsetenv("USE_EXISTING_CLUSTER") == 0);
    /* `go test` would print results that it has cached with another server. The key of that cache
     * includes GODEBUG, in which Go ignores unknown settings. The directory's name is random. */
    const char *debug =
        str_printf(a, "pintle=%s,%s", strrchr(assets, '/') + 1, str_or(getenv("GODEBUG"), ""));
    ASSERT(setenv("GODEBUG", debug, 1) == 0);
    keeper_exec(a, p->flags->args, p->flags->n_args);
}

static const struct option_group own_options = {.hidden = FLAG_KEYS(OPT_FEATURE_GATES)};
static const struct option_group *const groups[] = {&own_options, NULL};

const struct kube_command envtest_command = {
    .name = "envtest",
    .summary = "Run Go tests with Pintle as envtest's etcd and kube-apiserver.",
    .argument = "-- COMMAND [ARGUMENT...]",
    .example = "  pintle-kube envtest -- make test   in a Kubebuilder project\n"
               "  pintle-kube envtest -- go test -count=1 ./...\n",
    .options = groups,
    .host = host,
    .brief = true,
};

int envtest_store_main(int argc, char **argv)
{
    memory_fit_allocator();
    return server_main(argc, argv, environ, NULL).status;
}
