/* survey.h - ask several servers for their reports at once.
 *
 * What        Silent servers delay the answer by one timeout, however many there are.
 * Callers     supervisor.c, restore.c, inspect.c.
 * Thread      the loop's, in a task.
 */
#ifndef CONTROLLERS_CLUSTER_HOST_ACT_SURVEY_H
#define CONTROLLERS_CLUSTER_HOST_ACT_SURVEY_H

#include "controllers/cluster/host/act/call.h"

typedef void survey_errand(void *arg, struct task *task, size_t index);
/* Run a task for each index from `first` up to `end`, and wait for all of them. */
void survey_each(const struct host *host, size_t first, size_t end, survey_errand *run, void *arg);

struct survey {
    struct server_probe *probes;
    size_t n;
};

/* One probe for each server of the record that has a URL, but for the one named `except`, which may
 * be NULL. If none of them answers, the cluster's names are asked too, and those that answer are
 * added. */
struct survey survey_servers(struct arena *a, const struct host *host, struct kube_client *client,
                             const struct cluster_record *record, const char *except);

#endif
