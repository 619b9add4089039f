/* fuzz_kube_cel_expression.c - any text is refused, or is estimated and evaluated within limits. */
#include "api/kube/cel/cel.h"
#include "api/kube/object/json.h"

#define STEPS 100000u /* that each input gets */

static const char schema[] =
    "{\"type\":\"object\",\"properties\":{\"s\":{\"type\":\"string\"},\"l\":{\"type\":\"array\","
    "\"x-kubernetes-list-type\":\"set\",\"items\":{\"x-kubernetes-int-or-string\":true}}}}";
static const char object[] = "{\"s\":\"aé\",\"l\":[1,\"a\"],\"m\":{\"a\":[null,1.5,{}]}}";

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(0);
    const struct cel_type *self = cel_type_of_schema(
        &(struct dict){.arena = a}, kube_json_parse(a, slice_str(schema), NULL), false);
    const struct cel_environment environment = {
        {{"self", self}, {"o", CEL_TYPE_OF(DYN)}}, true, true, .is_strict = size % 2 == 0};
    const struct cel_program *program = cel_compile(a, &environment, slice_of(data, size));
    if (program->error == NULL) {
        struct cel_run run = {.arena = a, .steps = CEL_STEPS_MAX - STEPS};
        const struct val *tree = kube_json_parse(a, slice_str(object), NULL);
        struct cel_value variables[] = {cel_import(&run, tree, self),
                                        cel_import(&run, tree, CEL_TYPE_OF(DYN))};
        const char *error = NULL;
        cel_estimate(program, self);
        const struct val *result = cel_export(&run, cel_evaluate(&run, program, variables), &error);
        ASSERT((result == NULL) != (error == NULL));
        ASSERT(run.depth == 0);
    }
    arena_destroy(&a);
    return 0;
}
