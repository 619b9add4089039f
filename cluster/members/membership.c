/* membership.c - see membership.h.
 *
 * A pass that sets or withdraws the mark `leaving` removes no member. So a member is removed only
 * for a mark that is already in the store.
 */
#include "cluster/members/membership.h"

#include "base/hash.h"
#include "cluster/record/endpoint.h"
#include "cluster/record/ranges.h"

struct membership_action *membership_add(struct membership_plan *plan,
                                         struct membership_action action)
{
    ASSERT(plan->n_actions < MEMBERSHIP_ACTIONS_MAX);
    plan->actions[plan->n_actions] = action;
    return &plan->actions[plan->n_actions++];
}

struct membership_action *membership_write(struct membership_plan *plan,
                                           struct cluster_record *record)
{
    record->generation++;
    plan->hurries = true;
    return MEMBERSHIP_PLAN(plan, MEMBERSHIP_WRITE_RECORD, .record = record);
}

/* The name is barred before the Node is deleted. Otherwise the host would register its Node
 * again. */
void membership_retire(struct arena *a, struct membership_plan *plan, const char *name,
                       const struct holder *holder, struct node_view node)
{
    if (!holder->removed || !holder->barred) {
        MEMBERSHIP_PLAN(plan, MEMBERSHIP_WRITE_HOLDER, .name = name,
                        .holder = holder_removed(a, holder));
    }
    if (node.existence == NODE_PRESENT) {
        MEMBERSHIP_PLAN(plan, MEMBERSHIP_DELETE_NODE, .name = name, .uid = node.uid);
    }
}

static const struct store_member *member_of(const struct cluster_view *view,
                                            const struct server_entry *server)
{
    return store_member_find(view->members, view->n_members, server->member);
}

static bool votes(const struct store_member *member)
{
    return member != NULL && !member->learner;
}

static const struct server_view *view_of(const struct cluster_view *view,
                                         const struct server_entry *server)
{
    return &view->servers[server - view->record->servers];
}

bool membership_is_running(const struct cluster_view *view, const struct server_entry *server)
{
    const struct server_report *report = view_of(view, server)->report;
    return str_eq(server->member, view->self.member) ||
           (report != NULL && str_eq(report->member, server->member));
}

static bool can_vote_soon(const struct cluster_view *view, const struct server_entry *server)
{
    const struct store_member *member = member_of(view, server);
    const struct server_report *report = view_of(view, server)->report;
    return member != NULL && member->learner && server->enrolled && !server->leaving &&
           membership_is_running(view, server) && (report == NULL || report->has_leader);
}

/* A voter without a URL cannot be asked, so it counts as running. The store makes a quorum check of
 * its own before it removes a member. */
const char *membership_removal_obstacle(struct arena *a, const struct cluster_view *view,
                                        const struct server_entry *server)
{
    if (!votes(member_of(view, server))) {
        return NULL;
    }
    size_t staying = 0;
    size_t running = 0;
    bool has_successor = false;
    const char *silent = "";
    for (size_t i = 0; i < view->n_members; i++) {
        const struct server_entry *other = record_server_of(view->record, view->members[i].id);
        if (other == server || (other != NULL && other->leaving)) {
            continue;
        }
        if (view->members[i].learner) {
            has_successor = has_successor || (other != NULL && can_vote_soon(view, other));
            continue;
        }
        staying++;
        if (other == NULL || other->url[0] == '\0' || membership_is_running(view, other)) {
            running++;
        } else {
            silent = str_printf(a, "%s%s%s", silent, silent[0] != '\0' ? ", " : "", other->name);
        }
    }
    if (staying == 0) {
        return has_successor ? NULL
                             : str_printf(a,
                                          "%s is the last voter, and no other server is ready "
                                          "to take over",
                                          server->name);
    }
    return running > staying / 2
               ? NULL
               : str_printf(a,
                            "without %s the servers would have no majority, as there is no answer "
                            "from %s. Start or remove that first",
                            server->name, silent);
}

/* Whether the server's Node was deleted. A missing Node counts only if the record has its UID,
 * which shows that it existed. The record and the Node are in the same store, so a restore cannot
 * bring back one without the other. */
static bool has_lost_node(const struct cluster_view *view, const struct server_entry *server)
{
    return server->enrolled && !server->leaving && server->node_uid[0] != '\0' &&
           view_of(view, server)->node.existence == NODE_ABSENT;
}

