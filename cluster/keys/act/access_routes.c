/* access_routes.c - the list of people's credentials: its routes, and the check of each request. */
#include "cluster/keys/access.h"

#include "api/kube/connect/tunnel.h"
#include "api/kube/identity/identity.h"
#include "api/kube/object/json.h"
#include "api/tls/pki.h"
#include "cluster/restore/history.h"
#include "cluster/server/internal.h"

#define COPY_MS 1000u /* the age at which a loop's copy is read again from the local member */
#define WRITES_MAX 5u
#define DAMAGED "the list of credentials in the store is damaged: restore a backup"

static struct access_list *parse(struct arena *a, const char *text)
{
    return access_list_decode(a, kube_json_parse(a, slice_str(str_or(text, "{}")), NULL));
}

static bool is_fresh(struct host_server *server, const struct kube_server *api)
{
    struct access_copy *copy = &server->access[api->loop_index];
    return copy->list != NULL && copy->n_changes == server->n_access_changes &&
           loop_now_ms(api->loop) < copy->read_ms + COPY_MS &&
           kube_deps_holds(&copy->deps, api->changes, 0);
}

static const char *refresh(struct server_pass *s, const struct kube_server *api, bool may_lag)
{
    struct access_copy *copy = &s->server->access[api->loop_index];
    uint64_t n_changes = s->server->n_access_changes;
    struct kube_deps deps = kube_deps_begin(api->changes);
    kube_deps_note(&deps, SOURCE_KEYS, kube_dep_id_of_key(slice_str(ACCESS_KEY)));
    uint64_t now_ms = loop_now_ms(api->loop);
    struct stored_value value;
    const char *error = stored_get(s, ACCESS_KEY, may_lag, &value);
    if (error != NULL || s->store_revision < copy->store_revision) {
        return error;
    }
    if (copy->list == NULL || value.revision != copy->revision) {
        if (parse(s->arena, value.text) == NULL) {
            return DAMAGED;
        }
        arena_destroy(&copy->arena);
        copy->arena = xarena_create(0);
        copy->list = parse(copy->arena, str_copy(copy->arena, str_or(value.text, "{}")));
    }
    copy->revision = value.revision;
    copy->store_revision = s->store_revision;
    copy->deps = deps;
    copy->n_changes = n_changes;
    copy->read_ms = now_ms;
    return NULL;
}

static const char *credential_of(const struct kube_user *user)
{
    VAL_EACH (group, user->groups) {
        if (str_starts(group->string, ACCESS_GROUP)) {
            return group->string + strlen(ACCESS_GROUP);
        }
    }
    return NULL;
}

static bool has_certificate(const struct kube_user *user)
{
    const struct val *ids = val_get(user->extra, KUBE_EXTRA_PREFIX "credential-id");
    return str_starts(val_str(val_first(ids), ""), "X509SHA256=");
}

/* If the store cannot be read, the last copy of the list is used, so that an administrator can
 * still get in to investigate. */
struct kube_status *route_check_person(struct server_pass *s, struct kube_request *r)
{
    struct access_copy *copy = &s->server->access[r->server->loop_index];
    struct access_bearer bearer = {.user = r->user.name, .id = credential_of(&r->user)};
    if (bearer.id == NULL && (str_starts(bearer.user, "system:") || !has_certificate(&r->user))) {
        return NULL;
    }
    bool fresh = is_fresh(s->server, r->server);
    if (str_eq(bearer.user, ACCESS_ADMINISTRATOR) &&
        (!fresh || copy->list->revoked_keys[0] != NULL)) {
        bearer.key = kube_authn_client_key(r);
    }
    const char *error = fresh ? NULL : refresh(s, r->server, true);
    if (copy->list == NULL) {
        return route_unavailable(s->arena, error);
    }
    if (bearer.id != NULL && access_find(copy->list, bearer.id) == NULL) {
        /* Another server may just have added the credential, so read with a quorum before refusing
         * it. */
        error = refresh(s, r->server, false);
        if (error != NULL) {
            return route_unavailable(s->arena, error);
        }
    }
    if (r->deps != NULL) {
        kube_deps_merge(r->deps, &copy->deps);
    }
    const char *refusal = access_refusal(copy->list, &bearer);
    return refusal != NULL ? kube_fail(s->arena, 401, "Unauthorized", "%s", refusal) : NULL;
}

static const char *load(struct server_pass *s, struct stored_value *value, struct access_list **out)
{
    const char *error = stored_get(s, ACCESS_KEY, false, value);
    *out = error == NULL ? parse(s->arena, value->text) : NULL;
    return *out != NULL ? NULL : str_or(error, DAMAGED);
}

struct kube_status *route_credentials(struct server_pass *s, struct route_call *call)
{
    struct stored_value value;
    struct access_list *list;
    const char *error = load(s, &value, &list);
    if (error == NULL) {
        call->answer = shape_encode(s->arena, access_list_shape, list);
    }
    return route_unavailable(s->arena, error);
}

const char *server_change_access(struct server_pass *s, const struct access_change *change,
                                 struct val **answer, const char **refusal)
{
    struct arena *a = s->arena;
    const char *error = NULL;
    for (unsigned i = 0; i == 0 || (i < WRITES_MAX && error != NULL && !s->in_doubt); i++) {
        struct stored_value value;
        struct access_list *list;
        error = load(s, &value, &list);
        *refusal = error == NULL ? access_apply(a, list, change, pki_now_s()) : NULL;
        if (error != NULL || *refusal != NULL) {
            return error;
        }
        *answer = shape_encode(a, access_list_shape, list);
        error = stored_put(s, ACCESS_KEY, kube_json_text(a, *answer), &value.revision);
    }
    s->server->n_access_changes += error == NULL;
    return error;
}

struct kube_status *route_change_credentials(struct server_pass *s, struct route_call *call)
{
    struct arena *a = s->arena;
    struct access_change change = {0};
    if (!val_is(call->body, VAL_MAP) ||
        !shape_decode(a, access_change_shape, call->body, &change)) {
        return kube_bad_request(a, "the body is no change of credentials");
    }
    change.add.history = history_name(a, s->server->settings);
    const char *refusal = NULL;
    const char *error = server_change_access(s, &change, &call->answer, &refusal);
    if (refusal != NULL) {
        return kube_fail(a, 409, "Conflict", "%s", refusal);
    }
    if (error == NULL) {
        periodic_wake(&s->server->revocations);
        kube_changes_announce(call->request->server->primary->changes,
                              kube_dep_id_of_key(slice_str(ACCESS_KEY)));
        log_info(s->server->host->log, "changed the credentials",
                 F_STR("user", call->request->user.name),
                 F_STR("change", kube_json_text(a, call->body)));
    }
    return route_unavailable(a, error);
}

const char *server_drop_dead_credentials(struct server_pass *s, const char *authority)
{
    struct stored_value value;
    struct access_list *list;
    const char *error = load(s, &value, &list);
    if (list == NULL || !access_drop_others(list, authority)) {
        return error;
    }
    const struct val *tree = shape_encode(s->arena, access_list_shape, list);
    return stored_put(s, ACCESS_KEY, kube_json_text(s->arena, tree), &value.revision);
}

struct kube_status *route_tunnel(struct server_pass *s, struct route_call *call)
{
    const char *node = kube_user_node(&call->request->user);
    return node != NULL ? kube_tunnel_accept(call->request, node)
                        : kube_fail(s->arena, 403, "Forbidden", "only a node opens a tunnel");
}
