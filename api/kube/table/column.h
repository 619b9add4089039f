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
#define CELL_ITEMS_SHOWN 3u /* of a long list; the rest is counted */

struct cell {
    struct arena *arena;
    const struct column *column;
    const struct val *object;
    const struct val *v; /* at the column's path; may be NULL */
    int64_t now_us;
};

/* Without a function the cell is the value at `path`. */
struct column {
    const char *name; /* "" for a cell that upstream sends without a definition */
    const char *path; /* NULL: the whole object */
    const char *(*text)(const struct cell *c);
    struct val *(*value)(const struct cell *c);
    const char *argument; /* for the function */
    const char *empty;    /* shown in place of an empty text */
    const char *type;     /* as declared, which need not be the cell's; NULL: "string" */
    const char *format;
    const char *description;
    int64_t priority; /* above 0 only `-o wide` shows the column */
    const struct jsonpath *jsonpath;
    /* For outlines, if the function needs less than all of `path`: comma-separated paths in the form
     * of kube_table_reads. */
    const char *reads;
};

struct kube_table {
    const char *group;
    const char *kind;
    const struct column *columns; /* ends with a row of zeros */
    void (*finish_row)(struct arena *a, const struct val *object, struct val *row);
    int (*compare_rows)(const struct val *x, const struct val *y);
    /* Objects are far larger than what the columns read, so lists keep only that. */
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
const char *cell_list(const struct cell *c); /* each element's string at the path `argument` */
const char *cell_labels(const struct cell *c);
const char *cell_selector(const struct cell *c);
/* The strings at the comma-separated paths in `argument`, joined by slashes. */
const char *cell_reference(const struct cell *c);
/* The name, marked when one of the comma-separated annotations in `argument` is "true". */
const char *cell_class_name(const struct cell *c);

/* --- helpers for such functions --- */

const char *cell_text_of(struct arena *a, const struct val *scalar);
const char *cell_first_of(const char *text, const char *fallback); /* `text` unless it is "" */
/* Sorts a list of strings, and joins the distinct non-empty ones. */
const char *cell_join_set(struct arena *a, struct val *strings);
/* "a,b,c + 2 more..." */
const char *cell_join_some(struct arena *a, const struct val *shown, const char *separator,
                           size_t n_all);

#endif
