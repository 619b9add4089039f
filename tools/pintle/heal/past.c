/* past.c - see past.h. */
#include "tools/pintle/heal/past.h"

#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "tools/pintle/urls.h"

#define ASK_MS 1000u /* for the answer of one peer URL */
/* The same until the first answer, for a member that joins a cluster and cannot start without
 * one. */
#define JOINING_ASK_MS 10000u
#define PATIENCE_TIMEOUTS 10u /* election timeouts for which a joining member asks again */
#define RETRY_MS 200
#define AWAIT_LOG_MS 60000u
#define NS_PER_S UINT64_C(1000000000)

/* What an answer says, from the least informed to the most. */
enum knowledge { NO_ANSWER, NOBODY_RAN, OTHERS_RAN, THIS_ONE_RAN };

static bool has_own_urls(const struct member_peer *own, const struct member_info *listed)
{
    struct err_ctx ignored = {{0}};
    return urls_compare((const char *const *)listed->peer_urls, own->peer_urls,
                        clock_now_ms(clock_real()), NULL, &ignored) == OK;
}

/* Whether `listed` is this member. With a state directory, its id is recorded. A founder's id
 * follows from its flags. A member that joins does not know its id yet, and is recognized by its
 * peer URLs. */
static bool is_self(const struct config *c, const struct member_peer *own,
                    const struct member_info *listed)
{
    if (c->recorded.is_used) {
        return listed->id == c->recorded.member_id;
    }
    return c->existing_cluster ? has_own_urls(own, listed) : listed->id == own->id;
}

/* Whether answer `a` is newer than `b`, because it shows that the member at this address was
 * replaced. After `member remove` and `member add` at one address, `a` lists a new member that has
 * no name yet, while a lagging peer still lists the removed one. */
static bool shows_replacement(const struct past *a, const struct past *b)
{
    return a->self != NULL && b->self != NULL && a->self->id != b->self->id &&
           a->self->name[0] == '\0';
}

/* Warns if a running cluster lists this member's name under another id, as with a different
 * --initial-cluster-token. That makes it another cluster, so the member does not join it by
 * itself. */
static void warn_of_other_id(const struct config *c, const struct past *past)
{
    for (size_t i = 0; !c->existing_cluster && past->self == NULL && i < past->cluster.n; i++) {
        if (strcmp(past->cluster.members[i].name, c->name) == 0) {
            log_warn(c->log,
                     "a running cluster lists this member under another id; to join it, "
                     "empty the data directory and use --initial-cluster-state existing",
                     F_HEX("cluster-id", past->cluster.id));
        }
    }
}

/* Whether `self` is the second of two voters, and has never started: a member that `member add` has
 * created has no name until then. The other voter has every entry, and cannot go on without this
 * one's vote. If that is etcd, its requests for votes do not say so. */
static bool is_new_partner(const struct remote_cluster *cluster, const struct member_info *self)
{
    size_t n_voters = 0;
    for (size_t i = 0; i < cluster->n; i++) {
        n_voters += cluster->members[i].is_learner ? 0u : 1u;
    }
    return n_voters == 2 && self != NULL && !self->is_learner && self->name[0] == '\0';
}

static enum knowledge read_answer(const struct config *c, const struct member_peer *own,
                                  struct past *answer)
{
    bool anyone_ran = false;
    for (size_t i = 0; i < answer->cluster.n; i++) {
        const struct member_info *listed = &answer->cluster.members[i];
        anyone_ran = anyone_ran || listed->client_urls[0] != NULL;
        if (answer->self == NULL && is_self(c, own, listed)) {
            answer->self = listed;
        }
    }
    answer->has_run = answer->self != NULL && answer->self->client_urls[0] != NULL;
    if (is_new_partner(&answer->cluster, answer->self)) {
        answer->doubt = RAFT_DOUBT_NONE;
    } else if (c->existing_cluster || (answer->self != NULL && anyone_ran)) {
        answer->doubt = RAFT_DOUBT_LOST;
    } else {
        answer->doubt = RAFT_DOUBT_FOUNDER;
    }
    return answer->has_run ? THIS_ONE_RAN : anyone_ran ? OTHERS_RAN : NOBODY_RAN;
}

static bool confirms_record(const struct config *c, const struct past *answer, enum knowledge known)
{
    return answer->cluster.id == c->recorded.cluster_id && answer->self != NULL &&
           (known == THIS_ONE_RAN || !c->recorded.has_run);
}

