/* cache_layouts.h - in which fields the objects of the most numerous kinds differ.
 *
 * What        Layouts for val_pool.h. They decide how much memory the cache takes, and the order of
 *             members, but never an object's content.
 * Callers     cache.c.
 * Thread      any.
 */
#ifndef CONTROLLERS_FRAME_CACHE_LAYOUTS_H
#define CONTROLLERS_FRAME_CACHE_LAYOUTS_H

#include "api/kube/object/val_pool.h"
#include "api/kube/schema/resource.h"

/* NULL for a kind whose objects share nothing. */
const struct val_layout *cache_layout_of(const struct kube_resource *resource);

#endif
