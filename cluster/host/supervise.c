/* supervise.c - see supervise.h. */
#include "cluster/host/supervise.h"

#include <stdio.h>

#include "base/back_off.h"
#include "base/hash.h"
#include "cluster/members/presence.h"

#define STEP_MS 250u
#define FIRST_STEP_MS 20u /* the shorter pause between steps while the server starts */
#define RECHECK_MS 1000u
#define PAUSE_FIRST_MS 100u
#define PAUSE_MAX_MS 5000u
#define STEADY_MS 60000u /* after a child has run this long, its restart backoff is reset */
#define WARN_MS 30000u
#define SIGNALED 128

#define REMOVED "this server was removed from its cluster; `pintle-kube reset` cleans the host"
#define NO_LEADER "no other server has a leader; see `pintle-kube status`"

/* The context of one call of supervise_step or supervise_admitted. */
struct step {
    struct arena *arena;
    struct supervision *s;
    const struct supervise_input *in;
    const struct host_state *state;
    struct host_plan plan;
};

static void warn(struct step *t, const char *what, const char *why)
{
    uint64_t hash = hash64(what, strlen(what));
    if (t->in->now_ms >= t->s->warn_ms || hash != t->s->warned) {
        t->s->warned = hash;
        HOST_PLAN(&t->plan, HOST_WARN, .text = str_printf(t->arena, "%s: %s", what, why));
        t->s->warn_ms = t->in->now_ms + WARN_MS;
    }
}

static void give_up(struct step *t, int status, const char *reason)
{
    HOST_PLAN(&t->plan, HOST_GIVE_UP, .number = (uint64_t)status, .text = reason);
}

static void stop_node(struct step *t)
{
    if (t->in->node.runs || host_plan_has(&t->plan, HOST_START_NODE)) {
        HOST_PLAN(&t->plan, HOST_STOP_NODE);
    }
}

/* Stops the node and removes its pods, on a host that was removed or is a clone. The cluster runs
 * those pods elsewhere, so they must not go on here. */
static void stop_pods(struct step *t)
{
    stop_node(t);
    if ((t->in->wants_node || t->state->node_has_run) && t->state->record != NULL) {
        HOST_PLAN(&t->plan, HOST_CLEAN_NODE, .may_fail = true);
    }
}

static void end_as_removed(struct step *t, const char *reason)
{
    struct service_note *note = xarena_alloc(t->arena, sizeof(*note));
    stop_pods(t);
    /* Leave a note for `status`, because no server will answer this host any more. */
    if (t->state->record != NULL) {
        *note = service_note_for(t->arena, &t->state->served, t->state->record);
        note->removed = true;
        HOST_PLAN(&t->plan, HOST_SAVE_SERVED, .served = note, .may_fail = true);
    }
    give_up(t, HOST_EXIT_REMOVED, reason);
}

static void postpone(struct child_timer *timer, uint64_t now_ms)
{
    bool was_steady = now_ms > timer->started_ms + STEADY_MS;
    timer->pause_ms = back_off_next(was_steady ? 0 : timer->pause_ms, PAUSE_FIRST_MS, PAUSE_MAX_MS);
    timer->due_ms = now_ms + timer->pause_ms;
}

static bool has_leader(const struct server_probe *probe)
{
    return probe != NULL && probe->report != NULL && probe->report->has_leader;
}

static bool keeps_server(const struct supervise_input *in)
{
    return !in->only_node && host_is_server(in->state) && in->state->unfinished == TASK_NONE &&
           !in->state->is_clone && !in->state->is_removed;
}

static bool is_due(const struct child_timer *timer, struct child_facts child, uint64_t now_ms)
{
    return !child.runs && !child.has_ended && now_ms >= timer->due_ms;
}

struct supervise_needs supervise_needs(const struct supervision *s,
                                       const struct supervise_input *in)
{
    if (!keeps_server(in)) {
        return (struct supervise_needs){0};
    }
    bool survey = in->server.runs ? in->now_ms >= s->survey_ms
                                  : !in->waits && is_due(&s->server, in->server, in->now_ms);
    return (struct supervise_needs){survey, in->server.runs && in->state->record != NULL &&
                                                (survey || !s->ready)};
}

