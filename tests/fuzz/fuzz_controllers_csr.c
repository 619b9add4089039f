/* fuzz_controllers_csr.c - a request that passes as a kubelet's names a node and nothing else. */
#include "controllers/manager/access/csr.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(4096);
    struct val *object = val_new_map(a);
    val_set_str(a, object, "spec.signerName", "kubernetes.io/kube-apiserver-client-kubelet");
    val_set_str(a, object, "spec.request", str_base64(a, slice_of(data, size), BASE64_PADDED));
    struct val *usages = val_ensure(a, object, "spec.usages", VAL_LIST);
    val_push(usages, val_new_str(a, "digital signature"));
    val_push(usages, val_new_str(a, "client auth"));
    struct csr csr;
    if (csr_init(&csr, a, object) == NULL) {
        ASSERT(str_starts(csr.common_name, "system:node:"));
        ASSERT(sk_GENERAL_NAME_num(csr.subject.alt_names) <= 0);
    }
    csr_deinit(&csr);
    arena_destroy(&a);
    return 0;
}