bool membership_needs_report(const struct cluster_view *view, size_t i)
{
    const struct server_entry *asked = &view->record->servers[i];
    const struct store_member *member = member_of(view, asked);
    if (!view->leads || member == NULL || asked->leaving ||
        str_eq(asked->member, view->self.member)) {
        return false;
    }
    bool is_needed = member->learner && asked->enrolled;
    for (size_t j = 0; j < view->record->n_servers; j++) {
        const struct server_entry *server = &view->record->servers[j];
        is_needed = is_needed || (votes(member_of(view, server)) &&
                                  (server->leaving || has_lost_node(view, server)));
    }
    return is_needed;
}

/* --- this server's entry --- */

/* Brings this server's entry up to date. After a restore or a change of name, older entries with
 * the same name or URL may describe this host too. They are dropped if their members no longer
 * exist. */
static void enter_self(struct arena *a, const struct cluster_view *view,
                       struct cluster_record *record)
{
    const struct server_entry *self = &view->self;
    for (size_t i = record->n_servers; i-- > 0;) {
        const struct server_entry *server = &record->servers[i];
        bool same_place = self->url[0] != '\0' && str_eq(server->url, self->url);
        if (member_of(view, server) == NULL && (same_place || str_eq(server->name, self->name))) {
            record_drop_server(record, server);
        }
    }
    struct server_entry *own = record_server_of(record, self->member);
    own = own != NULL ? own : record_add_server(a, record);
    if (own != NULL) {
        own->name = self->name;
        own->member = self->member;
        own->url = self->url;
        own->version = self->version;
        own->enrolled = self->enrolled;
        own->runs_no_node = self->runs_no_node;
    }
}

static void publish_peer_url(struct arena *a, const struct cluster_view *view,
                             struct membership_plan *out)
{
    const struct store_member *member = member_of(view, &view->self);
    const char *url =
        view->self.enrolled && view->self.url[0] != '\0'
            ? peer_url_to_publish(a, view->members, view->n_members, member->id, view->peer_url)
            : NULL;
    const struct holder *holder = view->own_holder;
    bool is_anothers =
        holder != NULL && holder->key[0] != '\0' && !str_eq(holder->key, view->own_key);
    if (url != NULL && !is_anothers) {
        MEMBERSHIP_PLAN(out, MEMBERSHIP_MOVE_MEMBER, .optional = true, .member = member->id,
                        .peer_url = url);
    }
}

/* --- the leader's changes of the record --- */

/* In this section, view->record is `record` itself. A string that is returned is for the log. */

/* Whether `digest` has been the same, and not 0, for `duration_ms`. *last and *since_ms keep the
 * state between calls. */
static bool has_lasted(uint64_t digest, uint64_t *last, uint64_t *since_ms, uint64_t now_ms,
                       uint64_t duration_ms)
{
    if (digest != *last) {
        *last = digest;
        *since_ms = now_ms;
    }
    return digest != 0 && now_ms - *since_ms >= duration_ms;
}

static uint64_t digest_of(const char *text)
{
    return hash64(text, strlen(text));
}

/* Notes the UID of each server's Node in the record. After a change of the pod ranges, the operator
 * has to delete the Nodes with the old ranges. That must not remove their servers, so such a Node's
 * UID is forgotten. */
static void note_nodes(struct arena *a, const struct cluster_view *view,
                       struct cluster_record *record)
{
    for (size_t i = 0; i < record->n_servers; i++) {
        struct server_entry *server = &record->servers[i];
        const struct node_view *node = &view->servers[i].node;
        if (server->runs_no_node) {
            server->node_uid = server->node_ranges = "";
        } else if (server->enrolled && !server->leaving && node->existence == NODE_PRESENT &&
                   !str_eq(server->node_uid, node->uid)) {
            server->node_uid = node->uid;
            server->node_ranges = record->pod_ranges;
        } else if (has_lost_node(view, server) &&
                   !ranges_cover(a, record->pod_ranges, server->node_ranges)) {
            server->node_uid = "";
        }
    }
}

/* Keeps all servers if most of their Nodes were deleted, as by `kubectl delete node --all`. Running
 * hosts register new Nodes within seconds, and after that only the servers that are down would lack
 * one, and be removed. So this is decided without a wait, and a Node that has been replaced counts
 * as gone. Only servers that have ever had a Node are counted, which `node_ranges` shows. */
