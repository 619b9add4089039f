/* summary.c - see summary.h. */
#include "recovery/diagnosis/summary.h"

#include <inttypes.h>
#include <math.h>

#include "base/quote.h"
#include "base/text.h"
#include "base/timestamp.h"

static const char *const reach_names[REACH_UNSTARTED + 1] = {
    "up", "asking", "down", "silent", "running", "refuses", "misplaced", "foreign", "unstarted"};
static const char *const level_names[STORE_ADVICE + 1] = {"bad", "warn", "unchecked", "advice"};

const char *store_health_of(const struct member_view *m, const struct store_finding *findings)
{
    for (const struct store_finding *f = findings; f != NULL; f = f->next) {
        if (f->member == m && f->level <= STORE_WARN) {
            return f->kind;
        }
    }
    if (m->joining.state == JOINING_COPYING) {
        return "copying";
    }
    return m->is_leaderless ? "no-leader" : m->status != NULL ? "serving" : "unknown";
}

static void add_text(struct bytes *out, const char *name, const char *text)
{
    bytes_printf(out, ",\"%s\":", name);
    quote_json(out, slice_str(text));
}

static void add_number(struct bytes *out, const char *name, double value)
{
    bytes_printf(out, isfinite(value) ? ",\"%s\":%.15g" : ",\"%s\":null", name, value);
}

static void add_time(struct bytes *out, const char *name, int64_t time_s)
{
    char text[TIMESTAMP_BYTES];
    (void)timestamp_format(time_s * TIMESTAMP_SECOND, TIMESTAMP_SECONDS, text);
    bytes_printf(out, "\"%s\":\"%s\",\"%s_s\":%" PRId64, name, text, name, time_s);
}

static void add_backups(struct bytes *out, const struct local_backups *b)
{
    if (b->directory == NULL) {
        bytes_add_str(out, ",\"backups\":null");
        return;
    }
    bytes_printf(out, ",\"backups\":{\"known\":%s", b->is_known ? "true" : "false");
    add_text(out, "directory", b->directory);
    add_number(out, "snapshots", (double)b->n_snapshots);
    add_number(out, "oldest_snapshot_s", b->n_snapshots > 0 ? (double)b->oldest_s : NAN);
    add_number(out, "newest_snapshot_s", b->n_snapshots > 0 ? (double)b->newest_s : NAN);
    add_number(out, "first_revision", b->first_revision > 0 ? (double)b->first_revision : NAN);
    add_number(out, "last_revision", b->first_revision > 0 ? (double)b->last_revision : NAN);
    add_number(out, "missing_bytes", (double)b->missing_bytes);
    add_number(out, "earlier_spans", (double)b->n_earlier_spans);
    bytes_add_str(out, ",\"spans\":[");
    for (size_t i = 0; i < b->n_spans; i++) {
        bytes_add_str(out, i > 0 ? ",{" : "{");
        add_time(out, "from", b->spans[i].from_s);
        bytes_add_str(out, ",");
        add_time(out, "to", b->spans[i].to_s);
        bytes_add_str(out, "}");
    }
    bytes_add_str(out, "]}");
}

static void add_member(struct bytes *out, const struct member_view *m, const char *health)
{
    bytes_printf(out, "{\"id\":\"%" PRIx64 "\"", m->id);
    add_text(out, "name", m->name);
    add_text(out, "address", m->address);
    add_text(out, "role", m->role);
    add_text(out, "product", m->product);
    add_text(out, "release", m->release);
    add_text(out, "health", health);
    add_text(out, "reach", reach_names[m->reach]);
    add_text(out, "unfit", m->unfit != FIT ? unfit_name(m->unfit) : "");
    add_text(out, "bucket_fault", bucket_fault_name(m->bucket_fault));
    bytes_printf(out, ",\"has_metrics\":%s", m->metrics != NULL ? "true" : "false");
    add_number(out, "lag", m->lag);
    add_number(out, "store_bytes", m->store_bytes);
    add_number(out, "quota_bytes", m->quota_bytes > 0 ? m->quota_bytes : NAN);
    add_number(out, "copy_sent_bytes", m->joining.sent_bytes);
    add_number(out, "copy_size_bytes", m->joining.size_bytes);
    add_number(out, "sync_s", m->sync_s);
    add_number(out, "certificate_expiry_s", m->certificate_s);
    add_number(out, "last_backup_s", m->backup_s);
    add_backups(out, &m->backups);
    bytes_add_str(out, "}");
}

static void add_findings(struct bytes *out, const struct store_finding *first,
                         enum store_level from, enum store_level to)
{
    const char *separator = "";
    for (const struct store_finding *f = first; f != NULL; f = f->next) {
        if (f->level < from || f->level > to) {
            continue;
        }
        bytes_printf(out, "%s{\"kind\":\"%s\"", separator, f->kind);
        add_text(out, "level", level_names[f->level]);
        add_text(out, "member", f->member != NULL ? f->member->name : "");
        add_text(out, "title", f->title);
        add_text(out, "detail", f->detail);
        add_text(out, "fix", f->fix);
        bytes_add_str(out, ",\"commands\":[");
        STRINGS_EACH (command, f->commands) {
            bytes_add_str(out, command != f->commands ? "," : "");
            quote_json(out, slice_str(*command));
        }
        bytes_add_str(out, "]}");
        separator = ",";
    }
}

void store_summary_json(struct bytes *out, const struct store_view *view,
                        const struct store_finding *findings)
{
    bytes_printf(out, "\"cluster_id\":\"%" PRIx64 "\",\"members\":[", view->facts->cluster_id);
    EACH_MEMBER (m, view) {
        bytes_add_str(out, m != view->members ? "," : "");
        add_member(out, m, store_health_of(m, findings));
    }
    bytes_printf(out, "],\"bucket_witness_id\":\"%" PRIx64 "\"",
                 view->bucket_reporter != NULL ? view->bucket_reporter->id : 0);
    add_number(out, "voters", view->n_voters > 0 ? (double)view->n_voters : NAN);
    add_number(out, "answering_voters",
               view->n_voters > 0 ? (double)view->n_answering_voters : NAN);
    add_number(out, "bucket_lag_s", view->bucket.best != NULL ? view->bucket.lag_s : NAN);
    bytes_add_str(out, ",\"faults\":[");
    add_findings(out, findings, STORE_BAD, STORE_WARN);
    bytes_add_str(out, "],\"unchecked\":[");
    add_findings(out, findings, STORE_UNCHECKED, STORE_UNCHECKED);
    bytes_add_str(out, "],\"advice\":[");
    add_findings(out, findings, STORE_ADVICE, STORE_ADVICE);
    bytes_add_str(out, "]");
}
