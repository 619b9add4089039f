/* plan.c - see plan.h. */
#include "recovery/offsite/plan.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/mem.h"
#include "recovery/backup/schedule.h"
#include "recovery/offsite/chain.h"
#include "recovery/offsite/expiry.h"

/* Just under the backup thread's tick. The leader's delay is shorter than the interval by this
 * much, so that a piece is due right after a frame was written. */
#define FRAME_MS 950u
#define TAKEOVER_MS 3000u /* a follower waits this much longer than the interval for the leader */
/* Each follower adds up to this much, depending on its id, so that they do not act at once. */
#define SPREAD_MS 2000u
#define GAP_MS 7000u /* the extra wait before leaving a gap, which another member may fill */
/* A follower waits this long for the leader to upload a snapshot, plus the time that the upload
 * takes at the following rate. */
#define SNAPSHOT_MS 15000u
#define SNAPSHOT_BYTES_PER_MS 1000u
#define AUDIT_MS_PER_OBJECT 18u /* spaces the audits; for a week of pieces that is an hour */
#define LATE_MS 60000u          /* a lag this far beyond what the settings explain is a fault */
#define FAILING_MS 30000u       /* failures that go on for this long are a fault */
#define UNKNOWN_MS 300000u      /* having no listing this long after a start is a fault too */

static struct offsite_set set_of(const struct plan_input *in)
{
    return inventory_set(&in->bucket->objects);
}

static const struct offsite_object *newest_snapshot(const struct plan_input *in)
{
    return chain_base(set_of(in), (struct chain_target){INT64_MAX, UINT64_MAX});
}

static bool has_passed(const struct plan_input *in, uint64_t since_ms, uint64_t duration_ms)
{
    return since_ms == 0 || in->now_ms >= since_ms + duration_ms;
}

/* --- uploads --- */

/* The next piece continues the bucket's tail. If the tail lies before the retention's base
 * (expiry.h), it begins at the base, since earlier pieces would only be removed again. */
uint64_t plan_tail(const struct plan_settings *settings, const struct plan_bucket *bucket)
{
    struct offsite_set set = inventory_set(&bucket->objects);
    bool *stays = xcalloc(set.n + 1, sizeof(*stays));
    uint64_t base = expiry_mark(set, &settings->policy, UINT64_MAX, stays);
    free(stays);
    return MAX(chain_tail(set), MAX(base, 1) - 1);
}

/* Whether the member must upload nothing, because nobody has chosen plain backups for this bucket. */
static bool lacks_recipients(const struct plan_input *in, bool has_folder)
{
    if (in->settings->keys != 0 || in->settings->unencrypted) {
        return false;
    }
    const struct offsite_object *newest = newest_snapshot(in);
    struct offsite_set set = set_of(in);
    bool is_encrypted = newest == NULL && in->bucket->precedent == PRECEDENT_ENCRYPTED;
    bool has_backups = set.n > 0 || in->bucket->precedent != PRECEDENT_NONE;
    for (const struct offsite_object *o = set.objects; set.n-- > 0; o++) {
        is_encrypted |= o->keys != 0 && (newest == NULL || o == newest || o->index > newest->index);
    }
    for (size_t i = 0; i < in->bucket->policies.n; i++) {
        const struct policy *policy = &in->bucket->policies.list[i];
        is_encrypted |= policy->encrypts && policy->member != in->member.member;
    }
    return is_encrypted || (in->settings->requires_encryption && has_folder && !has_backups);
}

static uint64_t piece_due_ms(const struct plan_input *in, const struct plan *plan)
{
    if (in->frame_first == 0) {
        return 0;
    }
    uint64_t end = MAX(plan->tail, plan->safe);
    bool leaves_gap = end > 0 && in->frame_first > end + 1 && !in->member.is_alone;
    if (in->is_draining) {
        return leaves_gap ? 0 : in->now_ms;
    }
    /* Pieces are urgent if a snapshot's upload waits for them, since the local retention may soon
     * remove their log. They then do not wait for the configured interval, which may be long. */
    uint64_t wanted_ms = in->memory->snapshot_wanted_ms;
    bool is_responsible = in->member.leads || (wanted_ms != 0 && has_passed(in, wanted_ms, GAP_MS));
    bool is_urgent = is_responsible && in->frame_first <= in->snapshot->index;
    uint64_t interval_ms = is_urgent ? PLAN_INTERVAL_MS : in->settings->interval_ms;
    uint64_t patience_ms = interval_ms + TAKEOVER_MS + in->member.member % SPREAD_MS;
    if (leaves_gap) {
        patience_ms = interval_ms + GAP_MS;
    } else if (in->member.leads) {
        patience_ms = is_urgent ? 0 : interval_ms - FRAME_MS;
    }
    return in->frame_added_ms + patience_ms;
}

