/* flow_series.c - count the holders of each account, and the accounts of each level. */
#include "api/kube/serve/flow_series.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/metrics_set.h"

#define DISPATCHED "apiserver_flowcontrol_dispatched_requests_total"
#define WAITING "apiserver_flowcontrol_current_inqueue_requests"
#define EXECUTING "apiserver_flowcontrol_current_executing_requests"
#define REJECTED "apiserver_flowcontrol_rejected_requests_total"
#define SEATS "apiserver_flowcontrol_nominal_limit_seats"

/* The caller frees the result. `schema` is NULL for the series of a level. */
static char *labels_of(const char *schema, const char *level)
{
    struct bytes labels = {0};
    if (schema != NULL) {
        metrics_label(&labels, "flow_schema", schema);
    }
    metrics_label(&labels, "priority_level", level);
    bytes_add(&labels, "", 1);
    return (char *)labels.data;
}

/* The caller frees the result. */
static char *refusal_labels(const struct flow_account *account, enum flow_refusal refusal)
{
    static const char *const reasons[N_FLOW_REFUSALS] = {[FLOW_QUEUE_FULL] = "queue-full",
                                                         [FLOW_CONCURRENCY_LIMIT] =
                                                             "concurrency-limit",
                                                         [FLOW_TIME_OUT] = "time-out"};
    return xasprintf("%s,reason=\"%s\"", account->labels, reasons[refusal]);
}

static void review_level(struct flow_series *series, struct seat_level *level)
{
    char *labels = labels_of(NULL, level->name);
    if (level->is_deleted && level->n_accounts == 0) {
        metrics_remove(series->metrics, SEATS, labels);
        seats_forget_level(series->seats, level);
    } else {
        bool is_limited = !level->is_deleted && level->limits.seats != UINT32_MAX;
        metrics_set(series->metrics, SEATS, "The seats of a level, before it lends or borrows any.",
                    labels, is_limited ? level->limits.seats : 0, NULL);
    }
    free(labels);
}

void flow_series_deinit(struct flow_series *series)
{
    dict_clear(&series->accounts, free);
}

struct flow_account *flow_series_hold(struct flow_series *series, const char *schema,
                                      const char *level)
{
    struct metrics *m = series->metrics;
    char *labels = labels_of(schema, level);
    struct flow_account *account =
        dict_ensure(&series->accounts, slice_str(labels), offsetof(struct flow_account, labels));
    if (account->n_holders++ == 0) {
        account->level = seats_level(series->seats, level);
        account->level->n_accounts++;
        account->dispatched = metrics_counter(m, DISPATCHED, "Requests that got a seat.", labels);
        account->waiting =
            metrics_gauge(m, WAITING, "Requests that wait for a seat or a work slot.", labels);
        account->executing = metrics_gauge(m, EXECUTING, "Requests that have a seat.", labels);
    }
    free(labels);
    return account;
}

void flow_series_release(struct flow_series *series, struct flow_account *account)
{
    if (--account->n_holders > 0) {
        return;
    }
    STRINGS_EACH (name, STRINGS(DISPATCHED, WAITING, EXECUTING)) {
        metrics_remove(series->metrics, *name, account->labels);
    }
    for (enum flow_refusal refusal = 0; refusal < N_FLOW_REFUSALS; refusal++) {
        char *labels = refusal_labels(account, refusal);
        metrics_remove(series->metrics, REJECTED, labels);
        free(labels);
    }
    account->level->n_accounts--;
    review_level(series, account->level);
    free(dict_remove(&series->accounts, slice_str(account->labels)));
}

void flow_series_count_refusal(const struct flow_series *series, const struct flow_account *account,
                               enum flow_refusal refusal)
{
    char *labels = refusal_labels(account, refusal);
    counter_add(metrics_counter(series->metrics, REJECTED,
                                "Requests that got no seat, or no work slot.", labels),
                1);
    free(labels);
}

/* It walks backwards, because a removal moves the last level into the gap. */
void flow_series_review_levels(struct flow_series *series)
{
    for (uint32_t i = series->seats->levels.n; i > 0; i--) {
        review_level(series, dict_value_at(&series->seats->levels, i - 1));
    }
}
