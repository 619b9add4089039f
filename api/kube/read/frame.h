/* frame.h - one watch event on the wire.
 *
 * What        A frame is a line of JSON, or a length prefix and a protobuf WatchEvent.
 * Callers     watch.c.
 * Thread      the server's loop.
 * Lifetime    A frame is in `buffer`, which is overwritten. An empty frame means a damaged object.
 */
#ifndef API_KUBE_READ_FRAME_H
#define API_KUBE_READ_FRAME_H

#include "api/kube/request/render.h"

/* The size of the length prefix before a protobuf event. A WebSocket message has no such prefix. */
#define FRAME_LENGTH_BYTES 4u

enum frame_type { FRAME_ADDED, FRAME_MODIFIED, FRAME_DELETED, FRAME_BOOKMARK, FRAME_ERROR };

struct slice frame_of_object(struct bytes *buffer, struct arena *scratch,
                             const struct render *render, enum frame_type type,
                             const struct stored *object);
/* Returns an ID of the output format. Watches of one resource with the same ID get identical
 * frames, and can share them. */
uint32_t frame_form_id(const struct render *render);
struct slice frame_of_bookmark(struct bytes *buffer, const struct render *render, int64_t revision,
                               bool ends_initial_events);
struct slice frame_of_failure(struct bytes *buffer, const struct render *render,
                              const struct kube_status *failure);

#endif
