/* bootstrap.c - see bootstrap.h. */
#include "tools/pintle/bootstrap.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "api/etcd/server.h"
#include "base/assert.h"
#include "base/mem.h"
#include "base/string_list.h"
#include "raft/peer/headers.h"
#include "tools/pintle/advertised.h"
#include "tools/pintle/discovery.h"
#include "tools/pintle/heal/past.h"
#include "tools/pintle/remote.h"
#include "tools/pintle/srv_cluster.h"
#include "tools/pintle/urls.h"
#include "wal/repair.h"

/* The peer URLs of all members but the one of that name, sorted; the array alone is the caller's. */
static const char **urls_of_others(const struct founders *f, const char *name)
{
    size_t n = 0;
    for (size_t i = 0; i < f->n; i++) {
        n += urls_count(f->peers[i].peer_urls);
    }
    const char **urls = xcalloc(n + 1, sizeof(*urls));
    n = 0;
    for (size_t i = 0; i < f->n; i++) {
        for (size_t k = 0; strcmp(f->peers[i].name, name) != 0 && f->peers[i].peer_urls[k] != NULL; k++) {
            urls[n++] = f->peers[i].peer_urls[k];
        }
    }
    qsort(urls, n, sizeof(*urls), string_list_order);
    return urls;
}

/* --- checks of the flags ------------------------------------------------------------------------------------------- */

static enum err check_names(const struct config *c, const struct founders *f, struct err_ctx *ec)
{
    const struct member_peer *own = founders_named(f, c->name);
    if (own == NULL) {
        return err_set(ec, ERR_INVALID, "couldn't find local name \"%s\" in the initial cluster configuration", c->name);
    }
    enum err e = c->existing_cluster ? OK : advertised_check(own, (const char *const *)c->advertise_peer, c->log, ec); /* who joins was announced when it was added */
    if (e == OK && founders_share_url(f)) {
        char *text = founders_text(f);
        e = err_set(ec, ERR_INVALID, "initial cluster %s has duplicate url", text);
        free(text);
    }
    return e;
}

/* --- joining ---------------------------------------------------------------------------------------------------------- */

/* Every member of the running cluster is one that the flags name, by its peer URLs; that one gets its id. */
static enum err match_members(const struct config *c, const struct remote_cluster *remote, struct founders *f, struct err_ctx *ec)
{
    if (remote->n != f->n) {
        return err_set(ec, ERR_INVALID, "member count is unequal");
    }
    uint64_t deadline_ms = clock_now_ms(clock_real()) + URLS_RESOLVE_MS;
    for (size_t i = 0; i < remote->n; i++) {
        const char *const *urls = (const char *const *)remote->members[i].peer_urls;
        struct err_ctx why = {{0}};
        size_t k = 0;
        while (k < f->n && urls_compare(urls, f->peers[k].peer_urls, deadline_ms, c->log, &why) != OK) {
            k++;
        }
        if (k == f->n) {
            char *text = urls_join(urls, "", " ");
            enum err e = err_set(ec, ERR_INVALID, "PeerURLs: no match found for existing member (%" PRIx64 ", [%s]), last resolver error (%s)",
                                 remote->members[i].id, text, why.text);
            free(text);
            return e;
        }
        f->peers[k].id = remote->members[i].id;
    }
    f->cluster_id = remote->id;
    return OK;
}

/* What this version can live with: clusters of its own minor version and older; while one is being downgraded, exactly the next newer.
 * Only a cluster with a quorum answers whether it is being downgraded. One of this member's own version is not asked, because it fits
 * either way, and a leader that has just lost a follower would step down during the wait. */
