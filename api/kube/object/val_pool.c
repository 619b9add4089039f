/* val_pool.c - a tree is one block of its own values, and references to shared pieces.
 *
 * Members are a linked list, so the last own member of a map links to the first one of a piece.
 */
#include "api/kube/object/val_pool.h"

#include <stddef.h>
#include <stdlib.h>

#include "api/kube/object/val_internal.h"
#include "base/mem.h"

#define MEMBERS_ON_STACK 48u

struct piece {
    uint64_t hash; /* its key in the pool, unless another piece has the same one */
    size_t n_users;
    const struct val_layout *layout; /* keeps equal members of different types apart */
    struct val *map;                 /* owned, frozen */
};

/* The values are followed by the array `pieces`, and that by the text. */
struct block {
    struct piece **pieces; /* ends with NULL */
    struct val values[];
};

struct sizes {
    size_t n_values, n_pieces, text_bytes;
};

/* The next free place in each part of a block. */
struct cursor {
    struct val_pool *pool;
    struct val *values;
    struct piece **pieces;
    char *text;
};

static const struct val_layout *row_for(const struct val_layout *layout, const struct val *member)
{
    for (; layout->key != NULL; layout++) {
        if (layout->key[0] == member->key[0] && slice_eq(slice_str(layout->key), val_key(member))) {
            return layout;
        }
    }
    return NULL;
}

static void measure(const struct val *v, const struct val_layout *layout, struct sizes *sizes)
{
    sizes->n_values++;
    sizes->text_bytes += v->type == VAL_STRING ? val_text_bytes(v->string, v->len) : 0;
    bool shares = false;
    VAL_EACH (child, v) {
        if (v->type == VAL_LIST || layout == NULL) {
            sizes->text_bytes +=
                v->type == VAL_MAP ? val_text_bytes(child->key, child->key_len) : 0;
            measure(child, layout, sizes);
            continue;
        }
        const struct val_layout *row = row_for(layout, child);
        if (row != NULL) {
            measure(child, row->inner, sizes);
        } else {
            shares = true;
        }
    }
    sizes->n_pieces += shares;
}

static struct slice key_of(const uint64_t *hash)
{
    return slice_of(hash, sizeof(*hash));
}

static struct piece *piece_for(struct val_pool *pool, const struct val *map,
                               const struct val_layout *layout)
{
    uint64_t hash = val_hash(map) + (uintptr_t)layout;
    struct piece *piece = dict_get(&pool->pieces, key_of(&hash));
    if (piece == NULL || piece->layout != layout || !val_equal(piece->map, map)) {
        piece = xalloc(sizeof(*piece));
        *piece = (struct piece){.hash = hash, .layout = layout, .map = val_freeze(map)};
        dict_put_new(&pool->pieces, key_of(&piece->hash), piece);
    }
    piece->n_users++;
    return piece;
}

static void release_piece(struct val_pool *pool, struct piece *piece)
{
    if (--piece->n_users > 0) {
        return;
    }
    if (dict_get(&pool->pieces, key_of(&piece->hash)) == piece) {
        dict_remove(&pool->pieces, key_of(&piece->hash));
    }
    if (pool->pieces.n == 0) {
        dict_deinit(&pool->pieces);
    }
    free(piece->map);
    free(piece);
}

static const char *place_text(struct cursor *at, const char *text, uint32_t len)
{
    size_t bytes = val_text_bytes(text, len);
    char *copy = memcpy(at->text, text, bytes);
    at->text += bytes;
    return copy;
}

static struct val *place(struct cursor *at, const struct val *v, const struct val_layout *layout);

static void place_members(struct cursor *at, struct val *copy, const struct val *map,
                          const struct val_layout *layout)
{
    struct val few[MEMBERS_ON_STACK];
    struct val *others = map->len <= MEMBERS_ON_STACK ? few : xcalloc(map->len, sizeof(*others));
    struct val common = {.type = VAL_MAP};
    VAL_EACH (member, map) {
        const struct val_layout *row = row_for(layout, member);
        if (row != NULL) {
            val_add(copy, row->key, place(at, member, row->inner));
        } else {
            others[common.len] = *member;
            others[common.len].next = NULL;
            val_push(&common, &others[common.len]);
        }
    }
    if (common.len > 0) {
        struct piece *piece = *at->pieces++ = piece_for(at->pool, &common, layout);
        *(copy->len > 0 ? &copy->last->next : &copy->first) = piece->map->first;
        copy->last = piece->map->last;
        copy->len += common.len;
    }
    if (others != few) {
        free(others);
    }
}

static struct val *place(struct cursor *at, const struct val *v, const struct val_layout *layout)
{
    struct val *copy = at->values++;
    *copy = *v;
    copy->next = NULL;
    copy->key = NULL;
    copy->key_len = 0;
    if (v->type == VAL_STRING) {
        copy->string = place_text(at, v->string, v->len);
    } else if (v->type >= VAL_LIST) {
        copy->first = copy->last = NULL;
        copy->len = 0;
    }
    if (v->type == VAL_MAP && layout != NULL) {
        place_members(at, copy, v, layout);
        return copy;
    }
    VAL_EACH (child, v) {
        struct val *placed = val_push(copy, place(at, child, layout));
        if (v->type == VAL_MAP) {
            placed->key = place_text(at, child->key, child->key_len);
            placed->key_len = child->key_len;
        }
    }
    return copy;
}

struct val *val_pool_freeze(struct val_pool *pool, const struct val *v,
                            const struct val_layout *layout)
{
    struct sizes sizes = {0};
    measure(v, layout, &sizes);
    struct block *block = xalloc(sizeof(*block) + sizes.n_values * sizeof(struct val) +
                                 (sizes.n_pieces + 1) * sizeof(struct piece *) + sizes.text_bytes);
    block->pieces = (struct piece **)(block->values + sizes.n_values);
    block->pieces[sizes.n_pieces] = NULL;
    struct cursor at = {pool, block->values, block->pieces,
                        (char *)(block->pieces + sizes.n_pieces + 1)};
    return place(&at, v, layout);
}

void val_pool_release(struct val_pool *pool, struct val *tree)
{
    if (tree == NULL) {
        return;
    }
    struct block *block = (struct block *)((char *)tree - offsetof(struct block, values));
    for (struct piece **piece = block->pieces; *piece != NULL; piece++) {
        release_piece(pool, *piece);
    }
    free(block);
}
