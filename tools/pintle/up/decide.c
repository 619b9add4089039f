/* decide.c - see decide.h. */
#include "tools/pintle/up/decide.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/linked.h"
#include "base/string_list.h"

#define REVISION_EPOCH_US INT64_C(1767225600000000) /* the start of 2026 */
/* Keeps revisions well below 2^53, up to which JavaScript's numbers are exact. */
#define REVISION_BY_CLOCK_MAX (INT64_C(1) << 52)
#define REVISION_MARGIN INT64_C(1000000000)

static enum up_verdict decide_on_blank_host(const struct up_facts *f)
{
    if (f->has_settings) {
        return UP_LOST_FILES;
    }
    if (f->data.kind != DATA_NONE) {
        return UP_FOREIGN_DATA;
    }
    if (f->has_foreign_settings) {
        return UP_FOREIGN_SETTINGS;
    }
    return f->has_backups ? UP_FOREIGN_BACKUPS : UP_FOUND;
}

static bool has_peers(const struct host_record *record)
{
    LINKED_EACH (m, record->members) {
        if (m->id != record->member_id) {
            return true;
        }
    }
    return false;
}

enum up_verdict up_decide(const struct up_facts *f)
{
    const struct host_record *record = f->record;
    bool has_data = f->data.kind == DATA_MEMBER || f->data.kind == DATA_FOREIGN;
    /* A store that the host has run before also counts as its own. The operator has put it back to
     * undo a restore, or to undo that. */
    bool is_own = f->data.kind == DATA_MEMBER && (f->data.cluster_id == record->cluster_id ||
                                                  str_in(f->data.history, record->histories));
    STRINGS_EACH (id, f->data.kind == DATA_MEMBER ? record->left : NULL) {
        is_own |= strtoull(*id, NULL, 16) == f->data.cluster_id;
    }
    switch (record->phase) {
    case PHASE_NONE:
        return decide_on_blank_host(f);
    case PHASE_PENDING:
        return UP_UNFINISHED;
    case PHASE_REMOVED:
        return UP_REMOVED;
    case PHASE_FOUNDING:
        if (!has_data) {
            return UP_FOUND;
        }
        break;
    case PHASE_ADDED:
    case PHASE_MEMBER:
        break;
    }
    if (!f->has_settings) {
        return UP_LOST_FILES;
    }
    if (has_data) {
        return is_own ? UP_START : UP_FOREIGN_DATA;
    }
    return has_peers(record) ? UP_START : UP_ALONE;
}

bool restart_costs_quorum(const struct restart_facts *f)
{
    return f->is_voter && f->n_voters > 1 && f->n_others_ready <= f->n_voters / 2;
}

int64_t adoption_quota(int64_t quota_bytes, int64_t needed_bytes)
{
    while (quota_bytes < needed_bytes) {
        quota_bytes = quota_bytes <= INT64_MAX / 2 ? 2 * quota_bytes : INT64_MAX;
    }
    return quota_bytes;
}

/* Whether the host's store is of the target's history. Equal cluster ids do not prove that, because
 * --force-new-cluster keeps the id and begins a new history. A store whose history has no name yet
 * has the cluster's id in its place, and matches any history of that cluster. */
static bool is_same_history(const struct local_data *data, const struct target *target)
{
    return data->cluster_id == target->cluster_id &&
           (str_eq(data->history, target->history) ||
            strtoull(data->history, NULL, 16) == data->cluster_id);
}

struct log_position local_log_last_write(const struct local_log *log)
{
    return log->n_writes > 0 ? log->writes[log->n_writes - 1] : log->start;
}

bool log_position_is_after(struct log_position a, struct log_position b)
{
    return a.term != b.term ? a.term > b.term : a.index > b.index;
}

/* Whether the restore of `note` has given up every write of `log`. An acknowledged entry is in each
 * log that ends at or after its position (Raft paper, 5.4), so the restoring host had it. That does
 * not hold for a log that has forked. */
static bool covers(const struct given_up *note, const struct local_log *log)
{
    const struct log_position known = {note->term, note->index};
    return (log->written_ms != 0 && log->written_ms < note->time_ms) ||
           (log->end.index != 0 && note->index != 0 && !log->is_forked &&
            !log_position_is_after(local_log_last_write(log), known));
}

/* Judges a store of another history than the target's by the target's notes. A restore of release
 * 0.7 has noted only the history's name, and so gives all of it up. */
static enum join_verdict judge_other_history(const struct join_facts *f, struct join_plan *plan)
{
    struct log_position known = {0};
    bool is_noted = false, is_covered = false, is_measured = false;
    LINKED_EACH (note, f->target->given_up) {
        const struct log_position noted = {note->term, note->index};
        if (str_eq(note->history, f->data.history)) {
            is_noted = true;
            is_covered |= covers(note, &f->log);
            is_measured |= note->index != 0 || note->time_ms != 0;
            known = log_position_is_after(noted, known) ? noted : known;
        }
    }
    if (is_covered || (!is_noted && str_in(f->data.history, f->target->restored_from))) {
        return JOIN_ADD;
    }
    for (size_t i = 0; i < f->log.n_writes; i++) {
        plan->n_later_writes += log_position_is_after(f->log.writes[i], known);
    }
    plan->leaves = !is_noted;
    return is_measured ? JOIN_LATER_WRITES : JOIN_OTHER_HISTORY;
}

