/* dashboard_poll.h - the latest answers of all members.
 *
 * What        Asks each question of each endpoint on a thread of its own, so that a hung member or
 *             a slow question delays no other. The endpoints are those of the command line, and
 *             those that the members advertise.
 * Callers     dashboard.c.
 * Thread      one calls these functions. They wait for nothing but a lock, which no thread holds
 *             during I/O.
 * Lifetime    A poller and its threads last until the process ends.
 */
#ifndef TOOLS_PINTLECTL_DASHBOARD_POLL_H
#define TOOLS_PINTLECTL_DASHBOARD_POLL_H

#include "tools/pintlectl/conn.h"

#define POLLER_GIVEN_MAX 16U   /* endpoints of the command line */
#define POLLER_SOURCES_MAX 48U /* with the advertised ones; further ones are not asked */

struct poller;

/* The texts of `options` are borrowed for good. `timeout_ns` is that of one question. */
struct poller *poller_start(const struct conn_options *options, uint64_t timeout_ns);

/* Start to ask the members that have joined, and stop asking those that have left. */
void poller_follow_members(struct poller *p);

/* Append "now_ms", "list" and "sources" of what page/state.js calls State. The questions that
 * cost a member work are asked only while this is called regularly. */
void poller_json(struct poller *p, struct bytes *out);

#endif
