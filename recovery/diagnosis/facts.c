/* facts.c - see facts.h. */
#include "recovery/diagnosis/facts.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/text.h"
#include "raft/member/space.h"

#define BUCKET_SERIES "pintle_backup_offsite_"
#define LOCAL_SERIES "pintle_backup_local_"
#define PEER_SERIES "pintle_peer_"
#define YEAR_10000_S 253402300800.0
#define FIELD(name) offsetof(struct metric_facts, name)

static const struct {
    const char *series;
    size_t offset; /* of a double */
} numbers[] = {
    {"etcd_server_has_leader", FIELD(has_leader)},
    {"etcd_server_is_leader", FIELD(is_leader)},
    {"pintle_other_cluster", FIELD(other_cluster)},
    {"process_start_time_seconds", FIELD(started_s)},
    {"etcd_debugging_mvcc_keys_total", FIELD(n_keys)},
    {"etcd_debugging_mvcc_compact_revision", FIELD(compact_revision)},
    {"etcd_debugging_mvcc_db_compaction_last", FIELD(compacted_s)},
    {"pintle_auto_compaction_enabled", FIELD(auto_compacts)},
    {"pintle_auto_compaction_follows_quota", FIELD(compacts_near_quota)},
    {"etcd_server_quota_backend_bytes", FIELD(quota_bytes)},
    {"etcd_mvcc_db_total_size_in_use_in_bytes", FIELD(used_bytes)},
    {"pintle_store_plain_size_bytes", FIELD(plain_bytes)},
    {"pintle_store_pending_bytes", FIELD(pending_bytes)},
    {"pintle_backup_last_success_timestamp_seconds", FIELD(backup_s)},
    {"pintle_wal_recent_sync_seconds", FIELD(recent_sync_s)},
    {"pintle_certificate_renewal_enabled", FIELD(renews_certificates)},
    {"pintle_port_open{port=\"client\"}", FIELD(client_port_open)},
    {"pintle_port_open{port=\"peer\"}", FIELD(peer_port_open)},
    {BUCKET_SERIES "lag_seconds", FIELD(bucket.lag_s)},
    {BUCKET_SERIES "span_end_revision", FIELD(bucket.end_revision)},
    {BUCKET_SERIES "span_start_revision", FIELD(bucket_first_revision)},
    {BUCKET_SERIES "span_start_timestamp_seconds", FIELD(bucket_from_s)},
    {BUCKET_SERIES "span_end_timestamp_seconds", FIELD(bucket_to_s)},
    {BUCKET_SERIES "holes", FIELD(bucket.n_holes)},
};

/* What follows `prefix` in `text`, or NULL if `text` begins otherwise. */
static const char *after(const char *text, const char *prefix)
{
    return str_starts(text, prefix) ? text + strlen(prefix) : NULL;
}

/* Parses an alarm such as "memberID:10 alarm:NOSPACE ". The blanks vary, and an id of 0 is left
 * out. A NOSPACE alarm with the id SPACE_ALARM_ID is about full disks, and any other about the
 * quota. */
static void add_alarm(struct status_facts *status, const char *text)
{
    const char *id_text = after(text, "memberID:");
    uint64_t id = id_text != NULL ? strtoull(id_text, NULL, 10) : 0;
    if (strstr(text, "NOSPACE") != NULL) {
        status->has_disks_alarm |= id == SPACE_ALARM_ID;
        status->has_quota_alarm |= id != SPACE_ALARM_ID;
        status->quota_id = id != SPACE_ALARM_ID ? id : status->quota_id;
    } else if (strstr(text, "CORRUPT") != NULL) {
        status->has_corrupt_alarm = true;
        status->corrupt_id = id;
    }
}

void status_facts_add_error(struct status_facts *status, const char *text)
{
    const char *lease = after(text, "an expired lease stays: deleting all keys of lease ");
    const char *cause = after(text, "this member is unfit: ");
    for (enum unfit unfit = FIT + 1; cause != NULL && unfit < UNFIT_CAUSES; unfit++) {
        if (str_eq(cause, unfit_text(unfit))) {
            status->unfit = unfit;
            return;
        }
    }
    if (str_starts(text, "memberID:") || str_starts(text, "alarm:")) {
        add_alarm(status, text);
    } else if (lease != NULL) {
        status->stuck_lease = strtoull(lease, NULL, 16);
    } else if (str_starts(text, "repair of cluster ")) {
        status->is_in_other_cluster = true;
    } else if (!str_eq(text, "etcdserver: no leader") &&
               !str_starts(text, "this member refuses clients: ")) { /* its metrics say why */
        size_t len = strlen(status->repairs);
        (void)snprintf(status->repairs + len, sizeof(status->repairs) - len, "%s%s",
                       len > 0 ? "; " : "", text);
    }
}

static void set_number(struct metric_facts *metrics, size_t row, double value)
{
    memcpy((char *)metrics + numbers[row].offset, &value, sizeof(value));
}

