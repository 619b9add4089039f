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
/* In all. Those of single namespaces share half of it, and outlines stop at a quarter. Near a limit,
 * the largest catalogs are dropped first. */
#define CATALOGS_BYTES_MAX ((size_t)256 << 20)
#define CATALOG_IDLE_MS (30u * 60u * 1000u) /* unused for so long, it is dropped */

struct catalogs; /* opaque */

struct catalogs *catalogs_create(size_t bytes_max);
/* Drop the catalogs that belong to the loop of `storage`. Its tasks have returned. */
void catalogs_leave(struct catalogs *catalogs, const struct kube_storage *storage);
/* After every loop has left. */
void catalogs_destroy(struct catalogs **catalogs);
size_t catalogs_bytes(const struct catalogs *catalogs);
/* The store contradicts what it said earlier, as after a restore: use no present catalog again. */
void catalogs_distrust(struct catalogs *catalogs);

/* Whether a loaded catalog has the columns of `scan`. */
bool catalogs_cover(const struct storage_call *call, const struct storage_scan *scan);
/* Start to load one that has, at the scan's revision, unless that has failed recently. */
void catalogs_prepare(const struct storage_call *call, const struct storage_scan *scan);
/* catalog_find, into the call's arena. It waits for a load, and for the feed. */
bool catalogs_find(const struct storage_call *call, const struct catalog_search *search,
                   struct catalog_batch *out);

#endif
