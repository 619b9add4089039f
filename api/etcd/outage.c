/* outage.c - how clients are treated while the member cannot serve them (raft/member/fitness.h).
 *
 * A client that retries refused calls at another endpoint loses nothing by a refusal, so it is
 * refused at once. Other clients would fail where etcd lets them wait, so they wait until the
 * outage has lasted long. See raft/README.md, "Refusals". */
#include "api/etcd/internal.h"
#include "base/hash.h"

/* This much of a request is hashed to recognize its retries. The key comes first in a request, so
 * more would rarely tell two apart. */
#define DIGEST_BYTES_MAX 4096u

/* etcd's Go client is recognized by its API version in the metadata, which no other client
 * sends. */
bool client_is_etcds(const struct grpc_call *c)
{
    return grpc_call_metadata(c, GRPC_KEY_CLIENT_API_VERSION).len > 0;
}

bool client_retries(const struct grpc_call *c)
{
    return client_is_etcds(c) || grpc_call_metadata(c, GRPC_KEY_RETRIES).len > 0;
}

bool client_moves(const struct grpc_call *c)
{
    return client_retries(c) || grpc_call_library(c) != GRPC_LIBRARY_FOREIGN;
}

bool outage_sends_away(enum outage outage, bool retries)
{
    return outage == OUTAGE_LONG || (outage == OUTAGE_SHORT && retries);
}

bool outage_admit_message(struct grpc_call *c, struct slice bytes)
{
    struct etcd_server *s = server_of(c);
    /* A call that has waited, such as for a lock, was admitted under earlier rules. */
    if (s->admits != ADMIT_ALL && admission_refuses(c)) {
        return false;
    }
    bool is_ready = s->access == ETCD_ACCESS_ALL;
    if ((!is_ready || member_outage(s->member) != OUTAGE_NONE) && client_retries(c)) {
        uint64_t now_ms = loop_now_ms(grpc_call_loop(c));
        uint64_t deadline_ms = grpc_call_deadline_ms(c);
        size_t len = bytes.len < DIGEST_BYTES_MAX ? bytes.len : DIGEST_BYTES_MAX;
        const char *path = grpc_call_method(c)->path;
        uint64_t digest = hash64(path, strlen(path)) ^ (len == 0 ? 0 : hash64(bytes.data, len));
        *grpc_call_hold_ms(c) =
            member_hold_ms(s->member, digest, deadline_ms > now_ms ? deadline_ms - now_ms : 0);
    }
    return is_ready || unready_admit_message(c, bytes);
}

/* Ends an open stream during an outage if its client should move, and returns whether it has ended.
 * The status matters: after "no leader", jetcd gives a watch up for good, and etcd's Go client
 * reports it to its caller. After a plain refusal, both resume silently elsewhere. */
bool outage_ends_stream(struct grpc_call *c, const struct member_status *status)
{
    /* A member that has a bad disk or is behind still forwards lease renewals to the leader. Ending
     * their stream could cost a client its lease, so it stays open. */
    bool is_served = (status->unfit == UNFIT_DISK || status->unfit == UNFIT_BEHIND) &&
                     strcmp(grpc_call_method(c)->path, "/etcdserverpb.Lease/LeaseKeepAlive") == 0;
    if (status->outage == OUTAGE_NONE || is_served) {
        return false;
    }
    if ((status->unfit == UNFIT_NO_LEADER && status->leader == 0) ||
        (status->outage == OUTAGE_LONG && status->unfit != UNFIT_REMOVED && client_retries(c))) {
        status_finish(c, ERR_NO_LEADER);
    } else if (outage_sends_away(status->outage, client_retries(c))) {
        status_refuse(c);
    }
    return grpc_call_ended(c);
}