/* --- the server --- */

static bool is_ours(const struct step *t, const struct server_probe *probe)
{
    return probe != NULL && probe->report != NULL &&
           str_eq(probe->report->record.id, t->state->record->id) &&
           history_compare(&probe->report->record, t->state->record) == 0;
}

static struct service_note *note_of(struct arena *a, const struct supervise_input *in)
{
    struct service_note *note = arena_dup(a, &in->state->served, sizeof(*note));
    if (in->position != NULL) {
        *note = service_note_for(a, note, in->state->record);
        note->position = *in->position;
    }
    return note;
}

static struct history_choice choose_history(struct arena *a, const struct supervise_input *in)
{
    return history_choose(a, &(struct history_view){in->state->record, in->state->identity.name,
                                                    in->probes, in->n_probes, note_of(a, in)});
}

bool supervise_needs_position(struct arena *a, const struct supervise_input *in)
{
    const struct history_choice choice = choose_history(a, in);
    return !in->server.runs && is_set(in->state->store_member) && choice.moves &&
           choice.best->report->record.history.n_taken > 0;
}

/* Updates the file `served` from the survey, if anything has changed. The write may fail, because a
 * full disk must not keep the server from starting. */
static void note_service(struct step *t, bool rejoins)
{
    struct arena *a = t->arena;
    const struct service_note before = service_note_for(a, &t->state->served, t->state->record);
    struct service_note *note = xarena_alloc(a, sizeof(*note));
    *note = service_note_for(a, note_of(a, t->in), t->state->record);
    note->is_former = t->s->member_is_removed;
    note->removed = false; /* each start asks the cluster about that again */
    note->rejoins = rejoins || (before.rejoins && !has_leader(t->in->own));
    for (size_t i = 0; i <= t->in->n_probes; i++) {
        const struct server_probe *probe = i < t->in->n_probes ? &t->in->probes[i] : t->in->own;
        if (is_ours(t, probe) && probe->report->served.written_s > note->written_s) {
            note->written_s = probe->report->served.written_s;
        }
    }
    if (!shape_equal(a, service_note_shape, note, &before)) {
        HOST_PLAN(&t->plan, HOST_SAVE_SERVED, .served = note, .may_fail = true);
    }
}

enum membership {
    MEMBERSHIP_UNKNOWN,
    MEMBERSHIP_VALID,
    MEMBERSHIP_STALE, /* the store's member is gone, but the host may ask for a new one */
    MEMBERSHIP_ENDED,
};

/* Whether the report shows that another member now has this host's name. That member may be the
 * leader. A survey skips the entry with this host's name, so it would then never hear from the
 * leader, and a follower's report has to do. */
static bool has_successor(const struct step *t, const struct server_report *report)
{
    const struct server_entry *entry = record_server(&report->record, t->state->identity.name);
    return entry != NULL && !entry->leaving && t->state->store_member[0] != '\0' &&
           !str_eq(entry->member, t->state->store_member) &&
           store_member_find(report->members, report->n_members, entry->member) != NULL;
}

/* Decides from the survey whether the member whose store is on this disk still belongs to the
 * cluster. It may have been replaced: a host that starts without its store's disk is given a new
 * member, and the disk may later come back with the old one. Only the leader's list of members is
 * recent enough to tell.
 *
 * An operator who removes just the member, and not the host, means it to stay out. That leaves an
 * entry in the record whose member does not exist, and gives MEMBERSHIP_ENDED. */
