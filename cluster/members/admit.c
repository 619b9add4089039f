/* admit.c - see admit.h. */
#include "cluster/members/admit.h"

#include "cluster/record/endpoint.h"

#define ADMITTED ((struct admit_refusal){0})

struct admit_refusal admit_refuse(struct arena *a, int code, const char *fmt, ...)
{
    struct admit_refusal refusal = {.code = code};
    STR_FORMAT_ARGUMENTS(refusal.message, a, fmt);
    return refusal;
}

/* Whether the name has been taken from `key`: its host was removed, or another key holds it. */
static bool has_passed(const struct holder *holder, const char *key)
{
    return holder->removed || (holder->key[0] != '\0' && !str_eq(holder->key, key));
}

static struct admit_refusal refuse_copy(struct arena *a, const char *name,
                                        const struct holder *holder)
{
    return admit_refuse(a, 409,
                        "this host is a copy of %s, which was last seen at %s. If both run, run "
                        "`pintle-kube reset --force` on this one, and join with another --name. "
                        "If the other is gone, first run `pintle-kube remove %s` on a server",
                        name, holder->machine.address, name);
}

/* A name without any holder is accepted. That is the case for a node that joined after the backup
 * from which the cluster was restored: its certificate is valid, but the store does not know it. */
struct admit_refusal admit_request(struct arena *a, const struct caller *caller,
                                   const struct holder *holder)
{
    if (caller->kind == CALLER_JOINED_NODE && has_passed(holder, caller->key)) {
        return admit_refuse(a, 401, "the host %s was removed or replaced; join it again",
                            caller->name);
    }
    if (caller->kind == CALLER_PLAIN_NODE && holder->barred) {
        return admit_refuse(a, 401,
                            "the host %s was removed; to accept such certificates for that name "
                            "again, run `pintle-kube remove --unbar %s` on a server",
                            caller->name, caller->name);
    }
    return ADMITTED;
}

/* --- join --- */

static struct admit_refusal check_right(struct arena *a, const struct caller *caller,
                                        const struct join_request *request)
{
    bool for_servers = caller->kind == CALLER_SERVER_TOKEN;
    if (for_servers || caller->kind == CALLER_WORKER_TOKEN) {
        if (for_servers != request->as_server) {
            return admit_refuse(a, 403, "the token was made for a %s, not for a %s",
                                for_servers ? "server" : "worker",
                                for_servers ? "worker" : "server");
        }
    } else if (caller->kind != CALLER_ADMINISTRATOR &&
               (caller->kind != CALLER_JOINED_NODE || !str_eq(caller->key, request->key) ||
                !str_eq(caller->name, request->name) || request->as_server)) {
        return admit_refuse(a, 403, "without a token, a node can only renew its own certificates");
    }
    return !request->as_server || caller->has_proof
               ? ADMITTED
               : admit_refuse(a, 403, "the token is not one of `pintle-kube invite --server`");
}

static struct admit_refusal check_room(struct arena *a, const struct cluster_view *view,
                                       const char *name)
{
    if (view->record->pod_ranges[0] == '\0' || view->self.url[0] == '\0' ||
        (!view->self.enrolled && view->is_alone)) {
        return admit_refuse(a, 409,
                            "other servers cannot reach this one: start it with `pintle-kube up`");
    }
    /* Until this server is in the record, the new host's copy would not tell it where this server
     * is. */
    if (record_server_of(view->record, view->self.member) == NULL) {
        return admit_refuse(a, 503, "the server has just started");
    }
    return view->record->n_servers < CLUSTER_SERVERS_MAX ||
                   record_server(view->record, name) != NULL
               ? ADMITTED
               : admit_refuse(a, 409, "the cluster has %u servers", CLUSTER_SERVERS_MAX);
}

/* Decides whether a host with a token may take a name that is not registered to its key. A server's
 * token gives access to all keys anyway, so it may take the name of a server that is down. A
 * worker's name becomes free when its Node is deleted, but not while that worker is still joining
 * and has had no Node yet. */
