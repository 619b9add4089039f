/* routes.c - the paths below /pintle/v1/. They decide on access themselves: no role opens them. */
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

#define BODY_BYTES_MAX ((size_t)64 << 10)

static bool is_route(const struct kube_request *r, const char *method, const char *path)
{
    return str_eq(r->method, method) && str_eq(r->path, path);
}

/* The host that a request removes, or NULL. */
static const char *host_in_path(const struct kube_request *r)
{
    bool removes = str_eq(r->method, "DELETE") && str_starts(r->path, ROUTE_HOSTS) &&
                   name_is_valid(NAME_DNS_SUBDOMAIN, r->path + strlen(ROUTE_HOSTS));
    return removes ? r->path + strlen(ROUTE_HOSTS) : NULL;
}

static bool is_allowed(const struct kube_request *r)
{
    const char *node = admit_key_of(&r->user) != NULL ? kube_user_node(&r->user) : NULL;
    bool has_token = val_contains(r->user.groups, JOIN_GROUP "server") ||
                     val_contains(r->user.groups, JOIN_GROUP "worker");
    return val_contains(r->user.groups, KUBE_MASTERS) ||
           (is_route(r, "POST", ROUTE_JOIN) && (has_token || node != NULL)) ||
           (node != NULL && (is_route(r, "GET", ROUTE_STATUS) ||
                             (host_in_path(r) != NULL && str_eq(host_in_path(r), node))));
}

static struct kube_status *route(struct keeper_pass *s, struct kube_request *r, struct val *answer)
{
    struct arena *a = s->arena;
    if (is_route(r, "GET", ROUTE_STATUS)) {
        return route_status(s, answer);
    }
    const char *fault = stored_read_record(s);
    if (fault != NULL || s->record == NULL) {
        return keeper_unavailable(a, fault != NULL ? fault : "the cluster has no record yet");
    }
    const char *name = host_in_path(r);
    if (name != NULL && tree_record_server(s->record, name) != NULL &&
        !val_contains(r->user.groups, KUBE_MASTERS)) {
        return kube_fail(a, 403, "Forbidden", "a node cannot remove a server");
    }
    const struct val *body =
        r->body.len <= BODY_BYTES_MAX ? kube_json_parse(a, r->body, NULL) : NULL;
    if (name != NULL) {
        return route_remove(s, name, credentials_fingerprint(a, body), answer);
    }
    if (is_route(r, "POST", ROUTE_JOIN)) {
        return admit_host(s, &r->user, body, answer);
    }
    return is_route(r, "POST", ROUTE_MEMBERS) ? admit_member(s, body, answer)
                                              : kube_no_such_path(a);
}

/* A certificate cannot be revoked, but it counts only while its key has the name. */
static struct kube_status *check_claim(struct keeper_pass *s, const struct kube_user *user)
{
    const char *key = admit_key_of(user);
    for (int may_lag = 1; key != NULL && may_lag >= 0; may_lag--) {
        struct host_claim claim;
        const char *fault = stored_read_claim(s, kube_user_node(user), may_lag, &claim);
        if (fault != NULL || claim.key == NULL || str_eq(claim.key, key)) {
            return keeper_unavailable(s->arena, fault);
        }
    }
    return key == NULL ? NULL
                       : kube_fail(s->arena, 401, "Unauthorized",
                                   "the host %s was removed or replaced; join it again",
                                   kube_user_node(user));
}

static void reply(struct kube_request *r, const struct val *answer)
{
    kube_reply_bytes(r, 200, "application/json", kube_json_encode(r->arena, answer, NULL));
}

static struct kube_status *after_authentication(void *arg, struct kube_request *r)
{
    struct keeper_pass s = {.keeper = arg, .task = r->task, .arena = r->arena};
    struct kube_status *failure = check_claim(&s, &r->user);
    if (failure != NULL || !str_starts(r->path, ROUTE_PREFIX)) {
        return failure;
    }
    if (!is_allowed(r)) {
        return kube_fail(r->arena, 403, "Forbidden", "%s may not call %s",
                         str_quote(r->arena, r->user.name), str_quote(r->arena, r->path));
    }
    struct val *answer = val_new_map(r->arena);
    failure = s.keeper->started ? route(&s, r, answer)
                                : keeper_unavailable(r->arena, "the server is starting");
    if (failure == NULL) {
        reply(r, answer);
    }
    return failure;
}

/* A new host has to verify the server before it shows its token. */
static struct kube_status *before_authentication(void *arg, struct kube_request *r)
{
    const struct keeper *k = arg;
    if (is_route(r, "GET", ROUTE_CA)) {
        struct arena *a = r->arena;
        struct val *answer = val_new_map(a);
        val_set_str(a, answer, "authority", plane_public_authority(a, k->program));
        reply(r, answer);
    }
    return NULL;
}

struct kube_filters keeper_filters(struct keeper *k)
{
    return (struct kube_filters){before_authentication, after_authentication, .arg = k};
}
