/* row.h - an object's labels and selectable fields, and its outline.
 *
 * What        Finds each label or field in the JSON at its first use, and remembers it. Any number of
 *             selectors can therefore examine one object for the price of one.
 * Callers     read/filter.c, the feed's readers, catalogs.
 * Thread      the arena's owner.
 * Lifetime    A row and its results are valid as long as its JSON and its arena.
 */
#ifndef API_KUBE_STORAGE_ROW_H
#define API_KUBE_STORAGE_ROW_H

#include "api/kube/object/selector.h"
#include "api/kube/schema/resource.h"

/* Set the first three members, and zero the rest. */
struct object_row {
    const struct kube_resource *resource;
    struct arena *scratch;
    struct slice json; /* empty: there is no object */

    struct slice labels;  /* private; NULL until it is needed */
    struct slice *fields; /* private; in the order of resource->field_selectors */
};

/* The JSON of metadata.labels; "{}" when there are none. */
struct slice row_labels(struct object_row *row);
/* False when the object has no such label. */
bool row_label(struct object_row *row, const char *key, struct slice *value);
/* `label` is one of the resource's field_selectors. An unset field has its zero value. */
struct slice row_field(struct object_row *row, const char *label);
/* A row without an object does not match. */
bool row_matches(struct object_row *row, const struct selector *labels,
                 const struct selector *fields);

/* The outline of a large object is JSON with its kind, apiVersion and metadata, and with what the
 * columns read of a custom resource or of an outlined table (table/table.h). That of a Secret never
 * has the values of its data. Empty if it would not be much shorter. */
struct slice row_outline(const struct object_row *row);
/* Whether outlines have all that the columns of the resource's Table show. */
bool row_outline_fills_table(const struct kube_resource *resource);

#endif
