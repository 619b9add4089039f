/* past.h - asks the peers whether a member that starts without a log has run before, and so has
 * lost its data.
 *
 * What        It asks every other member for its member list. A member publishes its client URLs
 *             when it first runs. So if a list has client URLs for this member, its empty data
 *             directory is not that of a new member. Either way, it must catch up before it votes.
 * Callers     tools/pintle/bootstrap.c.
 * Thread      main; waits, bounded by the timeouts.
 * Source      raft/README.md, "An empty member"
 */
#ifndef TOOLS_PINTLE_HEAL_PAST_H
#define TOOLS_PINTLE_HEAL_PAST_H

#include "tools/pintle/cluster.h"
#include "tools/pintle/config.h"
#include "tools/pintle/remote.h"

struct past {
    /* The most informative answer. The caller frees it with remote_cluster_deinit. */
    struct remote_cluster cluster;
    const struct member_info *self; /* this member in that answer; NULL: not listed */
    /* The state of recovery in which the member has to start (raft/README.md). */
    enum raft_doubt doubt;
    bool has_run; /* the answer lists client URLs for this member */
};

/* Ask the members at `urls` (NULL-terminated) about `own`. With `patient`, ask again for up to ten
 * election timeouts while no running cluster answers. *out is filled in any case. ERR_NOT_FOUND,
 * with etcd's text: nobody has answered. */
MUST_CHECK enum err past_ask(const struct config *c, const struct member_peer *own,
                             const char *const *urls, bool patient, struct past *out,
                             struct err_ctx *ec);

/* For a member with a state directory: ask until a peer lists it under its recorded ids, however
 * long that takes. The answers of other clusters are ignored, and so are those of lagging peers
 * that do not know that this member has run. */
void past_await(const struct config *c, const char *const *urls, struct past *out);

/* Replace *members by the cluster's list. ERR_LIMIT. */
MUST_CHECK enum err past_take_members(const struct past *past, struct founders *members,
                                      struct err_ctx *ec);
/* For a member that has lost its data: replace *members by the cluster's list, which may have
 * changed since the flags were written. ERR_EXISTS: --self-heal is off, or the member is running
 * elsewhere. */
MUST_CHECK enum err past_rejoin(const struct config *c, const struct past *past,
                                struct founders *members, struct err_ctx *ec);

/* A number that changes when `dir` is replaced by a copy; 0 if the file system cannot tell. */
uint64_t past_directory_stamp(const char *dir);

#endif
