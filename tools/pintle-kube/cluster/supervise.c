/* supervise.c - `up` as the supervisor. */
#include "tools/lib/host/supervisor.h"
#include "tools/pintle-kube/cluster/commands.h"
#include "tools/pintle/sd_notify.h"

bool supervise_host(struct program *p)
{
    p->host.config = host_config_of(p); /* a join may have chosen the address */
    const struct supervisor_end end =
        supervisor_run(&p->host, (struct supervisor_config){.ready = sd_notify_ready});
    if (end.status != 0) {
        p->exit_status = end.status;
    }
    return !end.failed;
}
