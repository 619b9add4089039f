/* claims.c - see claims.h. */
#include "api/kube/cel/claims.h"

#include "api/kube/cel/tree.h"

static bool supply_escaped(struct cel_run *run, void *map, struct slice key, struct cel_value *out)
{
    const struct val *found =
        val_get_slice(map, cel_unescape(run->arena, val_text_copy(run->arena, key)));
    if (found != NULL) {
        *out = cel_import_claims(run, found);
    }
    return found != NULL;
}

struct cel_value cel_import_claims(struct cel_run *run, const struct val *claims)
{
    if (claims->type != VAL_LIST && claims->type != VAL_MAP) {
        return cel_import(run, claims, CEL_TYPE_OF(DOUBLE));
    }
    bool is_list = claims->type == VAL_LIST;
    struct cel_value made = cel_collection_new(run, is_list ? CEL_TYPE_OF(LIST) : CEL_TYPE_OF(MAP));
    VAL_EACH (child, claims) {
        if (is_list) {
            cel_append(run, made, cel_import_claims(run, child));
        } else {
            cel_insert(run, made, cel_string(val_key(child)), cel_import_claims(run, child));
        }
    }
    made.collection->supply = supply_escaped;
    made.collection->context = (void *)claims;
    return made;
}

static bool selects(const struct cel_node *node, const char *field)
{
    if (node == NULL) {
        return false;
    }
    if ((node->kind == NODE_SELECT || node->kind == NODE_HAS) &&
        node->args[0]->kind == NODE_VARIABLE && str_eq(node->name, field)) {
        return true;
    }
    for (uint32_t i = 0; i < node->n; i++) {
        if (selects(node->args[i], field)) {
            return true;
        }
    }
    return node->kind == NODE_MACRO && !node->constant &&
           (selects(node->test, field) || selects(node->transform, field));
}

bool cel_selects(const struct cel_program *program, const char *field)
{
    return program != NULL && selects(program->root, field);
}
