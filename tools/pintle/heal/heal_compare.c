/* heal_compare.c - each member compares its digest with all others, and judges only itself. See
 * heal.h.
 *
 *     serving ──minority──► mark, restart ──► aside ──majority──► serving
 *                                             │   ▲
 *                                       minority: resync, restart
 *
 * A member whose data differs from the majority's creates the file DIVERGED and restarts. That ends
 * every watch and cache that has seen the wrong data, including those of an embedded Kubernetes.
 * The member is then "aside": it takes part in Raft, but serves no clients until a majority has its
 * digest again.
 *
 * None of this goes through the log, so members that run etcd are not affected. Only if no state
 * has a majority is etcd's CORRUPT alarm raised, which stops all writes.
 */
#include <inttypes.h>
#include <stdlib.h>

#include "engine/digest.h"
#include "engine/resync.h"
#include "engine/saved_index.h"
#include "tools/pintle/heal/heal_internal.h"

#define ASK_MS 2000u
#define ASIDE_INTERVAL_MS 200u
/* A member that does not support digests, such as etcd, is called foreign here. It is asked again
 * only after this pause. */
#define FOREIGN_PAUSE_MS 60000u
/* After it has seen a peer differ, a member answers resync requests until this long after its next
 * comparison is due. */
#define OFFER_MS 10000u
/* If the InitialCorruptCheck has failed, and the digests give no verdict within this time, the
 * process ends. */
#define DOUBT_MS_MAX 10000u
/* The InitialCorruptCheck waits this long for digests that it can compare. */
#define INITIAL_MS_MAX 5000u
#define INITIAL_PAUSE_MS 50u
#define RESYNC_TRIES_MAX 3u /* after so many failed resyncs, the whole store is rebuilt */
#define RESYNC_PAUSE_MS 2000u
#define MAJORITY_VOTERS_MIN 3u /* fewer voters cannot outvote a member */

struct comparer {
    struct heal *heal;
    struct server *server;
    struct engine *engine;
    struct gauge *confirmed;
    struct {
        uint64_t member, until_ms;
    } foreign[ENGINE_CONF_MAX]; /* indexed by the position in the member list */
    uint64_t began_ms;
    int64_t wanted_revision; /* the initial check compares at this revision or later */
    bool has_foreign;        /* in the last round, a member did not support digests */
    /* In the last round, a member's digest could not be compared at wanted_revision or later. */
    bool is_lagging;
    uint64_t reported;        /* the member whose difference was logged last */
    uint64_t reported_tables; /* the same for leases and users */
    bool alarmed;
    unsigned n_failed_resyncs;
};

static bool is_foreign(const struct comparer *c, size_t i, uint64_t member)
{
    return c->foreign[i].member == member && clock_now_ms(clock_real()) < c->foreign[i].until_ms;
}

/* Fill in the others' digests. false: the server is stopping. */
static bool collect(struct comparer *c, struct digest_ballot *ballots, size_t n, size_t own)
{
    size_t asked[ENGINE_CONF_MAX];
    size_t n_asked = 0;
    size_t n_voters = 0;
    for (size_t i = 0; i < n; i++) {
        n_voters += ballots[i].votes;
        if (is_foreign(c, i, ballots[i].member)) {
            ballots[i].lacks_tables = true;
        } else if (i != own) {
            heal_question(c->heal, n_asked, ballots[i].member, HEAL_DIGEST_PATH,
                          slice_str(HEAL_WITH_TABLES), ASK_MS);
            asked[n_asked++] = i;
        }
    }
    if (!heal_ask(c->heal, n_asked)) {
        return false;
    }
    size_t n_digests = 1;
    c->has_foreign = c->is_lagging = false;
    for (size_t k = 0; k < n_asked; k++) {
        const struct peer_question *q = &c->heal->questions[k];
        struct digest_ballot *b = &ballots[asked[k]];
        if (q->err == OK && q->status == 200) {
            n_digests += digest_decode(bytes_slice(&q->answer), b) == OK;
            c->is_lagging |= !digest_reaches(&ballots[own].digest, &b->digest, c->wanted_revision);
        } else if (q->err == OK && q->status == 404) {
            c->has_foreign = b->lacks_tables = true;
            c->foreign[asked[k]].member = q->member;
            c->foreign[asked[k]].until_ms = clock_now_ms(clock_real()) + FOREIGN_PAUSE_MS;
        }
    }
    /* If every member can heal itself, etcd's own corruption checks need not raise the CORRUPT
     * alarm. They are told so only after a round in which all members gave a digest. A silent
     * member does not take that back, because it may be restarting in order to heal. */
    bool all_heal = n_asked + 1 == n && n_voters >= MAJORITY_VOTERS_MIN;
    if (!all_heal || n_digests == n) {
        etcd_server_leave_to_digests(c->server->etcd, all_heal);
    }
    return true;
}

