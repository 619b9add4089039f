/* remove.c - the removal of a host. */
#include <sys/stat.h>

#include "api/kube/identity/identity.h"
#include "api/kube/object/json.h"
#include "api/kube/object/names.h"
#include "api/kube/request/reply.h"
#include "api/store/local.h"
#include "controllers/hosts/token.h"
#include "controllers/kubelet/host/files.h"
#include "tools/lib/backup/archive.h"
#include "tools/lib/backup/attachment.h"
#include "tools/lib/backup/retention.h"
#include "tools/lib/backup/schedule.h"
#include "tools/lib/host/pki.h"
#include "tools/lib/host/server/internal.h"
#include "tools/lib/migrate/layout.h"
#include "tools/pintle-kube/cluster/history.h"
#include "tools/pintle-kube/cluster/home.h"
#include "tools/pintle-kube/cluster/record.h"

/* A server only gets its mark here, and "gone" follows when the leader has removed it. A host that
 * removes itself gives its `key`, so that it cannot remove its successor. */
struct kube_status *route_remove(struct keeper_pass *s, const char *name, const char *key,
                                 struct val *answer)
{
    struct arena *a = s->arena;
    struct host_claim claim;
    const char *fault = stored_read_claim(s, name, false, &claim);
    struct val *server = tree_record_server(s->record, name);
    bool has_passed = key != NULL && claim.key != NULL && !str_eq(key, claim.key);
    val_set_bool(a, answer, "gone", server == NULL || has_passed);
    if (fault != NULL || has_passed) {
        return keeper_unavailable(a, fault);
    }
    if (server != NULL && val_count(s->record, "servers") == 1) {
        return kube_fail(a, 409, "Conflict", "%s is the cluster's only server", name);
    }
    if (server != NULL) {
        bool is_marked = val_bool(server, "leaving");
        val_set_bool(a, server, "leaving", true);
        periodic_wake(&s->keeper->periodic);
        return keeper_unavailable(a, is_marked ? NULL : stored_write_record(s));
    }
    if (claim.key == NULL && keeper_call_node(s, "GET", name, NULL).code == 404) {
        return kube_fail(a, 404, "NotFound", "the cluster has no host %s", name);
    }
    return keeper_unavailable(a, keeper_retire(s, name));
}
