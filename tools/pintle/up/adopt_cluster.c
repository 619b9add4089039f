/* adopt_cluster.c - whether the cluster can spare this host's member for a moment; see adopt.h. */
#include <poll.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/linked.h"
#include "base/string_list.h"
#include "tools/pintle/up/adopt.h"

/* A host that is about to stop its member has the lease with this id. It has no key, so no revision
 * or watch shows it. It must outlast the time from the check of the quorum to the stop. */
#define TURN_LEASE_ID INT64_C(0x70696e746c65)
#define TURN_S 60
#define REVOKE_S 15 /* a revocation may take this long to arrive */

struct adopt_cluster adopt_survey(struct host *h)
{
    const char *url = host_url(h, OPT_ADVERTISE_CLIENT_URLS);
    const struct answer *own = ask_each(h, STRINGS(url));
    if (own->status != NULL && (own->status->islearner || own->status->leader == 0)) {
        host_fail(
            h, "%s",
            own->status->islearner
                ? "this member is a learner. Promote it first."
                : "this member has no leader. Mend that first. Only --undo goes on with --force.");
    }
    const struct target *cluster =
        own->status != NULL ? ask_quorum_of(h, STRINGS(url), own->status->header->cluster_id)
                            : NULL;
    if (cluster == NULL) {
        host_fail(h,
                  "the member at %s does not answer an administrator's calls%s%s: %s. Give an "
                  "administrator's --user, or --cacert, --cert and --key, as for etcdctl.",
                  url, h->tls.cert_file != NULL ? " with the certificate " : "",
                  str_or(h->tls.cert_file, ""), own->status == NULL ? own->error : h->ec.text);
    }
    struct adopt_cluster s = {*cluster,
                              host_record_find(cluster->members, own->status->header->member_id),
                              NULL, NULL, 0};
    if (s.self == NULL || !str_eq(s.self->name, host_setting(h, OPT_NAME))) {
        host_fail(h, "another member than %s answers at %s", host_setting(h, OPT_NAME), url);
    }
    struct answer *pintles = xarena_calloc(h->arena, RECORD_MEMBERS_MAX + 1, sizeof(*pintles));
    s.pintles = pintles;
    LINKED_EACH (m, cluster->members) {
        const struct answer *other = m != s.self ? ask_each(h, STRINGS(m->client_url)) : own;
        bool answers = other->status != NULL && other->status->header->member_id == m->id;
        bool is_pintle = m != s.self && answers &&
                         ask_call(h, m->client_url, "Insight/Timeline", NULL, NULL, NULL) == OK;
        if (is_pintle) {
            *pintles++ = *other;
        } else if (m != s.self) {
            s.etcds = string_list_with(h->arena, s.etcds, m->name[0] ? m->name : m->peer_url);
        }
        if (m != s.self && answers && !other->status->islearner && other->status->leader != 0 &&
            !ask_is_under_repair(other->status) && (is_pintle || s.successor_id == 0)) {
            s.successor_id = m->id;
        }
    }
    return s;
}

void adopt_check_quorum(struct host *h, const struct adopt_cluster *s)
{
    if (s->cluster.n_voters >= 3 && !flag_yes(&h->flags, OPT_FORCE)) {
        host_check_quorum_without(h, &s->cluster, s->self);
    }
}

bool adopt_confirm(struct host *h, const struct adopt_cluster *s, const char *how_long)
{
    if (s != NULL && s->cluster.n_voters < 3) {
        printf("  The cluster has fewer than three voters, so it is DOWN %s.\n", how_long);
    } else if (s != NULL) {
        printf("  The other voters serve %s.\n", how_long);
    }
    if (!flag_yes(&h->flags, OPT_APPLY)) {
        printf("Nothing was changed. To carry this out, add --apply.\n");
        return false;
    }
    host_change(h, "carry out this plan");
    return true;
}

/* A cluster with an alarm grants no lease, and its hosts must still be able to change. */
static void await_turn(struct host *h)
{
    Etcdserverpb__LeaseGrantRequest request = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    request.id = TURN_LEASE_ID;
    request.ttl = TURN_S;
    const char *url = host_url(h, OPT_ADVERTISE_CLIENT_URLS);
    uint64_t end_ms = clock_now_ms(clock_real()) +
                      (uint64_t)MAX(flag_number(&h->flags, OPT_TIMEOUT), 0) / 1000000u;
    for (bool has_said = false;; (void)poll(NULL, 0, ASK_PAUSE_MS)) {
        uint64_t now_ms = clock_now_ms(clock_real());
        if (ask_call(h, url, "Lease/LeaseGrant", &request.base, NULL, NULL) == OK) {
            h->revoke_before_ms = now_ms + (TURN_S - REVOKE_S) * UINT64_C(1000);
            return;
        }
        if (str_ends(h->ec.text, "space exceeded") || str_ends(h->ec.text, "corrupt cluster")) {
            printf("The cluster has an alarm, so run this command on only one host at a time.\n");
            return;
        }
        if (now_ms >= end_ms) {
            host_fail(h, "this host has not got its turn, so repeat this command: %s", h->ec.text);
        }
        if (!has_said && str_ends(h->ec.text, "already exists")) {
            printf("Waiting for another host, or about a minute for an interrupted command.\n");
            (void)fflush(stdout);
            has_said = true;
        }
    }
}

void adopt_end_turn(struct host *h)
{
    Etcdserverpb__LeaseRevokeRequest request = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    request.id = TURN_LEASE_ID;
    /* Later, the lease may be another host's. After a failure here, it expires. */
    if (clock_now_ms(clock_real()) < h->revoke_before_ms) {
        h->revoke_before_ms = 0;
        (void)!ask_call(h, host_url(h, OPT_ADVERTISE_CLIENT_URLS), "Lease/LeaseRevoke",
                        &request.base, NULL, NULL);
    }
}

struct adopt_cluster adopt_prepare_stop(struct host *h, const struct known_member *members)
{
    if (members != NULL && members->next != NULL) {
        await_turn(h);
    }
    const struct adopt_cluster s = adopt_survey(h);
    adopt_check_quorum(h, &s);
    Etcdserverpb__MoveLeaderRequest request = ETCDSERVERPB__MOVE_LEADER_REQUEST__INIT;
    request.targetid = s.successor_id;
    if (s.cluster.leader_id == s.self->id && s.successor_id != 0) {
        enum err e =
            ask_call(h, s.cluster.url, "Maintenance/MoveLeader", &request.base, NULL, NULL);
        host_check(h,
                   err_wrap(&h->ec, e, "cannot hand the leadership over, so repeat this command"));
    }
    return s;
}

const struct adopt_cluster *adopt_survey_if_up(struct host *h)
{
    const char *const *url = STRINGS(host_url(h, OPT_ADVERTISE_CLIENT_URLS));
    const Etcdserverpb__StatusResponse *status =
        host_service_has_process(h) ? ask_each(h, url)->status : NULL;
    if (status == NULL || (status->leader == 0 && flag_yes(&h->flags, OPT_FORCE))) {
        return NULL;
    }
    struct adopt_cluster *s = xarena_alloc(h->arena, sizeof(*s));
    *s = adopt_survey(h);
    adopt_check_quorum(h, s);
    return s;
}
