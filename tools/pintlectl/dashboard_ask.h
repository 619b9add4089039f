/* dashboard_ask.h - the requests that the dashboard and `status` make to one endpoint.
 *
 * What        The calls block. Each answer is turned into facts for the rules of
 *             recovery/diagnosis, and into JSON for the web page. page/state.js has the types of
 *             the JSON.
 * Callers     dashboard_poll.c, report.c.
 * Thread      each asker is used by one thread.
 * Invariants  No question reads a value, and only a login writes to the log. Alarms come from
 *             Status, because Maintenance/Alarm is a proposal even when it only lists them.
 */
#ifndef TOOLS_PINTLECTL_DASHBOARD_ASK_H
#define TOOLS_PINTLECTL_DASHBOARD_ASK_H

#include "api/proto/rpc.pb-c.h"
#include "recovery/diagnosis/facts.h"
#include "tools/pintlectl/conn.h"

#define ASK_STATUS_EVERY_MS 500U
#define ASK_URLS_MAX 32U /* client URLs of one member list; further ones are left out */

enum question {
    ASK_STATUS,
    ASK_MEMBERS,
    ASK_METRICS,
    ASK_TOP,
    ASK_USAGE,
    ASK_CLIENTS,
    N_QUESTIONS
};

struct answer {
    struct bytes json;
    Etcdserverpb__MemberListResponse *list; /* ASK_MEMBERS; owned */
    uint64_t cluster_id;                    /* ASK_MEMBERS */
    struct bytes urls;           /* ASK_MEMBERS: the members' client URLs, each with its NUL */
    struct status_facts status;  /* ASK_STATUS */
    struct metric_facts metrics; /* ASK_METRICS */
    struct client_facts clients; /* ASK_CLIENTS */
    struct usage_facts usage;    /* ASK_USAGE */
};
void answer_deinit(struct answer *a);

struct asker;

/* `target` is a result of conn_target. It and the texts of `options` are borrowed until destroy. */
struct asker *asker_create(const struct conn_options *options, const char *target,
                           uint64_t timeout_ns);
void asker_destroy(struct asker **a);

/* Connect and log in if needed, and ask. `out` starts empty, and is the caller's in any case. */
MUST_CHECK bool asker_ask(struct asker *a, enum question question, struct answer *out,
                          struct failure *f);
/* Append the whole page /metrics. */
MUST_CHECK bool asker_get_metrics(struct asker *a, struct bytes *page, struct failure *f);

#endif
