/* succession.h - the ways in which the guard of "one cluster serves" hears of other clusters.
 *
 * What        A process has one member, so the guard keeps what it has heard in static memory.
 * Callers     tools/pintle.
 * Thread      any.
 */
#ifndef TOOLS_PINTLE_STATE_SUCCESSION_H
#define TOOLS_PINTLE_STATE_SUCCESSION_H

#include "api/http/exchange.h"

#define SUCCESSION_PATH "/pintle/statement"

/* Answers a request at that path of the peer port, after keeper_start. */
void succession_answer(struct http_exchange *x, const struct http_request *r);
/* This member is alone, and the running cluster with this id lists it. 0 ends that. */
void succession_note_caller(uint64_t cluster_id);

#endif
