/* renew.c - a host whose certificate has expired, or whose CA is gone, is known by its key. */
#include "api/http/identity.h"
#include "api/kube/identity/identity.h"
#include "api/kube/object/names.h"
#include "controllers/cluster/keys/act/credentials.h"
#include "controllers/cluster/server/internal.h"

/* The handshake proves the key, whatever has become of its certificate. A stranger costs only a
 * local read. A former holder then fares as it would with a valid certificate. */
struct kube_status *route_recognize_holder(struct server_pass *s, struct kube_request *r)
{
    struct arena *a = s->arena;
    const char *name = kube_param(r, ROUTE_BY_KEY);
    const char *key = credentials_fingerprint_of(a, http_exchange_certificate(r->exchange));
    struct holder holder = {.key = "", .former_key = ""};
    const char *fault = key != NULL && name_is_valid(NAME_DNS_SUBDOMAIN, name)
                            ? stored_read_holder(s, name, true, &holder)
                            : NULL;
    if (fault != NULL) {
        return route_unavailable(a, fault);
    }
    if (key == NULL || !str_in(key, STRINGS(holder.key, holder.former_key))) {
        return kube_fail(a, 401, "Unauthorized",
                         "this host's key does not hold its name; join with a new token");
    }
    struct val *user = val_new_map(a);
    val_set_str(a, user, "username", str_printf(a, KUBE_NODE_PREFIX "%s", name));
    val_append(a, user, "groups", val_new_str(a, KUBE_NODES));
    val_append(a, user, "groups", val_new_str(a, str_printf(a, HOST_KEY_GROUP "%s", key)));
    r->user = kube_user_from_val(user);
    return NULL;
}
