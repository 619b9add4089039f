/* lmdb_page.c - see lmdb_page.h.
 *
 * A page is its head, a 2-byte offset for each node, a gap, and the nodes without space between
 * them. A node is its head, its key and, in a leaf, its value, padded to an even length.
 */
#include "engine/lmdb_page.h"

#include "base/hash.h"

size_t lmdb_page_nodes(const uint8_t *page, size_t page_bytes, unsigned kind)
{
    struct lmdb_page_head head;
    memcpy(&head, page, sizeof(head));
    if (head.kind != kind || head.lower < sizeof(head) || head.lower % 2 != 0 ||
        head.lower > head.upper || head.upper > page_bytes) {
        return 0;
    }
    size_t n = (head.lower - sizeof(head)) / 2;
    size_t filled = 0;
    for (size_t i = 0; i < n; i++) {
        struct lmdb_node_head node;
        size_t at = lmdb_node_offset(page, i);
        if (at < head.upper || at % 2 != 0 || at + sizeof(node) > page_bytes) {
            return 0;
        }
        memcpy(&node, page + at, sizeof(node));
        size_t bytes = sizeof(node) + node.key_bytes;
        if (kind == LMDB_LEAF) {
            bytes += node.flags == LMDB_NODE_BIG ? sizeof(uint64_t) : node.size;
        }
        if (at + bytes > page_bytes || (kind == LMDB_LEAF && node.flags > LMDB_NODE_TREE)) {
            return 0;
        }
        filled += bytes + bytes % 2;
    }
    return head.upper + filled == page_bytes ? n : 0;
}

uint64_t lmdb_pair_hash(enum bucket bucket, struct slice key, struct slice value)
{
    if (bucket == BUCKET_KEY) {
        return hash64(key.data, key.len) + value.len;
    }
    const uint64_t parts[] = {hash64(key.data, key.len), hash64(value.data, value.len)};
    return hash64(parts, sizeof(parts));
}

static uint64_t checksum_of(const struct lmdb_sums *sums)
{
    return hash64(sums, offsetof(struct lmdb_sums, checksum));
}

void lmdb_sums_seal(struct lmdb_sums *sums, uint64_t commit)
{
    sums->commit = commit;
    sums->checksum = checksum_of(sums);
}

enum err lmdb_sums_decode(struct slice value, uint64_t commit, struct lmdb_sums *out)
{
    struct lmdb_sums sums;
    if (value.len != sizeof(sums)) {
        return ERR_CORRUPT;
    }
    memcpy(&sums, value.data, sizeof(sums));
    if (sums.checksum != checksum_of(&sums)) {
        return ERR_CORRUPT;
    }
    if (sums.commit != commit) {
        return ERR_NOT_FOUND;
    }
    *out = sums;
    return OK;
}
