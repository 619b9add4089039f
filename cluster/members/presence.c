/* presence.c - see presence.h. */
#include "cluster/members/presence.h"

#define WAITING_MS 1000u /* between the check-ins of a host with a ticket */

const struct shape_member identity_shape[] = {
    {SHAPE_OF(struct identity, machine, "machine", machine_shape)},
    {SHAPE(struct identity, moved, "moved", SHAPE_BOOL)},
    {SHAPE(struct identity, is_copy, "copy", SHAPE_BOOL)},
    {0},
};

const struct shape_member check_in_shape[] = {
    {SHAPE(struct check_in, name, "name", SHAPE_TEXT)},
    {SHAPE(struct check_in, key, "key", SHAPE_TEXT)},
    {SHAPE_OF(struct check_in, machine, "machine", machine_shape)},
    {SHAPE(struct check_in, instance, "instance", SHAPE_TEXT)},
    {SHAPE(struct check_in, moved, "moved", SHAPE_BOOL)},
    {SHAPE(struct check_in, was_holder, "wasHolder", SHAPE_BOOL)},
    {SHAPE(struct check_in, ticket, "ticket", SHAPE_INT)},
    {SHAPE(struct check_in, has_waited, "hasWaited", SHAPE_BOOL)},
    {SHAPE(struct check_in, repeated, "repeated", SHAPE_INT)},
    {0},
};

const struct shape_member check_in_answer_shape[] = {
    {SHAPE(struct check_in_answer, standing, "standing", SHAPE_TEXT)},
    {SHAPE(struct check_in_answer, asked, "asked", SHAPE_INT)},
    {SHAPE(struct check_in_answer, address, "address", SHAPE_TEXT)},
    {SHAPE(struct check_in_answer, epoch, "epoch", SHAPE_INT)},
    {0},
};

/* --- the server's side. The static functions change `holder`, and return the standing. --- */

static const char *accept(struct holder *holder, const struct check_in *request)
{
    holder->instance = request->instance;
    holder->machine = request->machine;
    /* Close all open challenges. Whoever waits for one has run at the same time as this process,
     * and so is a copy. */
    holder->answered = holder->asked;
    return "holds";
}

/* Decides on a check-in whose key holds the name. A new process on the same machine and address is
 * taken for a restart, and needs no challenge. If the process that it has displaced checks in
 * again, which `was_holder` shows, it was no restart, and a challenge decides. */
static const char *judge_instance(struct holder *holder, const struct check_in *request,
                                  struct node_view node, bool may_have_moved, int64_t *asked)
{
    const struct machine known = machine_is_known(holder->machine) ? holder->machine : node.machine;
    bool is_in_place = machine_is_same(known, request->machine);
    if (is_in_place && str_eq(holder->instance, request->instance)) {
        if (request->repeated > holder->answered && request->repeated <= holder->asked) {
            holder->answered = request->repeated;
        }
        /* The host's first check-in came before it had a network address. */
        if (holder->machine.address[0] == '\0') {
            holder->machine = request->machine;
        }
        *asked = holder->asked > holder->answered ? holder->asked : 0;
        return "holds";
    }
    if (machine_is_other(known, request->machine) && !may_have_moved) {
        return "copy";
    }
    if (holder->instance[0] == '\0' || (is_in_place && !request->was_holder)) {
        return accept(holder, request);
    }
    bool has_ticket = request->ticket > 0 && request->ticket <= holder->asked;
    if (has_ticket && holder->answered >= request->ticket) {
        return "copy";
    }
    if (has_ticket && request->has_waited) {
        return accept(holder, request);
    }
    *asked = has_ticket ? request->ticket : ++holder->asked;
    return "waits";
}

bool presence_needs_node(const struct holder *holder)
{
    return holder->joining || holder->instance[0] == '\0';
}

/* A server that checks in with its own API, and is listed with its member under that name, is
 * evidently the real one. So it takes the name back if another key holds it, as after a restore, or
 * when a replacement has joined and never become a member. */
