/* An AuthenticationConfiguration, a NUL, and claims: they are refused, or give a named user. */
#include "api/kube/object/config_file.h"
#include "api/kube/object/json.h"
#include "api/kube/oidc/issuer.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    size_t len = size > 0 ? strnlen((const char *)data, size) : 0;
    struct arena *a = xarena_create(0);
    const struct kube_config_form form = {
        .type = KUBE_TYPE(config_authentication_AuthenticationConfiguration),
        .may_omit_kind = true};
    const struct val *claims =
        len < size ? kube_json_parse(a, slice_of(data + len + 1, size - len - 1), NULL) : NULL;
    struct val *file = NULL;
    struct oidc_issuer *issuers = NULL;
    if (kube_config_parse(a, slice_of(data, len), &form, &file) == NULL &&
        oidc_compile(a, val_get(file, "jwt"), NULL, &issuers) == NULL && val_is(claims, VAL_MAP)) {
        for (size_t i = 0; i < val_count(file, "jwt"); i++) {
            struct cel_run run = {.arena = a};
            struct val *user = NULL;
            ASSERT(oidc_check_validity(a, &issuers[i], claims, 1) != NULL ||
                   val_has(claims, "exp"));
            ASSERT(oidc_user_of(&run, &issuers[i], claims, &user) != NULL ||
                   val_slice(user, "username").len > 0);
        }
    }
    arena_destroy(&a);
    return 0;
}