static const char *forget_mass_deletion(const struct cluster_view *view,
                                        struct cluster_record *record)
{
    size_t gone = 0;
    size_t present = 0;
    for (size_t i = 0; i < record->n_servers; i++) {
        const struct server_entry *server = &record->servers[i];
        const struct node_view *node = &view->servers[i].node;
        bool is_kept = node->existence == NODE_PRESENT &&
                       (server->node_uid[0] == '\0' || str_eq(server->node_uid, node->uid));
        if (!server->leaving && (server->node_ranges[0] != '\0' || server->node_uid[0] != '\0')) {
            gone += !is_kept;
            present += is_kept;
        }
    }
    const char *note = NULL;
    for (size_t i = 0; gone > 1 && gone > present && i < record->n_servers; i++) {
        if (has_lost_node(view, &record->servers[i])) {
            record->servers[i].node_uid = "";
            note = "a server stays although its Node is gone: most servers' Nodes were deleted";
        }
    }
    return note;
}

static const char *follow_lost_nodes(struct arena *a, const struct cluster_view *view,
                                     struct cluster_record *record, uint64_t now_ms,
                                     struct membership_memory *memory)
{
    uint64_t digest = 0;
    for (size_t i = 0; i < record->n_servers; i++) {
        const struct server_entry *server = &record->servers[i];
        digest += has_lost_node(view, server) ? digest_of(server->node_uid) : 0;
    }
    if (!has_lasted(digest, &memory->missing, &memory->missing_since_ms, now_ms,
                    MEMBERSHIP_NODE_WAIT_MS)) {
        return NULL;
    }

    const char *note = NULL;
    for (size_t i = 0; i < record->n_servers; i++) {
        struct server_entry *server = &record->servers[i];
        if (has_lost_node(view, server)) {
            const char *obstacle = membership_removal_obstacle(a, view, server);
            server->node_uid = "";
            server->leaving = obstacle == NULL;
            note =
                obstacle == NULL
                    ? str_printf(a, "the server %s leaves, as its Node was deleted", server->name)
                    : str_printf(a, "a server stays although its Node is gone: %s", obstacle);
        }
    }
    return note;
}

static const char *withdraw_marks(struct arena *a, const struct cluster_view *view,
                                  struct cluster_record *record, uint64_t now_ms,
                                  struct membership_memory *memory)
{
    uint64_t digest = 0;
    for (size_t i = 0; i < record->n_servers; i++) {
        const struct server_entry *server = &record->servers[i];
        digest +=
            server->leaving && member_of(view, server) != NULL ? digest_of(server->member) : 0;
    }
    bool is_late = has_lasted(digest, &memory->leaving, &memory->leaving_since_ms, now_ms,
                              MEMBERSHIP_LEAVE_MS);
    for (size_t i = 0; i < record->n_servers; i++) {
        struct server_entry *server = &record->servers[i];
        if (!server->leaving || member_of(view, server) == NULL) {
            continue;
        }
        const char *obstacle = is_late ? "the store has not let its member go"
                                       : membership_removal_obstacle(a, view, server);
        if (obstacle != NULL) {
            server->leaving = false;
            memory->leaving = 0;
            return str_printf(a, "the server %s stays: %s", server->name, obstacle);
        }
    }
    return NULL;
}

/* --- the leader's other actions --- */

/* Two voters are worse than one, since the store stops when either fails. So a second server stays
 * a learner until there is a third, or until the only voter is leaving. The promotion may fail,
 * because the store refuses a learner that lags behind. */
static void promote(struct arena *a, const struct cluster_view *view, struct membership_plan *out)
{
    const struct server_entry *chosen = NULL;
    size_t n = store_voters(view->members, view->n_members);
    for (size_t i = 0; i < view->record->n_servers; i++) {
        const struct server_entry *server = &view->record->servers[i];
        if (server->leaving) {
            n += votes(member_of(view, server));
        } else if (can_vote_soon(view, server)) {
            chosen = server;
            n++;
        }
    }
    if (chosen != NULL && n >= 3) {
        out->hurries = true;
        MEMBERSHIP_PLAN(out, MEMBERSHIP_PROMOTE, .optional = true, .member = chosen->member,
                        .note = str_printf(a, "the server %s now votes", chosen->name));
    }
}

/* Only one member is removed in each pass, since each removal changes whether the next one is
 * safe. */
