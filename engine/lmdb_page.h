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

/* A new file gets the kernel's page size, up to LMDB's limit. It keeps that size when it is copied
 * to another machine, so any size in this range can occur. */
#define LMDB_PAGE_BYTES_MIN 4096u
#define LMDB_PAGE_BYTES_MAX 32768u
#define LMDB_META_PAGES 2u
#define LMDB_COMMIT_AT 40u /* the offset of struct lmdb_commit in a meta page */
/* the key of the bucket sums in LMDB's main tree, beside the buckets' names */
#define LMDB_SUMS_KEY "sums"

enum { LMDB_BRANCH = 1, LMDB_LEAF = 2, LMDB_OVERFLOW = 4 }; /* kinds of pages */
enum { LMDB_NODE_BIG = 1, LMDB_NODE_TREE = 2 };             /* flags of a leaf's nodes */

struct lmdb_page_head {
    uint64_t number;
    uint16_t unused;
    uint16_t kind;
    union {
        struct {
            uint16_t lower, upper; /* the free space between the nodes' offsets and the nodes */
        };
        uint32_t n_pages; /* the length of a run of overflow pages */
    };
};

struct lmdb_node_head {
    /* The length of the value. In a branch page, `size` and `flags` together are the child's page
     * number. */
    uint32_t size;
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
    uint32_t page_bytes; /* the file's page size; set only in the tree of free pages */
    uint16_t flags, depth;
    uint64_t n_branches, n_leaves, n_overflow, n_pairs;
    uint64_t root;
};

/* The part of a meta page that describes a commit. `names` is LMDB's main tree, which maps each
 * bucket's name to its tree. */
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
    struct gate *gate; /* refuses pages that are not in memory (resident.h); NULL: refuse none */
};

struct lmdb_node {
    struct slice key;
    struct slice value; /* in a leaf; `data` is NULL if the value lies in overflow pages */
    uint64_t page;      /* in a branch, the child; in a leaf, the value's first overflow page */
    unsigned flags;
};

/* Check the layout of a page, and return its number of nodes. Returns 0 if it is damaged: it is not
 * of this `kind`, or its nodes do not exactly fill the space that its header states. */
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

/* The bucket sums, which each commit stores under LMDB_SUMS_KEY. A bucket's sum adds up
 * lmdb_pair_hash of all its pairs, so it reveals a changed row, and a missing or surplus pair. */
struct lmdb_sums {
    /* The number of the commit that wrote the sums. A store may have later commits of data
     * format 1, which has no sums, and this number then shows that they are stale. */
    uint64_t commit;
    uint64_t of[N_BUCKETS];
    uint64_t checksum; /* of the fields above */
};

/* What a pair adds to its bucket's sum. Of a record, only the key and the length count, because the
 * record's own checksum covers its value. */
uint64_t lmdb_pair_hash(enum bucket bucket, struct slice key, struct slice value);

/* Set the commit number in `sums`, and compute their checksum. */
void lmdb_sums_seal(struct lmdb_sums *sums, uint64_t commit);

/* Decode the sums that are stored in `commit`. Errors: ERR_NOT_FOUND, they are stale because an
 * earlier commit wrote them; ERR_CORRUPT. */
MUST_CHECK enum err lmdb_sums_decode(struct slice value, uint64_t commit, struct lmdb_sums *out);

#endif
