/* child_index.c - an array for a list, and a table of predecessors for a map. */
#include "api/kube/patch/child_index.h"

struct child_index {
    bool is_built;
    struct dict before; /* of a map, by key; &front stands for the front */
    struct val **elements;
    size_t capacity;
};

static const struct val front = {.type = VAL_NULL};

/* By the container's address. It never influences a result. */
static struct child_index *index_of(struct child_indexes *x, const struct val *container)
{
    uintptr_t address = (uintptr_t)container;
    return dict_ensure(&x->containers, slice_of(&address, sizeof(address)),
                       sizeof(struct child_index));
}

static struct child_index *built_index(const struct child_indexes *x, const struct val *container)
{
    uintptr_t address = (uintptr_t)container;
    struct child_index *index = dict_get(&x->containers, slice_of(&address, sizeof(address)));
    return index != NULL && index->is_built ? index : NULL;
}

static void note_member(struct child_index *index, const struct val *member, struct val *previous)
{
    dict_put(&index->before, val_key(member), previous != NULL ? previous : &front);
}

static void copy_elements(struct arena *a, struct child_index *index, const struct val *list)
{
    index->capacity = 2 * (size_t)list->len + 1;
    index->elements = xarena_calloc(a, index->capacity, sizeof(struct val *));
    size_t n = 0;
    VAL_EACH (element, list) {
        index->elements[n++] = element;
    }
    index->is_built = true;
}

struct val *child_before_key(struct child_indexes *x, struct val *map, struct slice key)
{
    struct child_index *index = index_of(x, map);
    if (!index->is_built) {
        *index = (struct child_index){.is_built = true, .before.arena = x->containers.arena};
        struct val *previous = NULL;
        VAL_EACH (member, map) {
            note_member(index, member, previous);
            previous = member;
        }
    }
    struct val *found = dict_get(&index->before, key);
    return found == NULL ? map->last : found != &front ? found : NULL;
}

struct val *child_before_position(struct child_indexes *x, struct val *list, size_t position)
{
    struct child_index *index = index_of(x, list);
    if (!index->is_built) {
        copy_elements(x->containers.arena, index, list);
    }
    return position > 0 ? index->elements[position - 1] : NULL;
}

void child_insert(struct child_indexes *x, struct val *parent, struct val *previous,
                  size_t position, struct val *child)
{
    val_insert(parent, previous, child);
    struct child_index *index = built_index(x, parent);
    if (index == NULL) {
        return;
    }
    if (parent->type == VAL_MAP) {
        note_member(index, child, previous);
    } else if (parent->len > index->capacity) {
        copy_elements(x->containers.arena, index, parent);
    } else {
        size_t n_behind = parent->len - 1 - position;
        memmove(index->elements + position + 1, index->elements + position,
                n_behind * sizeof(struct val *));
        index->elements[position] = child;
        x->n_shifted += n_behind;
    }
}

struct val *child_detach(struct child_indexes *x, struct val *parent, struct val *previous,
                         size_t position)
{
    struct val *child = val_detach_after(parent, previous);
    struct child_index *index = built_index(x, parent);
    if (index != NULL && parent->type == VAL_MAP) {
        dict_remove(&index->before, val_key(child));
        if (child->next != NULL) {
            note_member(index, child->next, previous);
        }
    } else if (index != NULL) {
        size_t n_behind = parent->len - position;
        memmove(index->elements + position, index->elements + position + 1,
                n_behind * sizeof(struct val *));
        x->n_shifted += n_behind;
    }
    return child;
}

/* The index follows the children, so that no container's children are ever indexed twice. */
void child_assign(struct child_indexes *x, struct val *v, const struct val *from)
{
    val_assign(v, from);
    const struct child_index *moved = built_index(x, from);
    if (moved != NULL || built_index(x, v) != NULL) {
        *index_of(x, v) = moved != NULL ? *moved : (struct child_index){0};
    }
}