static enum membership membership_of(const struct step *t)
{
    const struct host_state *state = t->state;
    enum membership verdict = MEMBERSHIP_UNKNOWN;
    for (size_t i = 0; state->has_store && i < t->in->n_probes; i++) {
        const struct server_probe *probe = &t->in->probes[i];
        const struct server_report *report = probe->report;
        if (probe->outcome == CALL_REMOVED) {
            verdict = MEMBERSHIP_ENDED;
        }
        if (is_ours(t, probe) && report->has_leader && t->s->member_is_removed &&
            has_successor(t, report)) {
            verdict = MEMBERSHIP_STALE;
        }
        if (!is_ours(t, probe) || !report->leads) {
            continue;
        }
        if (state->store_member[0] == '\0' ? !t->s->member_is_removed
                                           : store_member_find(report->members, report->n_members,
                                                               state->store_member) != NULL) {
            return MEMBERSHIP_VALID;
        }
        const struct server_entry *entry = record_server(&report->record, state->identity.name);
        bool is_listed = entry != NULL && !entry->leaving &&
                         (service_note_for(t->arena, &state->served, state->record).rejoins ||
                          store_member_find(report->members, report->n_members, entry->member));
        /* If the store is from an earlier history, no peer tells it that its member is gone. The
         * server merely finds no quorum, and so never opens its port. */
        is_listed = is_listed || (entry != NULL && t->in->own != NULL &&
                                  t->in->own->outcome == CALL_PORT_CLOSED);
        /* If the record does not list this host, it may still ask for a member, unless the store
         * has said that its member was removed. The cluster then refuses if the name no longer
         * belongs to this host's key. */
        return is_listed || (entry == NULL && !t->s->member_is_removed) ? MEMBERSHIP_STALE
                                                                        : MEMBERSHIP_ENDED;
    }
    return verdict;
}

static void start_server(struct step *t, const char *members)
{
    struct supervision *s = t->s;
    (void)snprintf(s->address, sizeof(s->address), "%s", t->in->address);
    s->server.started_ms = t->in->now_ms;
    s->survey_ms = t->in->now_ms + (members == NULL && s->ready ? 0 : SUPERVISE_SURVEY_MS);
    s->member_is_removed = false;
    HOST_PLAN(&t->plan, HOST_START_SERVER, .text = members);
}

static void save_record(struct step *t, const struct server_probe *from)
{
    struct cluster_record *record = record_copy(t->arena, &from->report->record);
    record->restored = false;
    HOST_PLAN(&t->plan, HOST_SAVE_RECORD, .record = record);
}

/* Moves this server to the history of a server that was restored. Any further write to the old data
 * would be lost, so a running server is killed and not stopped gracefully. It may have accepted a
 * write just before, which can forbid the move (see history_choose). So the next step reads the
 * files and the store, and decides again.
 *
 * The store is set aside before the new record is saved. In the other order, a crash would leave
 * the old store beside a record of the new history. */
static void follow_restore(struct step *t, const struct server_probe *restored)
{
    t->s->server.due_ms = t->in->now_ms;
    if (t->in->server.runs) {
        HOST_PLAN(&t->plan, HOST_KILL_SERVER);
        return;
    }
    HOST_PLAN(&t->plan, HOST_WARN,
              .text = "the cluster was restored; this server keeps its data aside and joins again");
    stop_node(t); /* its requests name the old history, and would be refused */
    HOST_PLAN(&t->plan, HOST_SET_STORE_ASIDE);
    save_record(t, restored);
    t->s->member_is_removed = false;
}

static void ask_membership(struct step *t, const struct server_probe *best)
{
    t->s->server.due_ms = t->in->now_ms + STEP_MS;
    if (best == NULL || str_in(t->in->address, STRINGS("127.0.0.1", "::1"))) {
        warn(t, "this server has no store, and waits to be let in",
             best == NULL ? NO_LEADER : "it has no address that others can reach");
        return;
    }
    if (record_is_newer(&best->report->record, t->state->record)) {
        save_record(t, best);
    }
    HOST_PLAN(&t->plan, HOST_ASK_MEMBERSHIP, .text = best->url);
}

static void watch_server(struct step *t, enum membership membership)
{
    if (t->in->address_is_gone && !str_eq(t->in->address, t->s->address)) {
        HOST_PLAN(
            &t->plan, HOST_WARN,
            .text = str_printf(t->arena, "this host's address has changed to %s", t->in->address));
        HOST_PLAN(&t->plan, HOST_STOP_SERVER);
    } else if (membership == MEMBERSHIP_STALE && !has_leader(t->in->own)) {
        HOST_PLAN(&t->plan, HOST_STOP_SERVER);
    }
}