void metric_facts_init(struct metric_facts *metrics)
{
    *metrics = (struct metric_facts){0};
    for (size_t i = 0; i < ARRAY_LEN(numbers); i++) {
        set_number(metrics, i, NAN);
    }
}

/* The value of the only label of a series that begins with `prefix`. Its data is NULL otherwise. */
static struct slice label_of(const char *series, const char *prefix)
{
    const char *value = after(series, prefix);
    return value != NULL && str_ends(value, "\"}") ? slice_of(value, strlen(value) - 2)
                                                   : (struct slice){0};
}

/* Copies a label's value, which ends at a quote, and returns what follows that. The text format puts
 * a backslash before a quote or a backslash, and writes a newline as \n. */
static const char *copy_label(const char *value, char *out, size_t size)
{
    const char *end = out + size - 1;
    for (; *value != '\0' && *value != '"'; value++) {
        bool is_escape = *value == '\\' && value[1] != '\0';
        value += is_escape;
        if (out < end) {
            *out++ = (char)(is_escape && *value == 'n' ? '\n' : *value);
        }
    }
    *out = '\0';
    return value + (*value == '"');
}

static void add_fault(struct metric_facts *metrics, const char *labels, struct reported_fault f)
{
    labels = after(copy_label(labels, f.kind, sizeof(f.kind)), ",title=\"");
    labels = after(copy_label(str_or(labels, ""), f.title, sizeof(f.title)), ",fix=\"");
    if (labels != NULL && metrics->n_faults < FACTS_FAULTS) {
        (void)copy_label(labels, f.fix, sizeof(f.fix));
        metrics->faults[metrics->n_faults++] = f;
    }
}

/* The span that a series with the label span="N" is about, or NULL. The member counts from the
 * latest one. */
static struct local_span *span_of(struct local_backups *b, const char *name, const char *prefix)
{
    struct slice label = label_of(name, prefix);
    size_t number = label.len == 1 ? (size_t)(label.data[0] - '0') : LOCAL_SPANS_MAX;
    return number < LOCAL_SPANS_MAX ? &b->spans[LOCAL_SPANS_MAX - 1 - number] : NULL;
}

/* `name` is what follows LOCAL_SERIES. */
static void add_local(struct metric_facts *metrics, const char *name, int64_t value)
{
    struct local_backups *b = &metrics->backups;
    const struct {
        const char *name;
        int64_t *field;
    } rows[] = {
        {"snapshots", &b->n_snapshots},
        {"oldest_snapshot_timestamp_seconds", &b->oldest_s},
        {"newest_snapshot_timestamp_seconds", &b->newest_s},
        {"first_revision", &b->first_revision},
        {"last_revision", &b->last_revision},
        {"earlier_spans", &b->n_earlier_spans},
        {"missing_bytes", &b->missing_bytes},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        *rows[i].field = str_eq(name, rows[i].name) ? value : *rows[i].field;
    }
    b->is_known |= str_eq(name, "known");
    b->is_none_usable |= str_eq(name, "none_usable");
    b->shares_disk |= str_eq(name, "shares_disk");
    struct local_span *span = span_of(b, name, "span_start_timestamp_seconds{span=\"");
    if (span != NULL) {
        span->from_s = value;
    }
    span = span_of(b, name, "span_end_timestamp_seconds{span=\"");
    if (span != NULL) {
        span->to_s = value;
    }
    b->n_spans = LOCAL_SPANS_MAX; /* local_backups_checked drops the empty ones */
    struct slice directory = label_of(name, "info{directory=\"");
    if (directory.len > 0) {
        (void)copy_label((const char *)directory.data, metrics->backup_directory, FACTS_PATH_BYTES);
    }
}

/* What follows `name`, such as `release="`, in a series that begins with `prefix`, or else NULL. */
static const char *label_in(const char *series, const char *prefix, const char *name)
{
    const char *label = str_starts(series, prefix) ? strstr(series, name) : NULL;
    return label != NULL ? label + strlen(name) : NULL;
}

static void add_peer(struct metric_facts *metrics, const char *series, double value)
{
    const char *remote = label_in(series, "etcd_network_active_peers{", "Remote=\"");
    metrics->tells_contacts |= remote != NULL;
    /* A removed member keeps its series of contact, as 0, and so must not take a place. */
    const char *id_text =
        remote != NULL && value > 0 ? remote : label_in(series, PEER_SERIES, "{To=\"");
    char *rest = NULL;
    uint64_t id = id_text != NULL ? strtoull(id_text, &rest, 16) : 0;
    struct reported_peer *p = metrics->peers;
    while (p < metrics->peers + metrics->n_peers && p->id != id) {
        p++;
    }
    if (id == 0 || p == metrics->peers + FACTS_PEERS || value < 0 || value >= (double)INT64_MAX) {
        return;
    }
    metrics->n_peers += p == metrics->peers + metrics->n_peers;
    p->id = id;
    p->is_in_contact |= remote != NULL;
    const char *name = str_or(after(series, PEER_SERIES), "");
    const char *error = str_or(after(rest, "\",error=\""), "");
    if (str_starts(name, "reached{")) {
        p->is_reached = value > 0;
        (void)copy_label(error, p->dial_error, sizeof(p->dial_error));
    } else if (str_starts(name, "snapshot_failing{")) {
        (void)copy_label(error, p->copy_error, sizeof(p->copy_error));
    } else if (str_starts(name, "snapshot_sent_bytes{")) {
        p->is_sending = true;
        p->sent_bytes = value;
    } else if (str_starts(name, "snapshot_size_bytes{")) {
        p->size_bytes = value;
    } else if (str_starts(name, "runs_etcd{")) {
        p->may_run_etcd = value > 0;
    }
}

