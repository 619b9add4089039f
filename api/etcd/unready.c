/* unready.c - what clients may ask of a member that is not ready.
 *
 * A member that restarts without a quorum may hold the last copy of the data, so it tells its status
 * and gives a snapshot. It refuses everything else.
 */
#include "api/etcd/auth_method.h"
#include "api/etcd/internal.h"

void etcd_server_set_access(struct etcd_server *s, enum etcd_access access)
{
    s->access = access;
}

bool etcd_server_is_under_repair(const struct etcd_server *s)
{
    static const enum repair_subject of_data[] = {REPAIR_LOG, REPAIR_DIRECTORY, REPAIR_STORE,
                                                  REPAIR_DIGEST};
    char text[REPAIR_TEXT_BYTES];
    for (size_t i = 0; i < ARRAY_LEN(of_data); i++) {
        if (repair_status(s->cfg.repairs, of_data[i], text)) {
            return true;
        }
    }
    return false;
}

bool unready_admit(const struct etcd_server *s, struct grpc_call *c)
{
    const char *path = grpc_call_method(c)->path;
    bool is_for_rescue = strcmp(path, auth_path_maintenance_status) == 0 ||
                         strcmp(path, auth_path_maintenance_snapshot) == 0;
    if (is_for_rescue && s->access == ETCD_ACCESS_RESCUE && !etcd_server_is_under_repair(s)) {
        return true;
    }
    status_refuse(c);
    return false;
}