/* Whether the host has no store that holds a member of the cluster. A new member creates the
 * store's file before its log. If it crashed in between, the file exists without a member id, and a
 * server that started from it would found a cluster of its own. */
static bool lacks_member(const struct step *t)
{
    const struct host_state *state = t->state;
    return !state->has_store || (state->store_member[0] == '\0' &&
                                 service_note_for(t->arena, &state->served, state->record).rejoins);
}

/* Decides what to do with the server after a survey. Every start of the server goes through here.
 * Otherwise, servers that come back together could form a majority in their old history before any
 * of them has looked for a restore. */
static void use_survey(struct step *t)
{
    const struct supervise_input *in = t->in;
    const struct host_state *state = t->state;
    const struct history_choice choice = choose_history(t->arena, in);
    t->s->survey_ms = in->now_ms + SUPERVISE_SURVEY_MS;
    /* Wait until the restored server has entered itself into its record. This host is about to
     * replace its own copy with that record, and would otherwise not know where to find that server
     * again. */
    if (choice.moves &&
        record_server_of(&choice.best->report->record, choice.best->report->member) == NULL) {
        t->s->survey_ms = in->now_ms + STEP_MS;
        return;
    }
    if (choice.moves) {
        follow_restore(t, choice.best);
        return;
    }
    if (choice.is_split) {
        warn(t, "a server was restored, and the cluster is split",
             "this server keeps its data; `pintle-kube status` shows both sides");
    }
    enum membership membership = MEMBERSHIP_UNKNOWN;
    bool needs_member = false;
    if (state->record != NULL) {
        membership = membership_of(t);
        needs_member = !in->server.runs && (membership == MEMBERSHIP_STALE ||
                                            (lacks_member(t) && host_knows_other_servers(state)));
        note_service(t, needs_member || membership == MEMBERSHIP_STALE);
    }
    if (in->server.runs) {
        watch_server(t, membership);
    } else if (needs_member) {
        ask_membership(t, choice.best);
    } else if (t->s->member_is_removed &&
               (membership == MEMBERSHIP_ENDED || !host_knows_other_servers(state))) {
        end_as_removed(t, REMOVED);
    } else if (t->s->member_is_removed && membership == MEMBERSHIP_UNKNOWN) {
        warn(t, "this server's member was removed", "waiting for a leader to say why");
        t->s->server.due_ms = in->now_ms + RECHECK_MS;
        if (choice.best != NULL && record_is_newer(&choice.best->report->record, state->record)) {
            /* The leader may be a server that this host's copy of the record does not list yet. */
            save_record(t, choice.best);
        }
    } else {
        start_server(t, NULL);
    }
}

/* Schedules the restart of a server that has exited. An exit with an error before the host has
 * become ready points to a mistake in the flags or in the data directory, which a restart would not
 * cure, so the supervisor gives up. A server that is joining others and has no store yet is first
 * retried until the backoff reaches its maximum. */
static void note_end_of_server(struct step *t)
{
    struct supervision *s = t->s;
    int status = t->in->server.status;
    postpone(&s->server, t->in->now_ms);
    if (status == HOST_EXIT_REMOVED) {
        s->member_is_removed = true;
    } else if (status > 0 && status < SIGNALED && !s->ready &&
               (t->state->has_store || s->server.pause_ms == PAUSE_MAX_MS ||
                !host_knows_other_servers(t->state))) {
        s->failed = true;
        give_up(t, status, "the server has not started");
    }
}

/* Starts the node when that is due. If the flags no longer ask for a node, but one has run here, it
 * is started with --cleanup to remove its pods. That waits until the host is ready, because `up`
 * restores the earlier flags if the server does not start. */
static void keep_node(struct step *t)
{
    const struct supervise_input *in = t->in;
    if (in->node.has_ended) {
        postpone(&t->s->node, in->now_ms);
    }
    bool cleans = !in->wants_node && t->state->node_has_run && t->s->ready;
    if ((in->wants_node || cleans) && !in->waits && is_due(&t->s->node, in->node, in->now_ms) &&
        (in->only_node || t->state->record != NULL)) {
        t->s->node.started_ms = in->now_ms;
        HOST_PLAN(&t->plan, HOST_START_NODE, .text = cleans ? "--cleanup" : NULL, .may_fail = true);
        t->s->node.due_ms = in->now_ms + RECHECK_MS; /* the next attempt, if this start fails */
    }
}

