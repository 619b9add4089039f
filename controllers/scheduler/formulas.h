/* formulas.h - the arithmetic of scores.
 *
 * What        Each rounds as kube-scheduler does, because one point can decide between nodes.
 * Callers     controllers/scheduler.
 * Thread      any.
 */
#ifndef CONTROLLERS_SCHEDULER_FORMULAS_H
#define CONTROLLERS_SCHEDULER_FORMULAS_H

#include "api/kube/object/quantity.h"

#define SCORE_MAX 100
#define SCORE_IGNORED (-1)       /* for score_scale_spread: the node lacks a topology label */
#define SCORED_RESOURCES_MAX 32u /* more in a configuration are refused */

/* One resource of one node. A resource without capacity does not count. */
struct usage {
    quantity_digits used;
    int64_t wanted, capacity, weight;
};

struct fit_strategy {
    enum { FIT_LEAST, FIT_MOST, FIT_CURVE } kind;
    const struct val *shape; /* for FIT_CURVE: a list of {utilization, score} */
};

int64_t score_fit(struct fit_strategy strategy, const struct usage *usages, size_t n);
/* The score that the curve `shape`, a list of {utilization, score}, gives for using `wanted` of
 * `capacity`. */
int64_t score_on_shape(const struct val *shape, quantity_digits wanted, quantity_digits capacity);
/* The score for a balanced use of resources. It is 75 when the pod leaves the node's resources as
 * evenly used as they were. */
int64_t score_balance(const struct usage *usages, size_t n);
int64_t score_images(int64_t bytes, size_t n_images);

/* These bring raw scores into 0..SCORE_MAX. */
void score_scale_to_highest(int64_t *scores, size_t n);
void score_scale_to_range(int64_t *scores, size_t n);
void score_scale_spread(int64_t *scores, size_t n); /* the lowest raw score becomes the highest */

/* Returns after how many fitting nodes the search for a pod ends. */
size_t score_sample_size(size_t n_nodes, int64_t percent);

#endif
