/* view.c - see view.h. */
#include "recovery/diagnosis/view.h"

#include <inttypes.h>
#include <math.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/quote.h"
#include "base/text.h"

#define METRICS_GRACE_MS 1000U /* metrics may be this much older, as they are fetched less often */
#define PENDING_SHARE 0.05     /* of the quota; larger uncommitted changes make a size unreliable */
#define USAGE_GRACE_MS 120000U /* the same for the count of the history */

const char *store_view_text(struct arena *a, const char *text)
{
    struct bytes escaped = {0};
    quote_text(&escaped, slice_str(text));
    return str_take_bytes(a, &escaped);
}

static bool is_current(const struct store_facts *f, const struct asking *asking, uint64_t grace_ms)
{
    return asking->answered_ms != 0 && asking->failure == ASKING_OK &&
           f->now_ms - asking->answered_ms <= f->patience_ms + grace_ms;
}

static bool is_awaited(const struct store_facts *f, const struct endpoint_facts *e,
                       const struct asking *asking)
{
    return asking->answered_ms == 0 && asking->failure == ASKING_OK &&
           f->now_ms - e->since_ms <= f->patience_ms;
}

bool store_view_is_foreign(const struct store_facts *facts, const struct endpoint_facts *e)
{
    return facts->n_members > 0 && is_current(facts, &e->for_status, 0) &&
           e->status.cluster_id != facts->cluster_id;
}

/* Status alone is not enough. A member without a quorum may serve only its metrics. One with other
 * CAs fails our TLS handshake, but still serves the clients that trust those CAs. */
bool store_view_has_foreign_member(const struct store_facts *facts, const struct endpoint_facts *e)
{
    bool is_listed = false;
    for (size_t i = 0; i < facts->n_members; i++) {
        is_listed |= facts->members[i].id == e->metrics.member_id;
    }
    return store_view_is_foreign(facts, e) || e->for_metrics.failure == ASKING_UNTRUSTED ||
           (is_current(facts, &e->for_metrics, METRICS_GRACE_MS) && !is_listed);
}

static bool has_answered_as(const struct store_facts *f, const struct endpoint_facts *e,
                            uint64_t id)
{
    return e->for_status.answered_ms != 0 && e->status.member_id == id &&
           (f->n_members == 0 || e->status.cluster_id == f->cluster_id);
}

static size_t count_advertisers(const struct store_facts *f, const char *url)
{
    size_t n = 0;
    for (size_t i = 0; i < f->n_members; i++) {
        n += str_in(url, f->members[i].client_urls);
    }
    return n;
}

/* How well the endpoint can speak for the member; 0: not at all. An advertised URL may be
 * unreachable from here, so it counts most that the endpoint answers as that member. After that, a
 * URL that only this member advertises is best, because one that several advertise, or that the
 * user gave, may be a load balancer. */
static int rank_of(const struct store_facts *f, const struct endpoint_facts *e,
                   const struct listed_member *listed)
{
    enum { SHARED_URL = 1, OWN_URL = 2, HAS_ANSWERED = 3, ANSWERS = 6 };
    int rank = 0;
    if (str_in(e->advertised, listed->client_urls)) {
        rank += count_advertisers(f, e->advertised) > 1 ? SHARED_URL : OWN_URL;
    }
    if (has_answered_as(f, e, listed->id)) {
        rank += is_current(f, &e->for_status, 0) ? ANSWERS : HAS_ANSWERED;
    }
    return rank;
}

static const struct endpoint_facts *endpoint_of(const struct store_facts *f,
                                                const struct listed_member *listed)
{
    const struct endpoint_facts *best = NULL;
    int best_rank = 0;
    for (const struct endpoint_facts *e = f->endpoints; e < f->endpoints + f->n_endpoints; e++) {
        int rank = rank_of(f, e, listed);
        if (rank > best_rank) {
            best = e;
            best_rank = rank;
        }
    }
    return best;
}

static enum reach reach_of(const struct store_facts *f, const struct endpoint_facts *e, uint64_t id)
{
    if (is_current(f, &e->for_status, 0)) {
        if (has_answered_as(f, e, id)) {
            return REACH_UP;
        }
        return store_view_is_foreign(f, e) ? REACH_FOREIGN : REACH_MISPLACED;
    }
    if (is_awaited(f, e, &e->for_status)) {
        return REACH_ASKING;
    }
    if (e->for_status.failure == ASKING_REFUSED) {
        return REACH_REFUSES;
    }
    /* The metrics prove that the member runs only if they are clearly newer than its last status.
     * Those of a member that has just died would still count as current. */
    if (is_current(f, &e->for_metrics, METRICS_GRACE_MS) &&
        (e->for_status.answered_ms == 0 ||
         e->for_metrics.answered_ms > e->for_status.answered_ms + f->patience_ms)) {
        return REACH_RUNNING;
    }
    return e->for_status.failure == ASKING_UNAVAILABLE ? REACH_DOWN : REACH_SILENT;
}

