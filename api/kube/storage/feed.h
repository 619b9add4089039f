/* feed.h - the changes of one resource, for any number of readers.
 *
 * What        Readers that are up to date share one watch of the store. A reader that starts in
 *             the past or falls behind catches up from the server's journal, and from the store's
 *             history where the journal lacks something. See api/kube/README.md, "Watches".
 * Callers     views, catalogues and API watches.
 * Thread      the server's loop. Nothing here suspends.
 * Invariants  A reader gets each change once and in order. A value is decrypted or converted only
 *             for a reader that needs it, and a frame is encoded once for all that want it.
 *             Callbacks never run inside these functions, and must not open or close a reader.
 */
#ifndef API_KUBE_STORAGE_FEED_H
#define API_KUBE_STORAGE_FEED_H

#include "api/kube/storage/interest.h"
#include "api/kube/storage/storage.h"

struct feed_reader; /* opaque */

/* One change, valid during the callback. */
struct feed_event {
    struct slice key; /* "name" or "namespace/name" */
    struct slice namespace, name;
    /* The object after the change. For a deletion its JSON is empty, but its revision is always
     * set. */
    struct stored after;
    struct arena *scratch;
};

/* If this bit is set in feed_form.id, the encoded bytes are for one reader alone, and are neither
 * shared nor cached. */
#define FEED_FORM_UNSHARED (UINT32_C(1) << 31)

/* How a reader wants its changes encoded. The reader may alter `id` between two changes. */
struct feed_form {
    uint32_t id; /* readers of a resource with the same id get the same bytes, on any loop */
    bool ages;   /* the bytes depend on the present time, so they are not cached */
    /* `object` is the new state, or the old one for CHANGE_DELETES, with the revision of the
     * change. Returns NULL if it is damaged. */
    struct buf *(*encode)(void *arg, struct arena *scratch, enum change_verdict verdict,
                          const struct stored *object);
};

/* What a reader wants from the feed, and its callbacks. All pointers are borrowed until
 * feed_close. */
struct feed_spec {
    const struct kube_resource *resource;
    int64_t revision; /* the reader gets the changes after this revision */
    /* Optional. The reader gets only the changes of objects that match before or after. */
    const char *namespace;
    const struct selector *labels, *fields;
    /* Set either `event`, to get objects, or `form` and `frame`, to get encoded bytes. If a
     * callback returns false, it gets no later revision until feed_resume. `bytes` is borrowed. */
    bool (*event)(void *arg, struct feed_event *event);
    const struct feed_form *form;
    bool (*frame)(void *arg, struct buf *bytes);
    /* Optional, and only with `event`: answers feed_request_progress. */
    void (*progress)(void *arg);
    /* Called when the reader has failed, and will get nothing more. 410 Expired means that a change
     * which it needs is no longer available. 429 means that the error may pass, and that a new
     * reader can go on after the last change delivered. */
    void (*failed)(void *arg, const struct kube_status *failure);
    void *arg;
};

/* Keeps the resource's recent changes in memory for a minute, because a watch is likely to start
 * soon, as after a list. */
void feed_expect(struct kube_storage *storage, const struct kube_resource *resource);
/* Returns a 429 if a reader that starts after `revision` would meet an error that has just ended
 * another reader. Otherwise returns NULL. */
struct kube_status *feed_refusal(struct kube_storage *storage, struct arena *a,
                                 const struct kube_resource *resource, int64_t revision);
struct feed_reader *feed_open(struct kube_storage *storage, const struct feed_spec *spec);
void feed_close(struct feed_reader **reader);
void feed_resume(struct feed_reader *reader);
/* Returns the reader's position: outside callbacks, every change up to this revision has been
 * delivered to it. While the resource does not change, the position follows the store's revision
 * with a delay of some seconds. */
int64_t feed_position(const struct feed_reader *reader);
/* Asks the feed to advance the reader's position to the newest revision that this server has
 * seen. */
void feed_request_progress(struct feed_reader *reader);

#endif
