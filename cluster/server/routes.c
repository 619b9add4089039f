/* routes.c - the routes below /pintle/v1/, and the filters that check hosts and people on each
 * request. The table here decides who may call a route, so no RBAC role gives access to one. */
#include "api/http/identity.h"
#include "api/kube/identity/identity.h"
#include "api/kube/object/json.h"
#include "api/kube/object/names.h"
#include "api/kube/request/reply.h"
#include "api/task/visit.h"
#include "cluster/failover/act/failover_pass.h"
#include "cluster/keys/act/authority.h"
#include "cluster/keys/act/credentials.h"
#include "cluster/members/token.h"
#include "cluster/server/internal.h"
#include "cluster/settings/act/sharing.h"

#define BODY_BYTES_MAX ((size_t)64 << 10) /* a larger body is treated as absent */

#define NODES (1u << CALLER_JOINED_NODE)
#define TOKENS (1u << CALLER_SERVER_TOKEN | 1u << CALLER_WORKER_TOKEN)

struct route {
    const char *method;
    const char *path; /* if it ends with a slash, a name follows */
    struct kube_status *(*handle)(struct server_pass *s, struct route_call *call);
    unsigned callers;      /* a bit for each caller_kind that may call, besides administrators */
    bool needs_record;     /* the record is read with a quorum before the handler runs */
    bool hears_removed;    /* a removed host's certificate is let through, so that it can be told */
    bool stays;            /* the handler runs on the request's loop, and may use the exchange */
    size_t body_bytes_max; /* 0: BODY_BYTES_MAX */
};

static const struct route routes[] = {
    {"GET", ROUTE_STATUS, route_status, .callers = NODES},
    {"GET", ROUTE_CREDENTIALS, route_credentials, .callers = 0},
    {"POST", ROUTE_CREDENTIALS, route_change_credentials, .callers = 0},
    {"GET", ROUTE_TUNNEL, route_tunnel, .callers = NODES, .stays = true},
    {"GET", ROUTE_UNHEARD, route_unheard, .callers = 0},
    {"POST", ROUTE_JOIN, route_join, .callers = NODES | TOKENS, .needs_record = true},
    {"POST", ROUTE_ROTATION, route_rotation, .needs_record = true},
    {"POST", ROUTE_MEMBERS, route_members, .needs_record = true},
    {"DELETE", ROUTE_HOSTS, route_remove, .callers = NODES, .needs_record = true},
    {"DELETE", ROUTE_BARS, route_unbar, .needs_record = true},
    {"POST", ROUTE_CHECK_IN, route_check_in, .callers = NODES, .needs_record = true,
     .hears_removed = true},
    {"GET", ROUTE_FILES "/", route_files_get, .callers = 0},
    {"PUT", ROUTE_FILES, route_files_put, .body_bytes_max = SHARING_BODY_BYTES_MAX},
};

static const struct route *route_of(const struct kube_request *r)
{
    for (size_t i = 0; i < ARRAY_LEN(routes); i++) {
        const struct route *route = &routes[i];
        if (!str_eq(r->method, route->method) || !str_starts(r->path, route->path)) {
            continue;
        }
        const char *rest = r->path + strlen(route->path);
        if (str_ends(route->path, "/") ? name_is_valid(NAME_DNS_SUBDOMAIN, rest) : *rest == '\0') {
            return route;
        }
    }
    return NULL;
}

struct kube_status *route_refusal(struct arena *a, struct admit_refusal refusal)
{
    static const struct {
        int code;
        const char *reason;
    } reasons[] = {{401, "Unauthorized"}, {403, "Forbidden"}, {404, "NotFound"},
                   {409, "Conflict"},     {410, "Gone"},      {503, "ServiceUnavailable"}};
    const char *reason = "";
    for (size_t i = 0; i < ARRAY_LEN(reasons); i++) {
        reason = reasons[i].code == refusal.code ? reasons[i].reason : reason;
    }
    return refusal.code != 0 ? kube_fail(a, refusal.code, reason, "%s", refusal.message) : NULL;
}

struct kube_status *route_unavailable(struct arena *a, const char *error)
{
    return route_refusal(a, (struct admit_refusal){error != NULL ? 503 : 0, error});
}