static struct digest_judgement compare(struct comparer *c)
{
    size_t n = 0;
    struct member_info *members = engine_members(c->engine, &n);
    struct digest_ballot *ballots = xcalloc(n + 1, sizeof(*ballots));
    struct digest_judgement j = {.verdict = DIGEST_UNDECIDED};
    size_t own = n;
    for (size_t i = 0; i < n; i++) {
        ballots[i].member = members[i].id;
        ballots[i].votes = !members[i].is_learner;
        own = members[i].id == c->server->origin.member_id ? i : own;
    }
    engine_digest(c->engine, &ballots[own].digest);
    engine_tables_digest(c->engine, &ballots[own].tables);
    if (own < n && n <= ENGINE_CONF_MAX && collect(c, ballots, n, own)) {
        j = digest_judge(ballots, n, own);
    }
    free(ballots);
    free(members);
    return j;
}

static void on_majority(struct comparer *c, const struct digest_judgement *j)
{
    struct heal *h = c->heal;
    gauge_set(c->confirmed, (double)j->revision);
    if (j->other != 0) {
        h->offer_until_ms = clock_now_ms(clock_real()) + h->digest_interval_ms + OFFER_MS;
    }
    bool tables_lag = j->tables.verdict == DIGEST_MAJORITY && j->tables.index < h->doubted_index;
    if (h->aside && (j->revision < h->doubted_revision || tables_lag)) {
        return;
    }
    repair_done(c->server->repairs, REPAIR_DIGEST,
                "a majority has confirmed the state at revision %" PRId64, j->revision);
    if (h->aside) {
        heal_file_mark(h, LAYOUT_DIVERGED, false);
        engine_set_doubted(c->engine, false);
        h->aside = false;
        h->diverged = false;
        loop_post(c->server->loops[0], &h->admit);
    }
}

static void on_minority(struct comparer *c, const struct digest_judgement *j)
{
    struct heal *h = c->heal;
    struct server *s = c->server;
    struct err_ctx ec = {{0}};
    if (!h->diverged) {
        /* A resynced store may be left over from a repair that an operator has cancelled. It is
         * stale, and the next start must not put it in place. */
        heal_file_mark(h, HEAL_RESYNCED, false);
        heal_file_mark(h, LAYOUT_DIVERGED, true);
        repair_step(s->repairs, REPAIR_DIGEST, "diverged",
                    "CORRUPT: this member differs from the majority at revision %" PRId64 "%s",
                    j->revision,
                    j->tables.verdict == DIGEST_MINORITY ? ", in its leases or users" : "");
        server_restart(s, ERR_CORRUPT, "the state differs from the majority's");
    }
    /* The present store will be kept as a file, so commit it first. The restart has replayed the
     * log, so it then holds everything that this member has served to clients. */
    enum err e = heal_commit_store(h, &ec);
    e = e == OK ? heal_check_room(h, &ec) : e;
    bool may_replace = e == OK;
    e = may_replace ? heal_resync(h, j->other, &ec) : e;
    if (e == ERR_LOCKED || e == ERR_STOPPED) {
        return;
    }
    repair_step(s->repairs, REPAIR_DIGEST, e == ERR_NO_DISK ? "no-room" : "resync-failed", "%s",
                ec.text);
    if (!may_replace || (e != ERR_BUSY && e != ERR_LIMIT && e != ERR_INVALID && e != ERR_CORRUPT)) {
        /* The disk or the network has failed. Rebuilding the store would fail too, so this does not
         * count as a failed resync. */
        (void)heal_sleep(h, RESYNC_PAUSE_MS);
    } else if (++c->n_failed_resyncs == RESYNC_TRIES_MAX) {
        heal_keep_sound(h, LAYOUT_STORE);
        server_restart(s, ERR_CORRUPT, "the diverged store was set aside");
    }
}

static bool raise_alarm(struct member *m, struct member_op *op)
{
    member_raise_corrupt(m, 0);
    op->err = OK;
    return true;
}

/* Raises the CORRUPT alarm, because no state has a majority. It does so only once in the life of
 * the process, so that an operator can disarm the alarm. */
static void on_split(struct comparer *c, const struct digest_judgement *j)
{
    if (c->alarmed) {
        return;
    }
    engine_distrust_index(c->engine);
    c->heal->alarm = (struct member_op){.kind = MEMBER_CALL, .call = raise_alarm};
    c->alarmed = member_submit(c->server->member, &c->heal->alarm) == OK;
    repair_step(c->server->repairs, REPAIR_DIGEST, "no-majority",
                "the members differ at revision %" PRId64 " and no state has a majority; "
                "writes are stopped and all stores are kept",
                j->revision);
}