static struct admit_refusal check_name_is_free(struct arena *a, const struct cluster_view *view,
                                               const struct join_request *request,
                                               const struct name_view *name)
{
    const struct server_entry *server = record_server(view->record, request->name);
    const struct store_member *member =
        server != NULL ? store_member_find(view->members, view->n_members, server->member) : NULL;
    bool is_joining = name->holder.joining || (member != NULL && member->name[0] == '\0');
    if (server != NULL && request->as_server && !is_joining &&
        !membership_is_running(view, server)) {
        return ADMITTED;
    }
    if (server != NULL || is_joining || name->node.existence == NODE_PRESENT) {
        return admit_refuse(a, 409,
                            "another host has the name %s. Join with another --name or, if that "
                            "host is gone, first run `pintle-kube remove %s` on a server",
                            request->name, request->name);
    }
    return name->node.existence == NODE_ABSENT
               ? ADMITTED
               : admit_refuse(a, 503, "cannot tell whether there is a Node %s", request->name);
}

/* Decides on a host whose key is not registered under the name that it asks for. A key that was
 * removed or replaced needs a token that is newer than its removal. The caller may also be the
 * administrator, which is how a server's host gets the certificates of its own node. */
static struct admit_refusal check_newcomer(struct arena *a, const struct cluster_view *view,
                                           const struct caller *caller,
                                           const struct join_request *request,
                                           const struct name_view *name)
{
    const struct server_entry *server = record_server(view->record, request->name);
    bool was_put_out = str_eq(name->holder.former_key, request->key);
    if (caller->kind == CALLER_JOINED_NODE) {
        return admit_request(a, caller, &name->holder);
    }
    if (server != NULL && server->leaving) {
        return admit_refuse(a, 503, "the server %s is being removed", request->name);
    }
    bool is_invited = caller->kind == CALLER_ADMINISTRATOR
                          ? server != NULL && str_eq(server->member, view->self.member)
                          : caller->token_revision > name->holder.revision;
    if (was_put_out && !is_invited) {
        return admit_refuse(a, 410,
                            "the host %s was removed or replaced. To bring it back, make a new "
                            "token with `pintle-kube invite`",
                            request->name);
    }
    return caller->kind == CALLER_ADMINISTRATOR ? ADMITTED
                                                : check_name_is_free(a, view, request, name);
}

struct admit_refusal admit_join(struct arena *a, const struct cluster_view *view,
                                const struct caller *caller, const struct join_request *request,
                                const struct name_view *name, struct membership_plan *out)
{
    *out = (struct membership_plan){0};
    struct admit_refusal refusal = check_right(a, caller, request);
    if (refusal.code == 0 && request->as_server) {
        refusal = check_room(a, view, request->name);
    }
    if (refusal.code != 0) {
        return refusal;
    }
    if (str_eq(name->holder.key, request->key)) {
        return machine_is_other(name->holder.machine, request->machine)
                   ? refuse_copy(a, request->name, &name->holder)
                   : ADMITTED;
    }
    refusal = check_newcomer(a, view, caller, request, name);
    if (refusal.code == 0) {
        struct holder *holder = holder_replaced(a, &name->holder, request->key, request->machine);
        holder->joining =
            caller->kind == CALLER_SERVER_TOKEN || caller->kind == CALLER_WORKER_TOKEN;
        MEMBERSHIP_PLAN(out, MEMBERSHIP_WRITE_HOLDER, .name = request->name, .holder = holder);
    }
    return refusal;
}

/* --- members --- */

bool admit_is_predecessor(const struct server_entry *server, const struct member_request *request)
{
    return str_eq(server->name, request->name) || str_eq(server->url, request->url);
}

static bool is_replaced(const struct cluster_view *view, const struct store_member *member,
                        const struct member_request *request)
{
    const struct server_entry *server = record_server_of(view->record, member->id);
    return str_eq(member->peer_url, request->peer_url) ||
           (server != NULL && admit_is_predecessor(server, request));
}

static struct admit_refusal check_predecessors(struct arena *a, const struct cluster_view *view,
                                               const struct member_request *request)
{
    for (size_t i = 0; i < view->record->n_servers; i++) {
        const struct server_entry *server = &view->record->servers[i];
        if (!admit_is_predecessor(server, request)) {
            continue;
        }
        /* 503 makes the host try again, since the removal may still be withdrawn. */
        if (server->leaving) {
            return admit_refuse(a, 503, "the server %s is being removed", server->name);
        }
        if (membership_is_running(view, server)) {
            return admit_refuse(a, str_eq(server->name, request->name) ? 410 : 409,
                                "the server %s is running elsewhere", server->name);
        }
    }
    return ADMITTED;
}

