/* anchor.h - find the pods that a selector may match, without a walk over their namespace.
 *
 * What        An *anchor* is a label that every match has, with the values that it may have.
 *             A *topic* names the pods with one such label in one namespace, as a key for indexes.
 * Callers     selection.c, adoption, the scheduler.
 * Thread      the manager's.
 * Lifetime    An anchor points into its selector.
 */
#ifndef CONTROLLERS_FRAME_ANCHOR_H
#define CONTROLLERS_FRAME_ANCHOR_H

#include "controllers/frame/cache.h"

/* `{0}` stands for a selector that requires no particular label. */
struct anchor {
    const char *key;
    const struct val *values; /* the first of `n_values` siblings */
    size_t n_values;
};

/* All anchors of a LabelSelector together with a plain map of labels; either may be NULL.
 * The array ends with `{0}`. */
struct anchor *anchors_of(struct arena *a, const struct val *selector, const struct val *labels);
/* Returns the one of `anchors` that the fewest pods of the namespace have. */
struct anchor anchor_rarest(const struct kube_cache *cache, const char *namespace,
                            const struct anchor *anchors);
size_t anchor_count(const struct kube_cache *cache, const char *namespace, struct anchor anchor);
/* The pods of the namespace that have the anchor. The caller applies the whole selector. */
struct objects anchor_pods(const struct kube_cache *cache, struct arena *a, const char *namespace,
                           struct anchor anchor);

/* These two return the topics of an anchor and of a pod's labels, as lists that end with NULL. A
 * pod has the anchor exactly if the two lists have a topic in common. */
const char **anchor_topics(struct arena *a, const char *namespace, struct anchor anchor);
const char **anchor_topics_of_labels(struct arena *a, const char *namespace,
                                     const struct val *labels);

#endif