static enum plan_listing choose_look(const struct plan_input *in, const struct plan *plan)
{
    uint64_t takeover_ms = in->settings->interval_ms + TAKEOVER_MS;
    if (plan->uploads_piece) {
        /* If this member has uploaded a piece within a follower's patience, no follower can have
         * uploaded one since, so the view is current without a listing. Only a new leader can have,
         * and that costs just an overlap. */
        bool is_current =
            in->bucket->looked_ms != 0 && !has_passed(in, in->memory->piece_sent_ms, takeover_ms);
        return is_current ? LIST_NOTHING : LIST_NEW_PIECES;
    }
    if (plan->safe >= in->member.applied || in->is_draining ||
        !has_passed(in, in->bucket->looked_ms, takeover_ms)) {
        return LIST_NOTHING;
    }
    return plan->safe == 0 || plan->safe < plan->tail ? LIST_SNAPSHOTS : LIST_NEW_PIECES;
}

/* Whether a gap in the log needs a snapshot to bridge it. Returns the lowest index that such a
 * snapshot must have; 0: the newest chain has no gap, and the local frames continue it. */
static uint64_t index_to_complete(const struct plan_input *in, const struct plan *plan)
{
    uint64_t end = MAX(plan->tail, plan->safe);
    uint64_t local = MAX(in->snapshot->index, in->archived);
    /* A follower's log may begin later than the leader's, whose next piece then fills the gap. */
    bool is_late =
        in->member.leads || plan->safe == 0 || in->memory->lag_ms >= in->settings->interval_ms;
    if (is_late && in->frame_first > end + 1) {
        return in->frame_first - 1;
    }
    if (is_late && in->frame_first == 0 && local > end) {
        return local;
    }
    if (plan->safe == 0 || plan->safe < plan->tail) {
        return MAX(chain_last_gap(set_of(in)), 1);
    }
    return 0;
}

/* The lowest index of a snapshot that is needed so that a restore can do with this member's
 * recipients alone, and gets the newest attachment; 0: none is needed. A member asks for its own
 * recipients only if the newest piece has them. Otherwise members with different recipients would
 * upload snapshots in turns, without end. */
static uint64_t index_to_open(const struct plan_input *in)
{
    const struct offsite_object *newest = newest_snapshot(in);
    const struct offsite_object *piece = chain_last_piece(set_of(in));
    uint32_t keys = in->settings->keys;
    bool sets_keys = piece != NULL ? piece->keys == keys : in->member.leads;
    uint64_t index = sets_keys ? chain_other_keys(set_of(in), keys) : 0;
    if (newest != NULL && newest->index < in->memory->requested_index) {
        index = MAX(index, in->memory->requested_index);
    }
    return index;
}

/* Whether the local snapshot is newer than the bucket's newest, and a scheduled time lies between
 * the two. Their order is taken from their indexes, because either time may be from a wrong
 * clock. */
static bool is_later_period(const struct plan_input *in, const struct offsite_object *newest)
{
    const struct spool_snapshot *own = in->snapshot;
    bool is_later =
        own->index != newest->index ? own->index > newest->index : own->time_ms > newest->time_ms;
    int64_t from_s = (int64_t)(MIN(own->time_ms, newest->time_ms) / 1000);
    int64_t to_s = (int64_t)(MAX(own->time_ms, newest->time_ms) / 1000);
    return is_later && backup_schedule_next(&in->settings->schedule, from_s) <= to_s;
}

static uint64_t snapshot_upload_ms(const struct plan_input *in)
{
    return SNAPSHOT_MS + in->snapshot->bytes / SNAPSHOT_BYTES_PER_MS;
}

