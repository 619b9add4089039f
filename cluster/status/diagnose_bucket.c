/* diagnose_bucket.c - what the servers' reports about the bucket say together.
 *
 * A server that cannot list the bucket misses what the others upload, and one without a leader
 * misses writes. So a fault of the bucket counts only if all of the best informed servers have it.
 */
#include "cluster/status/diagnose_internal.h"

#define LEGACY_LAG_MAX_S 60
#define FIX_UPLOADS "fix what keeps the backups from the bucket"

/* Release 0.4 reports only its lag. */
static bool is_legacy(const struct server_report *r)
{
    return !r->bucket.uploads && val_get(r->source, "bucketLagSeconds") != NULL;
}

static bool has(const struct server_report *r, const char *fault)
{
    if (is_legacy(r)) {
        return str_eq(fault, "lag") && r->bucket_lag_s > LEGACY_LAG_MAX_S;
    }
    return str_in(fault, r->bucket.faults);
}

static bool lists(const struct server_report *r)
{
    return r->bucket.known && !has(r, "list");
}

/* Higher for a server that is better informed. 0: it has not answered, or has no bucket. */
static int rank_of(const struct server_report *r)
{
    if (r == NULL || (!r->bucket.uploads && !is_legacy(r))) {
        return 0;
    }
    int sight = lists(r) ? 3 : is_legacy(r) ? 2 : 1;
    return r->has_leader ? 3 + sight : sight;
}

static bool all_have(const struct diagnoser *d, int rank, const char *fault)
{
    for (size_t i = 0; i < d->out.n_servers; i++) {
        const struct server_report *r = d->out.hosts[i].report;
        if (rank_of(r) == rank && !has(r, fault)) {
            return false;
        }
    }
    return true;
}

/* Uploads are made from the local backups, so a failure of those stops them too. */
static void add_fault(struct diagnoser *d, enum fault_kind kind, const struct host_row *row,
                      const char *text, const char *act)
{
    const struct server_report *r = row->report;
    const struct fault fault = {kind, row->name, text,
                                .steps = {{FIX_ACT, STRINGS(row->name), .text = act}}};
    bool is_late = kind == FAULT_BUCKET_LAGS || kind == FAULT_BUCKET_BACKUP_MISSED;
    diagnosis_add_failure(d, fault,
                          is_late && !is_set(r->bucket.error) ? r->backup_error : r->bucket.error,
                          "backup");
}

/* Only the first fault is told, because the later ones mostly follow from it. */
static void check_server(struct diagnoser *d, const struct host_row *row, bool bucket_lags)
{
    static const struct {
        const char *name, *text, *act;
    } faults[] = {
        {"list", "the server cannot list the bucket, so it cannot upload",
         "check the bucket's URL, the access keys and the network"},
        {"no-recipients", "the server uploads nothing, because earlier backups are encrypted",
         "give the server --backup-recipients"},
        {"full", "the server cannot upload, because the bucket is full",
         "lower --backup-retention, unless you can raise the bucket's quota"},
        {"upload", "the server cannot upload to the bucket",
         "check that the access keys may write to the bucket"},
        {"remove", "the server cannot remove expired backups from the bucket",
         "check that the access keys may delete from the bucket"},
    };
    for (size_t i = 0; i < ARRAY_LEN(faults); i++) {
        if (has(row->report, faults[i].name)) {
            add_fault(d, FAULT_BUCKET_FAILS, row, faults[i].text, faults[i].act);
            return;
        }
    }
    if (is_legacy(row->report) && has(row->report, "lag") && !bucket_lags) {
        add_fault(d, FAULT_BUCKET_FAILS, row,
                  "the server does not see the writes that another one sees in the bucket",
                  FIX_UPLOADS);
    }
}

static bool encrypts(const struct diagnoser *d, const struct host_row *row)
{
    (void)d;
    return row->report != NULL && row->report->bucket.has_recipients;
}

static void add_warnings(struct diagnoser *d)
{
    bool any_encrypts = diagnosis_servers(d, encrypts)[0] != NULL;
    for (const struct host_row *row = d->out.hosts; row < d->out.hosts + d->out.n_servers; row++) {
        if (any_encrypts && row->report != NULL && row->report->bucket.uploads &&
            !encrypts(d, row)) {
            diagnosis_warn(d, row->name, "the server uploads in the clear what others encrypt",
                           "give it the same --backup-recipients");
        }
    }
    if (d->out.bucket != NULL && d->out.bucket->n_holes > 0) {
        diagnosis_warn(d, "", "the log in the bucket has holes, so some earlier moments are lost",
                       "see that nothing else removes objects from the bucket; `pintleutl "
                       "snapshot list URL` shows what is left");
    }
}

void diagnose_bucket(struct diagnoser *d)
{
    const struct host_row *const end = d->out.hosts + d->out.n_servers;
    const struct host_row *best = NULL;
    const struct server_report *shown = NULL;
    int rank = 0;
    for (const struct host_row *row = d->out.hosts; row < end; row++) {
        const struct server_report *r = row->report;
        if (rank_of(r) > rank) {
            best = row;
            rank = rank_of(r);
        }
        if (rank_of(r) > 0 && r->bucket.known &&
            (rank_of(r) > rank_of(shown) ||
             (rank_of(r) == rank_of(shown) && r->bucket.to.revision > shown->bucket.to.revision))) {
            shown = r;
        }
    }
    if (best == NULL) {
        return;
    }
    d->out.bucket = shown != NULL ? &shown->bucket : NULL;
    bool lags = all_have(d, rank, "lag");
    for (const struct host_row *row = d->out.hosts; row < end; row++) {
        if (rank_of(row->report) > 0) {
            check_server(d, row, lags);
        }
    }
    if (shown == NULL && !is_legacy(best->report)) {
        add_fault(d, FAULT_BUCKET_UNKNOWN, best,
                  "no server that answers knows what the bucket holds",
                  FIX_UPLOADS ", unless the server has just started");
    }
    if (lags) {
        add_fault(d, FAULT_BUCKET_LAGS, best,
                  lists(best->report)
                      ? "the bucket lacks writes that are more than a minute old"
                      : "no server has seen the writes of the last minute in the bucket",
                  FIX_UPLOADS "; a first upload may just take that long");
    }
    if (all_have(d, rank, "snapshot-overdue")) {
        add_fault(d, FAULT_BUCKET_BACKUP_MISSED, best,
                  "a scheduled backup has not reached the bucket", FIX_UPLOADS);
    }
    add_warnings(d);
}