/* A node's name is checked before any group, so that no further group in its certificate lets it
 * bypass the check of its name's holder. */
static struct caller caller_of(const struct kube_user *user)
{
    const char *node = kube_user_node(user);
    if (node != NULL) {
        VAL_EACH (group, user->groups) {
            if (str_starts(group->string, HOST_KEY_GROUP)) {
                return (struct caller){CALLER_JOINED_NODE, node,
                                       .key = group->string + strlen(HOST_KEY_GROUP)};
            }
        }
        return (struct caller){CALLER_PLAIN_NODE, node, .key = ""};
    }
    enum caller_kind kind = val_contains(user->groups, KUBE_MASTERS)          ? CALLER_ADMINISTRATOR
                            : val_contains(user->groups, JOIN_GROUP "server") ? CALLER_SERVER_TOKEN
                            : val_contains(user->groups, JOIN_GROUP "worker") ? CALLER_WORKER_TOKEN
                                                                              : CALLER_OTHER;
    return (struct caller){kind, "", .key = ""};
}

/* A node's certificate cannot be revoked, so each request is checked against the holder of the
 * node's name. That is a local read, and only a refusal is confirmed with a quorum. */
static struct kube_status *check_holder(struct server_pass *s, const struct kube_user *user)
{
    if (kube_user_node(user) == NULL) {
        return NULL;
    }
    const struct caller caller = caller_of(user);
    struct admit_refusal refusal = {0};
    for (int may_lag = 1; may_lag >= 0; may_lag--) {
        struct holder holder;
        const char *error = stored_read_holder(s, caller.name, may_lag, &holder);
        refusal = admit_request(s->arena, &caller, &holder);
        if (error != NULL || refusal.code == 0) {
            return route_unavailable(s->arena, error);
        }
    }
    return kube_fail(s->arena, refusal.code, REASON_HOST_REMOVED, "%s", refusal.message);
}

static void reply(struct kube_request *r, const struct val *answer)
{
    kube_reply_bytes(r, 200, "application/json", kube_json_encode(r->arena, answer, NULL));
}

struct routing {
    struct host_server *server;
    const struct route *route;
    struct route_call *call;
    struct kube_status *failure;
};

/* Runs the handler, usually on the first loop. The request's own task is suspended meanwhile, so
 * its arena can be used here. */
static void run_route(struct task *task, void *arg)
{
    struct routing *routing = arg;
    const struct route *route = routing->route;
    struct route_call *call = routing->call;
    const struct kube_request *r = call->request;
    struct arena *a = r->arena;
    struct server_pass s = {.server = routing->server, .task = task, .arena = a};
    const char *error = s.server->started ? NULL : "the server is starting";
    if (error == NULL && route->needs_record) {
        error = stored_read_record(&s);
        error = error == NULL && s.record == NULL ? "the cluster has no record yet" : error;
    }
    if (error != NULL) {
        routing->failure = route_unavailable(a, error);
        return;
    }
    size_t bytes_max = route->body_bytes_max != 0 ? route->body_bytes_max : BODY_BYTES_MAX;
    call->name = r->path + strlen(route->path);
    call->body = r->body.len <= bytes_max ? kube_json_parse(a, r->body, NULL) : NULL;
    call->answer = val_new_map(a);
    routing->failure = route->handle(&s, call);
}

static struct kube_status *serve(struct host_server *server, const struct route *route,
                                 struct kube_request *r)
{
    struct arena *a = r->arena;
    struct route_call call = {.request = r, .caller = caller_of(&r->user)};
    if (call.caller.kind != CALLER_ADMINISTRATOR &&
        (route == NULL || (route->callers & 1u << call.caller.kind) == 0)) {
        return kube_fail(a, 403, "Forbidden", "%s may not call %s", str_quote(a, r->user.name),
                         str_quote(a, r->path));
    }
    if (route == NULL) {
        return kube_no_such_path(a);
    }
    struct routing routing = {.server = server, .route = route, .call = &call};
    task_visit(r->task, (route->stays ? r->server : r->server->primary)->tasks, run_route,
               &routing);
    if (routing.failure == NULL && r->code == 0) {
        reply(r, call.answer);
    }
    return routing.failure;
}

