/* feed.h - the changes of one resource, for any number of readers.
 *
 * What        Readers that are up to date share one watch of the store. A reader that starts in
 *             the past or falls behind reads the store's history until it has caught up.
 * Callers     views and API watches.
 * Thread      the server's loop. Nothing here suspends.
 * Invariants  A reader gets each change once and in order. No event is kept in memory.
 *             Callbacks never run inside these functions, and must not open or close a reader.
 */
#ifndef API_KUBE_STORAGE_FEED_H
#define API_KUBE_STORAGE_FEED_H

#include "api/kube/storage/storage.h"

struct feed_reader; /* opaque */

/* One change, valid during the callback. Both states carry the revision of the change. */
struct feed_event {
    struct slice key; /* "name" or "namespace/name" */
    struct slice namespace, name;
    struct stored before; /* empty JSON: the object is new */
    struct stored after;  /* empty JSON: the object is deleted */
    struct arena *scratch;
    struct watch_frame *frames; /* NULL at first; API watches share their encodings here */
};

struct feed_spec {
    const struct kube_resource *resource;
    int64_t revision; /* deliver the changes behind it */
    /* Optional, and borrowed until feed_close. The reader gets only this namespace, and is spared
     * most events about other names and about objects with another spec.nodeName. */
    const char *namespace, *name, *node;
    /* Return false to get no further revision until feed_resume. */
    bool (*event)(void *arg, struct feed_event *event);
    /* Optional: answers feed_request_progress. Not for a reader with a name or a node. */
    void (*progress)(void *arg);
    /* Nothing more will come. 410 Expired: a change that the reader needs is compacted. */
    void (*failed)(void *arg, const struct kube_status *failure);
    void *arg;
};

struct feed_reader *feed_open(struct kube_storage *storage, const struct feed_spec *spec);
void feed_close(struct feed_reader **reader);
void feed_resume(struct feed_reader *reader);
/* Outside callbacks, every change up to this revision has been delivered. While the resource does
 * not change, it follows the store's revision with a delay of some seconds. */
int64_t feed_position(const struct feed_reader *reader);
/* Bring the position to the newest revision that this server has seen. */
void feed_request_progress(struct feed_reader *reader);

#endif
