/* source.h - a watch of the store whose values may need a conversion webhook or a KMS plugin.
 *
 * What        Behaves as store_watch. If stored_needs_task holds for the resource, the values of
 *             all events are delivered as finished JSON in the resource's version. Otherwise they
 *             are delivered as they are stored, once their KMS plugin has been asked for their keys.
 * Callers     the feed.
 * Thread      the server's loop.
 */
#ifndef API_KUBE_STORAGE_SOURCE_H
#define API_KUBE_STORAGE_SOURCE_H

#include "api/kube/storage/storage_internal.h"
#include "api/store/previous.h"

struct feed_source; /* opaque */

/* Why a source has ended. Valid during the callback. */
struct source_failure {
    const struct kube_status *status; /* NULL: the history is compacted */
    int64_t compact_revision; /* where the store has compacted; set only if `status` is NULL */
    /* The revision of the last change that could not be converted, or OUTAGE_OF_STORE if the store
     * itself has failed. */
    int64_t revision;
};

typedef void source_failed_fn(void *arg, const struct source_failure *failure);

/* `failed` takes the place of spec->failed. A failed conversion is also logged. */
struct feed_source *feed_source_open(struct kube_storage *storage,
                                     const struct kube_resource *resource,
                                     const struct store_watch_spec *spec, source_failed_fn *failed);
/* As store_watch_choose_previous. Values that need a webhook or a plugin are not offered to it. */
void feed_source_choose_previous(struct feed_source *source, store_chooser *choose);
/* Closes the watch. None of its callbacks runs afterwards. Accepts NULL. */
void feed_source_close(struct feed_source **source);
void feed_source_request_progress(struct feed_source *source, int64_t revision);

#endif