static enum err check_versions(const struct config *c, const struct founders *f, uint64_t own_id, bool has_quorum, struct err_ctx *ec)
{
    uint64_t timeout_ms = 5000u + 2u * c->election_ms;
    struct peer_version own = {0};
    struct peer_version min = {0};
    ASSERT(peer_version_parse(slice_str(ETCD_VERSION), &own) == OK);
    ASSERT(peer_version_parse(slice_str(PEER_MIN_CLUSTER_VERSION), &min) == OK);
    struct peer_version max = own;
    char text[FOUNDERS_MAX][REMOTE_VERSION_BYTES];
    bool heard[FOUNDERS_MAX] = {false};
    bool downgrade = false;
    for (size_t i = 0; i < f->n; i++) {
        heard[i] = f->peers[i].id != own_id && remote_cluster_version(&c->dial, f->peers[i].peer_urls, timeout_ms, text[i]);
        struct peer_version v;
        bool differs = heard[i] && peer_version_parse(slice_str(text[i]), &v) == OK && peer_version_cmp(v, own) != 0;
        downgrade = downgrade || (differs && has_quorum && remote_downgrade_enabled(&c->dial, f->peers[i].peer_urls, timeout_ms));
    }
    if (downgrade) {
        max.minor++;
        min = max;
    }
    bool fits = false;
    for (size_t i = 0; i < f->n; i++) {
        struct peer_version v;
        if (!heard[i]) {
            continue;
        }
        if (peer_version_parse(slice_str(text[i]), &v) != OK) {
            log_warn(c->log, "failed to parse cluster version of remote member", F_HEX("remote-member-id", f->peers[i].id),
                     F_STR("remote-member-cluster-version", text[i]));
            continue;
        }
        bool low = peer_version_cmp(v, min) < 0;
        if (low || peer_version_cmp(v, max) > 0) {
            log_warn(c->log, low ? "cluster version of remote member is not compatible; too low"
                                 : "cluster version of remote member is not compatible; too high",
                     F_HEX("remote-member-id", f->peers[i].id), F_STR("remote-member-cluster-version", text[i]));
            return err_set(ec, ERR_INVALID, "incompatible with current running cluster");
        }
        fits = true;
    }
    return fits ? OK : err_set(ec, ERR_INVALID, "incompatible with current running cluster");
}

static enum err check_learners(const struct config *c, const struct remote_cluster *remote, struct err_ctx *ec)
{
    size_t n = 0;
    for (size_t i = 0; i < remote->n; i++) {
        n += remote->members[i].is_learner ? 1 : 0;
    }
    return n <= c->max_learners ? OK : err_set(ec, ERR_TOO_MANY_LEARNERS, "membership: too many learner members in cluster");
}

static enum err join(const struct config *c, const struct past *past, struct founders *f,
                     char **story, struct err_ctx *ec)
{
    const struct remote_cluster *remote = &past->cluster;
    enum err e = match_members(c, remote, f, ec);
    if (e != OK) {
        char *text = remote_cluster_text(remote);
        *story = xasprintf("error validating peerURLs %s: %s", text, ec->text);
        free(text);
    }
    if (e == OK) {
        /* Only the second of two voters starts as a full member, and the first needs its vote. */
        e = check_versions(c, f, founders_named(f, c->name)->id, past->doubt != RAFT_DOUBT_NONE, ec);
    }
    if (e == OK) {
        e = check_learners(c, remote, ec);
    }
    founders_sort(f);
    return e;
}

/* A member of `pintle up` only ever joins the cluster of its record. It takes that cluster's member
 * list as it is, so other hosts may join or leave at the same time. */
static enum err join_recorded(const struct config *c, struct origin *out, struct err_ctx *ec)
{
    if (c->recorded.member_id == 0 || out->members.n == 1) {
        return err_set(ec, ERR_EXISTS,
                       "this member has no data, and knows no cluster to fetch it from: mount its "
                       "volume, or run `pintle up`, which says what to do");
    }
    const char **urls = urls_of_others(&out->members, c->name);
    struct past past;
    past_await(c, urls, &past);
    free(urls);
    out->doubt = past.doubt;
    out->joining = true;
    out->member_id = past.self->id;
    out->has_run = past.has_run;
    enum err e = past.has_run ? past_rejoin(c, &past, &out->members, ec)
                              : past_take_members(&past, &out->members, ec);
    remote_cluster_deinit(&past.cluster);
    return e;
}

