/* insight.h - asks a member what fills and loads it.
 *
 * What        The calls of api/proto/insight.proto, and their answers as JSON.
 * Callers     `usage`, `top` and `dashboard`.
 * Thread      that of the connection.
 */
#ifndef TOOLS_PINTLECTL_INSIGHT_H
#define TOOLS_PINTLECTL_INSIGHT_H

#include "api/proto/insight.pb-c.h"
#include "base/slice.h"
#include "tools/pintlectl/conn.h"

/* On true the caller owns *out (protobuf_c_message_free_unpacked), and its `header`, `total` and all
 * `counts` are set. A member that lacks the call gives CLIENT_CODE_UNIMPLEMENTED, with a text
 * for the user. */
MUST_CHECK bool insight_usage(struct conn *conn, const Pintlepb__UsageRequest *request,
                              deadline_ns deadline, Pintlepb__UsageResponse **out,
                              struct failure *failure);
/* The answer comes after the request's duration, so the deadline must be later. */
MUST_CHECK bool insight_top(struct conn *conn, const Pintlepb__TopRequest *request,
                            deadline_ns deadline, Pintlepb__TopResponse **out,
                            struct failure *failure);

/* Append the object that `-w json` prints, as docs/reference/pintlectl.md describes it. */
void insight_usage_json(struct bytes *out, const Pintlepb__UsageResponse *usage);
void insight_top_json(struct bytes *out, const Pintlepb__TopResponse *top);

#endif
