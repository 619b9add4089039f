/* fuzz_scheduler_config.c - any YAML gives either a configuration or a message. */
#include "api/kube/object/yaml.h"
#include "controllers/scheduler/scheduler.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(0);
    const char *error = NULL;
    const struct val *document = kube_yaml_parse(a, slice_of(data, size), &error);
    if (document != NULL) {
        bool accepted = scheduler_config_read(a, document, &error) != NULL;
        ASSERT(accepted == (error == NULL));
    }
    arena_destroy(&a);
    return 0;
}
