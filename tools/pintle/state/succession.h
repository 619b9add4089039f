/* succession.h - the ways in which the guard of "one cluster serves" hears of other clusters.
 *
 * What        The peer port and the watch for other clusters tell this guard what they learn.
 * Callers     tools/pintle.
 * Thread      any.
 */
#ifndef TOOLS_PINTLE_STATE_SUCCESSION_H
#define TOOLS_PINTLE_STATE_SUCCESSION_H

#include "api/http/exchange.h"

#define SUCCESSION_PATH "/pintle/statement"

struct succession; /* the state of that guard, from keeper_succession */

/* Answers a request at that path of the peer port, after keeper_start. */
void succession_answer(struct succession *s, struct http_exchange *x, const struct http_request *r);
/* This member is alone, and the running cluster with this id lists it. 0 ends that. `s` may be NULL. */
void succession_note_caller(struct succession *s, uint64_t cluster_id);

#endif
