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

    struct slice labels;  /* private; the JSON of the labels, unset until it is first needed */
    struct slice *fields; /* private; cached values, in the order of resource->field_selectors */
};

/* The JSON of metadata.labels; "{}" when there are none. */
struct slice row_labels(struct object_row *row);
/* False when the object has no such label. */
bool row_label(struct object_row *row, const char *key, struct slice *value);
/* `label` is one of the resource's field_selectors. An unset field has its zero value. */
struct slice row_field(struct object_row *row, const char *label);
/* Whether the object matches both selectors. A row with empty JSON never matches. */
bool row_matches(struct object_row *row, const struct selector *labels,
                 const struct selector *fields);

/* Returns the object's *outline*: abridged JSON from which lists of metadata and Tables can be
 * answered. It has the kind, apiVersion and metadata. For a custom resource or a kind with an
 * outlined table (table/table.h), it also has what the columns read. A Secret's outline never has
 * the values of its data. The result is empty if it would not be much shorter than the object. */
struct slice row_outline(const struct object_row *row);
/* Whether outlines have all that the columns of the resource's Table show. */
bool row_outline_fills_table(const struct kube_resource *resource);

#endif