static enum plan_snapshot choose_snapshot(const struct plan_input *in, const struct plan *plan)
{
    const struct spool_snapshot *own = in->snapshot;
    const struct offsite_object *newest = newest_snapshot(in);
    uint64_t needed = MAX(index_to_complete(in, plan), index_to_open(in));
    bool is_due =
        own->n_requests > in->memory->n_requests || (newest != NULL && is_later_period(in, newest));
    if (own->index == 0 || (needed == 0 && !is_due)) {
        return SNAPSHOT_NONE;
    }
    /* The pieces before a snapshot are uploaded first. If the snapshot arrived before them, the
     * other members would report a hole in the log. */
    bool is_ahead = newest != NULL && in->frame_first != 0 && in->frame_first <= own->index;
    uint64_t patience_ms = is_ahead ? GAP_MS : 0;
    if (!in->member.leads) {
        patience_ms = snapshot_upload_ms(in) + in->member.member % (snapshot_upload_ms(in) / 2);
    }
    uint64_t since_ms = in->memory->snapshot_wanted_ms;
    if ((since_ms != 0 ? in->now_ms - since_ms : 0) < patience_ms) {
        return SNAPSHOT_WAIT;
    }
    return is_due || own->index >= needed ? SNAPSHOT_UPLOAD : SNAPSHOT_SAVE;
}

static bool lacks_policy(const struct plan_input *in)
{
    struct policy own = in->settings->policy;
    own.member = in->member.member;
    for (size_t i = 0; i < in->bucket->policies.n; i++) {
        if (policy_eq(&in->bucket->policies.list[i], &own)) {
            return false;
        }
    }
    return true;
}

/* --- removal --- */

/* Chooses what to remove. An object goes only if the policies of all members allow it. Another
 * member's report may rest on a listing that is as old as its lease, so its policy is applied both
 * to the bucket as it is and as it was a lease ago. A follower allows for twice the lease, so that
 * it normally finds that the leader has removed everything already. */
static void choose_expired(const struct plan_input *in, struct plan *plan)
{
    struct offsite_set set = set_of(in);
    bool *stays = xcalloc(set.n + 1, sizeof(*stays));
    uint64_t base = expiry_mark(set, &in->settings->policy, UINT64_MAX, stays);
    for (size_t i = 0; i < in->bucket->policies.n; i++) {
        const struct policy *policy = &in->bucket->policies.list[i];
        if (policy->member != in->member.member) {
            uint64_t wait_ms = policy->lease_s * (in->member.leads ? 1000 : 2000);
            uint64_t now = expiry_mark(set, policy, UINT64_MAX, stays);
            uint64_t then = expiry_mark(set, policy, MAX(in->now_ms, wait_ms) - wait_ms, stays);
            base = MIN(base, MIN(now, then));
        }
    }
    for (size_t i = 0, n = chain_count_snapshots(set); i < n; i++) {
        if (!stays[i]) {
            inventory_append(&plan->expired, &set.objects[i]);
        }
    }
    plan->pieces_expired_before = base;
    free(stays);
}

/* --- the report --- */

static struct offsite_coverage kept_coverage(const struct plan_input *in)
{
    struct offsite_set set = set_of(in);
    bool *stays = xcalloc(set.n + 1, sizeof(*stays));
    uint64_t base = expiry_mark(set, &in->settings->policy, UINT64_MAX, stays);
    struct inventory kept = {0};
    for (size_t i = 0; i < set.n; i++) {
        inventory_append(&kept, &set.objects[i]);
        kept.objects[i].is_spoiled |= set.objects[i].kind == OFFSITE_SNAPSHOT && !stays[i];
    }
    struct offsite_coverage coverage = chain_coverage(inventory_set(&kept), base, in->wall_ms);
    /* Until its removal, an expired snapshot can show a restore that a clock went back. */
    const struct offsite_coverage all = chain_coverage(set, base, in->wall_ms);
    coverage.from.time_ms = MAX(coverage.from.time_ms, all.from.time_ms);
    coverage.to.time_ms = MIN(coverage.to.time_ms, all.to.time_ms);
    if (coverage.from.time_ms > coverage.to.time_ms) {
        coverage.from.time_ms = coverage.to.time_ms = 0;
    }
    inventory_deinit(&kept);
    free(stays);
    return coverage;
}

/* A snapshot is overdue if this member has wanted one for too long, or if the bucket's newest is
 * too old for the schedule. The second test uses the wall clock, so it also works across restarts,
 * and on a member that fails to save snapshots. */
