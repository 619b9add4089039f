/* local_backups.c - see local_backups.h. docs/alerts.yml has the same faults for Prometheus. */
#include "recovery/diagnosis/local_backups.h"

#include <inttypes.h>

#include "base/size.h"
#include "base/string_list.h"
#include "base/text.h"
#include "base/timestamp.h"

#define SPANS_SHOWN 3U /* in a text; the JSON has all that were reported */

static bool is_time(int64_t time_s)
{
    return time_s > 0 && time_s < LOCAL_TIME_END_S;
}

struct local_backups local_backups_checked(const struct local_backups *reported)
{
    if (reported->directory == NULL || reported->directory[0] == '\0') {
        return (struct local_backups){0};
    }
    if (!reported->is_known) {
        return (struct local_backups){.directory = reported->directory};
    }
    struct local_backups b = *reported;
    b.n_snapshots = is_time(b.oldest_s) && is_time(b.newest_s) ? b.n_snapshots : 0;
    b.n_earlier_spans = b.n_earlier_spans > 0 ? b.n_earlier_spans : 0;
    b.n_spans = 0;
    for (size_t i = 0; i < reported->n_spans; i++) {
        const struct local_span span = reported->spans[i];
        if (is_time(span.from_s) && is_time(span.to_s) && span.from_s <= span.to_s) {
            b.spans[b.n_spans++] = span;
        }
    }
    return b;
}

const char *local_backups_duration(struct arena *a, int64_t s)
{
    return s / 86400 >= 2  ? str_printf(a, "%" PRId64 " days", s / 86400)
           : s / 3600 >= 2 ? str_printf(a, "%" PRId64 " h", s / 3600)
           : s / 60 >= 2   ? str_printf(a, "%" PRId64 " min", s / 60)
                           : str_printf(a, "%" PRId64 " s", s > 0 ? s : 0);
}

const char *local_backups_time(struct arena *a, int64_t time_s)
{
    char text[TIMESTAMP_BYTES];
    (void)timestamp_format(time_s * TIMESTAMP_SECOND, TIMESTAMP_SECONDS, text);
    return str_copy(a, text);
}

static const char *snapshots_text(struct arena *a, const struct local_backups *b, int64_t now_s)
{
    if (b->n_snapshots <= 0) {
        return b->is_known ? "no snapshot" : "not read yet";
    }
    const char *newest = local_backups_duration(a, now_s - b->newest_s);
    return b->n_snapshots == 1
               ? str_printf(a, "1 snapshot, %s old", newest)
               : str_printf(a, "%" PRId64 " snapshots, %s to %s old", b->n_snapshots, newest,
                            local_backups_duration(a, now_s - b->oldest_s));
}

const char *const *local_backups_lines(struct arena *a, const struct local_backups *b,
                                       int64_t now_s)
{
    if (b->directory == NULL) {
        return string_list_concat(a, NULL, NULL);
    }
    const char *revisions = b->first_revision > 0
                                ? str_printf(a, "; revisions %" PRId64 " to %" PRId64,
                                             b->first_revision, b->last_revision)
                                : "";
    const char *const *lines = string_list_with(
        a, NULL, str_printf(a, "%s: %s%s", b->directory, snapshots_text(a, b, now_s), revisions));
    size_t first = b->n_spans > SPANS_SHOWN ? b->n_spans - SPANS_SHOWN : 0;
    uint64_t n_earlier = (uint64_t)b->n_earlier_spans + first;
    for (size_t i = first; i < b->n_spans; i++) {
        const struct local_span *span = &b->spans[i];
        const char *before =
            i > first        ? str_printf(a, ", after a gap of %s",
                                          local_backups_duration(a, span->from_s - span[-1].to_s))
            : n_earlier == 0 ? ""
                             : str_printf(a, ", after %" PRIu64 " earlier span%s", n_earlier,
                                          n_earlier > 1 ? "s" : "");
        lines = string_list_with(a, lines,
                                 str_printf(a, "  %s to %s%s", local_backups_time(a, span->from_s),
                                            local_backups_time(a, span->to_s), before));
    }
    return lines;
}

const char *local_backups_absence(struct arena *a, const struct local_backups *b)
{
    return b->is_none_usable ? str_printf(a, "has no usable backup in %s", b->directory) : NULL;
}

const char *local_backups_shortfall(struct arena *a, const struct local_backups *b)
{
    return b->missing_bytes > 0
               ? str_printf(a, "lacks %s of disk space for its backups%s",
                            SIZE_TEXT(b->missing_bytes), b->shares_disk ? " and its quota" : "")
               : NULL;
}

/* The budget leaves the store room for its quota and for a copy of that size. */
const char *local_backups_ways_out(struct arena *a, const struct local_backups *b, const char *move,
                                   const char *lower_quota)
{
    const char *quota =
        b->shares_disk
            ? str_printf(a, ". Or lower the quota %s, which saves twice as much", lower_quota)
            : "";
    return str_printf(a, "free space on the disk of %s or enlarge it, or move the backups %s%s",
                      b->directory, move, quota);
}
