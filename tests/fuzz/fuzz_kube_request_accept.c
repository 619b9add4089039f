/* Accept headers: any text is refused with 406, or chooses a form that was offered. */
#include "api/kube/request/accept.h"
#include "base/assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(0);
    const char *header = str_of_slice(a, slice_of(data, size));
    ASSERT(!accept_gzip(header) || strstr(header, "gzip") != NULL);
    for (unsigned offers = 0; offers < 2 * ACCEPT_BUILT_IN; offers++) {
        struct kube_form form;
        const struct kube_status *failure = accept_choose(a, header, offers, &form);
        if (failure != NULL) {
            ASSERT(failure->code == 406);
        } else if (form.shape == KUBE_AS_ITSELF) {
            ASSERT(form.encoding != KUBE_AS_PROTOBUF || (offers & ACCEPT_PROTOBUF) != 0);
        } else if (form.shape == KUBE_AS_TABLE) {
            ASSERT(form.encoding != KUBE_AS_PROTOBUF);
            ASSERT((offers & ACCEPT_TABLE) != 0);
        } else {
            ASSERT((offers & ACCEPT_METADATA) != 0);
        }
    }
    arena_destroy(&a);
    return 0;
}
