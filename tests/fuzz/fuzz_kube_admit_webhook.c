/* fuzz_kube_admit_webhook.c - a webhook's answer. Only "allowed": true lets a request pass. */
#include "api/kube/admit/webhook_review.h"
#include "api/kube/object/json.h"
#include "base/assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(4096);
    struct val *answer = kube_json_parse(a, slice_of(data, size), NULL);
    for (unsigned variant = 0; answer != NULL && variant < 4; variant++) {
        struct webhook_review review = {.mutating = variant % 2 == 0};
        const char *fault =
            webhook_review_read(a, &review, variant < 2 ? "v1" : "v1beta1", "u", answer);
        bool passes = fault == NULL && review.refusal == NULL;
        ASSERT(!passes || val_bool(answer, "response.allowed"));
        ASSERT(review.patch == NULL || (passes && review.mutating));
        ASSERT(review.refusal == NULL || review.refusal->code >= 400);
    }
    arena_destroy(&a);
    return 0;
}
