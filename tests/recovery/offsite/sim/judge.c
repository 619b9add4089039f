/* judge.c - the promises for buckets in recovery/README.md, checked against truth.c. */
#include <sys/param.h>

#include "tests/recovery/offsite/sim/sim.h"

#define TIMES_SAMPLED 4u

static bool is_in(const struct object *o, struct offsite_history folder)
{
    return o->is_present && offsite_history_eq(o->named.history, folder);
}

/* A limit that the decision states: a copy of the cluster has put an object into the member's folder,
 * the store has passed it, and the member has no entry to compare it with. The excuse ends once
 * another foreign object should have been noticed. */
bool judge_is_fooled(const struct sim_member *m)
{
    bool has_hidden = false;
    bool has_evident = false;
    for (size_t i = 0; sim.n_clusters > 1 && i < sim.bucket.n; i++) {
        struct object *o = sim.bucket.objects[i];
        uint64_t index = o->named.index;
        if (!offsite_history_eq(o->named.history, m->folder) || truth_is_own(m->cluster, o)) {
            continue;
        }
        if (o->stored_ms >= m->moved_ms && index <= m->applied &&
            o->named.revision <= m->cluster->log[m->applied].revision &&
            ((o->kind == SNAPSHOT && offsite_origin(&o->named) == 0) ||
             (index <= MAX(m->archive.last, m->run.has_log ? 0 : m->applied) &&
              m->log_of[index] == 0))) {
            o->fools |= member_bit(m);
        }
        has_hidden |= truth_seems_own(m, o);
        has_evident |=
            !truth_seems_own(m, o) && o->is_present && o->stored_ms + NOTICE_MS < sim.now_ms;
    }
    return has_hidden && !has_evident;
}

/* --- 1. Reports are true --- */

static void judge_point(const struct sim_member *m, const struct truth *t, int64_t revision)
{
    if (revision != 0 && !t->restores[revision]) {
        const struct offsite_report *r = &m->run.report;
        world_violate("what is reported can be restored",
                      "%s, revision %" PRId64 " of %s; the span is %" PRId64 " to %" PRId64,
                      m->name, revision, offsite_history_text(r->history).text,
                      r->coverage.from.revision, r->coverage.to.revision);
    }
}

static void judge_coverage(const struct sim_member *m)
{
    const struct offsite_coverage *c = &m->run.report.coverage;
    struct truth t;
    truth_find(m, m->run.report.history, sim.now_ms - NOTICE_MS, &t);
    for (int64_t revision = c->from.revision; revision <= c->to.revision; revision++) {
        judge_point(m, &t, revision);
    }
    for (size_t i = 0; i < MIN(c->n_earlier, OFFSITE_EARLIER_MAX); i++) {
        judge_point(m, &t, c->earlier[i].revision);
    }
    judge_point(m, &t, c->newest_snapshot.revision);
    if (m->run.report.lag_ms == 0) {
        judge_point(m, &t, m->cluster->log[m->applied].revision);
    }
}

static const char *first_fault(const struct offsite_report *report)
{
    for (enum offsite_fault fault = 0; fault < OFFSITE_FAULTS; fault++) {
        if (report->faults[fault]) {
            return offsite_fault_name(fault);
        }
    }
    return NULL;
}

void judge_report(struct sim_member *m)
{
    if (m->run.uploader == NULL || m->run.is_killed) {
        return;
    }
    m->run.report = uploader_report(m->run.uploader);
    struct offsite_history folder = m->run.report.history;
    if (folder.name != 0) {
        if (folder.branch != m->folder.branch) {
            m->moved_ms = m->jobs[JOB_SURVEY].step_began_ms;
        }
        m->folder = folder;
    }
    if (m->run.report.is_known && !judge_is_fooled(m)) {
        judge_coverage(m);
    }
    const char *fault = m->run.report.coverage.n_holes > 0 ? "a hole" : first_fault(&m->run.report);
    if (sim.is_mild && fault == NULL && m->run.report.coverage.has_time_gaps) {
        fault = "a gap in the times";
    }
    if (sim.is_mild && fault != NULL) {
        world_violate("without faults none is reported", "%s: %s", m->name, fault);
    }
}

void judge_reports(void)
{
    EACH_CLUSTER (c) {
        EACH_MEMBER (m, c) {
            judge_report(m);
        }
    }
}