/* Decides about the host's present data. JOIN_STAY means that the host keeps it, and JOIN_ADD that
 * the host may join with an empty store. Any other verdict is a refusal. */
static enum join_verdict judge_data(const struct join_facts *f, struct join_plan *plan)
{
    const struct local_data *data = &f->data;
    if (data->kind != DATA_MEMBER) {
        return data->kind == DATA_FOREIGN ? JOIN_FOREIGN_DATA : JOIN_ADD;
    }
    bool is_same = is_same_history(data, f->target);
    if (is_same && host_record_find(f->target->members, data->member_id) != NULL) {
        return JOIN_STAY;
    }
    enum join_verdict verdict = is_same ? JOIN_WAS_REMOVED : judge_other_history(f, plan);
    if (plan->leaves && f->home != NULL && is_same_history(data, f->home) &&
        host_record_find(f->home->members, data->member_id) != NULL) {
        return JOIN_HOME_SERVES;
    }
    return str_eq(f->discard, data->history) ? JOIN_ADD : verdict;
}

struct join_plan join_decide(const struct join_facts *f)
{
    struct join_plan plan = {.name = f->name};
    plan.verdict = judge_data(f, &plan);
    if (plan.verdict != JOIN_STAY && plan.verdict != JOIN_ADD) {
        return plan;
    }
    bool stays = plan.verdict == JOIN_STAY;
    plan.sets_aside = !stays && f->data.kind != DATA_NONE;
    LINKED_EACH (m, f->target->members) {
        if (stays ? m->id == f->data.member_id : str_eq(m->peer_url, f->peer_url)) {
            plan.self = m;
            plan.verdict = stays ? JOIN_STAY : JOIN_LISTED;
        }
    }
    if (plan.self != NULL && plan.self->name[0] != '\0') {
        if (f->is_name_given && !str_eq(f->name, plan.self->name)) {
            plan.verdict = JOIN_WRONG_NAME;
        }
        plan.name = plan.self->name;
        return plan;
    }
    LINKED_EACH (m, stays ? NULL : f->target->members) {
        if (str_eq(m->name, f->name) && plan.namesake != NULL) {
            plan.verdict = JOIN_NAME_AMBIGUOUS;
        } else if (str_eq(m->name, f->name)) {
            plan.namesake = m;
            plan.verdict = f->may_replace ? plan.verdict : JOIN_NAME_TAKEN;
        }
    }
    return plan;
}

const struct peer_facts *replace_obstacle(const struct peer_facts *peers, size_t n,
                                          const struct known_member *replaced)
{
    const struct peer_facts *obstacle = NULL;
    for (const struct peer_facts *p = peers; p < peers + n; p++) {
        if (p->member == replaced && (p->is_reached || p->answers)) {
            return p;
        }
        /* A member serves no clients while it repairs its store. So one that the leader reaches,
         * but that gives this host no status, may be under repair too. */
        bool has_run = p->member->name[0] != '\0';
        if (p->is_under_repair || (p->is_reached && has_run && !p->answers)) {
            obstacle = p;
        }
    }
    return obstacle;
}

enum founding_verdict founding_decide(const struct founding_facts *f)
{
    bool are_others_blank = true, is_outranked = false;
    for (size_t i = 0; i < f->n_hosts; i++) {
        if (f->hosts[i] == HOST_MEMBER) {
            return FOUNDING_JOIN;
        }
        if (i != f->self) {
            are_others_blank &= f->hosts[i] == HOST_BLANK;
            is_outranked |=
                f->hosts[i] == HOST_BEGUN || (f->hosts[i] == HOST_FOUNDER && i < f->self);
        }
    }
    if (f->own == HOST_MEMBER) {
        return FOUNDING_START;
    }
    if (f->own == HOST_FOUNDER && is_outranked) {
        return FOUNDING_YIELD;
    }
    bool founds = f->own == HOST_FOUNDER || f->own == HOST_BEGUN;
    return founds && are_others_blank ? FOUNDING_FOUND : FOUNDING_WAIT;
}

struct restore_obstacles restore_obstacles_of(struct arena *a, const struct old_member *members,
                                              const char *const *gone)
{
    struct restore_obstacles found = {0};
    LINKED_EACH (m, members) {
        if (m->answers) {
            found.answering = string_list_union(a, found.answering,
                                                STRINGS(m->name[0] != '\0' ? m->name : m->url));
        } else if (m->name[0] != '\0' && !str_in(m->name, gone) && !str_in(m->url, gone)) {
            found.unnamed = string_list_union(a, found.unnamed, STRINGS(m->name));
        }
    }
    return found;
}

/* Clients must never see a revision twice, so a restored cluster has to begin above every revision
 * of its predecessors. The new revision is the number of microseconds since the start of 2026. No
 * cluster makes a million revisions a second, so that is above the revisions of all earlier
 * restores, even of those that this host has never heard of. If the clock is too far behind, the
 * highest known revision plus a margin is used instead. */
int64_t restore_revision(int64_t known, int64_t now_us)
{
    int64_t by_clock = MIN(now_us - REVISION_EPOCH_US, REVISION_BY_CLOCK_MAX);
    return by_clock > known + RECORD_REVISION_STEP ? by_clock : known + REVISION_MARGIN;
}