/* Keeps server, node and pods stopped on a host that was removed or is a clone. The supervisor
 * itself keeps running, since a restore of the cluster may let the host in again. */
static void stay_out(struct step *t)
{
    if (t->in->server.runs) {
        HOST_PLAN(&t->plan, HOST_STOP_SERVER);
    }
    if (!t->s->is_shut_out) {
        stop_pods(t);
    }
    t->s->is_shut_out = true;
    warn(t, t->state->is_clone ? "this host is a copy of another one" : "this host was removed",
         t->state->is_clone ? "it runs no pods. " PRESENCE_COPY_FIX
                            : "it runs no pods; run `pintle-kube reset`, and join it again");
}

struct host_plan supervise_step(struct arena *a, struct supervision *s,
                                const struct supervise_input *in)
{
    struct step t = {a, s, in, in->state, {0}};
    if (in->only_node) {
        keep_node(&t);
        return t.plan;
    }
    if (in->state->unfinished != TASK_NONE) {
        give_up(&t, 1, host_unfinished_error(in->state));
        return t.plan;
    }
    if (in->state->is_clone || in->state->is_removed) {
        stay_out(&t);
        return t.plan;
    }
    s->is_shut_out = false;
    keep_node(&t);
    if (!s->ready && !in->waits && (!host_is_server(in->state) || has_leader(in->own))) {
        s->ready = true;
        s->survey_ms = in->now_ms; /* survey at once, to update the file `served` */
        HOST_PLAN(&t.plan, HOST_READY);
    }
    if (in->server.has_ended) {
        note_end_of_server(&t);
    } else if (in->surveyed) {
        use_survey(&t);
    }
    return t.plan;
}

/* The value of --initial-cluster for the new member. The store matches members by their URLs, so
 * the other members' names do not matter, and their ids stand in for them. */
static const char *initial_cluster(const struct step *t, const struct membership_answer *answer)
{
    const char **entries = xarena_calloc(t->arena, answer->n_members + 1, sizeof(*entries));
    for (size_t i = 0; i < answer->n_members; i++) {
        const struct store_member *member = &answer->members[i];
        entries[i] =
            str_printf(t->arena, "%s=%s",
                       str_eq(member->peer_url, t->in->peer_url) ? t->in->member_name : member->id,
                       member->peer_url);
    }
    return str_join(t->arena, entries, ",");
}

/* The shared keys are saved again from the answer, because a restore may have taken the cluster
 * back to earlier ones than this host has. */
struct host_plan supervise_admitted(struct arena *a, struct supervision *s,
                                    const struct supervise_input *in,
                                    const struct membership_answer *answer)
{
    struct step t = {a, s, in, in->state, {0}};
    if (answer->outcome == CALL_ANSWERED && answer->n_members > 0) {
        if (in->state->has_store) {
            HOST_PLAN(&t.plan, HOST_WARN,
                      .text = "the store is that of a former member; this server keeps it aside");
            HOST_PLAN(&t.plan, HOST_SET_STORE_ASIDE);
        }
        HOST_PLAN(&t.plan, HOST_SAVE_KEYS);
        start_server(&t, initial_cluster(&t, answer));
    } else if (answer->outcome == CALL_REMOVED) {
        end_as_removed(&t, answer->error);
    } else if (answer->outcome == CALL_REFUSED || answer->outcome == CALL_UNAUTHORIZED) {
        give_up(&t, 1, answer->error);
    } else {
        warn(&t, "this server has no store, and waits to be let in", answer->error);
    }
    return t.plan;
}

uint64_t supervise_pause_ms(const struct supervision *s, uint64_t now_ms)
{
    bool starts = !s->ready && s->server.started_ms != 0 &&
                  now_ms <= s->server.started_ms + SUPERVISE_SURVEY_MS;
    return starts ? FIRST_STEP_MS : STEP_MS;
}
