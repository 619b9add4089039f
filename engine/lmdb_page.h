/* lmdb_page.h - the pages of a store file, read without trusting them.
 *
 * What        Bounds-checked access to LMDB's branch and leaf pages, and the sums that each commit
 *             stores beside the buckets. LMDB itself checks nothing.
 * Callers     engine/backend_lmdb*.c, check.c, lmdb_search.c and recovery/migrate/lmdb_load.c.
 * Thread      pure functions.
 * Source      struct MDB_page and struct MDB_node of LMDB 0.9, on 64-bit little-endian machines.
 */
#ifndef ENGINE_LMDB_PAGE_H
#define ENGINE_LMDB_PAGE_H

#include "engine/backend.h"

/* A new file gets the kernel's page size, up to LMDB's limit, and keeps it on any other machine. */
#define LMDB_PAGE_BYTES_MIN 4096u
#define LMDB_PAGE_BYTES_MAX 32768u
#define LMDB_META_PAGES 2u
#define LMDB_COMMIT_AT 40u   /* in a meta page */
#define LMDB_SUMS_KEY "sums" /* in the main tree, beside the names of the buckets */

enum { LMDB_BRANCH = 1, LMDB_LEAF = 2, LMDB_OVERFLOW = 4 }; /* kinds of pages */
enum { LMDB_NODE_BIG = 1, LMDB_NODE_TREE = 2 };             /* flags of a leaf's nodes */

struct lmdb_page_head {
    uint64_t number;
    uint16_t unused;
    uint16_t kind;
    union {
        struct {
            uint16_t lower, upper; /* the gap between the nodes' offsets and the nodes */
        };
        uint32_t n_pages; /* of an overflow run */
    };
};

struct lmdb_node_head {
    uint32_t size; /* of the value; in a branch, size and flags together are the child's number */
    uint16_t flags;
    uint16_t key_bytes;
};

static inline size_t lmdb_node_offset(const uint8_t *page, size_t i)
{
    uint16_t offset;
    memcpy(&offset, page + sizeof(struct lmdb_page_head) + i * sizeof(offset), sizeof(offset));
    return offset;
}

/* LMDB's struct MDB_db. */
struct lmdb_tree {
    uint32_t page_bytes; /* in the tree of free lists only */
    uint16_t flags, depth;
    uint64_t n_branches, n_leaves, n_overflow, n_pairs;
    uint64_t root;
};

/* The end of a meta page. */
struct lmdb_commit {
    struct lmdb_tree free_lists, names;
    uint64_t last_page;
    uint64_t number;
};

static inline bool lmdb_is_page_size(uint64_t bytes)
{
    return bytes >= LMDB_PAGE_BYTES_MIN && bytes <= LMDB_PAGE_BYTES_MAX &&
           (bytes & (bytes - 1)) == 0;
}

/* A mapped file. Its address is aligned to the kernel's pages, which may be smaller than its own. */
struct lmdb_map {
    const uint8_t *data;
    uint64_t n_pages;
    uint32_t page_bytes;
    struct gate *gate; /* resident.h; NULL: every page may be read */
};

struct lmdb_node {
    struct slice key;
    struct slice value; /* of a leaf's node; data is NULL when it lies in an overflow run */
    uint64_t page;      /* the child of a branch's node, or the overflow run */
    unsigned flags;
};

/* The number of nodes of a page of this kind. 0: it is damaged, because the nodes do not exactly
 * fill the space that its head names. */
size_t lmdb_page_nodes(const uint8_t *page, size_t page_bytes, unsigned kind);

/* Node `i` of a page that lmdb_page_nodes has accepted. */
static inline struct lmdb_node lmdb_page_node(const uint8_t *page, unsigned kind, size_t i)
{
    struct lmdb_node_head head;
    const uint8_t *at = page + lmdb_node_offset(page, i);
    memcpy(&head, at, sizeof(head));
    struct lmdb_node node = {.key = slice_of(at + sizeof(head), head.key_bytes)};
    if (kind == LMDB_BRANCH) {
        node.page = (uint64_t)head.flags << 32 | head.size;
        return node;
    }
    node.flags = head.flags;
    node.value = slice_of(node.key.data + node.key.len, head.size);
    if (head.flags == LMDB_NODE_BIG) {
        memcpy(&node.page, node.value.data, sizeof(node.page));
        node.value.data = NULL;
    }
    return node;
}

/* The value of LMDB_SUMS_KEY. It reveals changed rows, and missing or surplus pairs. */
struct lmdb_sums {
    uint64_t commit; /* a release without sums leaves this behind the file's commit number */
    uint64_t of[N_BUCKETS];
    uint64_t checksum; /* of the fields above */
};

/* What a pair adds to its bucket's sum. A record has its own checksum, so its value is not read. */
uint64_t lmdb_pair_hash(enum bucket bucket, struct slice key, struct slice value);

/* Mark the sums as those of `commit`. */
void lmdb_sums_seal(struct lmdb_sums *sums, uint64_t commit);

/* Errors: ERR_NOT_FOUND, they are the sums of another commit; ERR_CORRUPT. */
MUST_CHECK enum err lmdb_sums_decode(struct slice value, uint64_t commit, struct lmdb_sums *out);

#endif