static bool is_disturbed(const struct sim_member *m)
{
    uint64_t known_ms = sim.now_ms - NOTICE_MS;
    for (size_t i = 0; i < sim.bucket.n; i++) {
        const struct object *o = sim.bucket.objects[i];
        if (offsite_history_eq(o->named.history, m->folder) &&
            (((o->heeded & member_bit(m)) == 0 && o->lost_ms >= known_ms) ||
             (!truth_is_own(m->cluster, o) && o->stored_ms >= known_ms))) {
            return true;
        }
    }
    return false;
}

/* A limit that the decision states: a clock that goes back withdraws times, and the member may not
 * have listed the object that shows it. */
static bool may_be_withdrawn(const struct sim_member *m)
{
    for (size_t i = 0; 2 * sim.skew_ms_max > TIME_PROOF_SKEW_MS && i < sim.bucket.n; i++) {
        const struct object *o = sim.bucket.objects[i];
        bool is_listed = o->author == m &&
                         !m->jobs[o->kind == PIECE ? JOB_LOG : JOB_SNAPSHOT].is_in_step &&
                         m->run.report.error.text[0] == '\0';
        if (o->kind != POLICY && is_in(o, m->folder) && !is_listed &&
            o->stored_ms + NOTICE_MS >= sim.now_ms) {
            return true;
        }
    }
    return false;
}

void judge_sample(struct sim_member *m)
{
    judge_report(m);
    const struct offsite_coverage *c = &m->run.report.coverage;
    if (c->to.revision == 0 || sim.result.failed || is_disturbed(m) || judge_is_fooled(m)) {
        return;
    }
    int64_t revision =
        (int64_t)rng_between(&sim.rng, (uint64_t)c->from.revision, (uint64_t)c->to.revision);
    if (c->n_earlier > 0 && one_in(3)) {
        revision = c->earlier[below(MIN(c->n_earlier, OFFSITE_EARLIER_MAX))].revision;
    }
    restore_check(m->cluster, m->run.report.history, revision, false);
    bool has_times = c->to.time_ms != 0 && !may_be_withdrawn(m);
    if (has_times) {
        const uint64_t times[] = {c->from.time_ms, c->to.time_ms,
                                  rng_between(&sim.rng, c->from.time_ms, c->to.time_ms)};
        restore_check_time(m->cluster, m->run.report.history, times[below(ARRAY_LEN(times))], true);
    }
    /* Times near a write are the ones at which a wrong state would show. */
    for (unsigned i = 0; i < TIMES_SAMPLED; i++) {
        uint64_t commit = m->cluster->commit;
        uint64_t index = commit - below(one_in(2) ? commit : MIN(commit, 4));
        uint64_t time_ms = m->cluster->log[index].acknowledged_ms + below(12 * SECOND) - 4 * SECOND;
        restore_check_time(m->cluster, m->run.report.history, time_ms,
                           has_times && c->from.time_ms <= time_ms && time_ms <= c->to.time_ms);
    }
}

/* --- 2. Removal keeps the retention --- */

static bool is_policy_of(const struct object *o, const struct sim_member *m)
{
    return o->kind == POLICY && o->author_id == m->id &&
           (o->flags.key == NO_KEY) == (m->flags.key == NO_KEY) &&
           o->flags.retention.count == m->flags.retention.count &&
           o->flags.retention.n_days == m->flags.retention.n_days &&
           truth_span_ms(&o->flags.retention) == truth_span_ms(&m->flags.retention);
}

static bool has_stated(const struct sim_member *m, struct offsite_history folder, uint64_t by_ms)
{
    for (size_t i = 0; i < sim.bucket.n; i++) {
        const struct object *o = sim.bucket.objects[i];
        if (is_in(o, folder) && is_policy_of(o, m) && o->stored_ms <= by_ms) {
            return true;
        }
    }
    return false;
}

static bool breaks_promise(const struct retention_flags *r, const struct object *o,
                           const struct truth *before, const struct truth *after)
{
    size_t from = (size_t)truth_promised_from(before, r);
    return memcmp(before->restores + from, after->restores + from, ENTRIES_MAX - from) != 0 ||
           (o->kind == SNAPSHOT && truth_promises_snapshot(before, r, o));
}

