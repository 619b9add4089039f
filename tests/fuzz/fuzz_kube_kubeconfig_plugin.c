/* What a credential plugin prints is refused, or gives credentials that cannot break a header. */
#include "api/kube/kubeconfig/plugin.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(0);
    struct plugin_credential credential;
    if (plugin_read(a, "client.authentication.k8s.io/v1", slice_of(data, size), &credential) ==
        NULL) {
        ASSERT(strpbrk(credential.token, "\r\n") == NULL);
        ASSERT(credential.token[0] != '\0' || credential.key_pem.len > 0);
    }
    arena_destroy(&a);
    return 0;
}