static void take_answers(const struct store_facts *f, struct member_view *m)
{
    const struct endpoint_facts *e = m->endpoint;
    m->reach = reach_of(f, e, m->id);
    if ((m->reach == REACH_UP || m->reach == REACH_RUNNING || m->reach == REACH_REFUSES) &&
        is_current(f, &e->for_metrics, METRICS_GRACE_MS) &&
        (m->id == 0 || e->metrics.member_id == m->id)) {
        m->metrics = &e->metrics;
        m->is_leaderless = e->metrics.has_leader == 0;
        m->unfit = e->metrics.unfit;
        m->quota_bytes = e->metrics.quota_bytes;
        m->sync_s = e->metrics.syncs_s[0] > 0 ? e->metrics.syncs_s[0] : NAN;
        m->backup_s = e->metrics.backup_s;
        for (size_t i = 0; i < e->metrics.n_certificates; i++) {
            m->certificate_s = fmin(m->certificate_s, (double)e->metrics.certificates[i].until_s);
        }
        while (m->n_slow_syncs < FACTS_SYNCS && e->metrics.syncs_s[m->n_slow_syncs] > SLOW_SYNC_S) {
            m->n_slow_syncs++;
        }
    }
    if (m->reach == REACH_UP) {
        m->status = &e->status;
        m->clients = is_current(f, &e->for_clients, FACTS_CLIENTS_EVERY_MS) ? &e->clients : NULL;
        /* Each member that claims to lead is first called "deposed". store_view_of then renames the
         * true leader. */
        m->role = m->is_learner ? m->role : e->status.leader_id == m->id ? "deposed" : "follower";
        m->store_bytes = fmax((double)e->status.size_bytes, 0);
        m->is_leaderless = e->status.leader_id == 0;
        m->unfit = e->status.unfit != FIT ? e->status.unfit : m->unfit;
        m->quota_bytes =
            e->status.quota_bytes != 0 ? (double)e->status.quota_bytes : m->quota_bytes;
    }
    m->quota_bytes = m->quota_bytes > 0 ? m->quota_bytes : 0;
    /* A learner never campaigns, so it goes on naming a leader that is gone. */
    m->is_leaderless |= m->is_learner && m->unfit == UNFIT_NO_LEADER;
}

/* A burst of writes can raise the alarm before the store's file has them. Without them, the store
 * would seem to have room. They count only under the alarm, because they may yet be compressed. */
static double used_bytes_of(const struct member_view *m)
{
    const struct status_facts *s = m->status;
    double used_bytes = s->used_bytes > 0 ? (double)s->used_bytes : m->store_bytes;
    if (!s->has_quota_alarm || m->metrics == NULL) {
        return used_bytes;
    }
    return fmax(used_bytes, m->metrics->used_bytes + fmax(m->metrics->pending_bytes, 0));
}

static struct member_view member_of(struct arena *a, const struct store_facts *f, size_t i)
{
    struct member_view m = {.peer_url = "", .product = "", .release = ""};
    m.lag = m.store_bytes = m.sync_s = m.certificate_s = m.backup_s = NAN;
    if (f->n_members > 0) {
        const struct listed_member *listed = &f->members[i];
        m.id = listed->id;
        m.name = listed->name[0] != '\0' ? listed->name : str_printf(a, "%" PRIx64, m.id);
        m.peer_url = store_view_text(a, listed->peer_url);
        m.is_learner = listed->is_learner;
        m.endpoint = endpoint_of(f, listed);
        m.address = str_or(listed->client_urls[0], "");
        m.reach = listed->client_urls[0] == NULL ? REACH_UNSTARTED : REACH_ASKING;
    } else {
        m.endpoint = &f->endpoints[i];
        const char *scheme_end = strstr(m.endpoint->target, "://");
        m.name = scheme_end != NULL ? scheme_end + strlen("://") : m.endpoint->target;
        m.id = m.endpoint->status.member_id;
        m.is_learner = m.endpoint->status.is_learner;
    }
    m.role = m.is_learner ? "learner" : "";
    if (m.endpoint != NULL) {
        m.address = m.endpoint->target;
        take_answers(f, &m);
    }
    m.used_bytes = m.status != NULL ? used_bytes_of(&m) : 0;
    if (m.metrics != NULL) {
        const char *version = m.status != NULL ? m.status->version : "";
        m.product = m.metrics->is_pintle ? "Pintle" : "etcd";
        m.release = store_view_text(a, m.metrics->is_pintle ? m.metrics->release : version);
        struct local_backups reported = m.metrics->backups;
        reported.directory = store_view_text(a, m.metrics->backup_directory);
        m.backups = local_backups_checked(&reported);
    }
    m.name = store_view_text(a, m.name);
    m.address = store_view_text(a, m.address);
    return m;
}

