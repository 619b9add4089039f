/* runtime.c - the command `runtime`: Pintle's own containerd. */
#include <stdlib.h>
#include <unistd.h>

#include "cluster/runtime/act/runtime.h"
#include "tools/pintle-kube/cluster/commands.h"

static void run_runtime(struct program *p)
{
    options_check(geteuid() != 0 ? "the runtime has to run as root" : NULL);
    program_end_with(option_number(p->flags, OPT_END_WITH, 0, INT32_MAX));
    if (option_given(p->flags, OPT_END_WITH)) {
        (void)unsetenv("NOTIFY_SOCKET"); /* containerd would report its parent's service ready */
    }
    options_check(runtime_execute(p->arena, &p->host));
}

static const struct option_group own_options = {.flags = runtime_flags};
static const struct option_group *const groups[] = {&own_options, &datadir_options, NULL};

const struct kube_command runtime_command = {
    .name = "runtime",
    .summary = "Run Pintle's own containerd. `up` starts it on the hosts that use it.",
    .options = groups,
    .run = run_runtime,
    .brief = true,
};
