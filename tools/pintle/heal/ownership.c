/* ownership.c - see ownership.h.
 *
 * The directory's member list may be old: the member may have been down during `member update`.
 * Where flags and directory disagree, a running member's list therefore decides.
 */
#include "tools/pintle/heal/ownership.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "raft/member/owner.h"
#include "tools/pintle/cluster.h"
#include "tools/pintle/heal/own_address.h"
#include "tools/pintle/heal/past.h"
#include "tools/pintle/remote.h"
#include "wal/repair.h"

#define ASK_MS 1000u
/* The timeout in the usual case, in which the directory is no copy and the flags have its listed
 * URL. It is short because behind a NAT that URL may be silent at every restart, which would delay
 * each start. If the owner answers too late, claim_watch.c still finds it. */
#define QUICK_ASK_MS 250u

struct inquiry {
    const struct config *config;
    const struct directory_owner *directory;
    struct owner_claim claim;
    /* The members of --initial-cluster. It is empty if the flag is invalid, which must not prevent
     * a restart. */
    struct founders named;
    struct remote_cluster live; /* a running member's list; n is 0 if none has answered */
};

static void read_named(const struct config *c, struct founders *out)
{
    struct err_ctx ignored = {{0}};
    if (founders_parse(c->initial_cluster, c->cluster_token, out, &ignored) != OK) {
        founders_deinit(out);
        *out = (struct founders){0};
    }
}

static bool is_at_own_url(const struct inquiry *q, const struct member_info *members, size_t n)
{
    const struct member_info *owner = owner_find(members, n, q->claim.member_id);
    return owner != NULL && owner_has_url(owner, q->claim.peer_urls);
}

/* Whether a peer's list still has a member that the directory knows to be removed. Such a list
 * comes from a lagging member, or from the old cluster that this member has left with
 * --force-new-cluster. */
static bool is_outdated(const struct inquiry *q, const struct remote_cluster *answer)
{
    for (size_t i = 0; i < answer->n; i++) {
        if (engine_member_removed(q->directory->engine, answer->members[i].id)) {
            return true;
        }
    }
    return false;
}

/* Asks one peer for its member list, and keeps it in q->live if it is the first usable one. A later
 * list replaces it only if that has this member at the URL in the flags, since the first peer may
 * not have applied a `member update` yet. */
static void ask(struct inquiry *q, const char *const *urls)
{
    struct remote_cluster answer = {0};
    if (is_at_own_url(q, q->live.members, q->live.n) ||
        remote_members(&q->config->dial, urls, ASK_MS, NULL, &answer, NULL) != OK) {
        return;
    }
    if (answer.id == q->directory->id.cluster_id && !is_outdated(q, &answer) &&
        owner_find(answer.members, answer.n, q->claim.member_id) != NULL &&
        (q->live.n == 0 || is_at_own_url(q, answer.members, answer.n))) {
        remote_cluster_deinit(&q->live);
        q->live = answer;
    } else {
        remote_cluster_deinit(&answer);
    }
}

static void ask_others(struct inquiry *q)
{
    const struct directory_owner *d = q->directory;
    for (size_t i = 0; i < d->n_members; i++) {
        if (d->members[i].id != q->claim.member_id) {
            ask(q, (const char *const *)d->members[i].peer_urls);
        }
    }
    for (size_t i = 0; i < q->named.n && q->live.n == 0; i++) {
        bool known = strcmp(q->named.peers[i].name, q->claim.name) == 0;
        for (size_t k = 0; k < d->n_members; k++) {
            known = known || (d->members[k].id != q->claim.member_id &&
                              owner_has_url(&d->members[k], q->named.peers[i].peer_urls));
        }
        if (!known) {
            ask(q, q->named.peers[i].peer_urls);
        }
    }
}

/* Refuses the directory if --initial-cluster lists its owner and this process as two different
 * members. That catches a new member which was given a copy of another's directory from before
 * `member add`. The member list in such a copy lacks the new member, so owner_check sees no
 * conflict. */
static enum err check_named(const struct inquiry *q, const struct member_info *owner,
                            struct err_ctx *ec)
{
    const struct member_peer *self = founders_named(&q->named, q->claim.name);
    const struct member_peer *other = founders_named(&q->named, owner->name);
    if (self == NULL || other == NULL || other == self || !owner_has_url(owner, other->peer_urls) ||
        owner_has_url(owner, q->claim.peer_urls)) {
        return OK;
    }
    return err_set(ec, ERR_FOREIGN,
                   "the data directory belongs to member %" PRIx64 " (\"%s\" at %s), which "
                   "--initial-cluster lists beside this member, \"%s\"",
                   owner->id, owner->name, other->peer_urls[0], self->name);
}

static bool is_copy(const struct config *c)
{
    struct wal_identity id;
    uint64_t stamp = 0;
    return wal_witness_owner(vfs_real(), c->wal_dir, &id, &stamp, NULL) == OK &&
           stamp != past_directory_stamp(c->wal_dir);
}

/* Fails if `owner` answers at one of the peer URLs of the member `place`. */
static enum err check_stopped(const struct inquiry *q, const struct member_info *owner,
                              const struct member_info *place, uint64_t timeout_ms,
                              struct err_ctx *ec)
{
    for (char *const *url = place->peer_urls; *url != NULL; url++) {
        if (remote_is_member(&q->config->dial, *url, q->directory->id, timeout_ms)) {
            return ownership_refuse_twin(owner, *url, ec);
        }
    }
    return OK;
}