static int by_name(const void *x, const void *y)
{
    const struct member_view *first = x, *second = y;
    int order = strverscmp(first->name, second->name);
    return order != 0 ? order : (first->id > second->id) - (first->id < second->id);
}

static bool is_better_informed(const struct member_view *m, const struct member_view *than)
{
    if (than == NULL || m->is_learner != than->is_learner) {
        return than == NULL || than->is_learner;
    }
    return m->status->applied_index > than->status->applied_index;
}

/* Finds the leader and the best informed member. A leader that is cut off still claims the role for
 * a while, in an older term, so only a claim in the highest term counts. */
static void find_leader(struct store_view *v)
{
    uint64_t term = 0;
    bool knows_leader = false;
    EACH_MEMBER (m, v) {
        term = MAX(term, m->status != NULL && !m->is_leaderless ? m->status->term : 0);
        knows_leader |= (m->status != NULL || m->metrics != NULL) && !m->is_leaderless;
        v->is_leaderless |= m->is_leaderless;
    }
    v->is_leaderless &= !knows_leader;
    EACH_MEMBER (m, v) {
        if (m->status == NULL) {
            v->is_led |= m->metrics != NULL && m->metrics->is_leader > 0;
        } else if (m->status->leader_id == m->id && m->status->term == term) {
            v->leader = m;
        } else if (is_better_informed(m, v->best_informed)) {
            v->best_informed = m;
        }
    }
    v->best_informed = v->leader != NULL ? v->leader : v->best_informed;
    v->is_led |= v->leader != NULL;
}

/* Counts the voters, and finds a lost quorum. A leader claims its role for some seconds after it has
 * lost the quorum. But voters that do not answer here may also be behind a firewall. So the quorum
 * of a leader counts as lost only if the leader itself reports no contact with them. */
static void count_voters(struct store_view *v)
{
    const struct metric_facts *leader = v->leader != NULL ? v->leader->metrics : NULL;
    size_t n_absent = 0;
    for (struct member_view *m = v->members; m < v->members + v->n_members; m++) {
        bool is_silent = m->reach == REACH_DOWN || m->reach == REACH_SILENT ||
                         m->reach == REACH_UNSTARTED || m->reach == REACH_FOREIGN;
        m->is_absent = is_silent && !metric_facts_peer(leader, m->id).is_in_contact;
        if (!m->is_learner && v->facts->n_members > 0) {
            v->n_voters++;
            v->n_answering_voters += !is_silent && m->reach != REACH_ASKING;
            n_absent += m->is_absent;
        }
    }
    v->quorum = v->n_voters > 0 ? v->n_voters / 2 + 1 : 0;
    v->is_quorum_lost = n_absent + v->quorum > v->n_voters &&
                        (v->is_leaderless || (leader != NULL && leader->tells_contacts));
    for (struct member_view *m = v->members; v->is_quorum_lost && m < v->members + v->n_members;
         m++) {
        m->is_leaderless = m->status != NULL || m->metrics != NULL;
    }
    v->leader = v->is_quorum_lost ? NULL : v->leader;
    v->is_led &= !v->is_quorum_lost;
    v->is_leaderless |= v->is_quorum_lost;
}

/* Takes the newest count of the history, which is the same on all members. A store near its quota
 * needs that count, and under the alarm also a settled size. */
static void find_history(struct store_view *v)
{
    const struct store_facts *f = v->facts;
    uint64_t newest_ms = 0;
    bool has_failed = false;
    for (const struct endpoint_facts *e = f->endpoints; e < f->endpoints + f->n_endpoints; e++) {
        has_failed |= e->for_usage.failure != ASKING_OK;
        if (e->for_usage.answered_ms > newest_ms && !store_view_is_foreign(f, e) &&
            f->now_ms - e->for_usage.answered_ms <= USAGE_GRACE_MS) {
            newest_ms = e->for_usage.answered_ms;
            v->usage = &e->usage;
        }
    }
    EACH_MEMBER (m, v) {
        v->wants_usage |= m->quota_bytes > 0 && m->used_bytes > QUOTA_WARNING * m->quota_bytes;
        v->needs_time |= m->status != NULL && m->status->has_quota_alarm && m->metrics != NULL &&
                         m->quota_bytes > 0 &&
                         m->metrics->pending_bytes > PENDING_SHARE * m->quota_bytes;
    }
    v->needs_time |= v->wants_usage && newest_ms == 0 && !has_failed;
}

