/* claim_watch.c - see claim_watch.h. */
#include "tools/pintle/claim_watch.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/thread.h"
#include "raft/member/owner.h"
#include "tools/pintle/claim.h"
#include "tools/pintle/find_peers.h"
#include "tools/pintle/own_address.h"
#include "tools/pintle/remote.h"
#include "tools/pintle/server.h"
#include "tools/pintle/start_failure.h"

#define ROUND_MS 1000
#define ASK_MS 1000u
#define CLUSTER_PAUSE_ROUNDS_MAX 64u /* the pause doubles while no member answers */
#define SEARCH_PAUSE_ROUNDS_MAX 8u   /* likewise while there is no leader */

struct claim_watch {
    struct server *server;
    pthread_t thread;
    int stop_fd;
    char *own_url; /* owned; known to lead to this process; NULL: none */
    bool cluster_compared;
    unsigned n_rounds_apart, n_rounds_leaderless;
};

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
        (void)claim_twin(self, twin_url, &ec);
        start_failure_log(s->config.log, ec.text);
        _exit(1); /* a handover would be more messages under the owner's id */
    }
}

static void compare_cluster(struct claim_watch *w)
{
    unsigned n = ++w->n_rounds_apart;
    if (!w->cluster_compared && ((n & (n - 1)) == 0 || n % CLUSTER_PAUSE_ROUNDS_MAX == 0)) {
        w->cluster_compared =
            claim_compare_cluster(&w->server->config, w->server->origin.cluster_id);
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

static void look(struct claim_watch *w)
{
    struct server *s = w->server;
    size_t n = 0;
    struct member_info *members = engine_members(member_engine(s->member), &n);
    const struct member_info *self = owner_find(members, n, s->origin.member_id);
    if (self != NULL && n > 1) {
        look_for_twin(w, self);
    }
    bool apart = self == NULL || n == 1 || member_status(s->member).leader == 0 ||
                 !owner_has_url(self, (const char *const *)s->config.advertise_peer);
    free(members);
    if (apart && s->origin.restarting) {
        compare_cluster(w);
    }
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
