/* rescue.c - a member that finds no quorum after a restart lets its data be saved. See server.h.
 *
 * A restarted member normally accepts clients only once it has a quorum. If it stays without a
 * leader, it opens the client port for a few calls, such as Status and Snapshot. It waits before it
 * does so, because clients pass over a silent endpoint. An ordinary restart, which soon finds a
 * leader, therefore attracts no calls that it would have to refuse. A member that has lost its log
 * has nothing to save. It opens the port too, so that its Status can say whom it waits for.
 */
#include "base/assert.h"
#include "tools/pintle/sd_notify.h"
#include "tools/pintle/server.h"

#define PATIENCE_TIMEOUTS 3u /* election timeouts without a leader */

static bool has_waited(const struct server *s, const struct member_status *status)
{
    uint64_t patience_ms = (uint64_t)PATIENCE_TIMEOUTS * s->config.election_ms;
    return status->leader == 0 && status->no_leader_since_ms != 0 &&
           clock_now_ms(clock_real()) >= status->no_leader_since_ms + patience_ms;
}

/* Whether the member has data that is worth saving. For that, its cluster must have got past its
 * founding term, it must have applied all that it knows to be committed, and it must not be under
 * repair. */
static bool has_data(const struct server *s, const struct member_status *status)
{
    return s->origin.restarting && status->term > RAFT_FOUNDING_TERM &&
           status->applied_index >= status->committed_index &&
           !etcd_server_is_under_repair(s->etcd);
}

static bool has_lost_its_log(const struct server *s)
{
    char text[REPAIR_TEXT_BYTES];
    return repair_status(s->repairs, REPAIR_LOG, text) ||
           repair_status(s->repairs, REPAIR_DIRECTORY, text);
}

static void open_port(struct server *s)
{
    etcd_server_set_access(s->etcd, ETCD_ACCESS_RESCUE);
    server_accept_clients(s);
}

static void look(struct loop *l, struct loop_timer *t)
{
    struct server *s = CONTAINER_OF(t, struct server, rescue);
    const struct member_status status = member_status(s->member);
    if (has_waited(s, &status) && has_lost_its_log(s)) {
        open_port(s);
    }
    if (!has_waited(s, &status) || !has_data(s, &status)) {
        loop_timer_set(l, t, loop_now_ms(l) + s->config.heartbeat_ms);
        return;
    }
    log_warn(s->config.log, "no quorum since the start; serving only Status and Snapshot",
             F_UINT("applied-index", status.applied_index),
             F_INT("revision", engine_revision(member_engine(s->member))));
    open_port(s);
    server_start_backups(s);
    if (keeper_admits(s->keeper) !=
        ADMIT_ALL) { /* a quorum would not help, so systemd must not wait */
        sd_notify_ready(s->config.log);
    }
}

void server_await_quorum(struct server *s)
{
    s->rescue.fire = look;
    loop_timer_set(s->loops[0], &s->rescue, loop_now_ms(s->loops[0]) + s->config.election_ms);
}