/* Found, join, or come back after a loss, by what the other members say. */
static enum err ask_others(const struct config *c, bool has_ids, struct origin *out,
                           struct err_ctx *ec)
{
    const char **urls = urls_of_others(&out->members, c->name);
    bool patient = c->existing_cluster && c->self_heal && !has_ids;
    struct past past;
    enum err e = past_ask(c, founders_named(&out->members, c->name), urls, patient, &past, ec);
    free(urls);
    out->doubt = past.doubt;
    out->has_run = past.has_run;
    out->joining = c->existing_cluster || past.has_run;
    if (past.has_run) {
        out->member_id = past.self->id;
        e = past_rejoin(c, &past, &out->members, ec);
    } else if (!c->existing_cluster) {
        e = OK; /* a founder needs no answer */
    } else if (e == OK) {
        e = join(c, &past, &out->members, &out->story, ec);
    } else {
        e = err_wrap(ec, e, "cannot fetch cluster info from peer urls");
    }
    remote_cluster_deinit(&past.cluster);
    return e;
}

/* --- discovery -------------------------------------------------------------------------------------------------------- */

/* The members are those of the registry, not this one alone. */
static enum err discover(struct config *c, struct origin *out, struct err_ctx *ec)
{
    uint64_t own_id = founders_named(&out->members, c->name)->id;
    char *own = founders_text(&out->members);
    char *cluster = NULL;
    struct err_ctx why = {{0}};
    log_msg(c->log, LOG_INFO, "Bootstrapping cluster using v3 discovery.");
    enum err e = discovery_join(&c->flags, c->log, own_id, own, &cluster, &why);
    free(own);
    if (e != OK) {
        out->undiscovered = true;
        return err_set(ec, e, "failed to join discovery cluster (%s)", why.text);
    }
    founders_deinit(&out->members);
    e = founders_parse(cluster, c->cluster_token, &out->members, ec);
    free(cluster);
    const struct member_peer *self = e == OK ? founders_named(&out->members, c->name) : NULL;
    if (e == OK && (founders_share_url(&out->members) || self == NULL || self->id != own_id)) {
        char *text = founders_text(&out->members);
        e = err_set(ec, ERR_INVALID, "discovery cluster %s has duplicate %s", text, founders_share_url(&out->members) ? "url" : "name");
        free(text);
    }
    return e;
}

/* --- all the ways ------------------------------------------------------------------------------------------------------- */

/* The members by the flags, or by the name servers when the flags say so. */
static enum err read_members(struct config *c, struct founders *out, struct err_ctx *ec)
{
    if (c->srv_domain[0] == '\0') {
        return founders_parse(c->initial_cluster, c->cluster_token, out, ec);
    }
    char *cluster = NULL;
    enum err e = srv_cluster(c, &cluster, ec);
    if (e == OK) {
        e = founders_parse(cluster, c->cluster_token, out, ec);
    }
    if (e == OK && founders_named(out, c->name) == NULL) {
        e = err_set(ec, ERR_INVALID, "cannot find local etcd member \"%s\" in SRV records", c->name);
    }
    free(cluster);
    return err_wrap(ec, e, "error setting up initial cluster");
}