/* The remover has to know all that had happened when its step began. */
void judge_removal(const struct sim_member *m, struct object *o)
{
    struct cluster *c = m->cluster;
    uint64_t known_ms = sim.job->step_began_ms;
    if (!o->is_whole || judge_is_fooled(m)) {
        return;
    }
    if (!truth_is_own(c, o)) {
        world_violate("another history's objects stay", "%s removes %s", m->name, o->name.text);
    }
    struct truth before;
    struct truth after;
    truth_find(m, o->named.history, known_ms, &before);
    o->is_present = false;
    truth_find(m, o->named.history, known_ms, &after);
    o->is_present = true;
    if (o->kind == PIECE && is_disturbed(m) &&
        memcmp(before.restores, after.restores, sizeof(after.restores)) == 0) {
        return; /* damage may have made it useless, and its removal then counts with that damage */
    }
    EACH_MEMBER (asker, c) {
        if (asker != m && !has_stated(asker, o->named.history, known_ms)) {
            continue;
        }
        o->heeded |= member_bit(asker);
        if (is_policy_of(o, asker) || breaks_promise(&asker->flags.retention, o, &before, &after)) {
            world_violate("the retention is kept", "%s removes %s, which %s keeps", m->name,
                          o->name.text, asker->name);
        }
    }
}

/* --- 3. Encryption stays on --- */

/* A member can see what was there at its start, or for as long as others' deeds may go unnoticed.
 * The operator ends encryption with a plain snapshot. */
static bool sees_encryption(const struct sim_member *m, struct offsite_history folder)
{
    uint64_t known_ms = MAX(m->run.started_ms, sim.now_ms - NOTICE_MS);
    uint64_t encrypted_ms = 0;
    uint64_t allowed_ms = 0;
    for (size_t i = 0; i < sim.bucket.n; i++) {
        const struct object *o = sim.bucket.objects[i];
        if (is_in(o, folder) && o->is_whole && o->is_encrypted && o->stored_ms < known_ms) {
            encrypted_ms = MAX(encrypted_ms, o->stored_ms);
        } else if (o->kind == SNAPSHOT && o->flags.unencrypted) {
            allowed_ms = MAX(allowed_ms, o->stored_ms);
        }
    }
    return encrypted_ms > allowed_ms;
}

void judge_upload(const struct sim_member *m, const struct object *o)
{
    if (o->named.history.branch < m->cluster->first_branch && !sim.was_damaged) {
        world_violate("a removed folder stays away", "%s stores %s", m->name, o->name.text);
    }
    if (o->kind == POLICY) {
        return;
    }
    if (!o->is_encrypted && !m->flags.unencrypted &&
        (m->flags.key != NO_KEY || m->cluster->is_secret || sees_encryption(m, o->named.history))) {
        world_violate("an encrypted history gets no plain object", "%s stores %s", m->name,
                      o->name.text);
    }
    /* Each log begins at its member's first snapshot, so a follower's may begin before the leader's. */
    const struct sim_member *leader = m->cluster->leader;
    if (sim.is_mild && m != leader && (o->kind != PIECE || leader->log_of[o->named.first] != 0)) {
        world_violate("without faults only the leader uploads", "%s stores %s", m->name,
                      o->name.text);
    }
}

/* --- 4. The bucket becomes current, and shrinks --- */

static bool has_hole(const struct cluster *c, const struct truth *t)
{
    size_t from = (size_t)truth_promised_from(t, &c->leader->flags.retention);
    return memchr(t->restores + from, false, (size_t)c->log[c->commit].revision - from) != NULL;
}

static const char *judge_member(struct sim_member *m, const struct truth *t)
{
    const struct cluster *c = m->cluster;
    const struct offsite_report *r = &m->run.report;
    if (!offsite_history_eq(r->history, c->leader->run.report.history)) {
        return "the members use different folders";
    }
    if (r->coverage.to.revision != c->log[c->commit].revision || r->lag_ms > 0) {
        return "a report lacks the last write";
    }
    if (r->coverage.n_holes == 0 && has_hole(c, t) && !judge_is_fooled(m)) {
        return "a hole is not reported";
    }
    if (!has_stated(m, r->history, sim.now_ms)) {
        return "a policy is missing";
    }
    return r->awaits_request ? "a requested snapshot is missing" : first_fault(r);
}

