/* column.h - how a table describes its columns.
 *
 * What        A column is a path into the object and, where needed, a function that formats it.
 * Callers     the files of this folder.
 * Thread      any.
 */
#ifndef API_KUBE_TABLE_COLUMN_H
#define API_KUBE_TABLE_COLUMN_H

#include <inttypes.h>

#include "api/kube/object/timestamp.h"
#include "api/kube/table/table.h"
#include "base/dict.h"

#define NONE "<none>"
#define UNSET "<unset>"
#define UNKNOWN "<unknown>"
#define CELL_ITEMS_SHOWN 3u /* a cell shows so many items of a list, and counts the rest */

struct cell {
    struct arena *arena;
    const struct column *column;
    const struct val *object;
    const struct val *v; /* the object's value at the column's path; may be NULL */
    int64_t now_us;
};

/* One column of a table. `text` or `value` computes its cells. Without either, a cell is the
 * object's value at `path`. */
struct column {
    /* It is "" for a cell that upstream sends in each row without defining a column for it. */
    const char *name;
    const char *path; /* NULL: the whole object */
    const char *(*text)(const struct cell *c);
    struct val *(*value)(const struct cell *c);
    const char *argument; /* a parameter for the function `text` or `value` */
    const char *empty;    /* shown in place of an empty text */
    /* The type in the column's definition, which the cells need not have. NULL stands for
     * "string". */
    const char *type;
    const char *format;
    const char *description;
    int64_t priority; /* if above 0, only `-o wide` shows the column */
    const struct jsonpath *jsonpath;
    /* If the column's function reads only parts of the value at `path`, this lists them, so that
     * outlines (storage/row.h) can leave out the rest. It has comma-separated paths in the form of
     * kube_table_reads. */
    const char *reads;
};

struct kube_table {
    const char *group;
    const char *kind;
    const struct column *columns; /* ends with a row of zeros */
    void (*finish_row)(struct arena *a, const struct val *object, struct val *row);
    int (*compare_rows)(const struct val *x, const struct val *y);
    /* Set if the kind's objects are far larger than what the columns read. Lists then cache only
     * those parts, as outlines (storage/row.h). */
    bool is_outlined;
};

/* clang-format off */
#define WIDE .priority = 1
#define INTEGER .value = cell_number, .type = "integer"
#define BOOLEAN .value = cell_bool, .type = "boolean"
#define NAME_COLUMN {"Name", .path = "metadata.name", .format = "name"}
#define AGE_COLUMN {"Age", "metadata.creationTimestamp", .text = cell_age, .empty = UNKNOWN}
#define CONTAINER_COLUMNS(template) \
    {"Containers", template ".spec.containers", .text = cell_list, .argument = "name", WIDE}, \
    {"Images", template ".spec.containers", .text = cell_list, .argument = "image", WIDE}
/* clang-format on */

/* Each ends with a row of zeros. */
extern const struct kube_table kube_pod_tables[], kube_core_tables[], kube_workload_tables[],
    kube_network_tables[], kube_cluster_tables[], kube_storage_tables[];

/* --- functions for columns --- */

struct val *cell_number(const struct cell *c); /* an integer, or the size of a collection */
struct val *cell_bool(const struct cell *c);
const char *cell_scalar(const struct cell *c); /* a number as text */
const char *cell_age(const struct cell *c);
/* Joins the strings that the list's elements have at the path in the column's `argument`. */
const char *cell_list(const struct cell *c);
const char *cell_labels(const struct cell *c);
const char *cell_selector(const struct cell *c);
/* The strings at the comma-separated paths in `argument`, joined by slashes. */
const char *cell_reference(const struct cell *c);
/* Returns the object's name, marked as the default if one of the comma-separated annotations in
 * `argument` is "true". */
const char *cell_class_name(const struct cell *c);

/* --- helpers for such functions --- */

const char *cell_text_of(struct arena *a, const struct val *scalar);
/* Returns `text`, or `fallback` if `text` is "". */
const char *cell_first_of(const char *text, const char *fallback);
/* Sorts a list of strings, and joins the distinct non-empty ones. */
const char *cell_join_set(struct arena *a, struct val *strings);
/* Joins the strings in `shown`, and adds how many of `n_all` are left out: "a,b,c + 2 more...". */
const char *cell_join_some(struct arena *a, const struct val *shown, const char *separator,
                           size_t n_all);

#endif
