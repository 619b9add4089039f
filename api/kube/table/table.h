/* table.h - the columns that `kubectl get` prints.
 *
 * What        Column definitions and rows of a meta.k8s.io Table, for built-in and custom kinds.
 *             The caller writes the envelope and each row's `object`. Members are in wire order.
 * Callers     request/reply, read, custom resources, storage/row.c.
 * Thread      any; a table is read only.
 */
#ifndef API_KUBE_TABLE_TABLE_H
#define API_KUBE_TABLE_TABLE_H

#include "api/kube/object/val.h"

struct kube_table; /* opaque */

/* The table of a built-in kind; "Scale" is in the group "autoscaling". A kind without columns of
 * its own gets "Name" and "Created At", so the result is never NULL. */
const struct kube_table *kube_table_find(const char *group, const char *kind);
/* The table for a version's additionalPrinterColumns, which may be NULL. It lives in `a`. */
const struct kube_table *kube_table_custom(struct arena *a, const struct val *columns);

/* The paths that the columns of a built-in kind read, as a list of strings. NULL unless its rows can
 * be made from outlines (storage/row.h). A path leads through a list into each element. One that
 * ends in ".#" needs only the keys of a map, and "" needs everything. */
struct val *kube_table_reads(struct arena *a, const struct kube_table *table);
bool kube_table_is_outlined(const struct kube_table *table);

/* The list `columnDefinitions`. */
struct val *kube_table_columns(struct arena *a, const struct kube_table *table);
/* One row: {"cells": [...]}, and "conditions" for a finished pod. A built-in `object` is in its
 * stored version (a v1 Event, an autoscaling/v2 autoscaler), normalized or as it is stored. */
struct val *kube_table_row(struct arena *a, const struct kube_table *table,
                           const struct val *object, int64_t now_us);

/* Whether the rows have another order than the list's items. Only FlowSchemas do. */
bool kube_table_is_sorted(const struct kube_table *table);
/* Put a list of rows in that order. */
void kube_table_sort(const struct kube_table *table, struct val *rows);

#endif
