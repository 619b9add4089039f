/* dashboard_poll.h - polls all members in the background, and keeps their latest answers.
 *
 * What        Each kind of request to each endpoint has a thread of its own, so that a hung member
 *             or a slow request delays no other. The endpoints are those of the command line, those
 *             that the members advertise, and those of former members that a restore has left
 *             behind.
 * Callers     dashboard.c, status.c.
 * Thread      one thread calls these functions. They wait for nothing but a lock, which no thread
 *             holds during I/O.
 * Lifetime    A poller and its threads last until the process ends.
 */
#ifndef TOOLS_PINTLECTL_DASHBOARD_POLL_H
#define TOOLS_PINTLECTL_DASHBOARD_POLL_H

#include "recovery/diagnosis/view.h"
#include "tools/pintlectl/ctl.h"

#define POLLER_GIVEN_MAX 16U   /* endpoints of the command line */
#define POLLER_MEMBERS_MAX 64U /* of a member list; further ones are left out */
#define POLLER_SOURCES_MAX 48U /* endpoints of all kinds; further ones are not asked */

struct poller;

/* Start to ask the endpoints of a configured `ctl`, which is borrowed for good. Ends the program if
 * its arguments do not suit. --command-timeout is the timeout of one question. */
struct poller *poller_start(const struct ctl *ctl);

/* Start to ask the members that have joined, and stop asking those that have left. */
void poller_follow_members(struct poller *p);

/* Do as poller_follow_members, and return what is known now, as a copy in the arena. A member whose
 * last status is older than `patience_ms` counts as silent. */
struct store_view poller_view(struct poller *p, struct arena *a, uint64_t patience_ms);

/* Append the fields "now_ms", "command", "list" and "sources" of the type State in page/state.js. The requests
 * that are expensive for a member, Top and Usage, are made only while this is called regularly,
 * that is, while somebody has the page open. Usage is also asked for while the views need it. */
void poller_json(struct poller *p, struct bytes *out);

#endif