static void report_tables(struct comparer *c, const struct digest_judgement *j)
{
    if (j->tables.other != 0 && j->tables.other != c->reported_tables) {
        log_warn(c->server->config.log, "found other leases or users at a peer",
                 F_HEX("remote-peer-id", j->tables.other), F_UINT("index", j->tables.index),
                 F_BOOL("no-majority", j->tables.verdict == DIGEST_SPLIT));
    }
    c->reported_tables = j->tables.other;
}

static void follow(struct comparer *c, const struct digest_judgement *j)
{
    report_tables(c, j);
    if (j->other != 0 && j->other != c->reported) {
        log_warn(c->server->config.log, "found another digest at a peer",
                 F_HEX("remote-peer-id", j->other), F_INT("revision", j->revision));
    }
    c->reported = j->other;
    if (c->heal->diverged && j->verdict != DIGEST_MAJORITY) {
        server_hand_over(c->server);
    }
    switch (j->verdict) {
    case DIGEST_MAJORITY:
        on_majority(c, j);
        break;
    case DIGEST_MINORITY:
        on_minority(c, j);
        break;
    case DIGEST_SPLIT:
        on_split(c, j);
        break;
    case DIGEST_UNDECIDED:
        break;
    }
    bool overdue = clock_now_ms(clock_real()) - c->began_ms > DOUBT_MS_MAX;
    if (c->heal->aside && !c->heal->diverged && overdue) {
        loop_post(c->server->loops[0], &c->heal->give_up);
        c->heal->aside = false;
    }
}

/* As in etcd, the check skips a member that does not answer, and one that has compacted to another
 * revision. The periodic comparison covers those members later. */
void *heal_initial_main(void *arg)
{
    struct heal *h = arg;
    struct server *s = h->server;
    struct comparer c = {.heal = h, .server = s, .engine = member_engine(s->member)};
    uint64_t until_ms = clock_now_ms(clock_real()) + INITIAL_MS_MAX;
    c.wanted_revision = engine_start(c.engine)->revision;
    log_info(s->config.log, "starting initial corruption check",
             F_HEX("local-member-id", s->origin.member_id), F_STR("method", "digests"));
    struct digest_judgement j = compare(&c);
    while (j.other == 0 && !c.has_foreign && c.is_lagging &&
           clock_now_ms(clock_real()) < until_ms && heal_sleep(h, INITIAL_PAUSE_MS)) {
        j = compare(&c);
    }
    if (s->closing) {
        return NULL;
    }
    if (c.has_foreign) {
        h->initial = INITIAL_NEEDS_HASHES;
    } else if (j.other != 0) {
        h->initial = INITIAL_DIFFERS;
        log_warn(s->config.log, "found different hash values from remote peer",
                 F_HEX("local-member-id", s->origin.member_id), F_HEX("remote-peer-id", j.other),
                 F_INT("revision", j.revision));
    } else if (j.tables.other != 0) {
        h->initial = INITIAL_AGREES; /* no majority has outvoted this member */
        report_tables(&c, &j);
    } else if (c.is_lagging) {
        h->initial = INITIAL_AGREES;
        log_warn(s->config.log, "initial corruption check could not compare with every peer",
                 F_HEX("local-member-id", s->origin.member_id),
                 F_STR("reason",
                       "a member is compacting or catching up; the digests are compared later"));
    } else if (engine_start(c.engine)->from_saved_index) {
        /* The digest has come from that file too, so it says nothing about the records on disk. */
        h->initial = INITIAL_AGREES;
        log_info(s->config.log, "initial corruption check compared only the saved digest",
                 F_HEX("local-member-id", s->origin.member_id),
                 F_STR("result", "no peer that answered differs; the scrub reads the store now"));
    } else {
        h->initial = INITIAL_AGREES;
        log_info(s->config.log, "initial corruption checking passed; no corruption",
                 F_HEX("local-member-id", s->origin.member_id));
    }
    loop_post(s->loops[0], &h->initial_done);
    return NULL;
}

void *heal_compare_main(void *arg)
{
    struct heal *h = arg;
    struct comparer c = {
        .heal = h,
        .server = h->server,
        .engine = member_engine(h->server->member),
        .confirmed = metrics_gauge(h->server->metrics, "pintle_digest_confirmed_revision",
                                   "The last revision at which a majority had this digest.", NULL),
        .began_ms = clock_now_ms(clock_real()),
    };
    do {
        heal_note_peers(h);
        struct digest_judgement j = compare(&c);
        if (!h->server->closing) {
            follow(&c, &j);
        }
    } while (heal_sleep(h, h->aside ? ASIDE_INTERVAL_MS : h->digest_interval_ms));
    return NULL;
}
