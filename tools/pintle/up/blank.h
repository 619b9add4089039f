/* blank.h - how the hosts of an invitation that was made before its cluster ask each other.
 *
 * What        While a command waits for the cluster, it answers one request of HTTPS at the host's
 *             client port. Both sides need a certificate of the invitation's client CA. A member
 *             answers that request with an error, which shows that it is one.
 * Callers     founding.c.
 * Thread      main. A child process answers, and a thread for each host asks.
 * Errors      as in host.h.
 * Source      tools/pintle/up/README.md
 */
#ifndef TOOLS_PINTLE_UP_BLANK_H
#define TOOLS_PINTLE_UP_BLANK_H

#include "tools/pintle/up/host.h"

/* Listen at the host's client port, and give `state` as the answer until blank_stop_answering.
 * `state` is HOST_BLANK, HOST_FOUNDER or HOST_BEGUN. Returns the process that answers, which cannot
 * outlive this one. */
pid_t blank_answer(struct host *h, enum host_state state);
/* The port is free afterwards. Accepts 0, and leaves 0. */
void blank_stop_answering(pid_t *child);

/* Ask all client URLs once. `states` and `reasons` have room for each URL. A reason says why a host
 * does not count as blank, in words that follow its URL. */
void blank_ask(struct host *h, const char *const *urls, enum host_state *states,
               const char **reasons);

#endif
