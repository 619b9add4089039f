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
        bytes_printf(&quoted, "%.*s\"", (int)(value - *variable), *variable);
        for (const char *c = value; *c != '\0'; c++) {
            bytes_add_str(&quoted, *c == '"' || *c == '\\' ? "\\" : "");
            bytes_add(&quoted, c, 1);
        }
        bytes_add_str(&quoted, "\"\n");
        const struct env_file again = env_file_parse(a, slice_str(str_take_bytes(a, &quoted)));
        ASSERT(again.problem == NULL);
        ASSERT(str_eq(again.variables[0], *variable));
        ASSERT(again.variables[1] == NULL);
    }
    arena_destroy(&a);
    return 0;
}
