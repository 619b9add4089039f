/* catalog.h - which objects a selection has to read, at any recent revision.
 *
 * What        One row for each object: its key, its size and the columns that were asked for. Rows
 *             are indexed by each label and field. See api/kube/README.md, "Catalogs".
 * Callers     catalogs.c keeps one current; pages.c reads what it finds.
 * Thread      its owner's. It has no I/O and no clock.
 * Invariants  A search may name too many objects, and never too few. An outline is an exact match.
 *             Keys are "name" or "namespace/name".
 */
#ifndef API_KUBE_STORAGE_CATALOG_H
#define API_KUBE_STORAGE_CATALOG_H

#include "api/kube/storage/row.h"
#include "api/kube/storage/storage.h"

#define CATALOG_OBJECT_COST 256u /* reading an object costs its bytes, and so many more */

struct catalog; /* opaque */

/* The columns, as bits, that can answer the scan. 0: no catalog can shorten it. */
unsigned catalog_columns(const struct storage_scan *scan);

/* It is then given each object of `revision`, and afterwards each change in order. */
struct catalog *catalog_create(unsigned columns, int64_t revision);
void catalog_destroy(struct catalog **catalog);
/* A row without JSON deletes the key. Without `may_outline`, searches have the object read. */
void catalog_put(struct catalog *catalog, struct slice key, int64_t revision,
                 struct object_row *object, bool may_outline);
size_t catalog_bytes(const struct catalog *catalog);

struct catalog_search {
    const struct storage_scan *scan; /* its selectors, revision and `outlines` */
    struct slice start, end;         /* `end` is exclusive; empty: none */
    /* The batch ends as soon as it has reached one of these. */
    size_t matches_max, keys_max, bytes_max;
};

/* Adjacent keys that are cheaper to read together, or one outline. */
struct catalog_span {
    struct slice first, last;
    size_t n_keys;
    struct stored outline; /* with JSON: there is nothing to read */
};

struct catalog_batch {
    struct catalog_span *spans; /* in key order */
    size_t n_spans, n_keys, bytes;
    struct slice next; /* the `start` of the next search; empty: there is none */
    size_t n_likely;   /* an estimate of the matches in the whole catalog */
};

/* The result is in `a`. False when the catalog no longer knows the scan's revision. The caller has
 * put every change up to it. */
bool catalog_find(const struct catalog *catalog, const struct catalog_search *search,
                  struct arena *a, struct catalog_batch *out);

#endif
