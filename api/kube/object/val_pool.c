/* val_pool.c - a tree is one block of its own values, and references to shared pieces.
 *
 * Members are a linked list, so the last own member of a map links to the first one of a piece.
 */
#include "api/kube/object/val_pool.h"

#include <stddef.h>
#include <stdlib.h>

#include "api/kube/object/alike.h"
#include "api/kube/object/val_internal.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/scratch.h"
#include "base/short_text.h"

#define MEMBERS_ON_STACK 48u
#define HASH_FACTOR UINT64_C(0x9E3779B97F4A7C15)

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

static inline const struct val_layout *row_for(const struct val_layout *layout,
                                               const struct val *member)
{
    for (; layout->key != NULL; layout++) {
        if (layout->key[0] == member->key[0] && str_eq(layout->key, member->key)) {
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

static inline uint64_t stir(uint64_t hash, uint64_t word)
{
    hash = (hash ^ word) * HASH_FACTOR;
    return hash ^ hash >> 32;
}

static inline uint64_t stir_text(uint64_t hash, const char *text, uint32_t len)
{
    uint64_t first = 0, last = 0;
    if (len > 2 * sizeof(first) || len < sizeof(uint32_t)) {
        return stir(hash, hash64(text, len));
    }
    if (len >= sizeof(first)) {
        memcpy(&first, text, sizeof(first));
        memcpy(&last, text + len - sizeof(last), sizeof(last));
    } else {
        memcpy(&first, text, sizeof(uint32_t));
        memcpy(&last, text + len - sizeof(uint32_t), sizeof(uint32_t));
    }
    return stir(stir(hash + len, first), last);
}

/* Unlike val_hash it depends on the order, which a server does not vary. Two pieces that collide
 * only cost memory. */
static uint64_t hash_children(uint64_t hash, const struct val *v)
{
    VAL_EACH (child, v) {
        hash = stir(hash, (uint64_t)child->len << 3 | child->type);
        if (v->type == VAL_MAP) {
            hash = stir_text(hash, child->key, child->key_len);
        }
        if (child->type == VAL_STRING) {
            hash = stir_text(hash, child->string, child->len);
        } else if (child->type >= VAL_LIST) {
            hash = hash_children(hash, child);
        } else if (child->type != VAL_NULL) {
            hash = stir(hash, child->type == VAL_BOOL ? child->boolean : (uint64_t)child->integer);
        }
    }
    return hash;
}

static struct piece *piece_for(struct val_pool *pool, const struct val *map,
                               const struct val_layout *layout)
{
    uint64_t hash = hash_children((uintptr_t)layout, map);
    struct piece *piece = dict_get(&pool->pieces, key_of(&hash));
    if (piece == NULL || piece->layout != layout || !val_identical(piece->map, map)) {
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
    char *copy = at->text;
    short_text_copy(copy, slice_of(text, bytes));
    at->text += bytes;
    return copy;
}

/* A copy of `v` without a key. A list or map still has the original's children. */
static struct val *place_alone(struct cursor *at, const struct val *v)
{
    struct val *copy = at->values++;
    *copy = *v;
    copy->next = NULL;
    copy->key = NULL;
    copy->key_len = 0;
    if (v->type == VAL_STRING) {
        copy->string = place_text(at, v->string, v->len);
    }
    return copy;
}

static void place_children(struct cursor *at, struct val *copy, const struct val_layout *layout);

static void place_members(struct cursor *at, struct val *copy, const struct val *map,
                          const struct val_layout *layout)
{
    struct val few[MEMBERS_ON_STACK] SCRATCH;
    struct val *others = map->len <= MEMBERS_ON_STACK ? few : xcalloc(map->len, sizeof(*others));
    struct val common = {.type = VAL_MAP};
    VAL_EACH (member, map) {
        const struct val_layout *row = row_for(layout, member);
        if (row != NULL) {
            val_borrow_key(val_push(copy, place_alone(at, member)), row->key, member->key_len);
        } else {
            others[common.len] = *member;
            val_push(&common, &others[common.len]);
        }
    }
    VAL_EACH (own, copy) {
        if (own->type >= VAL_LIST) {
            place_children(at, own, row_for(layout, own)->inner);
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

/* Siblings lie side by side, so that the search for a member reads few cache lines. */
static void place_children(struct cursor *at, struct val *copy, const struct val_layout *layout)
{
    const struct val original = *copy;
    copy->first = copy->last = NULL;
    copy->len = 0;
    if (copy->type == VAL_MAP && layout != NULL) {
        place_members(at, copy, &original, layout);
        return;
    }
    VAL_EACH (child, &original) {
        struct val *placed = val_push(copy, place_alone(at, child));
        if (copy->type == VAL_MAP) {
            val_borrow_key(placed, place_text(at, child->key, child->key_len), child->key_len);
        }
    }
    VAL_EACH (child, copy) {
        if (child->type >= VAL_LIST) {
            place_children(at, child, layout);
        }
    }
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
    struct val *copy = place_alone(&at, v);
    if (v->type >= VAL_LIST) {
        place_children(&at, copy, layout);
    }
    return copy;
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
