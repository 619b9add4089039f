/* main.c - the program `pintle`.
 *
 * The signal that stopped the server is raised again, so that the parent sees death by signal, as
 * with etcd. A member that was removed from its cluster ends with status 0.
 */
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "base/container.h"
#include "base/crash.h"
#include "base/version.h"
#include "tools/pintle/preflight/command.h"
#include "tools/pintle/run.h"
#include "tools/pintle/up/command.h"
#include "tools/pintle/up/trial.h"

/* Read by jemalloc (docs/decisions/0028-allocator.md). Freed memory returns within a second. */
const char *const malloc_conf =
    "background_thread:true,max_background_threads:1,dirty_decay_ms:1000,thp:never,narenas:4";

int main(int argc, char **argv)
{
    crash_install("pintle", pintle_version, pintle_commit);
    memory_fit_allocator();
    up_command_run(argc, argv);
    if (argc > 1 && strcmp(argv[1], "preflight") == 0) {
        return preflight_main(argc, argv, environ);
    }
    if (argc == 4 && strcmp(argv[1], TRIAL_COMMAND) == 0) {
        return trial_main(argv[2], argv[3]);
    }
    struct server_end end = server_main(argc, argv, environ, NULL);
    if (getpid() != 1 && end.signal != 0) {
        (void)signal(end.signal, SIG_DFL);
        (void)raise(end.signal);
    }
    return end.status;
}