static enum err judge(struct inquiry *q, bool advertises, struct err_ctx *ec)
{
    const struct member_info *members = q->directory->members;
    size_t n = q->directory->n_members;
    const struct member_info *owner = owner_find(members, n, q->claim.member_id);
    if (owner != NULL && own_address_among(owner->peer_urls, q->config->listen_peer, false)) {
        return OK;
    }
    bool as_listed = is_at_own_url(q, members, n) ||
                     (!advertises && owner != NULL && strcmp(owner->name, q->claim.name) == 0 &&
                      owner_check(members, n, &q->claim, NULL) == OK);
    if (!as_listed) {
        ask_others(q);
    }
    if (q->live.n > 0) {
        members = q->live.members;
        n = q->live.n;
        owner = owner_find(members, n, q->claim.member_id);
    }
    enum err e = owner_check(members, n, &q->claim, ec);
    if (e == OK && owner != NULL) {
        e = check_named(q, owner, ec);
    }
    /* Look for another process with this id. A sole member is exempt, because its copy has no peers
     * that it could confuse. */
    if (e == OK && owner != NULL && n > 1) {
        uint64_t timeout_ms = as_listed && !is_copy(q->config) ? QUICK_ASK_MS : ASK_MS;
        e = check_stopped(q, owner, owner, timeout_ms, ec);
    }
    /* If members follow their hosts' addresses, the real owner may have moved to another member's
     * address without having updated its URL yet. So look for it there too. */
    bool searches = q->config->members_move && !as_listed;
    for (size_t i = 0; e == OK && owner != NULL && searches && i < n; i++) {
        e = &members[i] != owner ? check_stopped(q, owner, &members[i], ASK_MS, ec) : OK;
    }
    return e;
}

static enum err inquire(struct config *c, const struct directory_owner *d, struct err_ctx *ec)
{
    /* Without --initial-advertise-peer-urls, the listening URLs identify this member. The flag's
     * default says nothing about it, and may be the URL of another member on the same host. */
    bool advertises = flag_is_set(&c->flags, OPT_INITIAL_ADVERTISE_PEER_URLS);
    char **urls = advertises ? c->advertise_peer : c->listen_peer;
    struct inquiry q = {.config = c,
                        .directory = d,
                        .claim = {d->id.member_id, c->name, (const char *const *)urls,
                                  c->members_move && !is_copy(c)}};
    read_named(c, &q.named);
    enum err e = judge(&q, advertises, ec);
    founders_deinit(&q.named);
    remote_cluster_deinit(&q.live);
    return e;
}

enum err ownership_check(struct config *c, struct directory_owner *d, struct err_ctx *ec)
{
    enum err e = inquire(c, d, ec);
    if (e != OK && !d->is_current) { /* the log may have a newer member list than the store */
        directory_owner_deinit(d);
        e = directory_owner_read(c, true, d) ? inquire(c, d, ec) : OK;
    }
    uint64_t other_id = e != OK ? ownership_survey(c, d->id.cluster_id).other.id : 0;
    if (other_id != 0) {
        ownership_warn_of_cluster(c, d->id.cluster_id, other_id);
    }
    return e;
}

enum err ownership_refuse_twin(const struct member_info *owner, const char *url, struct err_ctx *ec)
{
    return err_set(ec, ERR_FOREIGN,
                   "the data directory belongs to member %" PRIx64 " (\"%s\"), which is running "
                   "at %s",
                   owner->id, owner->name, url);
}

static bool lists_this_process(const struct config *c, const struct remote_cluster *answer)
{
    for (size_t i = 0; i < answer->n; i++) {
        if (owner_has_url(&answer->members[i], (const char *const *)c->advertise_peer)) {
            return true;
        }
    }
    return false;
}

static void count_answer(const struct config *c, uint64_t cluster_id,
                         const struct remote_cluster *answer, struct cluster_survey *survey)
{
    if (answer->id == cluster_id) {
        /* Separate restores with the default flags give the same id to unrelated clusters of one
         * member each. So the answer of a sole member does not confirm that it is in this
         * cluster. */
        if (answer->n > 1) {
            *survey = (struct cluster_survey){.is_confirmed = true};
        }
    } else if (lists_this_process(c, answer)) {
        if (answer->id == survey->other.id) {
            survey->other.n_members++;
        } else if (survey->other.n_members < 2) {
            survey->other = (struct foreign_cluster){answer->id, 1};
        }
    }
}

struct cluster_survey ownership_survey(const struct config *c, uint64_t cluster_id)
{
    struct founders named;
    read_named(c, &named);
    struct cluster_survey survey = {0};
    for (size_t i = 0; i < named.n && !survey.is_confirmed; i++) {
        struct remote_cluster answer = {0};
        if (strcmp(named.peers[i].name, c->name) != 0 &&
            remote_members(&c->dial, named.peers[i].peer_urls, ASK_MS, NULL, &answer, NULL) == OK) {
            count_answer(c, cluster_id, &answer, &survey);
        }
        remote_cluster_deinit(&answer);
    }
    founders_deinit(&named);
    return survey;
}

void ownership_warn_of_cluster(const struct config *c, uint64_t cluster_id, uint64_t other_id)
{
    log_warn(c->log, "the data directory is of another cluster than the members in the flags",
             F_STR("data-dir", c->data_dir), F_HEX("local-member-cluster-id", cluster_id),
             F_HEX("remote-cluster-id", other_id), F_STR("next-step", OWNERSHIP_OTHER_CLUSTER_FIX));
}