static void remove_member(const struct cluster_view *view, struct membership_plan *out)
{
    for (size_t i = 0; i < view->record->n_servers; i++) {
        const struct server_entry *server = &view->record->servers[i];
        const struct store_member *member = member_of(view, server);
        if (server->leaving && member != NULL &&
            (member->learner || store_voters(view->members, view->n_members) > 1)) {
            MEMBERSHIP_PLAN(out, MEMBERSHIP_REMOVE_MEMBER, .optional = true, .member = member->id);
            return;
        }
    }
}

/* A server that crashes between adding a learner and writing its entry leaves a member that has no
 * name, so no command can remove it. This does so after a while, but only if all servers run under
 * `up`. Beside a plain server, an operator may have added the learner by hand. */
static void remove_orphan(const struct cluster_view *view, uint64_t now_ms,
                          struct membership_memory *memory, struct membership_plan *out)
{
    const struct store_member *orphan = NULL;
    bool all_enrolled = true;
    for (const struct store_member *m = view->members; m < view->members + view->n_members; m++) {
        const struct server_entry *server = record_server_of(view->record, m->id);
        bool is_orphan = server == NULL && m->learner && m->name[0] == '\0';
        orphan = is_orphan ? m : orphan;
        all_enrolled = all_enrolled && (is_orphan || (server != NULL && server->enrolled));
    }
    if (has_lasted(orphan != NULL && all_enrolled ? digest_of(orphan->id) : 0, &memory->orphan,
                   &memory->orphan_since_ms, now_ms, MEMBERSHIP_ORPHAN_MS)) {
        MEMBERSHIP_PLAN(out, MEMBERSHIP_REMOVE_MEMBER, .optional = true, .member = orphan->id,
                        .note = "a learner that no host has started was removed");
    }
}

static void label_nodes(const struct cluster_view *view, struct membership_plan *out)
{
    for (size_t i = 0; i < view->record->n_servers; i++) {
        const struct server_entry *server = &view->record->servers[i];
        const struct node_view *node = &view->servers[i].node;
        if (server->enrolled && !server->leaving && node->existence == NODE_PRESENT &&
            !node->has_role) {
            MEMBERSHIP_PLAN(out, MEMBERSHIP_LABEL_NODE, .optional = true, .name = server->name);
        }
    }
}

/* Drops one entry whose member is gone. That of a plain server goes at once. That of a server under
 * `up` goes only if it is leaving, because otherwise the host may come back with a new member. */
static void drop_entry(struct arena *a, const struct cluster_view *view,
                       struct membership_plan *out)
{
    for (size_t i = 0; i < view->record->n_servers; i++) {
        const struct server_entry *server = &view->record->servers[i];
        const struct server_view *seen = &view->servers[i];
        bool is_known = seen->holder != NULL && seen->node.existence != NODE_UNKNOWN;
        if (member_of(view, server) != NULL || (server->leaving ? !is_known : server->enrolled)) {
            continue;
        }
        if (server->leaving) {
            membership_retire(a, out, server->name, seen->holder, seen->node);
        }
        struct cluster_record *record = record_copy(a, view->record);
        record_drop_server(record, &record->servers[i]);
        membership_write(out, record)->note =
            str_printf(a, "the server %s has left the cluster", server->name);
        return;
    }
}

void membership_pass(struct arena *a, const struct cluster_view *view, bool record_is_stored,
                     uint64_t now_ms, struct membership_memory *memory, struct membership_plan *out)
{
    *out = (struct membership_plan){0};
    if (member_of(view, &view->self) == NULL) {
        return;
    }
    publish_peer_url(a, view, out);
    struct cluster_record *record = record_copy(a, view->record);
    enter_self(a, view, record);
    if (!record_is_stored || !shape_equal(a, record_shape, record, view->record)) {
        membership_write(out, record);
        return;
    }
    if (!view->leads) {
        *memory = (struct membership_memory){0};
        return;
    }
    remove_orphan(view, now_ms, memory, out);
    label_nodes(view, out);
    struct cluster_view *changed = arena_dup(a, view, sizeof(*view));
    changed->record = record;
    const char *note = forget_mass_deletion(changed, record);
    note_nodes(a, changed, record);
    note = note != NULL ? note : withdraw_marks(a, changed, record, now_ms, memory);
    note = note != NULL ? note : follow_lost_nodes(a, changed, record, now_ms, memory);
    if (!shape_equal(a, record_shape, record, view->record)) {
        membership_write(out, record)->note = note;
        return;
    }
    promote(a, view, out);
    remove_member(view, out);
    drop_entry(a, view, out);
}
