/* survey.h - whether every object in a store can be read.
 *
 * What        Decrypts and decodes each value of the built-in resources, and of the custom ones that
 *             have a definition. It writes nothing, and calls no webhook. Other keys are ignored.
 * Callers     tools/pintle-kube, before it takes over the store of another Kubernetes.
 * Thread      the call's task.
 */
#ifndef API_KUBE_STORAGE_SURVEY_H
#define API_KUBE_STORAGE_SURVEY_H

#include "api/kube/storage/storage.h"

/* Only so many unreadable objects are described. Further ones are just counted. */
#define SURVEY_FAULTS_MAX 20u

struct store_survey {
    size_t n_objects, n_unreadable;
    const char *faults[SURVEY_FAULTS_MAX + 1]; /* each names its key; ends with NULL */
};

/* Tries to read every object. An unreadable one is reported in *out, with a text in the call's
 * arena. The call fails only if the store does. */
struct kube_status *storage_survey(const struct storage_call *call, struct store_survey *out);

#endif