static bool is_snapshot_overdue(const struct plan_input *in)
{
    uint64_t limit_ms = LATE_MS + 3 * (snapshot_upload_ms(in) - SNAPSHOT_MS);
    uint64_t wanted_ms = in->memory->snapshot_wanted_ms;
    if (wanted_ms != 0 && has_passed(in, wanted_ms, limit_ms)) {
        return true;
    }
    const struct offsite_object *newest = newest_snapshot(in);
    if (newest == NULL || !has_passed(in, in->memory->started_ms, LATE_MS)) {
        return false;
    }
    int64_t due_s =
        backup_schedule_next(&in->settings->schedule, (int64_t)(newest->time_ms / 1000));
    return (int64_t)(in->wall_ms / 1000) - due_s >
           (int64_t)((limit_ms + in->settings->survey_ms) / 1000);
}

static void report_failures(const struct plan_input *in, bool faults[OFFSITE_FAULTS])
{
    for (enum plan_attempt attempt = 0; attempt < N_ATTEMPTS; attempt++) {
        const struct plan_failure *failure = &in->memory->failures[attempt];
        if (failure->last_ms - failure->first_ms < FAILING_MS) {
            continue;
        }
        if (attempt == ATTEMPT_LIST) {
            faults[OFFSITE_FAULT_LIST] = true;
        } else if (attempt == ATTEMPT_REMOVE) {
            faults[OFFSITE_FAULT_REMOVE] = true;
        } else if (!has_passed(in, failure->last_ms, PLAN_FAILURE_MS)) {
            faults[failure->e == ERR_NO_DISK ? OFFSITE_FAULT_FULL : OFFSITE_FAULT_UPLOAD] = true;
        }
    }
}

static struct offsite_report make_report(const struct plan_input *in, bool has_folder)
{
    const struct plan_bucket *b = in->bucket;
    uint64_t lease_ms = in->settings->policy.lease_s * 1000;
    struct offsite_report report = {
        .history = b->history,
        .is_known = has_folder && !has_passed(in, b->surveyed_ms, lease_ms) &&
                    !has_passed(in, b->audited_ms, lease_ms + b->n_audited * AUDIT_MS_PER_OBJECT),
        .lag_ms = in->memory->lag_ms,
        .awaits_request = in->n_requests > in->memory->n_requests};
    if (report.is_known) {
        report.coverage = kept_coverage(in);
    }
    report.faults[OFFSITE_FAULT_LAG] =
        report.lag_ms > LATE_MS + 2 * in->settings->interval_ms - 2 * (uint64_t)PLAN_INTERVAL_MS;
    report.faults[OFFSITE_FAULT_SNAPSHOT_OVERDUE] = is_snapshot_overdue(in);
    report.faults[OFFSITE_FAULT_LIST] =
        !report.is_known && has_passed(in, in->memory->started_ms, UNKNOWN_MS);
    report.faults[OFFSITE_FAULT_NO_RECIPIENTS] = lacks_recipients(in, has_folder);
    report.faults[OFFSITE_FAULT_UNENCRYPTED] =
        in->settings->requires_encryption && in->settings->keys == 0 &&
        !in->settings->unencrypted && has_folder && !report.faults[OFFSITE_FAULT_NO_RECIPIENTS];
    report_failures(in, report.faults);
    return report;
}

struct plan plan_make(const struct plan_input *in, enum uploader_job job)
{
    const struct plan_bucket *b = in->bucket;
    uint64_t survey_ms = in->settings->survey_ms;
    bool has_folder = b->history.name == in->member.history && !b->is_foreign;
    struct plan plan = {.surveys = !has_folder || has_passed(in, b->chosen_ms, survey_ms),
                        .report = make_report(in, has_folder)};
    if (!has_folder) {
        return plan;
    }
    const struct offsite_object *newest = newest_snapshot(in);
    plan.tail = plan_tail(in->settings, b);
    plan.safe = newest != NULL ? chain_end(set_of(in), newest)->index : 0;
    plan.audit_ms = MAX(survey_ms, b->n_audited * AUDIT_MS_PER_OBJECT);
    plan.audits = has_passed(in, b->audited_ms, plan.audit_ms);
    plan.states_policy = lacks_policy(in);
    if (!plan.report.faults[OFFSITE_FAULT_NO_RECIPIENTS]) {
        plan.piece_due_ms = piece_due_ms(in, &plan);
        plan.uploads_piece = plan.piece_due_ms != 0 && in->now_ms >= plan.piece_due_ms;
        plan.snapshot = choose_snapshot(in, &plan);
    }
    plan.look = choose_look(in, &plan);
    if (job == JOB_RETENTION && plan.report.is_known && !plan.audits) {
        choose_expired(in, &plan);
    }
    return plan;
}