/* Checks that the store can take the new learner. A second learner is possible only if all servers
 * run under `up`: each member checks its own limit of learners when it applies the change, and only
 * `up` raises that limit above one. A member that has never run applies nothing, so it is no
 * obstacle. */
static struct admit_refusal check_members(struct arena *a, const struct cluster_view *view,
                                          const struct member_request *request)
{
    bool has_voter = false;
    bool has_learner = false;
    bool all_enrolled = true;
    for (size_t i = 0; i < view->n_members; i++) {
        const struct store_member *member = &view->members[i];
        const struct server_entry *server = record_server_of(view->record, member->id);
        bool is_self = str_eq(member->id, view->self.member);
        if (is_self && view->self.enrolled && !peer_url_same(a, member->peer_url, view->peer_url)) {
            return admit_refuse(a, 503, "the server has not published its address yet");
        }
        if (!is_replaced(view, member, request)) {
            has_voter = has_voter || !member->learner;
            has_learner = has_learner || member->learner;
            all_enrolled =
                all_enrolled && (server != NULL ? server->enrolled : member->name[0] == '\0');
        } else if (is_self) {
            return admit_refuse(a, 409, "the server %s has that address", view->self.name);
        }
    }
    if (!has_voter) {
        return admit_refuse(a, 409, "this host would replace the last voter");
    }
    return has_learner && !all_enrolled ? admit_refuse(a, 503, "another server is joining")
                                        : ADMITTED;
}

/* Adding the learner and writing its entry into the record are two steps. If only the first
 * succeeds, the learner has the request's peer URL, so the host's next attempt finds and replaces
 * it. */
struct admit_refusal admit_member(struct arena *a, const struct cluster_view *view,
                                  const struct member_request *request, const struct holder *holder,
                                  struct membership_plan *out)
{
    *out = (struct membership_plan){0};
    if (has_passed(holder, request->key)) {
        return admit_refuse(a, 410, "the server %s was removed or replaced", request->name);
    }
    if (machine_is_other(holder->machine, request->machine)) {
        return refuse_copy(a, request->name, holder);
    }
    struct admit_refusal refusal = check_room(a, view, request->name);
    if (refusal.code != 0) {
        return refusal;
    }
    refusal = check_predecessors(a, view, request);
    if (refusal.code != 0) {
        return refusal;
    }
    refusal = check_members(a, view, request);
    if (refusal.code != 0) {
        return refusal;
    }
    for (size_t i = 0; i < view->n_members; i++) {
        if (is_replaced(view, &view->members[i], request)) {
            MEMBERSHIP_PLAN(out, MEMBERSHIP_REMOVE_MEMBER, .member = view->members[i].id);
        }
    }
    MEMBERSHIP_PLAN(out, MEMBERSHIP_ADD_LEARNER, .member = request->new_member,
                    .peer_url = request->peer_url);
    struct cluster_record *record = record_copy(a, view->record);
    for (size_t i = record->n_servers; i-- > 0;) {
        if (admit_is_predecessor(&record->servers[i], request)) {
            record_drop_server(record, &record->servers[i]);
        }
    }
    struct server_entry *entry = record_add_server(a, record);
    ASSERT(entry != NULL); /* check_room has made sure of that */
    entry->name = request->name;
    entry->url = request->url;
    entry->member = request->new_member;
    entry->enrolled = true;
    membership_write(out, record);
    /* This write may fail, because the host's next check-in also clears `joining`. */
    if (holder->joining) {
        struct holder *joined = arena_dup(a, holder, sizeof(*holder));
        joined->joining = false;
        MEMBERSHIP_PLAN(out, MEMBERSHIP_WRITE_HOLDER, .optional = true, .name = request->name,
                        .holder = joined);
    }
    return ADMITTED;
}

/* --- removal --- */

