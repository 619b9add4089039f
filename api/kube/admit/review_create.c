/* review_create.c - the path of a create that stores nothing: reviews and token requests. */
#include "api/kube/admit/admit.h"
#include "api/kube/auth/review.h"
#include "api/kube/request/body.h"
#include "api/kube/request/reply.h"

static struct kube_status *decode(struct kube_request *r, struct val **options, struct val **object)
{
    struct kube_status *failure = kube_negotiate(r, NULL);
    failure = failure != NULL ? failure : kube_body_options(r, "CreateOptions", options);
    failure = failure != NULL ? failure : kube_body_decode(r, object);
    if (failure != NULL) {
        return failure;
    }
    const char *namespace = val_str(val_unset(*object, "metadata.namespace"), "");
    val_unset(*object, "metadata.managedFields");
    if (*r->namespace == '\0') {
        return NULL;
    }
    if (*namespace != '\0' && !str_eq(namespace, r->namespace)) {
        return kube_bad_request(r->arena, "the namespace of the provided object does not match the "
                                          "namespace sent on the request");
    }
    val_set_str(r->arena, *object, "metadata.namespace", r->namespace);
    return NULL;
}

struct kube_status *kube_review_create(struct kube_request *r)
{
    struct val *options = NULL;
    struct val *object = NULL;
    struct kube_status *failure = decode(r, &options, &object);
    struct kube_admission admission = {.request = r,
                                       .operation = ADMIT_CREATE,
                                       .name = r->name,
                                       .object = object,
                                       .options = options,
                                       .dry_run = val_count(options, "dryRun") > 0};
    failure = failure != NULL ? failure : kube_admit_mutate(&admission);
    failure = failure != NULL ? failure : kube_review_prepare(r, object);
    failure = failure != NULL ? failure : kube_admit_validate(&admission);
    failure = failure != NULL ? failure : kube_review_answer(r, object);
    return failure != NULL ? failure : kube_reply_tree(r, 201, kube_body_kind_of(r).type, object);
}
