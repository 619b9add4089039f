/* claim_watch.c - see claim_watch.h. */
#include "tools/pintle/heal/claim_watch.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/thread.h"
#include "engine/auth.h"
#include "raft/member/owner.h"
#include "tools/pintle/certificate_watch.h"
#include "tools/pintle/heal/find_peers.h"
#include "tools/pintle/heal/own_address.h"
#include "tools/pintle/heal/ownership.h"
#include "tools/pintle/remote.h"
#include "tools/pintle/server.h"
#include "tools/pintle/start_failure.h"
#include "tools/pintle/state/succession.h"

#define ROUND_MS 1000
#define ASK_MS 1000u
/* Rounds between two checks for another cluster. The members of such a cluster call this one about
 * once a second, so each check sees new calls from all of them. */
#define CLUSTER_PAUSE_ROUNDS 4u
/* While there is no leader, the rounds between two calls of find_peers double up to this number. */
#define SEARCH_PAUSE_ROUNDS_MAX 8u

struct claim_watch {
    struct server *server;
    pthread_t thread;
    int stop_fd;
    char *own_url;             /* owned; a peer URL known to reach this process, or NULL */
    uint64_t other_cluster_id; /* the other cluster that is being reported; 0: none */
    bool has_warned_of_cluster;
    struct gauge *other_cluster;
    unsigned n_rounds, n_rounds_leaderless;
    struct certificate_watch certificates;
};

/* Ends the process if a twin answers at this member's listed peer URL. A twin is another process
 * with the same member id, which runs on another copy of the data directory. */
static void look_for_twin(struct claim_watch *w, const struct member_info *self)
{
    struct server *s = w->server;
    if (owner_has_url(self, (const char *const[]){w->own_url, NULL})) {
        return;
    }
    const struct wal_identity id = {s->origin.cluster_id, s->origin.member_id};
    const char *twin_url = NULL;
    for (char *const *url = self->peer_urls; *url != NULL; url++) {
        enum remote_process found =
            own_address_among((char *const[]){*url, NULL}, s->config.listen_peer, true)
                ? REMOTE_THIS_PROCESS
                : remote_find_process(&s->config.dial, *url, id, s->origin.process_id, ASK_MS);
        if (found == REMOTE_THIS_PROCESS) {
            free(w->own_url);
            w->own_url = xstrdup(*url);
            return;
        }
        twin_url = found == REMOTE_TWIN ? *url : twin_url;
    }
    if (twin_url != NULL && !s->closing) {
        struct err_ctx ec;
        (void)ownership_refuse_twin(self, twin_url, &ec);
        start_failure_log(s->config.log, ec.text);
        /* Exit without an orderly stop. Handing over the leadership would send further Raft
         * messages under an id that belongs to the other process. */
        _exit(1);
    }
}

/* Looks for another cluster that lists this member's peer URL. Only a member that `is_apart` does
 * so, which means that it is alone, has no leader, or is not listed at its own URL. So the members
 * of a working cluster never report themselves because some misconfigured member calls them. The
 * peers in the flags are asked once after a restart, and later only while there is a sign of
 * another cluster. */
static struct foreign_cluster find_other_cluster(struct claim_watch *w, bool is_apart,
                                                 bool is_alone)
{
    struct server *s = w->server;
    struct foreign_cluster caller = peer_transport_take_foreign_cluster(s->peers);
    bool has_just_restarted = w->n_rounds == 0 && s->origin.restarting;
    if (!is_apart || !(has_just_restarted || caller.id != 0 || w->other_cluster_id != 0)) {
        return (struct foreign_cluster){0};
    }
    struct cluster_survey survey = ownership_survey(&s->config, s->origin.cluster_id);
    /* The flags of a sole member may name no peer to ask. So it also accepts as evidence the
     * requests that it has refused because of their cluster id. */
    bool believes_calls = is_alone && !survey.is_confirmed;
    return believes_calls && caller.n_members > survey.other.n_members ? caller : survey.other;
}

/* Starts or ends the report that another cluster lists this member. The report advises the operator
 * to set this member's data aside, so it starts only when two members of the other cluster agree. A
 * single one may itself be the misconfigured member. Once the report has started, one member is
 * enough to keep it up. */
