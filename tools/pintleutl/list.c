/* list.c - `snapshot list`: what a bucket holds. */
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/mem.h"
#include "base/size.h"
#include "recovery/offsite/chain.h"
#include "recovery/offsite/inventory.h"
#include "tools/cli/table.h"
#include "tools/pintleutl/bucket.h"

enum { HISTORY, REVISION, TIME, SIZE, ENCRYPTED, LAST_REVISION, LAST_TIME, N_COLUMNS };

struct rows {
    struct utl_field *fields; /* owned; N_COLUMNS for each row */
    size_t n;
};

static void add_row(struct rows *rows, const struct offsite_object *snapshot,
                    const struct offsite_object *end)
{
    rows->fields = xrealloc(rows->fields, (rows->n + 1) * N_COLUMNS * sizeof(*rows->fields));
    struct utl_field *f = &rows->fields[rows->n++ * N_COLUMNS];
    f[HISTORY] = bucket_history(snapshot->history);
    f[REVISION] = bucket_number("Revision", "revision", "revision", snapshot->revision);
    f[TIME] = bucket_moment("Time", "time", "time", snapshot->time_ms);
    f[SIZE] = bucket_number("Size", "size", "size", (int64_t)snapshot->bytes);
    (void)text_size(snapshot->bytes, f[SIZE].shown);
    f[ENCRYPTED] =
        bucket_word("Encrypted", "encrypted", "encrypted", snapshot->keys != 0 ? "true" : "false");
    f[ENCRYPTED].quoted = false;
    f[LAST_REVISION] =
        bucket_number("Last revision", "last revision", "lastRevision", end->revision);
    f[LAST_TIME] = bucket_moment("Last time", "last time", "lastTime", end->time_ms);
}

/* Adds the row of a snapshot whose object is truncated. Nothing can be restored from it, so it has
 * no last revision. */
static void add_cut_row(struct rows *rows, const struct offsite_object *snapshot)
{
    add_row(rows, snapshot, &(struct offsite_object){0});
    struct utl_field *f = &rows->fields[(rows->n - 1) * N_COLUMNS];
    (void)snprintf(f[LAST_REVISION].shown, sizeof(f->shown), "cut");
    (void)snprintf(f[LAST_TIME].shown, sizeof(f->shown), "-");
}

static void add_point(struct bytes *text, const char *words, struct offsite_point point)
{
    bytes_printf(text, "%s %s (revision %" PRId64 ")", words,
                 bucket_moment("", "", "", point.time_ms).plain, point.revision);
}

/* Returns the index at which the bucket's log begins. The retention keeps daily snapshots without
 * their log, so the entries that are missing before this index are not reported as holes. */
static uint64_t log_start(struct offsite_set set)
{
    const struct offsite_object *newest =
        chain_base(set, (struct chain_target){INT64_MAX, UINT64_MAX});
    uint64_t start = newest != NULL ? newest->index : 0;
    for (size_t i = chain_count_snapshots(set); i < set.n; i++) {
        start = MIN(start, set.objects[i].first - 1);
    }
    return start;
}

static void add_summary(struct bytes *text, struct offsite_set set)
{
    const struct offsite_coverage coverage =
        chain_coverage(set, log_start(set), clock_wall_ns(clock_real()) / 1000000);
    bytes_printf(text, "History %s, encryption %s", offsite_history_text(set.objects->history).text,
                 offsite_encryption_name(coverage.encryption));
    if (coverage.to.revision == 0) {
        bytes_add_str(text, "\n  Nothing can be restored.\n");
        return;
    }
    if (coverage.to.time_ms != 0) {
        bytes_printf(text, "\n  Restores any moment from %s to %s",
                     time_text(coverage.from.time_ms).text, time_text(coverage.to.time_ms).text);
    }
    bytes_printf(text, "\n  Restores any revision from %" PRId64 " to %" PRId64 "%s",
                 coverage.from.revision, coverage.to.revision,
                 coverage.has_time_gaps ? "; their times have gaps" : "");
    if (coverage.n_earlier > 0) {
        bytes_printf(text, "\n  Earlier snapshots: %zu", coverage.n_earlier);
        add_point(text, ", back to", coverage.earlier[0]);
    }
    if (coverage.n_holes > 0) {
        bytes_printf(text, "\n  Holes in the log: %zu", coverage.n_holes);
    }
    bytes_add_str(text, "\n");
}

static void add_history(struct utl *u, struct rows *rows, struct offsite_set set)
{
    for (struct offsite_object *o = set.objects; o < set.objects + set.n; o++) {
        o->is_spoiled = offsite_is_cut(o);
        if (o->is_spoiled) {
            log_warn(u->log, "this object has the wrong size",
                     F_STR("name", offsite_name_of(o).text));
        }
    }
    uint64_t reached = 0;
    for (size_t i = 0; i < set.n && set.objects[i].kind == OFFSITE_SNAPSHOT; i++) {
        if (set.objects[i].is_spoiled) {
            add_cut_row(rows, &set.objects[i]);
            continue;
        }
        const struct offsite_object *end = chain_end(set, &set.objects[i]);
        add_row(rows, &set.objects[i], end);
        reached = end->index;
    }
    const struct offsite_object *beyond = chain_beyond(set, reached);
    if (beyond != NULL) {
        log_warn(u->log, "no snapshot leads to the latest pieces of this history",
                 F_STR("first", offsite_name_of(beyond).text));
    }
}

static void print_rows(enum utl_format format, const struct rows *rows)
{
    if (format != FORMAT_TABLE) {
        for (size_t i = 0; i < rows->n; i++) {
            utl_print(format, &rows->fields[i * N_COLUMNS], N_COLUMNS);
        }
        return;
    }
    const char *head[N_COLUMNS];
    const char **cells = xcalloc(rows->n * N_COLUMNS, sizeof(*cells));
    for (size_t i = 0; i < rows->n * N_COLUMNS; i++) {
        head[i % N_COLUMNS] = rows->fields[i].column;
        cells[i] = rows->fields[i].shown;
    }
    table_print(head, N_COLUMNS, cells, rows->n, stdout);
    free(cells);
}

int list_run(struct utl *u)
{
    enum utl_format format = FORMAT_SIMPLE;
    int code = bucket_read_words(u, &format);
    if (code != 0) {
        return code;
    }
    struct err_ctx why = {{0}};
    struct s3 *s3 = NULL;
    struct inventory inventory = {0};
    struct rows rows = {0};
    struct bytes summary = {0};
    enum err e = s3_open(u->flags.args[0], &s3, &why);
    e = e == OK ? inventory_list(&inventory, s3, NULL, NULL, &why) : e;
    for (struct offsite_set set = {0}; e == OK && inventory_next(&inventory, &set);) {
        add_history(u, &rows, set);
        add_summary(&summary, set);
    }
    if (rows.n > 0) {
        print_rows(format, &rows);
        /* The summary goes to standard error, because scripts take each line of the standard output
         * for a snapshot. */
        (void)fflush(stdout);
        (void)fwrite(summary.data, 1, format == FORMAT_TABLE ? summary.len : 0, stderr);
    } else if (e == OK) {
        e = err_set(&why, ERR_NOT_FOUND, "%s holds no snapshots", s3_location(s3));
    }
    bytes_deinit(&summary);
    free(rows.fields);
    inventory_deinit(&inventory);
    s3_close(&s3);
    return e == OK ? 0 : utl_fail(EXIT_ERROR, "%s", why.text);
}
