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

/* The overhead of reading one object, in bytes. Estimates of cost add it to the object's size. */
#define CATALOG_OBJECT_COST 256u

struct catalog; /* opaque */

/* Returns the columns that a catalog needs to answer the scan, as a set of bits. Returns 0 if no
 * catalog would make the scan shorter. */
unsigned catalog_columns(const struct storage_scan *scan);

/* Creates an empty catalog. The caller then passes catalog_put each object as of `revision`, and
 * afterwards each change in order. */
struct catalog *catalog_create(unsigned columns, int64_t revision);
void catalog_destroy(struct catalog **catalog);
/* Records an object's new state, or its deletion if `object` has no JSON. With `may_outline`, the
 * catalog may keep the object's outline (row.h). Otherwise a search makes its caller read the
 * object. */
void catalog_put(struct catalog *catalog, struct slice key, int64_t revision,
                 struct object_row *object, bool may_outline);
size_t catalog_bytes(const struct catalog *catalog);

struct catalog_search {
    const struct storage_scan *scan; /* the search uses its selectors, revision and `outlines` */
    struct slice start, end;         /* the range of keys; `end` is exclusive, or empty for none */
    /* A search returns one batch, which ends as soon as it has reached one of these limits. */
    size_t matches_max, keys_max, bytes_max;
};

/* A part of a search's result: a range of adjacent keys that is cheaper to read in one call, or one
 * object's outline. */
struct catalog_span {
    struct slice first, last;
    size_t n_keys;
    struct stored outline; /* if it has JSON, it stands for the object, which need not be read */
};

struct catalog_batch {
    struct catalog_span *spans; /* in key order */
    size_t n_spans, n_keys, bytes;
    struct slice next; /* the `start` of the next search; empty: there is none */
    size_t n_likely;   /* an estimate of the matches in the whole catalog */
};

/* Finds the next batch of keys that may match, and allocates it in `a`. Returns false if the
 * catalog no longer knows the scan's revision. The caller must have put every change up to that
 * revision. */
bool catalog_find(const struct catalog *catalog, const struct catalog_search *search,
                  struct arena *a, struct catalog_batch *out);

#endif