static void report_other_cluster(struct claim_watch *w, struct foreign_cluster other)
{
    struct server *s = w->server;
    uint64_t own_id = s->origin.cluster_id;
    uint64_t id = other.n_members >= 2 || other.id == w->other_cluster_id ? other.id : 0;
    gauge_set(w->other_cluster, id != 0);
    if (id == 0) {
        repair_done(s->repairs, REPAIR_CLUSTER, "no other cluster lists this member");
    } else if (id != w->other_cluster_id) {
        repair_step(s->repairs, REPAIR_CLUSTER, "other-cluster",
                    "this member's data is of cluster %" PRIx64 ", but the running cluster %" PRIx64
                    " has a member at its peer URL. They share no writes. Next step: %s",
                    own_id, id, OWNERSHIP_OTHER_CLUSTER_FIX);
    }
    w->other_cluster_id = id;
    if (other.id != 0 && !w->has_warned_of_cluster) {
        w->has_warned_of_cluster = true;
        ownership_warn_of_cluster(&s->config, own_id, other.id);
    }
}

static void look_for_peers(struct claim_watch *w)
{
    unsigned n = member_status(w->server->member).leader == 0 ? w->n_rounds_leaderless + 1 : 0;
    w->n_rounds_leaderless = n;
    if (n > 1 && ((n & (n - 1)) == 0 || n % SEARCH_PAUSE_ROUNDS_MAX == 0)) {
        find_peers(w->server);
    }
}

static void look_at_certificates(struct claim_watch *w)
{
    struct server *s = w->server;
    int64_t now_s = (int64_t)(clock_wall_ns(clock_real()) / 1000000000u);
    certificate_watch_look(&w->certificates, &s->config, &s->tls, s->metrics, now_s);
}

/* A member without a leader may not have learned yet that authentication is on, so it keeps its
 * last verdict. */
static void look_at_exposed_ports(struct server *s)
{
    const struct flag_set *flags = &s->config.flags;
    const char *exposed = flag_text(flags, OPT_EXPOSED_PORTS);
    if (*exposed == '\0' || member_status(s->member).leader == 0) {
        return;
    }
    bool client_is_open = strstr(exposed, "client") != NULL &&
                          !flag_yes(flags, OPT_CLIENT_CERT_AUTH) &&
                          !auth_enabled(engine_auth(member_engine(s->member)));
    bool peer_is_open =
        strstr(exposed, "peer") != NULL && !flag_yes(flags, OPT_PEER_CLIENT_CERT_AUTH);
    for (int is_peer = 0; is_peer < 2; is_peer++) {
        gauge_set(
            metrics_gauge(s->metrics, "pintle_port_open",
                          "1 while a port of --exposed-ports asks for no login or certificate.",
                          is_peer ? "port=\"peer\"" : "port=\"client\""),
            is_peer ? peer_is_open : client_is_open);
    }
}

static void look(struct claim_watch *w)
{
    struct server *s = w->server;
    look_at_certificates(w);
    look_at_exposed_ports(s);
    size_t n = 0;
    struct member_info *members = engine_members(member_engine(s->member), &n);
    const struct member_info *self = owner_find(members, n, s->origin.member_id);
    if (self != NULL && n > 1) {
        look_for_twin(w, self);
    }
    bool apart = self == NULL || n == 1 || member_status(s->member).leader == 0 ||
                 !owner_has_url(self, (const char *const *)s->config.advertise_peer);
    free(members);
    if (w->n_rounds % CLUSTER_PAUSE_ROUNDS == 0) {
        report_other_cluster(w, find_other_cluster(w, apart, n == 1));
    }
    succession_note_caller(keeper_succession(s->keeper), n == 1 ? w->other_cluster_id : 0);
    w->n_rounds++;
    if (s->config.members_move) {
        look_for_peers(w);
    }
}

static void *watch_main(void *arg)
{
    struct claim_watch *w = arg;
    struct pollfd stop = {.fd = w->stop_fd, .events = POLLIN};
    while (poll(&stop, 1, ROUND_MS) <= 0) {
        if (!w->server->closing) {
            look(w);
        }
    }
    return NULL;
}

struct claim_watch *claim_watch_start(struct server *s)
{
    struct claim_watch *w = xcalloc(1, sizeof(*w));
    w->server = s;
    w->other_cluster = metrics_gauge(
        s->metrics, "pintle_other_cluster",
        "1 while a running cluster with another id has a member at this member's peer URL.", NULL);
    look_at_certificates(w);
    w->stop_fd = eventfd(0, EFD_CLOEXEC);
    if (w->stop_fd < 0) {
        server_die(s, ERR_LIMIT, xasprintf("eventfd: %s", strerror(errno)));
    }
    thread_start(&w->thread, "claim", watch_main, w);
    return w;
}

void claim_watch_stop(struct claim_watch **wp)
{
    struct claim_watch *w = *wp;
    *wp = NULL;
    (void)eventfd_write(w->stop_fd, 1); /* the counter cannot overflow */
    pthread_join(w->thread, NULL);
    (void)close(w->stop_fd);
    free(w->own_url);
    free(w);
}
