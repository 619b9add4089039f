/* lmdb_search.c - see lmdb_search.h. All lookups go down one level together. */
#include "engine/lmdb_search.h"

#include <endian.h>

#include "base/assert.h"

#define LINE_BYTES 64u
#define NODE_COMPARED_BYTES 39u   /* a node's head and the vector that memcmp loads behind it */
#define BRANCH_OFFSETS_BYTES 320u /* the head and offsets of a full branch of record keys */

/* A binary search for the last node of a page whose key is not above the wanted one. */
struct lookup {
    const uint8_t *page; /* NULL: given up */
    size_t low, high;    /* that node is in [low, high) */
};

static const uint8_t *page_at(struct slice map, uint64_t number)
{
    return number < map.len / LMDB_PAGE_BYTES ? map.data + number * LMDB_PAGE_BYTES : NULL;
}

/* The key of node `i`. Its data is NULL if it leaves the page. */
static inline struct slice key_of(const uint8_t *page, size_t i, struct lmdb_node_head *head)
{
    size_t at = lmdb_node_offset(page, i) + sizeof(*head);
    if (at > LMDB_PAGE_BYTES) {
        return slice_of(NULL, 0);
    }
    memcpy(head, page + at - sizeof(*head), sizeof(*head));
    return at + head->key_bytes <= LMDB_PAGE_BYTES ? slice_of(page + at, head->key_bytes)
                                                   : slice_of(NULL, 0);
}

static inline void prefetch_middle(const struct lookup *l)
{
    size_t at = lmdb_node_offset(l->page, (l->low + l->high) / 2);
    __builtin_prefetch(l->page + at % LMDB_PAGE_BYTES);
    __builtin_prefetch(l->page + (at + NODE_COMPARED_BYTES) % LMDB_PAGE_BYTES);
}

static void enter(struct lookup *l, unsigned kind)
{
    struct lmdb_page_head head = {0};
    if (l->page != NULL) {
        memcpy(&head, l->page, sizeof(head));
    }
    if (head.kind != kind || head.lower < sizeof(head) + 2 || head.lower > LMDB_PAGE_BYTES) {
        *l = (struct lookup){0};
        return;
    }
    l->low = 0;
    l->high = (head.lower - sizeof(head)) / 2;
    prefetch_middle(l);
}

/* Record keys nearly always differ in their first eight bytes. */
static inline bool is_above(struct slice a, struct slice b)
{
    uint64_t heads[2] = {0};
    if (a.len >= sizeof(heads[0]) && b.len >= sizeof(heads[1])) {
        memcpy(&heads[0], a.data, sizeof(heads[0]));
        memcpy(&heads[1], b.data, sizeof(heads[1]));
    }
    return heads[0] != heads[1] ? be64toh(heads[0]) > be64toh(heads[1]) : slice_cmp(a, b) > 0;
}

static void search_pages(struct lookup *lookups, const struct slice *keys, size_t n)
{
    for (bool more = true; more;) {
        more = false;
        for (size_t i = 0; i < n; i++) {
            struct lookup *l = &lookups[i];
            if (l->high - l->low > 1) {
                struct lmdb_node_head head;
                size_t middle = (l->low + l->high) / 2;
                bool above = is_above(key_of(l->page, middle, &head), keys[i]);
                *(above ? &l->high : &l->low) = middle;
                prefetch_middle(l);
                more = true;
            }
        }
    }
}

static void descend(struct lookup *l, struct slice map, size_t prefetch_bytes)
{
    struct lmdb_node_head head = {0};
    bool sound = l->page != NULL && key_of(l->page, l->low, &head).data != NULL;
    l->page = sound ? page_at(map, (uint64_t)head.flags << 32 | head.size) : NULL;
    for (size_t at = 0; l->page != NULL && at < prefetch_bytes; at += LINE_BYTES) {
        __builtin_prefetch(l->page + at);
    }
}

static struct slice value_of(const struct lookup *l, struct slice map, struct slice wanted)
{
    const struct slice none = {0};
    struct lmdb_node_head head = {0};
    struct slice key = l->page != NULL ? key_of(l->page, l->low, &head) : none;
    if (key.data == NULL || !slice_eq(key, wanted)) {
        return none;
    }
    const uint8_t *value = key.data + key.len;
    size_t room = (size_t)(l->page + LMDB_PAGE_BYTES - value);
    uint64_t run;
    if (head.flags != LMDB_NODE_BIG || room < sizeof(run)) {
        return head.flags == 0 && head.size <= room ? slice_of(value, head.size) : none;
    }
    memcpy(&run, value, sizeof(run));
    if (page_at(map, run) == NULL) {
        return none;
    }
    size_t at = run * LMDB_PAGE_BYTES + sizeof(struct lmdb_page_head);
    return head.size <= map.len - at ? slice_of(map.data + at, head.size) : none;
}

void lmdb_search(struct slice map, const struct lmdb_tree *tree, const struct slice *keys, size_t n,
                 struct slice *values)
{
    ASSERT(n <= BACKEND_FIND_MAX);
    struct lookup lookups[BACKEND_FIND_MAX];
    for (size_t i = 0; i < n; i++) {
        lookups[i].page = page_at(map, tree->root);
    }
    for (unsigned depth = tree->depth;; depth--) {
        for (size_t i = 0; i < n; i++) {
            enter(&lookups[i], depth > 1 ? LMDB_BRANCH : LMDB_LEAF);
        }
        search_pages(lookups, keys, n);
        if (depth <= 1) {
            break;
        }
        for (size_t i = 0; i < n; i++) {
            descend(&lookups[i], map, depth > 2 ? BRANCH_OFFSETS_BYTES : LINE_BYTES);
        }
    }
    for (size_t i = 0; i < n; i++) {
        values[i] = value_of(&lookups[i], map, keys[i]);
    }
}
