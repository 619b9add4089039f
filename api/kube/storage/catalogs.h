/* catalogs.h - the catalogs of a server: built for costly selections, and dropped when unused.
 *
 * What        A catalog (catalog.h) covers one namespace of a resource, or all of them. It is loaded
 *             by a scan, and then follows the feed. See api/kube/README.md, "Catalogs".
 * Callers     pages.c.
 * Thread      any loop of the server. A catalog belongs to the loop that first needed it, and the
 *             searches of other loops visit that one.
 * Invariants  A catalog answers only once it has seen every change up to the search's revision.
 *             When none answers, the caller reads every object.
 */
#ifndef API_KUBE_STORAGE_CATALOGS_H
#define API_KUBE_STORAGE_CATALOGS_H

#include "api/kube/storage/catalog.h"

#define CATALOGS_MAX 1024u
/* The memory limit for all catalogs together. Catalogs of single namespaces share half of it, and
 * no more outlines are kept beyond a quarter. Near a limit, the largest catalogs are dropped
 * first. */
#define CATALOGS_BYTES_MAX ((size_t)256 << 20)
#define CATALOG_IDLE_MS (30u * 60u * 1000u) /* a catalog that is unused for so long is dropped */

struct catalogs; /* opaque */

struct catalogs *catalogs_create(size_t bytes_max);
/* Drops the catalogs that belong to the loop of `storage`. That loop's tasks must have returned. */
void catalogs_leave(struct catalogs *catalogs, const struct kube_storage *storage);
/* Call it after every loop has called catalogs_leave. */
void catalogs_destroy(struct catalogs **catalogs);
size_t catalogs_bytes(const struct catalogs *catalogs);
/* Stops all existing catalogs from being used again. Call it when the store contradicts its earlier
 * answers, as after a restore. */
void catalogs_distrust(struct catalogs *catalogs);

/* Whether a loaded catalog has the columns of `scan`. */
bool catalogs_cover(const struct storage_call *call, const struct storage_scan *scan);
/* Starts to load a catalog with the columns of `scan`, at the scan's revision, unless such a load
 * has failed recently. */
void catalogs_prepare(const struct storage_call *call, const struct storage_scan *scan);
/* Runs catalog_find on a suitable catalog, with the result in the call's arena. It waits until the
 * catalog is loaded and has seen the changes up to the scan's revision. Returns false if no catalog
 * can answer. */
bool catalogs_find(const struct storage_call *call, const struct catalog_search *search,
                   struct catalog_batch *out);

#endif