/* Whether the cluster is reached through a port forward or a load balancer. Every endpoint that the
 * user gave then answers and knows a leader, yet no advertised URL has ever answered, not even that
 * of the member which was reached. */
static bool is_behind_tunnel(const struct store_facts *f)
{
    for (const struct endpoint_facts *e = f->endpoints; e < f->endpoints + f->n_endpoints; e++) {
        bool serves = is_current(f, &e->for_status, 0) && e->status.leader_id != 0;
        if (e->advertised[0] != '\0' ? e->for_status.answered_ms != 0
                                     : !serves && !e->is_only_former) {
            return false;
        }
    }
    return f->n_members > 0;
}

/* How many committed entries the member has not applied. Only those count that the leader had
 * committed before the member was asked. Otherwise the writes between the two answers would look
 * like a lag. */
static double lag_of(const struct status_facts *member, const struct status_facts *leader)
{
    for (const struct commit_mark *c = leader->commits; c < leader->commits + FACTS_COMMITS; c++) {
        if (c->answered_ms != 0 && c->answered_ms <= member->asked_ms) {
            return (double)(c->index - MIN(c->index, member->applied_index));
        }
    }
    return NAN;
}

static void judge_bucket(struct arena *a, struct store_view *v)
{
    struct bucket_opinion *opinions = xarena_calloc(a, v->n_members + 1, sizeof(*opinions));
    for (size_t i = 0; i < v->n_members; i++) {
        if (v->members[i].metrics != NULL) {
            opinions[i] = v->members[i].metrics->bucket;
            opinions[i].has_leader = !v->members[i].is_leaderless;
        }
    }
    v->bucket = bucket_judge(opinions, v->n_members);
    v->bucket_reporter = v->bucket.shown != NULL ? &v->members[v->bucket.shown - opinions] : NULL;
    for (size_t i = 0; i < v->n_members; i++) {
        v->members[i].bucket_fault = bucket_own_fault(&opinions[i]);
    }
}

/* Whether more readings are needed to judge the member's disk. One fast sync shows that it is fine,
 * but it counts as slow only after FACTS_SYNCS slow ones in a row. */
static bool awaits_syncs(const struct member_view *m)
{
    if (m->metrics == NULL || m->n_slow_syncs == FACTS_SYNCS) {
        return false;
    }
    if (m->n_slow_syncs > 0) {
        return m->metrics->syncs_s[m->n_slow_syncs] == 0; /* all readings so far are slow */
    }
    /* Without the gauge of recent syncs, the time of a sync can only be computed from two readings
     * of /metrics. */
    return isnan(m->metrics->recent_sync_s) && !m->metrics->has_interval;
}

struct store_view store_view_of(struct arena *a, const struct store_facts *facts)
{
    size_t n = facts->n_members > 0 ? facts->n_members : facts->n_endpoints;
    struct store_view v = {
        .facts = facts, .members = xarena_calloc(a, n + 1, sizeof(*v.members)), .n_members = n};
    for (size_t i = 0; i < n; i++) {
        v.members[i] = member_of(a, facts, i);
    }
    qsort(v.members, n, sizeof(*v.members), by_name);
    find_leader(&v);
    count_voters(&v);
    v.is_behind_tunnel = v.best_informed != NULL && !v.is_leaderless && is_behind_tunnel(facts);
    find_history(&v);
    judge_bucket(a, &v);
    const struct metric_facts *leader = v.leader != NULL ? v.leader->metrics : NULL;
    for (struct member_view *m = v.members; m < v.members + n; m++) {
        m->is_absent &= !v.is_behind_tunnel || (leader != NULL && leader->tells_contacts);
        if (m->status != NULL && v.leader != NULL) {
            m->lag = lag_of(m->status, v.leader->status);
            v.needs_time |= isnan(m->lag);
        }
        m->joining = joining_of(a, leader, m->id);
        m->role = m == v.leader ? "leader" : m->role;
        v.needs_time |=
            m->reach == REACH_ASKING || awaits_syncs(m) ||
            (m->status != NULL && is_awaited(facts, m->endpoint, &m->endpoint->for_clients));
    }
    for (size_t i = 0; i < facts->n_endpoints; i++) {
        const struct endpoint_facts *e = &facts->endpoints[i];
        bool is_open =
            is_awaited(facts, e, &e->for_status) || is_awaited(facts, e, &e->for_metrics);
        v.awaits_former |= is_open && e->former != NULL;
        v.needs_time |= is_open || (!e->is_only_former && is_awaited(facts, e, &e->for_list));
    }
    return v;
}
