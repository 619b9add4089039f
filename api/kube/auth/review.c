/* review.c - the table of the kinds that are answered and never stored, and the two simple ones. */
#include "api/kube/auth/review.h"

#include "api/kube/auth/authn_internal.h"
#include "api/kube/auth/authz_internal.h"
#include "api/kube/object/timestamp.h"
#include "api/kube/schema/resource.h"
#include "base/assert.h"

struct review_kind {
    const struct kube_resource *resource;
    const char *subresource;
    struct kube_status *(*prepare)(struct kube_request *r, struct val *object); /* may be NULL */
    struct kube_status *(*answer)(struct kube_request *r, struct val *object);
};

static struct kube_status *review_token(struct kube_request *r, struct val *review)
{
    struct arena *a = r->arena;
    const struct val *audiences = val_at(review, "spec.audiences");
    struct token_check check = {
        .token = val_str(review, "spec.token"),
        .wanted = val_first(audiences) != NULL ? audiences : r->server->authn->audiences};
    if (*check.token == '\0') {
        return kube_bad_request(a, "token is required for TokenReview in authentication");
    }
    token_check_all(r, &check);
    if (check.user == NULL) {
        val_set_str(a, review, "status.error",
                    check.error == NULL ? "invalid bearer token"
                                        : str_printf(a, "[invalid bearer token, %s]", check.error));
        return check.failure;
    }
    val_set_bool(a, review, "status.authenticated", true);
    val_set(a, review, "status.user", val_clone(a, check.user));
    val_set(a, review, "status.audiences", check.audiences);
    return NULL;
}

static struct kube_status *review_self(struct kube_request *r, struct val *review)
{
    val_unset(review, "metadata");
    timestamp_set(r->arena, review, "metadata.creationTimestamp", kube_now_us(r->server),
                  TIMESTAMP_SECONDS);
    val_set(r->arena, review, "status.userInfo", kube_user_to_val(r->arena, &r->user));
    return NULL;
}

static const struct review_kind kinds[] = {
    {KUBE_RESOURCE(serviceaccounts), "token", token_request_prepare, token_request_answer},
    {KUBE_RESOURCE(tokenreviews), "", NULL, review_token},
    {KUBE_RESOURCE(selfsubjectreviews), "", NULL, review_self},
    {KUBE_RESOURCE(subjectaccessreviews), "", access_review_prepare, access_review_answer},
    {KUBE_RESOURCE(selfsubjectaccessreviews), "", access_review_prepare, access_review_answer},
    {KUBE_RESOURCE(localsubjectaccessreviews), "", access_review_prepare, access_review_answer},
    {KUBE_RESOURCE(selfsubjectrulesreviews), "", NULL, rules_review_answer},
};

static const struct review_kind *kind_of(const struct kube_request *r)
{
    for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
        if (kinds[i].resource == r->resource &&
            str_eq(kinds[i].subresource, r->target.subresource)) {
            return &kinds[i];
        }
    }
    return NULL;
}

bool kube_is_review(const struct kube_request *r)
{
    return kind_of(r) != NULL;
}

struct kube_status *kube_review_prepare(struct kube_request *r, struct val *object)
{
    const struct review_kind *kind = kind_of(r);
    ASSERT(kind != NULL);
    val_unset(object, "status");
    return kind->prepare != NULL ? kind->prepare(r, object) : NULL;
}

struct kube_status *kube_review_answer(struct kube_request *r, struct val *object)
{
    const struct review_kind *kind = kind_of(r);
    ASSERT(kind != NULL);
    return kind->answer(r, object);
}
