/* common.c - see common.h. docs/alerts.yml has the same rules for Prometheus. */
#include "recovery/diagnosis/common.h"

static const char *const names[BUCKET_NO_FAULT + 1] = {"list",   "no-recipients",    "full",
                                                       "upload", "remove",           "unencrypted",
                                                       "lag",    "snapshot-overdue", ""};

const char *expiry_verdict(int64_t until_s, int64_t now_s)
{
    if (until_s <= 0 || until_s - EXPIRY_NOTICE_S >= now_s) {
        return NULL;
    }
    return until_s < now_s ? "has expired" : "expires within 30 days";
}

void bucket_opinion_add(struct bucket_opinion *opinion, struct slice name)
{
    for (enum bucket_fault fault = 0; fault < BUCKET_NO_FAULT; fault++) {
        opinion->faults[fault] |= slice_eq(name, slice_str(names[fault]));
    }
}

const char *bucket_fault_name(enum bucket_fault fault)
{
    return names[fault];
}

static bool lists(const struct bucket_opinion *opinion)
{
    return opinion->is_known && !opinion->faults[BUCKET_CANNOT_LIST];
}

/* How well informed a member is; 0 for one without a bucket. Having a leader counts most. Then a
 * member that lists the bucket ranks above one that cannot. */
static int rank_of(const struct bucket_opinion *opinion)
{
    if (opinion == NULL || !opinion->has_bucket) {
        return 0;
    }
    int sight = lists(opinion) ? 2 : 1;
    return opinion->has_leader ? 2 + sight : sight;
}

struct bucket_verdict bucket_judge(const struct bucket_opinion *opinions, size_t n)
{
    struct bucket_verdict v = {0};
    for (const struct bucket_opinion *c = opinions; c < opinions + n; c++) {
        if (!c->has_bucket) {
            continue;
        }
        if (rank_of(c) > rank_of(v.best)) {
            v = (struct bucket_verdict){.best = c,
                                        .shown = v.shown,
                                        .lags = true,
                                        .lacks_snapshot = true,
                                        .lag_s = c->lag_s};
        }
        if (rank_of(c) == rank_of(v.best)) {
            v.lags = v.lags && c->faults[BUCKET_LAGS];
            v.lacks_snapshot = v.lacks_snapshot && c->faults[BUCKET_LACKS_SNAPSHOT];
            v.lag_s = c->lag_s < v.lag_s ? c->lag_s : v.lag_s;
        }
        if (c->is_known &&
            (v.shown == NULL || rank_of(c) > rank_of(v.shown) ||
             (rank_of(c) == rank_of(v.shown) && c->end_revision > v.shown->end_revision))) {
            v.shown = c;
        }
    }
    v.is_unknown = v.best != NULL && v.shown == NULL;
    v.is_listed = v.best != NULL && lists(v.best);
    return v;
}

enum bucket_fault bucket_own_fault(const struct bucket_opinion *opinion)
{
    for (enum bucket_fault fault = 0; opinion->has_bucket && fault < BUCKET_LAGS; fault++) {
        if (opinion->faults[fault]) {
            return fault;
        }
    }
    return BUCKET_NO_FAULT;
}
