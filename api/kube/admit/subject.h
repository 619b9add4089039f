/* subject.h - a request as a webhook or a policy sees it.
 *
 * What        The request's objects, converted to the version that the webhook or policy has
 *             matched, with every field that their JSON shows. A mutated object is converted back.
 * Callers     admission webhooks and policies.
 * Thread      the server's loop. A conversion may suspend the request's task.
 */
#ifndef API_KUBE_ADMIT_SUBJECT_H
#define API_KUBE_ADMIT_SUBJECT_H

#include "api/kube/admit/admit.h"

/* Zero-initialise. The trees are in the request's arena and share nothing with the admission's. */
struct admit_subject {
    const struct kube_resource *resource; /* ref */
    struct val *object, *old;             /* NULL where the admission has none */
    struct val *request;                  /* AdmissionRequest without uid, object and oldObject */
};

/* Make `subject` show the request as one for `resource`, unless it does so already. */
struct kube_status *admit_subject_load(struct kube_admission *ad,
                                       const struct kube_resource *resource,
                                       struct admit_subject *subject);
/* The type of the objects of a loaded subject. */
const struct kube_type *admit_subject_type(const struct kube_admission *ad,
                                           const struct admit_subject *subject);
/* Leaves the subject empty and usable. */
void admit_subject_deinit(struct admit_subject *subject);

/* The caller has changed subject->object. Check it, fill in defaults, and make it the admission's
 * object. *changed tells whether that made a difference. The subject is empty afterwards.
 * With `strict`, a field that a built-in kind lacks is an error; otherwise it is dropped. */
struct kube_status *admit_subject_adopt(struct kube_admission *ad, struct admit_subject *subject,
                                        bool strict, bool *changed);

#endif