void metric_facts_add(struct metric_facts *metrics, const char *series, double value)
{
    for (size_t i = 0; i < ARRAY_LEN(numbers); i++) {
        if (str_eq(series, numbers[i].series)) {
            set_number(metrics, i, value);
        }
    }
    const char *release = label_in(series, "pintle_build_info{", "release=\"");
    if (release != NULL) {
        (void)copy_label(release, metrics->release, sizeof(metrics->release));
    }
    metrics->bucket.has_bucket |= str_eq(series, BUCKET_SERIES "lag_seconds");
    if (str_eq(series, BUCKET_SERIES "known")) {
        metrics->bucket.is_known = value > 0;
    }
    add_peer(metrics, series, value);
    if (value <= 0) {
        return; /* a labelled series that no longer applies is still exported, as 0 */
    }
    if (str_starts(series, LOCAL_SERIES) && value < (double)INT64_MAX) {
        add_local(metrics, after(series, LOCAL_SERIES), (int64_t)value);
    }
    metrics->is_pintle |= str_eq(series, "etcd_server_go_version{server_go_version=\"none\"}");
    const char *id = after(series, "etcd_server_id{server_id=\"");
    metrics->member_id = id != NULL ? strtoull(id, NULL, 16) : metrics->member_id;
    const char *reported = after(series, "pintle_up_fault{fault=\"");
    if (reported != NULL) {
        add_fault(metrics, reported, (struct reported_fault){.is_critical = value > 1});
    }
    reported = after(series, "pintle_up_advice{advice=\"");
    if (reported != NULL) {
        add_fault(metrics, reported, (struct reported_fault){.is_advice = true});
    }
    struct slice fault = label_of(series, BUCKET_SERIES "fault{fault=\"");
    if (fault.len > 0) {
        bucket_opinion_add(&metrics->bucket, fault);
    }
    struct slice cause = label_of(series, "pintle_member_unfit{cause=\"");
    for (enum unfit unfit = FIT + 1; cause.len > 0 && unfit < UNFIT_CAUSES; unfit++) {
        metrics->unfit = slice_eq(cause, slice_str(unfit_name(unfit))) ? unfit : metrics->unfit;
    }
    struct slice file = label_of(series, "pintle_certificate_expiry_timestamp_seconds{file=\"");
    if (file.len > 0 && value < YEAR_10000_S && metrics->n_certificates < FACTS_CERTIFICATES) {
        struct certificate_facts *c = &metrics->certificates[metrics->n_certificates++];
        (void)snprintf(c->file, sizeof(c->file), "%.*s", (int)file.len, (const char *)file.data);
        c->until_s = (int64_t)value;
    }
    struct slice url = label_of(series, "pintle_former_member_info{url=\"");
    size_t len = url.len > 0 ? strlen(metrics->former_urls) : 0;
    if (url.len > 0 && len + url.len + 1 < FACTS_FORMER_BYTES) {
        (void)snprintf(metrics->former_urls + len, FACTS_FORMER_BYTES - len, "%.*s ", (int)url.len,
                       (const char *)url.data);
    }
}

struct reported_peer metric_facts_peer(const struct metric_facts *metrics, uint64_t id)
{
    for (size_t i = 0; metrics != NULL && i < metrics->n_peers; i++) {
        if (metrics->peers[i].id == id) {
            return metrics->peers[i];
        }
    }
    return (struct reported_peer){0};
}

bool client_facts_has(const struct client_facts *clients, const char *user, int64_t until_s)
{
    for (const struct expiring_client *c = clients->expiring; c < clients->expiring + clients->n;
         c++) {
        if (c->until_s == until_s && strncmp(c->user, user, sizeof(c->user) - 1) == 0) {
            return true;
        }
    }
    return false;
}

void client_facts_add(struct client_facts *clients, const char *user, const char *address,
                      int64_t until_s)
{
    if (clients->n < FACTS_CLIENTS && !client_facts_has(clients, user, until_s)) {
        struct expiring_client *c = &clients->expiring[clients->n++];
        (void)snprintf(c->user, sizeof(c->user), "%s", user);
        (void)snprintf(c->address, sizeof(c->address), "%s", address);
        c->until_s = until_s;
    }
}
