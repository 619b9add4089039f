/* interest.h - what a change means to a reader with a namespace and selectors.
 *
 * What        Whether a change matches is decided from the object's key, and from two *rows*, for
 *             the object before and after the change. A row is a compact copy of what selectors
 *             test. Its *columns* are the labels, and single selectable fields.
 * Callers     the feed, its audiences and its journals.
 * Thread      any; rows are immutable.
 */
#ifndef API_KUBE_STORAGE_INTEREST_H
#define API_KUBE_STORAGE_INTEREST_H

#include "api/kube/storage/row.h"
#include "base/buf.h"

enum change_state { CHANGE_BEFORE, CHANGE_AFTER, CHANGE_STATES };

struct change_summary {
    int64_t revision;
    struct slice key;                /* "name" or "namespace/name" */
    uint32_t name_at;                /* the offset in `key` at which the name begins */
    bool exists[CHANGE_STATES];      /* whether the object exists before and after the change */
    struct buf *rows[CHANGE_STATES]; /* its rows before and after; each may be NULL */
};

/* How a change appears to one reader. CHANGE_NONE means that it does not concern the reader.
 * CHANGE_UNKNOWN means that the answer depends on a column that the rows lack. */
enum change_verdict { CHANGE_ADDS, CHANGE_MODIFIES, CHANGE_DELETES, CHANGE_NONE, CHANGE_UNKNOWN };

/* The objects that a reader selects. All that this struct points to is borrowed. */
struct interest {
    const struct kube_resource *resource;
    const char *namespace; /* "": all */
    const char *name;      /* NULL: all */
    struct selector labels, fields;
    uint32_t columns; /* a bit for each column that the selectors test */
};

struct slice change_namespace(const struct change_summary *change);
struct slice change_name(const struct change_summary *change);

/* `namespace`, `labels` and `fields` may be NULL. */
struct interest interest_of(const struct kube_resource *resource, const char *namespace,
                            const struct selector *labels, const struct selector *fields);
enum change_verdict interest_judge(const struct interest *interest,
                                   const struct change_summary *change);

/* --- packed rows --- */

/* One label or field of a row. Equal cells have equal bytes. */
struct cell {
    struct slice bytes;
    size_t head_len; /* the length of the part of `bytes` before the value, which names the cell */
};

#define COLUMN_LABELS 0u

/* Returns the column of the selectable field `label`. For the name and the namespace it returns
 * COLUMN_LABELS, because they are in the key and need no column. */
unsigned column_of_field(const struct kube_resource *resource, const char *label);
/* Append a cell's bytes. `key` is that of a label, and empty for a field. */
void cell_write(struct bytes *out, unsigned column, struct slice key, struct slice value);

struct buf *packed_row_create(struct object_row *row, uint32_t columns);
/* Returns the columns that the row has, as a set of bits, or 0 if `row` is NULL. */
uint32_t packed_row_columns(const struct buf *row);
/* Reads the row's next cell. Start with *at set to 0. Returns false after the last cell, and if
 * `row` is NULL. */
bool packed_row_next(const struct buf *row, size_t *at, struct cell *cell);

#endif