static enum knowledge ask_each(const struct config *c, const struct member_peer *own,
                               const char *const *urls, struct logger *log, struct past *best)
{
    enum knowledge most = NO_ANSWER;
    /* A joining member waits longer for its first answer. One with a state directory need not,
     * because past_await asks again. */
    bool needs_answer = c->existing_cluster && !c->recorded.is_used;
    *best = (struct past){.doubt = RAFT_DOUBT_FOUNDER};
    for (; *urls != NULL && (c->existing_cluster || most != THIS_ONE_RAN); urls++) {
        const char *const one[] = {*urls, NULL};
        uint64_t timeout_ms = needs_answer && most == NO_ANSWER ? JOINING_ASK_MS : ASK_MS;
        struct past answer = {0};
        if (remote_members(&c->dial, one, timeout_ms, log, &answer.cluster, NULL) != OK) {
            continue;
        }
        enum knowledge known = read_answer(c, own, &answer);
        bool counts = !c->recorded.is_used || confirms_record(c, &answer, known);
        if (counts && (shows_replacement(&answer, best) ||
                       (known > most && !shows_replacement(best, &answer)))) {
            remote_cluster_deinit(&best->cluster);
            *best = answer;
            most = known;
        } else {
            remote_cluster_deinit(&answer.cluster);
        }
    }
    return most;
}

enum err past_ask(const struct config *c, const struct member_peer *own, const char *const *urls,
                  bool patient, struct past *out, struct err_ctx *ec)
{
    uint64_t until_ms = clock_now_ms(clock_real()) + (uint64_t)PATIENCE_TIMEOUTS * c->election_ms;
    enum knowledge known = ask_each(c, own, urls, c->existing_cluster ? c->log : NULL, out);
    while (patient && *urls != NULL && known < OTHERS_RAN &&
           clock_now_ms(clock_real()) < until_ms) {
        remote_cluster_deinit(&out->cluster);
        (void)poll(NULL, 0, RETRY_MS);
        known = ask_each(c, own, urls, NULL, out);
    }
    if (known == NO_ANSWER) {
        return err_set(ec, ERR_NOT_FOUND,
                       "could not retrieve cluster information from the given URLs");
    }
    warn_of_other_id(c, out);
    return OK;
}

/* Asks once more, so that the error of each URL is logged. */
static void explain_wait(const struct config *c, const char *const *urls)
{
    struct remote_cluster any = {0};
    bool answers = remote_members(&c->dial, urls, ASK_MS, c->log, &any, NULL) == OK;
    remote_cluster_deinit(&any);
    log_warn(c->log, "this member has no data, and waits for a peer that lists it",
             F_STRS("peer-urls", urls),
             F_STR("next-step",
                   answers ? "a peer answers, but does not list it; if this member was removed, or "
                             "the cluster was restored, run `pintle up --join`"
                           : "this host cannot reach any of them: start them, or open their peer "
                             "ports to it; if they have moved, run `pintle up --join`"));
}

void past_await(const struct config *c, const char *const *urls, struct past *out)
{
    uint64_t told_ms = 0;
    while (ask_each(c, NULL, urls, NULL, out) == NO_ANSWER) {
        if (told_ms == 0 || clock_now_ms(clock_real()) >= told_ms + AWAIT_LOG_MS) {
            told_ms = clock_now_ms(clock_real());
            explain_wait(c, urls);
        }
        (void)poll(NULL, 0, RETRY_MS);
    }
}

/* This process does not listen yet, so the member that answers is another process. */
static bool runs_elsewhere(const struct config *c, const struct past *past)
{
    const struct wal_identity id = {past->cluster.id, past->self->id};
    char *const *url = past->self->peer_urls;
    while (*url != NULL && !remote_is_member(&c->dial, *url, id, ASK_MS)) {
        url++;
    }
    return *url != NULL;
}

static struct member_peer copy_peer(const struct member_info *listed)
{
    size_t n = urls_count((const char *const *)listed->peer_urls);
    const char **urls = xcalloc(n + 1, sizeof(*urls));
    for (size_t i = 0; i < n; i++) {
        urls[i] = xstrdup(listed->peer_urls[i]);
    }
    return (struct member_peer){listed->id, xstrdup(listed->name), urls};
}

enum err past_rejoin(const struct config *c, const struct past *past, struct founders *members,
                     struct err_ctx *ec)
{
    if (!c->self_heal || runs_elsewhere(c, past)) {
        return err_set(ec, ERR_EXISTS, "member %" PRIx64 " has already been bootstrapped",
                       past->self->id);
    }
    return past_take_members(past, members, ec);
}

enum err past_take_members(const struct past *past, struct founders *members, struct err_ctx *ec)
{
    if (past->cluster.n > FOUNDERS_MAX) {
        return err_set(ec, ERR_LIMIT, "the cluster has more than %u members", FOUNDERS_MAX);
    }
    founders_deinit(members);
    for (size_t i = 0; i < past->cluster.n; i++) {
        members->peers[members->n++] = copy_peer(&past->cluster.members[i]);
    }
    members->cluster_id = past->cluster.id;
    founders_sort(members);
    return OK;
}

/* Returns the directory's birth time, which no copying tool can preserve. An inode number would not
 * do, because a new directory may get the number of the one that it replaces. */
uint64_t past_directory_stamp(const char *dir)
{
    struct statx st;
    if (statx(AT_FDCWD, dir, 0, STATX_BTIME, &st) != 0 || (st.stx_mask & STATX_BTIME) == 0) {
        return 0;
    }
    return (uint64_t)st.stx_btime.tv_sec * NS_PER_S + st.stx_btime.tv_nsec;
}
