/* list.c - `snapshot list`: what a bucket holds. */
#include <stdlib.h>

#include "base/mem.h"
#include "base/size.h"
#include "tools/cli/table.h"
#include "tools/lib/offsite/chain.h"
#include "tools/lib/offsite/inventory.h"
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

static void add_history(struct utl *u, struct rows *rows, struct offsite_set set)
{
    uint64_t reached = 0;
    for (size_t i = 0; i < set.n && set.objects[i].kind == OFFSITE_SNAPSHOT; i++) {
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
    enum err e = s3_open(u->flags.args[0], &s3, &why);
    e = e == OK ? inventory_list(&inventory, s3, NULL, NULL, &why) : e;
    for (struct offsite_set set = {0}; e == OK && inventory_next(&inventory, &set);) {
        add_history(u, &rows, set);
    }
    if (rows.n > 0) {
        print_rows(format, &rows);
    } else if (e == OK) {
        e = err_set(&why, ERR_NOT_FOUND, "%s holds no snapshots", s3_location(s3));
    }
    free(rows.fields);
    inventory_deinit(&inventory);
    s3_close(&s3);
    return e == OK ? 0 : utl_fail(EXIT_ERROR, "%s", why.text);
}