static struct server_pass pass_of(struct host_server *server, const struct kube_request *r)
{
    return (struct server_pass){.server = server,
                                .task = r->task,
                                .arena = r->arena,
                                .store = storage_store(r->server->storage)};
}

static struct kube_status *verify(void *arg, struct kube_request *r)
{
    struct server_pass s = pass_of(arg, r);
    const char *node = kube_user_node(&r->user);
    struct kube_status *failure = route_check_owed(arg, r);
    if (failure != NULL || node == NULL) {
        return failure != NULL ? failure : route_check_person(&s, r);
    }
    if (r->deps != NULL) {
        const char *key = str_printf(r->arena, HOLDER_PREFIX "%s", node);
        kube_deps_note(r->deps, SOURCE_KEYS, kube_dep_id_of_key(slice_str(key)));
    }
    return check_holder(&s, &r->user);
}

static struct kube_status *after_authentication(void *arg, struct kube_request *r)
{
    bool is_ours = str_starts(r->path, ROUTE_PREFIX);
    const struct route *route = is_ours ? route_of(r) : NULL;
    struct kube_status *failure =
        route != NULL && route->hears_removed && kube_user_node(&r->user) != NULL ? NULL
                                                                                  : verify(arg, r);
    if (failure == NULL) {
        failure = route_note_write(arg, r);
    }
    return failure != NULL || !is_ours ? failure : serve(arg, route, r);
}

/* Authenticates a request with ROUTE_BY_KEY, from a host whose certificate has expired or whose CA
 * was replaced. The TLS handshake proves that the caller has the key, whatever the state of its
 * certificate, and that key is compared with the name's holder. An unknown caller costs only a
 * local read. The former holder of the name is authenticated too, and is then treated as it would
 * be with a valid certificate. */
static struct kube_status *recognize_holder(struct server_pass *s, struct kube_request *r)
{
    struct arena *a = s->arena;
    const char *name = kube_param(r, ROUTE_BY_KEY);
    const char *key = credentials_fingerprint_of(a, http_exchange_certificate(r->exchange));
    struct holder holder = {.key = "", .former_key = ""};
    const char *error = key != NULL && name_is_valid(NAME_DNS_SUBDOMAIN, name)
                            ? stored_read_holder(s, name, true, &holder)
                            : NULL;
    if (error != NULL) {
        return route_unavailable(a, error);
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

/* ROUTE_CA needs no credentials, because a new host has to verify the server before it sends its
 * token. Hosts of another history may call only that route and ROUTE_STATUS, from which they learn
 * of this history. */
static struct kube_status *before_authentication(void *arg, struct kube_request *r)
{
    const struct host_server *server = arg;
    if (str_eq(r->method, "GET") && str_eq(r->path, ROUTE_CA)) {
        struct arena *a = r->arena;
        struct val *answer = val_new_map(a);
        const char *error = NULL;
        val_add(answer, "authority",
                val_new_str(a, authority_certificates(a, server->host, &error)));
        /* The error names a path, so the unauthenticated caller gets a general message instead. */
        if (error != NULL) {
            log_warn(server->host->log, "cannot read the cluster's CA", F_STR("error", error));
            return route_unavailable(a, "this server cannot read the cluster's CA");
        }
        reply(r, answer);
        return NULL;
    }
    const char *named = kube_header(r, "pintle-history");
    if (named[0] != '\0' && !str_eq(r->path, ROUTE_STATUS) &&
        !history_accepts(r->arena, server->settings, named)) {
        return kube_fail(r->arena, 421, "MisdirectedRequest",
                         "a restore has parted this server's history from the caller's; see "
                         "`pintle-kube status`");
    }
    if (str_in(r->path, STRINGS(ROUTE_JOIN, ROUTE_CHECK_IN)) &&
        kube_param(r, ROUTE_BY_KEY) != NULL) {
        struct server_pass s = pass_of(arg, r);
        struct kube_status *failure = recognize_holder(&s, r);
        return failure != NULL ? failure : after_authentication(arg, r);
    }
    return NULL;
}

struct kube_filters host_server_filters(struct host_server *server)
{
    return (struct kube_filters){before_authentication, after_authentication, .arg = server,
                                 .verify = verify, .keys = STORED_PREFIX};
}