static struct admit_refusal mark_server(struct arena *a, const struct cluster_view *view,
                                        const struct server_entry *server, bool only_waits,
                                        struct membership_plan *out)
{
    if (server->leaving) {
        return ADMITTED;
    }
    if (view->record->n_servers == 1) {
        return admit_refuse(a, 409, "%s is the cluster's only server", server->name);
    }
    const char *obstacle = membership_removal_obstacle(a, view, server);
    if (obstacle != NULL || only_waits) {
        return admit_refuse(a, 409, "%s",
                            str_or(obstacle, "the store has not let the member go, so the server "
                                             "stays; see `pintle-kube status`"));
    }
    struct cluster_record *record = record_copy(a, view->record);
    record_server(record, server->name)->leaving = true;
    membership_write(out, record);
    return ADMITTED;
}

struct admit_refusal admit_remove(struct arena *a, const struct cluster_view *view,
                                  const struct caller *caller, const struct remove_request *request,
                                  const struct name_view *name, struct membership_plan *out,
                                  bool *gone)
{
    *out = (struct membership_plan){0};
    *gone = false;
    const struct holder *holder = &name->holder;
    const struct server_entry *server = record_server(view->record, request->name);
    if (caller->kind != CALLER_ADMINISTRATOR &&
        (caller->kind != CALLER_JOINED_NODE || !str_eq(caller->name, request->name) ||
         server != NULL)) {
        return admit_refuse(a, 403, "a node can remove only itself, and not a server");
    }
    bool is_other_host =
        request->key[0] != '\0' &&
        (has_passed(holder, request->key) || machine_is_other(holder->machine, request->machine));
    if (is_other_host || (server == NULL && request->only_waits)) {
        *gone = true;
        return ADMITTED;
    }
    if (request->key[0] != '\0' && !machine_is_same(holder->machine, request->machine)) {
        return admit_refuse(a, 409,
                            "%s was last seen on another machine or address (%s), so this host may "
                            "be a copy. If it is none, run `pintle-kube remove %s` on a server",
                            request->name, holder->machine.address, request->name);
    }
    if (server != NULL) {
        return mark_server(a, view, server, request->only_waits, out);
    }
    if (name->node.existence == NODE_UNKNOWN) {
        return admit_refuse(a, 503, "cannot tell whether there is a Node %s", request->name);
    }
    if (holder->key[0] == '\0' && !holder->removed && name->node.existence == NODE_ABSENT) {
        return admit_refuse(a, 404, "the cluster has no host %s", request->name);
    }
    membership_retire(a, out, request->name, holder, name->node);
    *gone = true;
    return ADMITTED;
}

struct admit_refusal admit_unbar(struct arena *a, const char *name, const struct holder *holder,
                                 struct membership_plan *out)
{
    *out = (struct membership_plan){0};
    if (holder->key[0] == '\0' && !holder->removed) {
        return admit_refuse(a, 404, "no host %s was removed", name);
    }
    if (holder->barred) {
        struct holder *after = arena_dup(a, holder, sizeof(*holder));
        after->barred = false;
        MEMBERSHIP_PLAN(out, MEMBERSHIP_WRITE_HOLDER, .name = name, .holder = after);
    }
    return ADMITTED;
}

const struct shape_member host_request_shape[] = {
    {SHAPE(struct host_request, name, "name", SHAPE_TEXT)},
    {SHAPE_OF(struct host_request, machine, "machine", machine_shape)},
    {SHAPE(struct host_request, role, "role", SHAPE_TEXT)},
    {SHAPE(struct host_request, addresses, "addresses", SHAPE_TEXT)},
    {SHAPE(struct host_request, proof, "proof", SHAPE_TEXT)},
    {SHAPE(struct host_request, url, "url", SHAPE_TEXT)},
    {SHAPE(struct host_request, peer_url, "peerURL", SHAPE_TEXT)},
    {SHAPE(struct host_request, only_waits, "onlyWaits", SHAPE_BOOL)},
    {0},
};

struct host_request host_request_decode(struct arena *a, const struct val *body)
{
    struct host_request request = {0};
    ASSERT(shape_decode(a, host_request_shape, body, &request));
    struct machine *machine = &request.machine;
    bool fits = strlen(machine->id) <= HOLDER_TEXT_BYTES_MAX &&
                strlen(machine->address) <= HOLDER_TEXT_BYTES_MAX;
    *machine =
        (struct machine){.id = fits ? machine->id : "", .address = fits ? machine->address : ""};
    return request;
}
