/* main.c - cel-evaluate, the program behind `run` in this folder.
 *
 * Each input line is an expression as a JSON string. Each output line is [type, content] in JSON,
 * where the type may also be "!refused!" or "!error!".
 */
#include <stdio.h>
#include <stdlib.h>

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

int main(void)
{
    struct arena *a = xarena_create(0);
    char *line = NULL;
    size_t capacity = 0;
    while (getline(&line, &capacity, stdin) > 0) {
        struct cel_run run = {.arena = a};
        struct slice source = val_slice(kube_json_parse(a, slice_str(line), NULL), "");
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