const char *judge_currency(struct cluster *c)
{
    judge_reports();
    struct offsite_history folder = c->leader->run.report.history;
    struct truth t;
    truth_find(c->leader, folder, UINT64_MAX, &t);
    if (t.n_snapshots == 0 || !t.has_last_entry) {
        return "the last write cannot be restored";
    }
    const struct object *newest = t.snapshots[t.n_snapshots - 1];
    /* A snapshot from a fast clock has no successor until the next entry, and needs none. */
    bool is_unbeaten =
        newest->named.index == c->commit && newest->named.time_ms > newest->saved_ms + SECOND;
    if (newest->saved_ms + sim.interval_ms + MINUTE < sim.now_ms && !is_unbeaten) {
        return "the newest snapshot is old";
    }
    bool opens = false;
    for (size_t i = 0; i < sim.bucket.n; i++) {
        const struct object *o = sim.bucket.objects[i];
        if (!is_in(o, folder) || !o->is_whole || o->named.index < newest->named.index) {
            continue;
        }
        if (!truth_seems_own(c->leader, o)) {
            return "the folder has another history's objects";
        }
        if (o->named.index > newest->named.index && o->flags.key != c->leader->flags.key) {
            return "the newest pieces need an old key";
        }
        opens |= o->kind == SNAPSHOT && o->flags.key == c->leader->flags.key;
    }
    if (!opens) {
        return "the newest snapshot needs an old key";
    }
    EACH_MEMBER (m, c) {
        const char *amiss = judge_member(m, &t);
        if (amiss != NULL) {
            return amiss;
        }
    }
    return NULL;
}

/* By the clock that gives the lower age. */
static bool is_older_than(const struct object *o, const struct object *newest, uint64_t ms)
{
    return o->named.time_ms + ms + SECOND < newest->named.time_ms &&
           o->modified_s + (int64_t)(ms / SECOND) < newest->modified_s;
}

static bool is_same_day(const struct object *a, const struct object *b)
{
    return a->named.time_ms / DAY == b->named.time_ms / DAY &&
           a->modified_s / 86400 == b->modified_s / 86400;
}

/* Returns how many snapshots are older than the retention can need with their log. */
static size_t count_outdated(const struct truth *t, const struct retention_flags *r)
{
    struct snapshot_count count = {0};
    for (size_t i = t->n_snapshots; i-- > 0;) {
        const struct object *o = t->snapshots[i];
        if (!truth_count_keeps(&count, o, r->count) && count.n_scheduled > r->count &&
            o->named.due_s != t->snapshots[i + 1]->named.due_s &&
            is_older_than(t->snapshots[i + 1], t->snapshots[t->n_snapshots - 1],
                          truth_span_ms(r))) {
            return i + 1;
        }
    }
    return 0;
}

const char *judge_size(const struct cluster *c, uint64_t by_ms)
{
    const struct retention_flags *r = &c->leader->flags.retention;
    struct offsite_history folder = c->leader->run.report.history;
    struct truth t;
    truth_find(c->leader, folder, UINT64_MAX, &t);
    while (t.n_snapshots > 1 && t.snapshots[t.n_snapshots - 1]->stored_ms > by_ms) {
        t.n_snapshots--;
    }
    if (t.n_snapshots == 0) {
        return "the last snapshot is gone";
    }
    size_t n_outdated = count_outdated(&t, r);
    for (size_t i = 0; i < n_outdated; i++) {
        if (r->n_days == 0 || (i > 0 && is_same_day(t.snapshots[i - 1], t.snapshots[i])) ||
            is_older_than(t.snapshots[i], t.snapshots[t.n_snapshots - 1], r->n_days * DAY)) {
            return t.snapshots[i]->name.text;
        }
    }
    size_t n_policies = 0;
    for (size_t i = 0; i < sim.bucket.n; i++) {
        const struct object *o = sim.bucket.objects[i];
        n_policies += is_in(o, folder) && o->kind == POLICY;
        if (is_in(o, folder) && r->count > 0 && (o->kind == PIECE || !o->is_whole) &&
            o->named.index < t.snapshots[n_outdated]->named.index) {
            return o->name.text;
        }
    }
    return n_policies > sim.n_members ? "an outdated policy" : NULL;
}