static enum err from_flags(struct config *c, bool has_ids, struct origin *out, struct err_ctx *ec)
{
    /* A unit keeps the flag long after the cluster was founded; only a new member would need it. */
    if (flag_text(&c->flags, OPT_DISCOVERY)[0] != '\0') {
        return err_set(ec, ERR_UNSUPPORTED,
                       "--discovery is not supported by this version; use --initial-cluster, or "
                       "--discovery-endpoints with --discovery-token");
    }
    enum err e = read_members(c, &out->members, ec);
    if (e == OK) {
        e = check_names(c, &out->members, ec);
    }
    if (e == OK && c->existing_cluster && c->discovers) {
        e = err_set(ec, ERR_INVALID, "discovery URL should not be set when joining existing initial cluster");
    }
    if (e == OK) {
        e = c->recorded.is_used ? join_recorded(c, out, ec) : ask_others(c, has_ids, out, ec);
    }
    if (e == OK && c->discovers) {
        e = discover(c, out, ec);
    }
    if (e != OK) {
        return e;
    }
    out->cluster_id = out->members.cluster_id;
    if (out->member_id == RAFT_NONE) {
        out->member_id = founders_named(&out->members, c->name)->id;
    }
    return OK;
}

/* The ids in the log or, if that is damaged or gone, in its witness. *known: they were found. */
static enum err read_identity(const struct config *c, struct vfs *v, struct wal_identity *id,
                              bool *known, bool *has_entries, struct err_ctx *ec)
{
    enum err e = wal_exists(v, c->wal_dir, known, ec);
    if (e == OK) {
        e = *known ? wal_identity_of(v, c->wal_dir, id, has_entries, ec) : ERR_NOT_FOUND;
    }
    if (e == ERR_CORRUPT || e == ERR_NOT_FOUND) { /* member_open reports the damage */
        uint64_t stamp = 0;
        e = wal_witness_owner(v, c->wal_dir, id, &stamp, ec);
        *known = e == OK;
        *has_entries = e == OK;
    }
    return e == ERR_NOT_FOUND ? OK : e;
}

static enum err find_ids(struct config *c, struct vfs *v, struct origin *out, struct err_ctx *ec)
{
    struct wal_identity id = {0};
    bool exists = false;
    bool has_entries = false;
    enum err e = read_identity(c, v, &id, &exists, &has_entries, ec);
    if (e != OK) {
        return e;
    }
    /* An empty log was made by a start that ended before the member was founded or heard of the cluster: the flags still count. */
    if (!has_entries) {
        e = from_flags(c, exists, out, ec);
        if (e == OK || e == ERR_EXISTS || !exists || !c->existing_cluster) {
            return e;
        }
        /* It was let in once. Members that begin anew may know less than they did, and answer with what they had long ago: the leader finds this one. */
        log_warn(c->log, "could not ask the cluster again; waiting for its leader", F_HEX("local-member-id", id.member_id), F_HEX("cluster-id", id.cluster_id),
                 F_STR("error", out->story != NULL ? out->story : ec->text));
        origin_deinit(out);
        *out = (struct origin){.joining = true, .doubt = RAFT_DOUBT_LOST};
        *ec = (struct err_ctx){{0}};
    }
    if (has_entries && c->discovers) {
        log_warn(c->log, "discovery token is ignored since cluster already initialized; valid logs are found", F_STR("wal-dir", c->wal_dir));
    }
    out->cluster_id = id.cluster_id;
    out->member_id = id.member_id;
    out->restarting = true;
    return OK;
}

static bool flags_name_peers(const struct config *c)
{
    struct founders named;
    struct err_ctx ignored = {{0}}; /* a restart does not depend on these flags */
    bool several =
        founders_parse(c->initial_cluster, c->cluster_token, &named, &ignored) == OK && named.n > 1;
    founders_deinit(&named);
    return several || c->discovers || c->srv_domain[0] != '\0';
}

enum err origin_find(struct config *c, struct vfs *v, struct origin *out, struct err_ctx *ec)
{
    *out = (struct origin){0};
    enum err e = find_ids(c, v, out, ec);
    out->process_id = clock_wall_ns(clock_real()) ^ (uint64_t)getpid() << 40;
    out->has_peers = flags_name_peers(c);
    out->directory_stamp = past_directory_stamp(c->wal_dir);
    return e;
}

void origin_deinit(struct origin *o)
{
    founders_deinit(&o->members);
    free(o->story);
}
