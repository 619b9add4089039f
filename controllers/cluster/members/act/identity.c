/* identity.c - see identity.h. */
#include "controllers/cluster/members/act/identity.h"

#include "api/kube/object/json.h"
#include "base/files.h"
#include "controllers/cluster/host/act/datadir.h"
#include "controllers/kubelet/host/address.h"

#define MACHINE_ID_BYTES 32u

/* With a read-only /etc, systemd makes up an id at each boot, and keeps that in /run. */
static const char *machine_id(struct arena *a)
{
    const char *id = str_trim(a, file_read(a, "/etc/machine-id"));
    bool lasts =
        strlen(id) == MACHINE_ID_BYTES && !str_eq(id, str_trim(a, file_read(a, "/run/machine-id")));
    return lasts ? id : "";
}

struct machine host_machine(struct arena *a)
{
    const char *address = host_is_connected(a, false)  ? host_address(a, false)
                          : host_is_connected(a, true) ? host_address(a, true)
                                                       : "";
    return (struct machine){.id = machine_id(a), .address = address};
}

struct identity identity_load(struct arena *a, const struct host *host)
{
    struct identity identity = {0};
    const struct val *tree = kube_json_parse(a, datadir_read(a, host, DATADIR_IDENTITY), NULL);
    ASSERT(shape_decode(a, identity_shape, tree, &identity));
    return identity;
}

const char *identity_save(struct arena *a, const struct host *host, const struct identity *identity)
{
    struct slice text = slice_str(
        str_printf(a, "%s\n", kube_json_text(a, shape_encode(a, identity_shape, identity))));
    return datadir_update(a, host, DATADIR_IDENTITY, text);
}

bool host_is_copy(struct arena *a, const struct host *host)
{
    const struct identity identity = identity_load(a, host);
    return identity_is_copy(&identity, host_machine(a));
}