struct admit_refusal presence_judge(struct arena *a, const struct cluster_view *view,
                                    const struct caller *caller, const struct check_in *request,
                                    const struct name_view *name, struct membership_plan *out,
                                    struct check_in_answer *answer)
{
    *out = (struct membership_plan){0};
    bool is_server = caller->kind == CALLER_ADMINISTRATOR;
    if (!is_server && (caller->kind != CALLER_JOINED_NODE || !str_eq(caller->name, request->name) ||
                       !str_eq(caller->key, request->key))) {
        return admit_refuse(a, 403, "a node can check in only for itself");
    }
    *answer = (struct check_in_answer){
        .standing = "holds", .address = name->holder.machine.address, .epoch = view->record->epoch};
    const struct server_entry *server = record_server(view->record, request->name);
    bool works = is_server && server != NULL && !server->leaving &&
                 str_eq(server->member, view->self.member);
    struct holder *holder = arena_dup(a, &name->holder, sizeof(*holder));
    if (!str_eq(holder->key, request->key)) {
        if (is_server ? !works : holder->key[0] != '\0' || holder->removed) {
            answer->standing = is_server ? "holds" : "removed";
            return (struct admit_refusal){0};
        }
        holder = holder_replaced(a, holder, request->key, request->machine);
    }
    /* The restored data may show this key on another machine, as when the disk was moved before the
     * restore. The host that ran the restore is no copy for that. */
    bool has_restored = is_server && str_eq(str_or(view->record->history.by, ""), request->name);
    answer->standing =
        judge_instance(holder, request, name->node, request->moved || has_restored, &answer->asked);
    if (str_eq(answer->standing, "holds") &&
        (is_server ? works : name->node.existence == NODE_PRESENT)) {
        holder->joining = false;
    }
    /* If the holder names no machine yet, as after an upgrade, both a server and its copy may check
     * in. Only the one whose member is in the cluster may write its machine. */
    bool may_write = works || !is_server || machine_is_known(name->holder.machine);
    if (may_write && !shape_equal(a, holder_shape, holder, &name->holder)) {
        MEMBERSHIP_PLAN(out, MEMBERSHIP_WRITE_HOLDER, .name = request->name, .holder = holder);
    }
    return (struct admit_refusal){0};
}

/* --- the host's side --- */

bool identity_is_copy(const struct identity *identity, struct machine here)
{
    return identity->is_copy || (!identity->moved && machine_is_other(identity->machine, here));
}

/* A host waits for its first answer if its machine id or address has changed. A worker also waits
 * if it has no note of a machine, since it may be the copy of a data directory that has none. A
 * server does not wait in that case: the store refuses a duplicate of a member anyway, and the
 * cluster may need its vote. */
struct presence presence_begin(const struct identity *identity, struct machine here, bool is_server)
{
    struct presence presence = {.identity = *identity, .next.machine = here};
    bool is_known = machine_is_known(identity->machine);
    if (identity_is_copy(identity, here)) {
        presence.standing = STANDING_COPY;
        presence.due_ms = UINT64_MAX;
    } else if (is_known ? !machine_is_same(identity->machine, here) : !is_server) {
        presence.standing = STANDING_WAITS;
    }
    return presence;
}

void presence_prepare(struct presence *presence, struct machine here, uint64_t now_ms)
{
    struct check_in *next = &presence->next;
    /* Check again, because the host may have had no address at its start. */
    if (identity_is_copy(&presence->identity, here)) {
        presence->standing = STANDING_COPY;
        presence->due_ms = UINT64_MAX;
    }
    next->ticket = machine_is_same(next->machine, here) ? next->ticket : 0;
    next->machine = here;
    next->moved = presence->identity.moved;
    next->has_waited = next->ticket != 0 && now_ms >= presence->ticket_ms + PRESENCE_WAIT_MS;
}

/* If no server has answered, the wait for a challenge starts again, because the holder may have
 * been unable to check in too. */
void presence_hear(struct presence *presence, const struct check_in_answer *answer, int64_t epoch,
                   uint64_t now_ms)
{
    struct check_in *next = &presence->next;
    const char *standing = answer != NULL && answer->epoch == epoch ? answer->standing : "";
    presence->due_ms = now_ms + PRESENCE_PERIOD_MS;
    if (str_eq(standing, "holds")) {
        presence->standing = STANDING_HOLDS;
        presence->identity.machine = next->machine;
        presence->identity.moved = false;
        presence->due_ms = answer->asked > next->repeated ? now_ms : presence->due_ms;
        next->was_holder = true;
        next->ticket = 0;
        next->repeated = answer->asked;
    } else if (str_eq(standing, "waits")) {
        presence->ticket_ms = answer->asked != next->ticket ? now_ms : presence->ticket_ms;
        presence->due_ms = now_ms + WAITING_MS;
        next->ticket = answer->asked;
    } else if (str_eq(standing, "copy")) {
        presence->standing = STANDING_COPY;
        presence->identity.is_copy = true;
        presence->due_ms = UINT64_MAX;
    } else if (str_eq(standing, "removed")) {
        presence->standing = STANDING_REMOVED;
    } else if (answer != NULL || presence->standing != STANDING_REMOVED) {
        /* Without a verdict, the host runs. A removed host does so only if a server of another
         * history has answered, since a restore may have let it in again. */
        presence->standing = STANDING_HOLDS;
        presence->ticket_ms = now_ms;
    }
}
