/* diagnose_bucket.c - faults of the backups in a bucket. The store's rules (bucket_judge) find
 * them, and this file adds the fixes for a Kubernetes host. */
#include "cluster/record/bucket_setting.h"
#include "cluster/status/diagnose_internal.h"
#include "recovery/diagnosis/common.h"

#define FIX_UPLOADS "fix what keeps the backups from the bucket"
#define KEYS_FILE "the URL's credentials-file, or else in s3-credentials in the data directory"

static struct bucket_opinion opinion_of(const struct server_report *r)
{
    if (r == NULL) {
        return (struct bucket_opinion){0};
    }
    struct bucket_opinion opinion = {.has_bucket = r->bucket.uploads,
                                     .has_leader = r->has_leader,
                                     .is_known = r->bucket.known,
                                     .lag_s = (double)r->bucket_lag_s,
                                     .end_revision = (double)r->bucket.to.revision};
    STRINGS_EACH (name, r->bucket.faults) {
        bucket_opinion_add(&opinion, slice_str(*name));
    }
    return opinion;
}

/* If the bucket is behind and has no error of its own, show the error of the local backups. Uploads
 * are made from those, so their failure stops the uploads too. */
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

static void check_server(struct diagnoser *d, const struct host_row *row, enum bucket_fault fault)
{
    static const struct {
        const char *text, *act;
    } faults[] = {
        [BUCKET_CANNOT_LIST] =
            {"the server cannot list the bucket, so it cannot upload",
             "check the bucket's URL, the network, and the access keys in " KEYS_FILE},
        [BUCKET_NO_RECIPIENTS] =
            {"the server uploads nothing, because earlier backups are encrypted",
             "give `up` or `server` the flag --backup-recipients"},
        [BUCKET_IS_FULL] = {"the server cannot upload, because the bucket is full",
                            "lower --backup-retention, unless you can raise the bucket's quota"},
        [BUCKET_CANNOT_UPLOAD] = {"the server cannot upload to the bucket",
                                  "check that the access keys may write to the bucket"},
        [BUCKET_CANNOT_REMOVE] = {"the server cannot remove expired backups from the bucket",
                                  "check that the access keys may delete from the bucket"},
    };
    if (fault < ARRAY_LEN(faults)) {
        add_fault(d, FAULT_BUCKET_FAILS, row, faults[fault].text, faults[fault].act);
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
        } else if (row->report != NULL && row->report->bucket.is_own) {
            diagnosis_warn(d, row->name,
                           "the server has another bucket or other recipients than the cluster, "
                           "and its replacement would use the cluster's",
                           "run `pintle-kube up --share-bucket` on the server whose bucket all "
                           "are to use");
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
    struct bucket_opinion *opinions =
        xarena_calloc(d->arena, d->out.n_servers + 1, sizeof(*opinions));
    for (size_t i = 0; i < d->out.n_servers; i++) {
        opinions[i] = opinion_of(d->out.hosts[i].report);
    }
    const struct bucket_verdict v = bucket_judge(opinions, d->out.n_servers);
    if (v.best == NULL) {
        if (d->serving != NULL && is_set(bucket_setting_of(d->out.record).url)) {
            ADD_FAULT(
                d, FAULT_BUCKET_UNKNOWN, "",
                "no server that answers uploads to the cluster's bucket",
                .steps = {{FIX_WAIT,
                           .text = "a server of `up` and of this release has restarted with it"}});
        }
        return;
    }
    const struct host_row *best = &d->out.hosts[v.best - opinions];
    d->out.bucket = v.shown != NULL ? &d->out.hosts[v.shown - opinions].report->bucket : NULL;
    for (size_t i = 0; i < d->out.n_servers; i++) {
        check_server(d, &d->out.hosts[i], bucket_own_fault(&opinions[i]));
    }
    if (v.is_unknown) {
        add_fault(d, FAULT_BUCKET_UNKNOWN, best,
                  "no server that answers knows what the bucket holds",
                  FIX_UPLOADS ", unless the server has just started");
    }
    if (v.lags) {
        add_fault(d, FAULT_BUCKET_LAGS, best,
                  v.is_listed ? "the bucket lacks writes that are more than a minute old"
                              : "no server has seen the writes of the last minute in the bucket",
                  FIX_UPLOADS "; a first upload may just take that long");
    }
    if (v.lacks_snapshot) {
        add_fault(d, FAULT_BUCKET_BACKUP_MISSED, best,
                  "a scheduled backup has not reached the bucket", FIX_UPLOADS);
    }
    add_warnings(d);
}
