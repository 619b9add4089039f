/* fuzz_env_file.c - the variables of any text can be written out, and are then read as the same. */
#include "base/env_file.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(0);
    const struct env_file file = env_file_parse(a, slice_of(data, size));
    ASSERT(file.problem == NULL || str_starts(file.problem, "line "));
    ASSERT(file.variables != NULL || file.problem != NULL);
    STRINGS_EACH (variable, file.variables) {
        const char *value = strchr(*variable, '=') + 1;
        struct bytes quoted = {0};
        env_file_add(&quoted, str_of_slice(a, slice_of(*variable, (size_t)(value - 1 - *variable))),
                     value);
        const struct env_file again = env_file_parse(a, slice_str(str_take_bytes(a, &quoted)));
        ASSERT(again.problem == NULL);
        ASSERT(str_eq(again.variables[0], *variable));
        ASSERT(again.variables[1] == NULL);
    }
    arena_destroy(&a);
    return 0;
}
