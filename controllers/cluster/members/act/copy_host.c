/* copy_host.c - see copy_host.h. */
#include "controllers/cluster/members/act/copy_host.h"

#include <limits.h>
#include <unistd.h>

#include "base/files.h"
#include "controllers/cluster/host/act/datadir.h"
#include "controllers/cluster/host/act/execute.h"
#include "controllers/cluster/host/act/service.h"
#include "controllers/cluster/members/act/identity.h"

#define SCRATCH "node/new" /* a data directory for nothing but the new key */

bool copy_has_moved(struct arena *a, const struct host *host, const char *name)
{
    char host_name[HOST_NAME_MAX + 1] = "";
    (void)gethostname(host_name, HOST_NAME_MAX); /* an empty one differs */
    return !str_eq(str_lower(a, host_name), name) ||
           !machine_is_same(identity_load(a, host).machine, host_machine(a));
}

const char *copy_accept(struct arena *a, const struct host *host)
{
    const char *fault = service_stop(a, host, false);
    if (fault != NULL) {
        return fault;
    }
    struct identity identity = identity_load(a, host);
    identity.moved = true;
    identity.is_copy = false;
    return identity_save(a, host, &identity);
}

const char *copy_join_anew(struct arena *a, const struct host *host, const struct host_state *state,
                           struct join_call call)
{
    struct host scratch = *host;
    scratch.config.data_dir = datadir_path(a, host, SCRATCH);
    const char *fault = join_ask(a, &scratch, &call);
    if (fault != NULL) {
        return str_or(datadir_remove(a, host, SCRATCH), fault);
    }
    struct slice key = datadir_read(a, &scratch, DATADIR_KEY ".key");
    const struct host_plan plan = copy_shed(state);
    struct host_parcel parcel = {.lock = -1};
    fault = host_execute(a, host, &plan, &parcel, NULL);
    file_close(parcel.lock);
    if (fault == NULL) {
        log_info(host->log, "this host has dropped the identity of its original",
                 F_STR("original", state->identity.name), F_STR("store", str_or(parcel.aside, "")));
    }
    return fault != NULL ? fault : datadir_write(a, host, DATADIR_KEY ".key", key);
}
