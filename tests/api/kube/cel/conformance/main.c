/* main.c - cel-evaluate, the program behind `run` in this folder.
 *
 * Each input line is an expression as a JSON string. Each output line is [type, content] in JSON,
 * where the type may also be "!refused!" or "!error!".
 *
 * A line may also be {"selector": ...}, or {"schema": ...} for the first rule of a resource. The
 * answer is then {"cost": ...} or {"causes": [["", message]]}.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "api/kube/cel/device.h"
#include "api/kube/cel/library.h"
#include "api/kube/object/json.h"

static struct val *pair(struct arena *a, struct val *first, struct val *second)
{
    struct val *list = val_new_list(a);
    val_push(list, first);
    val_push(list, second);
    return list;
}

static struct val *tagged(struct cel_run *run, struct cel_value v)
{
    struct arena *a = run->arena;
    struct val *content = val_new_list(a);
    if (cel_kind_in(v.kind, CEL_COLLECTIONS)) {
        const struct cel_collection *c = cel_open(run, v);
        for (uint32_t i = 0; i < c->n; i++) {
            struct val *item = tagged(run, c->items[i]);
            val_push(content, v.kind == CEL_LIST ? item : pair(a, tagged(run, c->keys[i]), item));
        }
    } else if (cel_kind_in(v.kind, CEL_TEXTS)) {
        content = val_new_str(a, str_base64(a, v.text, BASE64_PADDED));
    } else {
        content = val_new_str(a, v.kind == CEL_ERROR ? v.error : cel_describe(run, v));
    }
    return pair(a, val_new_str(a, cel_type_name(v)), content);
}

static void print_estimate(struct arena *a, const struct val *question)
{
    const struct val *schema = val_get(question, "schema");
    const struct val *rule = val_first(val_get(schema, "x-kubernetes-validations"));
    const struct cel_type *self = cel_type_of_schema(&(struct dict){.arena = a}, schema, true);
    struct cel_environment environment = {.variables = {{"self", self}, {"oldSelf", self}},
                                          .is_strict = true};
    const struct cel_program *program =
        schema != NULL ? cel_compile(a, &environment, val_slice(rule, "rule"))
                       : cel_device_compile(a, val_slice(question, "selector"), true);
    const char *error = program->error == NULL && schema != NULL && program->type->kind != CEL_BOOL
                            ? "the result is not a bool"
                            : program->error;
    if (error != NULL) {
        printf("{\"causes\": [[\"\", %s]]}\n", kube_json_text(a, val_new_str(a, error)));
    } else {
        printf("{\"cost\": %" PRIu64 "}\n", cel_estimate(program, self));
    }
}

int main(void)
{
    struct arena *a = xarena_create(0);
    char *line = NULL;
    size_t capacity = 0;
    while (getline(&line, &capacity, stdin) > 0) {
        struct cel_run run = {.arena = a};
        const struct val *question = kube_json_parse(a, slice_str(line), NULL);
        if (val_is(question, VAL_MAP)) {
            print_estimate(a, question);
            arena_reset(a);
            continue;
        }
        struct slice source = val_slice(question, "");
        const struct cel_program *program =
            cel_compile(a, &(struct cel_environment){.has_bind = true}, source);
        puts(kube_json_text(
            a, program->error != NULL
                   ? pair(a, val_new_str(a, "!refused!"), val_new_str(a, program->error))
                   : tagged(&run, cel_evaluate(&run, program, NULL))));
        arena_reset(a);
    }
    free(line);
    arena_destroy(&a);
    return 0;
}
